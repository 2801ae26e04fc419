//! Read access to the state from any number of threads.

mod agents;
mod architectures;
mod engine_users;
mod erasure;
mod history;
mod history_sizes;
mod indexes;
mod purge;
mod referrers;
mod session_search;
mod session_uses;
mod sessions;
mod task_surplus;
mod tasks;
mod usage;

use std::collections::{BTreeMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;
use prost::Message;
use tokio::sync::watch;

pub use self::engine_users::EngineCounts;
pub use self::erasure::ErasurePlan;
pub(super) use self::erasure::read_erasures;
pub use self::purge::{PurgePlan, PurgeScope};
pub use self::referrers::HeapHolders;
pub use self::session_search::{SessionMatch, SessionSearch};
pub use self::session_uses::SessionScan;
pub use self::tasks::{LiveTask, OpenApproval};
use super::blob_changes::BlobChanges;
use super::callers::CallerKeys;
use super::engine_index::EngineIndex;
use super::hash::StateHash;
use super::history_events::HistoryEvents;
use super::level::{Feature, LEVEL_MIN};
use super::machine::blocking;
use super::progress::Operation;
use super::row_watchers::RowWatchers;
use super::snapshot;
use super::snapshot_file::SnapshotFile;
use super::store::{CompactionStats, RowVerdict, Store, StoreError};
use super::table::{self, Table};
use super::task_queue::TaskQueue;
use super::templates::TemplateIndex;
use crate::proto::{
    BlobRecord, EngineRecord, ErasureRecord, NodeRecord, OperationProgress, OwnerRecord,
    PackageRecord, ServerLoginRecord, SettingRecord, TagRecord,
};
use crate::types::{LogId, StoredMembership};

/// Maximum number of rows in one page.
pub const PAGE_ROWS_MAX: usize = 1000;

/// Data shared between the state machine and its readers.
pub(super) struct Shared {
    pub store: Arc<Store>,
    pub applied: watch::Sender<Option<LogId>>,
    /// A copy of all node records. There are few, and some callers cannot wait for the disk.
    pub nodes: watch::Sender<Arc<BTreeMap<u64, NodeRecord>>>,
    /// A copy of the row with the highest level applied, for callers that cannot wait for the disk.
    pub applied_level: AtomicU32,
    /// All API keys.
    pub keys: watch::Sender<Arc<CallerKeys>>,
    /// All engines.
    pub engines: watch::Sender<Arc<EngineIndex>>,
    /// The unfinished erasures.
    pub erasures: watch::Sender<Arc<Vec<ErasureRecord>>>,
    /// All templates.
    pub templates: watch::Sender<Arc<TemplateIndex>>,
    /// Notified whenever a change to a task may affect which tasks run where.
    pub scheduling: watch::Sender<()>,
    /// The watchers of individual tasks, agents and sessions.
    pub watchers: RowWatchers,
    /// The subscribers to new commits and deleted sessions.
    pub history: HistoryEvents,
    /// Held by the caller that takes a step of the build of the indexes.
    pub index_builder: Arc<tokio::sync::Mutex<()>>,
    /// The blob records that the blob service has not seen yet.
    pub blob_changes: BlobChanges,
    /// A cache of the sizes of histories.
    pub history_sizes: Arc<tokio::sync::Mutex<history_sizes::HistorySizes>>,
    /// The scheduling index of queued and running tasks.
    pub waiting: TaskQueue,
}

/// Reads this node's own state, which may lag behind the cluster's. Cheap to clone.
#[derive(Clone)]
pub struct StateReader(Arc<Shared>);

/// One page of rows, in key order.
#[derive(Clone, Debug, PartialEq)]
pub struct Page<T> {
    /// The rows of this page.
    pub rows: Vec<T>,
    /// Whether more rows follow.
    pub more: bool,
}

impl<T> Page<T> {
    fn map<U>(self, convert: impl FnMut(T) -> U) -> Page<U> {
        Page {
            rows: self.rows.into_iter().map(convert).collect(),
            more: self.more,
        }
    }
}

impl StateReader {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(shared)
    }

    /// Returns the id of the last applied entry.
    pub fn applied(&self) -> Option<LogId> {
        *self.0.applied.borrow()
    }

    /// Returns the id of the last entry whose changes are on disk.
    pub fn synced(&self) -> Option<LogId> {
        self.0.store.synced().0
    }

    /// Returns the membership as of the last applied entry.
    pub fn membership(&self) -> StoredMembership {
        self.0.store.membership()
    }

    /// Waits until the entry at `index` is applied. Returns false if the deadline passes first.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> bool {
        let mut applied = self.0.applied.subscribe();
        let reached = applied.wait_for(|applied| applied.is_some_and(|it| it.index >= index));
        tokio::time::timeout_at(deadline.into(), reached)
            .await
            .is_ok_and(|found| found.is_ok())
    }

    /// Returns the state hash after the entry at `index`. Only the last 16,384 hashes are retained.
    pub fn hash_at(&self, index: u64) -> Option<StateHash> {
        self.0.store.hash_at(index)
    }

    /// Recomputes the state hash from the rows on disk, and returns it with its log index.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn scan_hash(&self) -> Result<(u64, StateHash), StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || store.scan_hash()).await
    }

    /// Returns the id that the next node will get. It is larger than every id assigned so far.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn next_node(&self) -> Result<u64, StoreError> {
        let key = table::next_node();
        match self.get(key.clone()).await? {
            None => Ok(1),
            Some(value) => u64::decode(value).map_err(|source| StoreError::malformed(&key, source)),
        }
    }

    /// Returns whether the removal of `node` has been applied. Ids are never reused, so `true` is final even if this
    /// state lags behind. A read error yields `false`.
    pub async fn is_removed(&self, node: u64) -> bool {
        // The order of the reads matters: from the entry that assigns an id until its removal, the id has a
        // membership or a record.
        if node == 0 || !self.next_node().await.is_ok_and(|next| node < next) {
            return false;
        }
        let Ok(Some(row)) = self.get(table::membership()).await else {
            return false;
        };
        let stored = crate::proto::StoredMembership::decode(row).unwrap_or_default();
        let has_left = stored
            .membership
            .is_some_and(|current| !current.members.contains_key(&node));
        has_left && matches!(self.get(table::node(node)).await, Ok(None))
    }

    /// Writes the current state to a snapshot file and returns it with its log index. The file is deleted when its last
    /// handle is dropped.
    ///
    /// # Errors
    /// Fails on an I/O error or if the disk has too little free space.
    #[boxed]
    pub async fn export(&self) -> Result<(u64, SnapshotFile), StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let written = snapshot::write(&store)?;
            let index = written.meta.last_log_id.map_or(0, |last| last.index);
            Ok((index, written.snapshot))
        })
        .await
    }

    /// Returns the long operations that are in progress on this node.
    pub fn operations(&self) -> Vec<OperationProgress> {
        let mut operations = self.0.store.operations.list();
        operations.extend(self.index_progress());
        operations
    }

    /// Lists a long operation until the result is dropped. `name` is a phrase such as "writing a snapshot", `total` is 0
    /// if it is unknown, and `unit` is a plural noun.
    pub fn start_operation(&self, name: &'static str, total: u64, unit: &'static str) -> Operation {
        self.0.store.operations.start(name, total, unit)
    }

    /// Returns the row count of each table, by table number.
    pub fn counts(&self) -> BTreeMap<u8, u64> {
        self.0.store.counts()
    }

    /// Returns the size of the database on disk as of the last write, in bytes.
    pub fn state_bytes(&self) -> u64 {
        self.0.store.disk_bytes()
    }

    /// Estimates the size of all rows and index entries in bytes, from the latest snapshot, which has only the rows.
    pub fn live_bytes(&self) -> Option<u64> {
        let last = self.0.store.snapshots().current()?;
        Some(last.snapshot.size() + self.0.store.index_state().bytes)
    }

    /// Returns the directory of the active database.
    pub(crate) fn database_path(&self) -> std::path::PathBuf {
        self.0.store.database_path()
    }

    /// Returns the snapshot that is sent to followers.
    pub(crate) fn snapshot_file(&self) -> Option<SnapshotFile> {
        Some(self.0.store.snapshots().current()?.snapshot)
    }

    /// Checks the rows against the state hash, in a copy of the database if `may_copy` is set.
    pub(crate) async fn verify_rows(&self, may_copy: bool) -> Result<RowVerdict, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || store.verify(may_copy)).await
    }

    /// Describes the damage that the scrub has found in the database.
    pub fn damage(&self) -> Option<&'static str> {
        match self.0.store.verdict() {
            RowVerdict::Intact => None,
            RowVerdict::Damaged(finding) => Some(finding),
        }
    }

    /// Makes all changes applied so far durable.
    ///
    /// # Errors
    /// Fails if a write or sync fails, or if the store has stopped.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || store.flush()).await
    }

    /// Rewrites the database to reclaim the space of deleted rows. Needs free disk space for a copy of the rows.
    ///
    /// # Errors
    /// Fails on an I/O error or once `should_stop` returns true, which leaves the rows unchanged.
    pub async fn compact(
        &self,
        should_stop: impl Fn() -> bool + Send + 'static,
    ) -> Result<CompactionStats, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || store.compact(&should_stop)).await
    }

    /// Returns a node's record from memory.
    pub fn known_node(&self, id: u64) -> Option<NodeRecord> {
        self.0.nodes.borrow().get(&id).cloned()
    }

    /// Returns all node records from memory.
    pub fn known_nodes(&self) -> Vec<NodeRecord> {
        self.0.nodes.borrow().values().cloned().collect()
    }

    /// Returns whether all members support a feature, so that its commands may be proposed.
    pub fn all_members_support(&self, feature: Feature) -> bool {
        self.member_below(feature).is_none()
    }

    /// Returns a member that keeps the cluster from using a feature.
    pub fn member_below(&self, feature: Feature) -> Option<u64> {
        self.member_below_level(feature.level())
    }

    /// Returns a member that keeps the cluster from using commands of a level.
    ///
    /// The cluster's level never drops below [`Self::level_in_use`]. A node that is registered but has never been up
    /// has reported no level and does not count; the leader records the level of an older node before adding it.
    pub(crate) fn member_below_level(&self, level: u32) -> Option<u64> {
        if level <= self.level_in_use() {
            return None;
        }
        let nodes = self.0.nodes.borrow();
        let below = (nodes.values()).filter(|node| node.incarnation > 0 && node.level < level);
        // A node of this version reports a lower level only in place of an older one (`membership/founding_level.rs`).
        let culprit = below.min_by_key(|node| node.version.starts_with(env!("CARGO_PKG_VERSION")));
        culprit.map(|node| node.id)
    }

    /// The level that every running member must support.
    pub(crate) fn level_in_use(&self) -> u32 {
        self.applied_level().max(LEVEL_MIN)
    }

    /// The highest level of any command that was applied.
    pub fn applied_level(&self) -> u32 {
        self.0.applied_level.load(Ordering::Acquire)
    }

    /// Subscribes to changes of the node records.
    pub fn watch_nodes(&self) -> watch::Receiver<Arc<BTreeMap<u64, NodeRecord>>> {
        self.0.nodes.subscribe()
    }

    /// Returns all engines, from memory.
    pub fn known_engines(&self) -> Arc<EngineIndex> {
        Arc::clone(&self.0.engines.borrow())
    }

    /// Subscribes to changes of the engines.
    pub fn watch_engines(&self) -> watch::Receiver<Arc<EngineIndex>> {
        self.0.engines.subscribe()
    }

    /// Returns all templates, from memory.
    pub fn templates(&self) -> Arc<TemplateIndex> {
        Arc::clone(&self.0.templates.borrow())
    }

    /// Subscribes to changes of the templates.
    pub fn watch_templates(&self) -> watch::Receiver<Arc<TemplateIndex>> {
        self.0.templates.subscribe()
    }

    /// Subscribes to the in-memory index of API keys.
    pub fn watch_keys(&self) -> watch::Receiver<Arc<CallerKeys>> {
        self.0.keys.subscribe()
    }

    /// Returns an owner's resource usage. Usage is not tracked for `admin`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn owner(&self, owner: &str) -> Result<OwnerRecord, StoreError> {
        let owner = base::chat_names::account_of(owner);
        let record = self.record(table::owner(owner)).await?;
        Ok(record.unwrap_or_else(|| OwnerRecord {
            owner: owner.to_owned(),
            ..OwnerRecord::default()
        }))
    }

    /// Lists the usage records of owners in name order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn owners(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<OwnerRecord>, StoreError> {
        self.page(Table::Owners.key(&[]), after.map(table::owner), limit)
            .await
    }

    /// Looks up a tag by name.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn tag(&self, name: &Name) -> Result<Option<TagRecord>, StoreError> {
        self.record(table::tag(name.as_stored())).await
    }

    /// Lists the tags whose names start with `prefix`, in name order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn tags(
        &self,
        prefix: &Name,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<TagRecord>, StoreError> {
        let after = after.map(|name| table::tag(name.as_stored()));
        self.page(table::tag(prefix.as_stored()), after, limit)
            .await
    }

    /// Lists the tags that point at `heap` and whose names start with `prefix`, in name order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn heap_tags(
        &self,
        heap: &[u8],
        prefix: &Name,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<TagRecord>, StoreError> {
        let name_at = table::heap_tags(heap).len();
        let prefix = table::heap_tag(heap, prefix.as_stored());
        let after = after.map(|name| table::heap_tag(heap, name.as_stored()));
        let tag = move |row: &Bytes, _: &Bytes| Some(Table::Tags.key(&[&row[name_at..]]));
        self.page_by(prefix, after, limit, tag).await
    }

    /// Looks up a cluster setting by name.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn setting(&self, name: &str) -> Result<Option<SettingRecord>, StoreError> {
        self.record(table::setting(name)).await
    }

    /// Lists the cluster settings in name order.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn settings(&self) -> Result<Page<SettingRecord>, StoreError> {
        self.page(table::setting(""), None, PAGE_ROWS_MAX).await
    }

    /// Looks up the encrypted login to an MCP server.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn server_login(&self, name: &str) -> Result<Option<ServerLoginRecord>, StoreError> {
        self.record(table::server_login(name)).await
    }

    /// Looks up an engine by id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engine(&self, id: &[u8]) -> Result<Option<EngineRecord>, StoreError> {
        self.record(table::engine(id)).await
    }

    /// Lists the engines in id order.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engines(&self) -> Result<Page<EngineRecord>, StoreError> {
        let prefix = Table::Engines.key(&[]);
        self.page(prefix, None, PAGE_ROWS_MAX).await
    }

    /// Looks up a cached registry package by id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn package(&self, id: &[u8]) -> Result<Option<PackageRecord>, StoreError> {
        self.record(table::package(id)).await
    }

    /// Looks up a blob's record by hash.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn blob(&self, hash: &[u8]) -> Result<Option<BlobRecord>, StoreError> {
        self.record(table::blob(hash)).await
    }

    /// Returns the hashes of the blob records that were written or deleted since the previous call, or `None` if any
    /// record may have changed. A node may have only one caller.
    pub fn take_changed_blobs(&self) -> Option<HashSet<Bytes>> {
        self.0.blob_changes.take()
    }

    /// Lists blob records in hash order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn blobs(
        &self,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Page<BlobRecord>, StoreError> {
        self.page(Table::Blobs.key(&[]), after.map(table::blob), limit)
            .await
    }

    /// Returns the timestamp of the oldest row of a time-ordered table, in Unix milliseconds.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub(crate) async fn oldest_ms(&self, table: Table) -> Result<Option<u64>, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let page = rows(&store, table.key(&[]), None, 1)?;
            let first = page.rows.first().and_then(|(key, _)| table::time_of(key));
            Ok(first.map(|(time, _)| time))
        })
        .await
    }

    async fn get(&self, key: Bytes) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.0.store.get_in_memory(&key) {
            return Ok(value);
        }
        let store = Arc::clone(&self.0.store);
        blocking(move || store.get(&key)).await
    }

    async fn record<M: Message + Default>(&self, key: Bytes) -> Result<Option<M>, StoreError> {
        let value = self.get(key.clone()).await?;
        value.map(|value| decode(&key, value)).transpose()
    }

    async fn page<M: Message + Default + 'static>(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: usize,
    ) -> Result<Page<M>, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let page = rows(&store, prefix, after, limit)?;
            let decoded = page
                .rows
                .into_iter()
                .map(|(key, value)| decode(&key, value));
            Ok(Page {
                rows: decoded.collect::<Result<_, _>>()?,
                more: page.more,
            })
        })
        .await
    }

    /// Pages through an index table and loads the records it points to. `key` maps an index row to its record's key.
    async fn page_by<M: Message + Default + 'static>(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: usize,
        key: impl Fn(&Bytes, &Bytes) -> Option<Bytes> + Send + 'static,
    ) -> Result<Page<M>, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let page = rows(&store, prefix, after, limit)?;
            let mut found = Vec::with_capacity(page.rows.len());
            for key in page.rows.iter().filter_map(|(row, value)| key(row, value)) {
                // Skip a record that was deleted after the index was read.
                if let Some(value) = store.get(&key)? {
                    found.push(decode(&key, value)?);
                }
            }
            Ok(Page {
                rows: found,
                more: page.more,
            })
        })
        .await
    }
}

