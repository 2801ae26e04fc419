//! Row storage: a sled database at one log position, with later changes layered over it in memory.
//!
//! `base` is the database, `keys` is its Bloom filter, `overlay` holds in-memory changes, and `layers` combines them.
//! `merge` is the only writer thread. It writes all buffered changes and their log position as one batch, and syncs it
//! before starting the next, because sled's flush does not sync, yet sled reuses segments as if it did.
//!
//! `blocks` stores the entries of the local indexes, and `indexing` builds them. `view` reads a consistent state without
//! stopping the writer, and `cache` bounds the memory of sled.

mod base;
mod blocks;
mod cache;
mod compact;
mod control;
mod directory;
mod error;
mod indexing;
mod key_filter;
mod layers;
mod merge;
mod overlay;
mod verify;
mod view;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread;

use bytes::Bytes;
use openraft::EntryPayload;

pub(super) use self::base::{Base, Header};
pub use self::compact::CompactionStats;
use self::compact::WriteTracker;
use self::control::Control;
use self::control::Pause;
use self::directory::Directory;
pub use self::error::{OpenError, SnapshotFault, StoreError};
use self::layers::Layers;
pub(crate) use self::verify::RowVerdict;
pub(super) use self::view::StateView;
use super::apply::{self, Change, View};
use super::hash::StateHash;
use super::index::{self, IndexState};
use super::options::StateOptions;
use super::progress::Operations;
use super::snapshot::SnapshotReader;
use super::snapshots::Snapshots;
use super::table::{self, Table};
use crate::proto::reply::Outcome;
use crate::proto::{self, Reply};
use crate::types::{Entry, LogId, SnapshotMeta, StoredMembership};

/// The size up to which reading the database is assumed not to wait for the disk, in bytes.
const SMALL_DATABASE_BYTES: u64 = 64 << 20;

/// The row store, shared by the state machine and all readers.
pub(super) struct Store {
    layers: RwLock<Layers>,
    control: Arc<Control>,
    directory: Directory,
    snapshots: Snapshots,
    overlay_bytes_max: usize,
    merge_bytes: usize,
    disk_bytes: AtomicU64,
    /// The highest supported feature level.
    level: u32,
    /// Held while the database is being replaced by a snapshot install or a compaction.
    replacing: Mutex<()>,
    writes: WriteTracker,
    verdict: Mutex<RowVerdict>,
    indexing: Mutex<()>,
    installs: AtomicU64,
    pub operations: Operations,
}

fn read(layers: &RwLock<Layers>) -> RwLockReadGuard<'_, Layers> {
    layers.read().unwrap_or_else(PoisonError::into_inner)
}

fn write(layers: &RwLock<Layers>) -> RwLockWriteGuard<'_, Layers> {
    layers.write().unwrap_or_else(PoisonError::into_inner)
}

/// The view that `apply` reads, which includes all previously applied entries.
struct AppliedView<'a>(&'a RwLock<Layers>);

impl View for AppliedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let base = {
            let layers = read(self.0);
            if let Some(value) = layers.get_in_memory(key) {
                return Ok(value);
            }
            Arc::clone(&layers.base)
        };
        base.get(key)
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Bytes>, StoreError> {
        let mut keys = Vec::new();
        if limit > 0 {
            layers::scan(self.0, from, to, |key, _| {
                keys.push(key);
                keys.len() < limit
            })?;
        }
        Ok(keys)
    }
}

/// The changes made by a batch of entries that watchers need to know about.
#[derive(Clone, Debug, Default)]
pub struct ChangeSummary {
    /// Whether a node record changed.
    pub nodes: bool,
    /// Whether the highest level applied changed.
    pub level: bool,
    /// Whether an API key changed.
    pub keys: bool,
    /// Whether a template changed.
    pub templates: bool,
    /// Whether an unfinished erasure changed.
    pub erasures: bool,
    /// Whether an engine changed.
    pub engines: bool,
    /// The values of the new commit rows.
    pub new_commits: Vec<Bytes>,
    /// The last values of the deleted session rows.
    pub deleted_sessions: Vec<Bytes>,
    /// The keys of the changed blob rows.
    pub blobs: Vec<Bytes>,
    /// The keys of the changed agent and session rows.
    pub watched: Vec<Bytes>,
    /// The changed task rows with their new values.
    pub tasks: Vec<(Bytes, Option<Bytes>)>,
}

