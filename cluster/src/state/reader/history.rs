//! Queries for packing and trimming histories.

use std::collections::HashSet;
use std::sync::Arc;

use base::erased::boxed;
use bytes::Bytes;
use tokio::sync::{broadcast, mpsc};

use super::{PAGE_ROWS_MAX, Page, StateReader, decode, rows};
use crate::proto::{CommitRecord, IdempotencyRecord, KeyedResponse};
use crate::state::InlineCommit;
use crate::state::machine::blocking;
use crate::state::store::StoreError;
use crate::state::table::{self, Table};

/// Decodes a commit's row. A packed row omits the heap id, which is its key.
pub(super) fn decode_commit(key: &[u8], value: Bytes) -> Result<CommitRecord, StoreError> {
    let mut commit: CommitRecord = decode(key, value)?;
    if commit.is_packed() {
        commit.heap_id = key[1..].to_vec();
    }
    Ok(commit)
}

impl StateReader {
    /// Subscribes to new commits, and disconnects the previous subscriber. The channel closes if a commit is missed.
    pub fn subscribe_commits(&self) -> mpsc::Receiver<InlineCommit> {
        self.0.history.subscribe_commits()
    }

    /// Subscribes to the last heads of deleted sessions. An empty id is also sent if deletions may have been missed.
    pub fn subscribe_session_deletions(&self) -> broadcast::Receiver<Vec<u8>> {
        self.0.history.subscribe_deletions()
    }

    /// Lists all commits in the order of their heap ids, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn commits(
        &self,
        after: &[u8],
        limit: usize,
    ) -> Result<Page<CommitRecord>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let after = table::commit(after);
        blocking(move || {
            let page = rows(&store, Table::Commits.key(&[]), Some(after), limit)?;
            let commits = page.rows.into_iter();
            let commits = commits.map(|(key, value)| decode_commit(&key, value));
            Ok(Page {
                rows: commits.collect::<Result<_, _>>()?,
                more: page.more,
            })
        })
        .await
    }

    /// Lists the history packs that hold payloads of deleted commits, in hash order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    #[boxed]
    pub async fn sparse_packs(
        &self,
        after: &[u8],
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let after = table::sparse_pack(after);
        blocking(move || {
            let prefix = table::sparse_pack(&[]);
            let hash_at = prefix.len();
            let page = rows(&store, prefix, Some(after), limit)?;
            Ok(page
                .rows
                .iter()
                .map(|(key, _)| key[hash_at..].to_vec())
                .collect())
        })
        .await
    }

    /// Returns the first eight bytes of the id of every heap or task that an idempotency key refers to, sorted.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn keyed_id_prefixes(&self) -> Result<Vec<[u8; 8]>, StoreError> {
        let mut prefixes = self
            .select_keys(|_, made| made.first_chunk::<8>().copied())
            .await?;
        prefixes.sort_unstable();
        Ok(prefixes)
    }

    /// Finds the idempotency keys that depend on one of `heaps`. The replies of the result are empty.
    ///
    /// # Errors
    /// The state cannot be read.
    pub async fn keys_of_heaps(
        &self,
        heaps: HashSet<Vec<u8>>,
    ) -> Result<Vec<KeyedResponse>, StoreError> {
        self.select_keys(move |key, heap_id| {
            heaps.contains(&heap_id).then(|| KeyedResponse {
                key: key[1..].to_vec(),
                heap_id,
                reply: Vec::new(),
            })
        })
        .await
    }

    /// Passes `select` the row key and the created id of each idempotency key that has no response of its own.
    async fn select_keys<T: Send + 'static>(
        &self,
        select: impl Fn(&[u8], Vec<u8>) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let mut selected = Vec::new();
            let mut after = None;
            loop {
                let table = Table::IdempotencyKeys.key(&[]);
                let page = rows(&store, table, after.take(), PAGE_ROWS_MAX)?;
                for (key, value) in page.rows {
                    let record: IdempotencyRecord = decode(&key, value)?;
                    if record.response.is_none() {
                        selected.extend(select(&key, record.made));
                    }
                    after = Some(key);
                }
                if !page.more {
                    return Ok(selected);
                }
            }
        })
        .await
    }
}
