//! Sessions and their heaps, as they stand in the state.

use std::sync::Arc;

use bytes::Bytes;

use super::{Page, StateReader, decode};
use crate::names::Name;
use crate::proto::{CommitRecord, IdempotencyRecord, ImageRecord, LeftHeapRecord, SessionRecord};
use crate::state::machine::blocking;
use crate::state::store::StoreError;
use crate::state::table::{self, Table};

impl StateReader {
    /// A session, by its id.
    ///
    /// # Errors
    /// The disk's.
    pub async fn session(&self, id: &[u8]) -> Result<Option<SessionRecord>, StoreError> {
        self.record(table::session(id)).await
    }

    /// A session, by its name.
    ///
    /// # Errors
    /// The disk's.
    pub async fn session_by_name(&self, name: &Name) -> Result<Option<SessionRecord>, StoreError> {
        match self.get(table::session_name(name.record())).await? {
            Some(id) => self.session(&id).await,
            None => Ok(None),
        }
    }

    /// Sessions whose names begin with a prefix, after one of them, in the order of their names.
    ///
    /// # Errors
    /// The disk's.
    pub async fn sessions(
        &self,
        prefix: &Name,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<SessionRecord>, StoreError> {
        let key = |name: &Name| table::session_name(name.record());
        let (prefix, after) = (key(prefix), after.map(key));
        let session = |_: &Bytes, id: &Bytes| Some(table::session(id));
        self.page_by(prefix, after, limit, session).await
    }

    /// The heaps that sessions of a name have left, the newest first.
    ///
    /// # Errors
    /// The disk's.
    pub async fn left_heaps(
        &self,
        name: &Name,
        limit: usize,
    ) -> Result<Page<LeftHeapRecord>, StoreError> {
        self.page(table::left_heaps(name.record()), None, limit)
            .await
    }

    /// The heap that a session of a name has left by an entry of the log.
    ///
    /// # Errors
    /// The disk's.
    pub async fn left_heap(
        &self,
        name: &Name,
        index: u64,
    ) -> Result<Option<LeftHeapRecord>, StoreError> {
        self.record(table::left_heap(name.record(), index)).await
    }

    /// What an idempotency key of a scope has made, for an owner.
    ///
    /// # Errors
    /// The disk's.
    pub async fn idempotency(
        &self,
        principal: &str,
        owner: &str,
        scope: &[u8],
        key: &str,
    ) -> Result<Option<IdempotencyRecord>, StoreError> {
        let key = table::idempotency_key(principal, owner, scope, key);
        self.record(key).await
    }

    /// The commit that made a heap.
    ///
    /// # Errors
    /// The disk's.
    pub async fn commit(&self, heap: &[u8]) -> Result<Option<CommitRecord>, StoreError> {
        self.record(table::commit(heap)).await
    }

    /// The commit that made a heap and those before it, the newest first and at most so many. They end before one that
    /// has an image, or is missing.
    ///
    /// # Errors
    /// The disk's.
    pub async fn commits_since_image(
        &self,
        heap: &[u8],
        limit: usize,
    ) -> Result<Vec<CommitRecord>, StoreError> {
        let (store, mut key) = (Arc::clone(&self.0.store), table::commit(heap));
        // To go to another thread takes longer than to read a row, so it is done once for all.
        blocking(move || {
            let mut commits = Vec::new();
            while commits.len() < limit
                && let Some(value) = store.get(&key)?
            {
                let commit: CommitRecord = decode(&key, value)?;
                let is_last =
                    commit.parent.is_empty() || store.get(&table::image(&commit.parent))?.is_some();
                key = table::commit(&commit.parent);
                commits.push(commit);
                if is_last {
                    break;
                }
            }
            Ok(commits)
        })
        .await
    }

    /// The heaps from one to another, both included, in the order of their names; at most so many.
    ///
    /// # Errors
    /// The disk's.
    pub async fn heaps(
        &self,
        first: &[u8; 32],
        last: &[u8; 32],
        limit: usize,
    ) -> Result<Vec<Bytes>, StoreError> {
        let (from, to) = (table::commit(first), Table::Commits.key(&[last, &[0]]));
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let mut found = Vec::new();
            store.scan(&from, &to, |key, _| {
                found.push(key.slice(1..));
                found.len() < limit
            })?;
            Ok(found)
        })
        .await
    }

    /// The image of a heap.
    ///
    /// # Errors
    /// The disk's.
    pub async fn image(&self, heap: &[u8]) -> Result<Option<ImageRecord>, StoreError> {
        self.record(table::image(heap)).await
    }
}