impl Store {
    /// Opens the store and starts the merge thread, which exits when the last handle is dropped.
    pub fn open(options: StateOptions) -> Result<Arc<Self>, OpenError> {
        let StateOptions {
            directory,
            snapshots,
            disk_free_min,
            overlay_bytes_max,
            merge_bytes,
            merge_delay,
            level,
            applied_index_min,
        } = options;
        let meets_log = |last: Option<LogId>| last.map(|last| last.index) >= applied_index_min;
        let listed = Snapshots::list(&snapshots)?;
        let replacement = listed
            .iter()
            .find(|found| meets_log(found.meta.last_log_id));
        let lost = OpenError::Lost {
            path: directory.clone(),
        };
        // An empty database would be in the way when the lost one is put back.
        if !meets_log(None) && replacement.is_none() && Directory::is_empty(&directory)? {
            return Err(lost);
        }
        let (directory, base, header) = Directory::open(&directory)?;
        require_feature(&base, level)?;
        let replacement = if meets_log(header.last_applied) {
            None
        } else {
            Some(replacement.ok_or(lost)?)
        };
        let snapshots = Snapshots::open(snapshots, disk_free_min)?;
        let disk_bytes = AtomicU64::new(base.bytes()?);
        let store = Arc::new(Self {
            layers: RwLock::new(Layers::new(base, header)),
            control: Arc::default(),
            directory,
            snapshots,
            overlay_bytes_max,
            merge_bytes,
            disk_bytes,
            level,
            replacing: Mutex::new(()),
            writes: WriteTracker::default(),
            verdict: Mutex::new(RowVerdict::Intact),
            indexing: Mutex::new(()),
            installs: AtomicU64::new(0),
            operations: Operations::default(),
        });
        let merging = merge::MergeThread {
            store: Arc::downgrade(&store),
            control: Arc::clone(&store.control),
            delay: merge_delay,
        };
        thread::Builder::new()
            .name("state-merge".to_owned())
            .spawn(move || merging.run())
            .map_err(StoreError::from)?;
        if let Some(found) = replacement {
            tracing::warn!(
                "the state is missing or outdated: rebuilding it from the snapshot and the log"
            );
            store.install(&found.meta, SnapshotReader::open(&found.snapshot)?)?;
        }
        store.snapshots.adopt(listed, store.applied());
        Ok(store)
    }

    /// Applies entries in order. Blocks while the in-memory changes exceed their limit.
    pub fn apply(&self, entries: Vec<Entry>) -> Result<(Vec<Reply>, ChangeSummary), StoreError> {
        let mut replies = Vec::with_capacity(entries.len());
        let mut touched = ChangeSummary::default();
        for entry in entries {
            self.control
                .wait_for_capacity(|| self.bytes() < self.overlay_bytes_max)?;
            replies.push(self.apply_one(entry, &mut touched)?);
        }
        let enough = read(&self.layers).fills_batch(self.merge_bytes);
        self.control.changed(enough);
        Ok((replies, touched))
    }