fn rows(
    store: &Store,
    prefix: Bytes,
    after: Option<Bytes>,
    limit: usize,
) -> Result<Page<(Bytes, Bytes)>, StoreError> {
    let limit = limit.min(PAGE_ROWS_MAX);
    let to = table::end_of_prefix(&prefix);
    let mut from = prefix;
    if let Some(after) = after.filter(|after| *after >= from) {
        // Appending a zero byte gives the smallest key greater than `after`.
        from = [&after[..], &[0]].concat().into();
    }
    let mut found = Vec::new();
    store.scan(&from, &to, |key, value| {
        found.push((key, value));
        found.len() <= limit
    })?;
    let more = found.len() > limit;
    found.truncate(limit);
    Ok(Page { rows: found, more })
}

/// Visits the rows with a prefix. It reads them in pages, so that `visit` may read the store too.
fn visit_rows(
    store: &Store,
    prefix: &Bytes,
    mut visit: impl FnMut(&Bytes, Bytes) -> Result<ControlFlow<()>, StoreError>,
) -> Result<(), StoreError> {
    let mut after = None;
    let mut operation = None;
    loop {
        let page = rows(store, prefix.clone(), after.take(), PAGE_ROWS_MAX)?;
        if page.more {
            let start = || store.operations.start("scanning a table", 0, "rows");
            operation
                .get_or_insert_with(start)
                .advance(page.rows.len() as u64);
        }
        for (key, value) in page.rows {
            if visit(&key, value)?.is_break() {
                return Ok(());
            }
            after = Some(key);
        }
        if !page.more {
            return Ok(());
        }
    }
}

fn read_record<M: Message + Default>(store: &Store, key: &Bytes) -> Result<Option<M>, StoreError> {
    store.get(key)?.map(|value| decode(key, value)).transpose()
}

fn decode<M: Message + Default>(key: &[u8], value: Bytes) -> Result<M, StoreError> {
    M::decode(value).map_err(|source| StoreError::malformed(key, source))
}
