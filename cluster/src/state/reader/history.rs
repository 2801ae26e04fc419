//! Queries for packing and trimming histories.

use std::sync::Arc;

use base::erased::boxed;
use bytes::Bytes;
use tokio::sync::{broadcast, mpsc};

use super::{Page, StateReader, decode, rows};
use crate::proto::CommitRecord;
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
}
