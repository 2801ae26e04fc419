//! Queries for sessions and their heaps.

use std::ops::ControlFlow;
use std::sync::Arc;

use base::erased::boxed;
use base::names::{NAME_BYTES_MAX, Name};
use bytes::Bytes;
use tokio::sync::watch;

use super::history::decode_commit;
use super::{Page, StateReader};
use crate::proto::{CommitRecord, IdempotencyRecord, ImageRecord, LeftHeapRecord, SessionRecord};
use crate::state::machine::blocking;
use crate::state::store::StoreError;
use crate::state::table::{self, Table};

impl StateReader {
    /// Whether the last session of this name had allowlists, so that a run must not create another.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    #[boxed]
    pub async fn is_name_closed(&self, name: &Name) -> Result<bool, StoreError> {
        let row = self.get(table::closed_name(name.as_stored())).await?;
        Ok(row.is_some())
    }

    /// Whether the command that takes a session's name away should close it. Only a cluster with restricted sessions
    /// needs the feature, so that others can still be downgraded.
    pub fn closes_name_of(&self, session: &SessionRecord) -> bool {
        let feature = crate::state::Feature::HeapAllowlists;
        (session.is_restricted() || self.applied_level() >= feature.level())
            && self.all_members_support(feature)
    }

    /// Looks up a session by id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn session(&self, id: &[u8]) -> Result<Option<SessionRecord>, StoreError> {
        self.record(table::session(id)).await
    }

    /// Subscribes to the changes of one session, including its deletion. Notifications may be spurious.
    pub fn watch_session(&self, id: &[u8]) -> watch::Receiver<()> {
        self.0.watchers.subscribe(&table::session(id))
    }

    /// Looks up a session by name.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn session_by_name(&self, name: &Name) -> Result<Option<SessionRecord>, StoreError> {
        match self.get(table::session_name(name.as_stored())).await? {
            Some(id) => self.session(&id).await,
            None => Ok(None),
        }
    }

    /// Lists the sessions whose names start with `prefix`, in name order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn sessions(
        &self,
        prefix: &Name,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<SessionRecord>, StoreError> {
        let key = |name: &Name| table::session_name(name.as_stored());
        let (prefix, after) = (key(prefix), after.map(key));
        let session = |_: &Bytes, id: &Bytes| Some(table::session(id));
        self.page_by(prefix, after, limit, session).await
    }

    /// Looks up the session creation that is recorded for an idempotency key.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn session_creation(
        &self,
        principal: &str,
        owner: &str,
        key: &str,
    ) -> Result<Option<IdempotencyRecord>, StoreError> {
        self.idempotency(principal, owner, table::SESSION_CREATION_SCOPE, key)
            .await
    }

    /// Lists the previous heaps of sessions with this name and their log indexes, newest first, below the index `before`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn left_heaps_before(
        &self,
        name: &Name,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Page<(u64, LeftHeapRecord)>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let prefix = table::left_heaps(name.as_stored());
        let after = before.map(|index| table::left_heap(name.as_stored(), index));
        blocking(move || {
            let page = super::rows(&store, prefix, after, limit)?;
            let mut rows: Vec<(u64, LeftHeapRecord)> = Vec::new();
            for (key, value) in page.rows {
                let newest_first = key.last_chunk::<8>().copied().unwrap_or_default();
                rows.push((
                    u64::MAX - u64::from_be_bytes(newest_first),
                    super::decode(&key, value)?,
                ));
            }
            Ok(Page {
                rows,
                more: page.more,
            })
        })
        .await
    }

    /// Lists up to `limit` heaps from the reflogs of all of an owner's session names.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn reflog_heaps(
        &self,
        owner: &str,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let store = Arc::clone(&self.0.store);
        let namespace = Name::new(owner, "");
        blocking(move || {
            let stored = namespace.as_stored();
            let mut heaps: Vec<Vec<u8>> = Vec::new();
            // Keys start with the name's length, so an owner has one range of keys for each length.
            for name_bytes in 1..=NAME_BYTES_MAX {
                let prefix = table::left_heaps_with_prefix(stored, stored.len() + name_bytes);
                super::visit_rows(&store, &prefix, |key, value| {
                    if heaps.len() == limit {
                        return Ok(ControlFlow::Break(()));
                    }
                    let entry: LeftHeapRecord = super::decode(key, value)?;
                    // The prefix of `admin` is empty, so it also matches the names of other owners.
                    let name = Name::from_stored(&entry.name);
                    // Release 0.7.0 stored the chats of Open WebUI's people under the owner of its key.
                    let is_of_another = base::chat_names::person_of(name.plain()).is_some()
                        && !base::chat_names::is_person(name.owner());
                    if name.owner() == namespace.owner() && !is_of_another {
                        heaps.push(entry.heap_id);
                    }
                    Ok(ControlFlow::Continue(()))
                })?;
            }
            Ok(heaps)
        })
        .await
    }

    /// Looks up the heap that the named session was moved away from by the log entry at `index`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn left_heap(
        &self,
        name: &Name,
        index: u64,
    ) -> Result<Option<LeftHeapRecord>, StoreError> {
        self.record(table::left_heap(name.as_stored(), index)).await
    }

    /// Looks up the result recorded for an idempotency key.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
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

    /// Looks up the marker of a run's idempotency key.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn run_marker(
        &self,
        principal: &str,
        owner: &str,
        scope: &[u8],
        key: &str,
    ) -> Result<Option<IdempotencyRecord>, StoreError> {
        self.record(table::run_marker(principal, owner, scope, key))
            .await
    }

    /// Looks up the commit that created a heap.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn commit(&self, heap: &[u8]) -> Result<Option<CommitRecord>, StoreError> {
        let key = table::commit(heap);
        let value = self.get(key.clone()).await?;
        value.map(|value| decode_commit(&key, value)).transpose()
    }

    /// Returns a heap's commit and its ancestors, newest first, up to `limit`. Stops before the first ancestor that
    /// has an image or is missing.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn commits_since_image(
        &self,
        heap: &[u8],
        limit: usize,
    ) -> Result<Vec<CommitRecord>, StoreError> {
        let (store, mut key) = (Arc::clone(&self.0.store), table::commit(heap));
        // Switching threads costs more than reading a row, so read the whole chain in one blocking call.
        blocking(move || {
            let mut commits = Vec::new();
            while commits.len() < limit
                && let Some(value) = store.get(&key)?
            {
                let commit = decode_commit(&key, value)?;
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

    /// Returns up to `limit` heap ids in the range `first..=last`, in order.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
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

    /// Looks up a heap's image.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn image(&self, heap: &[u8]) -> Result<Option<ImageRecord>, StoreError> {
        self.record(table::image(heap)).await
    }
}