    fn apply_one(&self, entry: Entry, touched: &mut ChangeSummary) -> Result<Reply, StoreError> {
        let index = entry.log_id.index;
        let applied = self.applied().map(|log_id| log_id.index);
        // Entries must be consecutive. The log starts at 0, or right after an installed snapshot.
        if applied.is_some_and(|applied| index != applied + 1) {
            return Err(StoreError::OutOfOrder { index, applied });
        }
        let _indexing = self.lock_indexing();
        let view = AppliedView(&self.layers);
        let done = || Reply {
            outcome: Some(Outcome::Done(proto::Done {})),
        };
        let (reply, changes, membership) = match entry.payload {
            EntryPayload::Blank => (done(), Vec::new(), None),
            EntryPayload::Normal(command) => {
                let applied = apply::apply(&view, index, &command, self.level)?;
                (applied.reply, applied.changes, None)
            }
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership);
                let changes = apply::apply_membership(&view, &stored)?;
                (done(), changes, Some(stored))
            }
        };
        touched.nodes |= changes.iter().any(Change::is_of_node);
        touched.level |= changes.iter().any(Change::is_of_level);
        touched.erasures |= changes.iter().any(Change::is_of_erasures);
        touched.keys |= changes.iter().any(Change::is_of_key);
        touched.engines |= changes.iter().any(Change::is_of_engine);
        touched.templates |= changes.iter().any(Change::is_of_template);
        for change in &changes {
            match (Table::of(&change.key), &change.old, &change.new) {
                (Some(Table::Blobs), ..) => touched.blobs.push(change.key.clone()),
                (Some(Table::Commits), None, Some(row)) => touched.new_commits.push(row.clone()),
                (Some(Table::Sessions), Some(row), None) => {
                    touched.deleted_sessions.push(row.clone())
                }
                _ => {}
            }
        }
        let watched = changes.iter().filter(|change| change.is_watched());
        touched
            .watched
            .extend(watched.map(|change| change.key.clone()));
        let tasks = changes.iter().filter(|change| change.is_of_task());
        touched
            .tasks
            .extend(tasks.map(|change| (change.key.clone(), change.new.clone())));
        let index_changes = index::of_changes(&view, &self.index_state(), &changes)?;
        let mut layers = write(&self.layers);
        layers.change_index(index_changes);
        layers.header.last_applied = Some(entry.log_id);
        if let Some(stored) = membership {
            layers.header.membership = stored;
        }
        layers.change(changes);
        Ok(reply)
    }

    /// Looks up a row in the overlays only. Returns `None` if the database must be consulted.
    pub fn get_in_memory(&self, key: &[u8]) -> Option<Option<Bytes>> {
        read(&self.layers).get_in_memory(key)
    }

    /// Looks up a row. May block on the disk.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        AppliedView(&self.layers).get(key)
    }

    /// Passes the rows in `from..to` to `take` in key order, until it returns false. May block on the disk.
    pub fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        take: impl FnMut(Bytes, Bytes) -> bool,
    ) -> Result<(), StoreError> {
        layers::scan(&self.layers, from, to, take)
    }

    /// Returns the id of the last applied entry.
    pub fn applied(&self) -> Option<LogId> {
        read(&self.layers).header.last_applied
    }

    /// Returns the highest level of any applied command. May block on the disk.
    pub fn applied_level(&self) -> Result<u32, StoreError> {
        apply::level_of(self.get(&table::level())?)
    }

    /// Returns the last entry whose changes are durable in the database, and the membership at that entry.
    pub fn synced(&self) -> (Option<LogId>, StoredMembership) {
        let layers = read(&self.layers);
        (layers.synced.last_applied, layers.synced.membership.clone())
    }

    /// Returns the membership as of the last applied entry.
    pub fn membership(&self) -> StoredMembership {
        read(&self.layers).header.membership.clone()
    }

    /// Returns the state hash after the entry at `index`, if it is still retained.
    pub fn hash_at(&self, index: u64) -> Option<StateHash> {
        read(&self.layers).hash_at(index)
    }

    /// Returns the row count of each table, by table number.
    pub fn counts(&self) -> BTreeMap<u8, u64> {
        read(&self.layers).header.counts.clone()
    }

    /// Returns the database's size in bytes, as of the last write.
    pub fn disk_bytes(&self) -> u64 {
        self.disk_bytes.load(Ordering::Relaxed)
    }

    /// Returns the directory of the active database.
    pub fn database_path(&self) -> PathBuf {
        read(&self.layers).base.path().to_owned()
    }

    /// Returns the snapshot directory.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// Returns whether entries can be applied without blocking on the disk: the database is small, and the
    /// overlays are below their limit.
    pub fn is_in_memory(&self) -> bool {
        self.disk_bytes() <= SMALL_DATABASE_BYTES && self.bytes() < self.overlay_bytes_max
    }

    fn bytes(&self) -> usize {
        read(&self.layers).bytes()
    }

    /// Flushes all applied changes, and returns a view of the state that they lead to. Writes continue meanwhile.
    pub fn view(self: &Arc<Self>) -> Result<StateView, StoreError> {
        self.flush()?;
        let _pause = Pause::begin(self)?;
        let layers = read(&self.layers);
        Ok(StateView::new(
            Arc::clone(&layers.base),
            layers.synced.clone(),
        ))
    }

    /// Makes all changes applied so far durable.
    pub fn flush(&self) -> Result<(), StoreError> {
        let wanted = self.applied();
        self.control
            .wait_until(|| read(&self.layers).synced.last_applied >= wanted)
    }

    /// Replaces the state with the contents of a snapshot.
    pub fn install(
        self: &Arc<Self>,
        meta: &SnapshotMeta,
        snapshot: SnapshotReader,
    ) -> Result<(), StoreError> {
        let _replacing = self.lock_replacement();
        let pause = Pause::begin(self)?;
        let (number, base) = self.next_base()?;
        let header = fill(&base, meta, snapshot, &self.operations)?;
        require_feature(&base, self.level)?;
        self.activate(number, &base)?;
        self.disk_bytes.store(base.bytes()?, Ordering::Relaxed);
        let old = {
            let _indexing = self.lock_indexing();
            let mut layers = write(&self.layers);
            self.installs.fetch_add(1, Ordering::SeqCst);
            std::mem::replace(&mut *layers, Layers::new(base, header))
        };
        old.base.retire();
        drop(pause);
        self.control.changed(false);
        Ok(())
    }

    /// Returns the number of snapshots that this process has installed.
    pub fn installs(&self) -> u64 {
        self.installs.load(Ordering::SeqCst)
    }

    /// Makes a complete database the one that the next start opens. After a failure, `CURRENT` may name either
    /// database, so both are kept and neither is written again.
    fn activate(&self, number: u64, base: &Base) -> Result<(), StoreError> {
        base.keep();
        self.set_verdict(RowVerdict::Intact);
        let switched = self.directory.switch(number).map_err(StoreError::from);
        switched.inspect_err(|error| self.control.fail(error.clone()))
    }

    fn lock_replacement(&self) -> MutexGuard<'_, ()> {
        self.replacing
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates an empty, inactive database. It is deleted on drop unless `keep` is called.
    fn next_base(&self) -> Result<(u64, Base), StoreError> {
        let number = self.directory.create_next()?;
        let opened = Base::open(&self.directory.database(number));
        let (base, _) = opened.map_err(|error| match error {
            OpenError::Store(error) => error,
            _ => StoreError::Stopped,
        })?;
        base.retire();
        Ok((number, base))
    }

    /// Recomputes the state hash from the rows on disk.
    pub fn scan_hash(self: &Arc<Self>) -> Result<(u64, StateHash), StoreError> {
        let view = self.view()?;
        let index = view.header.last_applied.map_or(0, |log_id| log_id.index);
        let operation = self
            .operations
            .start("hashing the state", view.header.rows(), "rows");
        let mut hash = StateHash::default();
        for row in view {
            let (key, value) = row?;
            hash.add(&key, &value);
            operation.advance(1);
        }
        Ok((index, hash))
    }
}

fn require_feature(base: &Base, known: u32) -> Result<(), StoreError> {
    let found = apply::level_of(base.get(&table::level())?)?;
    match found <= known {
        true => Ok(()),
        false => Err(StoreError::Newer { found, known }),
    }
}

fn fill(
    base: &Base,
    meta: &SnapshotMeta,
    mut snapshot: SnapshotReader,
    operations: &Operations,
) -> Result<Header, StoreError> {
    let mut header = snapshot.header(meta)?;
    header.index = IndexState::unbuilt();
    let operation = operations.start("installing a snapshot", snapshot.rows(), "rows");
    // Nothing is synced until the end: before `CURRENT` names this database, a crash discards the whole directory.
    // Rows are inserted individually because sled frees replaced objects a few hundred at a time, once per fixed number
    // of operations, and a batch of any size counts as one. With 1 MiB batches, 300 MB of rows left 4.5 GiB unfreed.
    while let Some((key, value)) = snapshot.next_row()? {
        header.change(&key, None, Some(&value));
        base.put(&key, &value)?;
        operation.advance(1);
    }
    snapshot.check_hash(header.hash)?;
    base.put_header(&header)?;
    base.sync()?;
    base.require_no_blobs()?;
    Ok(header)
}

impl Drop for Store {
    fn drop(&mut self) {
        self.control.stop();
    }
}

#[cfg(test)]
mod tests;
