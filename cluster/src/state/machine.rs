//! The state machine, which applies log entries and builds and installs snapshots.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base::erased::spawn_blocking;
use tokio::sync::watch;

use super::blob_changes::BlobChanges;
use super::callers::CallerKeys;
use super::engine_index::EngineIndex;
use super::history_events::HistoryEvents;
use super::options::StateOptions;
use super::reader::{Shared, StateReader, read_erasures};
use super::row_watchers::RowWatchers;
use super::snapshot::{self, SnapshotReader};
use super::snapshot_file::SnapshotFile;
use super::snapshots::Snapshot;
use super::store::{OpenError, Store, StoreError};
use super::table::Table;
use super::task_queue::TaskQueue;
use super::templates::TemplateIndex;
use crate::proto::{NodeRecord, Reply};
use crate::types::{Entry, EntryPayload, LogId, SnapshotMeta};

/// Maximum batch size applied directly on the async thread. This many entries take less than a millisecond.
const INLINE_ENTRIES_MAX: usize = 32;
/// Maximum size of such a batch's commands. Heartbeats wait while it is applied.
const INLINE_BYTES_MAX: usize = 256 << 10;
/// How often a pending snapshot rechecks the free disk space.
const DISK_SPACE_POLL_PERIOD: Duration = Duration::from_secs(1);

/// The write side of the state, driven by openraft. Each node has one; reads go through [`StateReader`].
pub struct StateMachine {
    shared: Arc<Shared>,
}

/// Builds one snapshot. It holds a weak reference, so waiting for disk space does not keep the state open.
pub struct SnapshotBuilder {
    shared: Weak<Shared>,
}

impl StateMachine {
    /// Opens the state, or creates an empty one. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the database is corrupt, locked, unreadable or too new, or if `CURRENT` is missing or invalid.
    pub fn open(options: StateOptions) -> Result<(Self, StateReader), OpenError> {
        let store = Store::open(options)?;
        let nodes = read_nodes(&store)?;
        let waiting = TaskQueue::load(&store)?;
        let shared = Arc::new(Shared {
            applied: watch::Sender::new(store.applied()),
            nodes: watch::Sender::new(Arc::new(nodes)),
            applied_level: AtomicU32::new(store.applied_level()?),
            keys: watch::Sender::new(Arc::new(CallerKeys::load(&store)?)),
            templates: watch::Sender::new(Arc::new(TemplateIndex::load(&store)?)),
            engines: watch::Sender::new(Arc::new(EngineIndex::load(&store)?)),
            erasures: watch::Sender::new(read_erasures(&store)?),
            scheduling: watch::Sender::new(()),
            watchers: RowWatchers::new(),
            history: HistoryEvents::new(),
            index_builder: Arc::default(),
            blob_changes: BlobChanges::default(),
            history_sizes: Arc::default(),
            waiting,
            store,
        });
        let machine = Self {
            shared: Arc::clone(&shared),
        };
        Ok((machine, StateReader::new(shared)))
    }

    /// Discards a previous process's snapshot if the log does not continue from it, as after an interrupted install.
    /// Call this before Raft starts, with the log's last purged entry and its last entry.
    pub(crate) fn reconcile_with_log(&self, (purged, last): (Option<LogId>, Option<LogId>)) {
        let applied = self.shared.store.applied();
        // openraft resets a log that ends before the applied state.
        let begins = if last < applied { applied } else { purged };
        self.shared.store.snapshots().discard_before(begins);
    }

    pub(super) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(super) async fn flush(&self) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        blocking(move || shared.store.flush()).await
    }

    pub(crate) async fn apply_batch(&self, entries: Vec<Entry>) -> Result<Vec<Reply>, StoreError> {
        // A round trip to another thread would add 10% to the latency of a single write.
        if is_small(&entries) && self.shared.store.is_in_memory() {
            return self.shared.apply(entries);
        }
        let shared = Arc::clone(&self.shared);
        blocking(move || shared.apply(entries)).await
    }

    pub(super) fn builder(&self) -> SnapshotBuilder {
        SnapshotBuilder {
            shared: Arc::downgrade(&self.shared),
        }
    }

    /// Reads the log position and membership from a snapshot that came without metadata. Blocks briefly.
    pub(crate) fn meta(file: &SnapshotFile) -> Result<SnapshotMeta, StoreError> {
        SnapshotReader::open(file)?.meta()
    }

    pub(crate) async fn install(
        &self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        let meta = meta.clone();
        blocking(move || {
            shared.store.install(&meta, SnapshotReader::open(&file)?)?;
            let snapshot = Snapshot {
                meta,
                snapshot: file,
            };
            shared.store.snapshots().set_current(snapshot)?;
            shared
                .nodes
                .send_replace(Arc::new(read_nodes(&shared.store)?));
            shared.refresh_level()?;
            let keys = CallerKeys::load(&shared.store)?;
            shared.keys.send_replace(Arc::new(keys));
            shared.refresh_templates()?;
            shared.refresh_engines()?;
            shared.waiting.replace(TaskQueue::load(&shared.store)?);
            shared.blob_changes.invalidate();
            shared.erasures.send_replace(read_erasures(&shared.store)?);
            shared.applied.send_replace(shared.store.applied());
            shared.scheduling.send_replace(());
            shared.watchers.notify_all();
            shared.history.reset();
            Ok(())
        })
        .await
    }
}

impl Shared {
    fn apply(&self, entries: Vec<Entry>) -> Result<Vec<Reply>, StoreError> {
        let (replies, touched) = self.store.apply(entries)?;
        if touched.nodes {
            self.nodes.send_replace(Arc::new(read_nodes(&self.store)?));
        }
        if touched.level {
            self.refresh_level()?;
        }
        if touched.keys {
            self.keys
                .send_replace(Arc::new(CallerKeys::load(&self.store)?));
        }
        if touched.engines {
            self.refresh_engines()?;
        }
        if touched.templates {
            self.refresh_templates()?;
        }
        let affects_scheduling = self.waiting.change(&touched.tasks)?;
        self.blob_changes.record(&touched.blobs);
        if touched.erasures {
            self.erasures.send_replace(read_erasures(&self.store)?);
        }
        self.applied.send_replace(self.store.applied());
        let tasks = touched.tasks.iter().map(|(key, _)| key);
        for key in tasks.chain(&touched.watched) {
            self.watchers.notify(key);
        }
        self.history
            .publish(&touched.new_commits, &touched.deleted_sessions);
        if affects_scheduling {
            self.scheduling.send_replace(());
        }
        Ok(replies)
    }

    fn refresh_engines(&self) -> Result<(), StoreError> {
        let engines = EngineIndex::load(&self.store)?;
        self.engines.send_replace(Arc::new(engines));
        Ok(())
    }

    fn refresh_templates(&self) -> Result<(), StoreError> {
        let templates = TemplateIndex::load(&self.store)?;
        self.templates.send_replace(Arc::new(templates));
        Ok(())
    }

    fn refresh_level(&self) -> Result<(), StoreError> {
        let level = self.store.applied_level()?;
        self.applied_level.store(level, Ordering::Release);
        Ok(())
    }

    fn take_snapshot(&self, needed_bytes: u64) -> Result<Snapshot, StoreError> {
        let snapshots = self.store.snapshots();
        snapshots.require_free_space(needed_bytes)?;
        let snapshot = snapshot::write(&self.store)?;
        snapshots.set_current(snapshot.clone())?;
        Ok(snapshot)
    }
}

impl SnapshotBuilder {
    /// Builds the snapshot. Waits for disk space instead of failing, because openraft treats any error as fatal.
    pub(super) async fn build(&self) -> Result<Snapshot, StoreError> {
        let shared = || self.shared.upgrade().ok_or(StoreError::Stopped);
        // The new snapshot is unlikely to be much smaller than the previous one.
        let last = shared()?.store.snapshots().current();
        let mut needed = last.map_or(0, |last| last.snapshot.size());
        let mut waits = false;
        loop {
            let shared = shared()?;
            match blocking(move || shared.take_snapshot(needed)).await {
                Err(StoreError::NoRoom { needed_bytes }) => needed = needed_bytes,
                Err(StoreError::NoInodes) => {}
                taken => return taken,
            }
            if !waits {
                let needed_mb = needed >> 20;
                tracing::warn!(
                    needed_mb,
                    "snapshot is waiting for free disk space or inodes"
                );
                waits = true;
            }
            tokio::time::sleep(DISK_SPACE_POLL_PERIOD).await;
        }
    }
}

fn is_small(entries: &[Entry]) -> bool {
    let sizes = entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(command) => command.bytes().len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    entries.len() <= INLINE_ENTRIES_MAX && sizes.sum::<usize>() <= INLINE_BYTES_MAX
}

/// Runs disk I/O on the blocking thread pool.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    spawn_blocking(work)
        .await
        .unwrap_or(Err(StoreError::Interrupted))
}

pub(super) fn to_io_error(error: StoreError) -> io::Error {
    error.into()
}

fn read_nodes(store: &Store) -> Result<BTreeMap<u64, NodeRecord>, StoreError> {
    let mut nodes = BTreeMap::new();
    let mut fault = None;
    let (from, to) = (Table::Nodes.key(&[]), Table::Nodes.end());
    store.scan(&from, &to, |key, value| {
        match prost::Message::decode(value) {
            Ok(record) => {
                let record: NodeRecord = record;
                nodes.insert(record.id, record);
                true
            }
            Err(source) => {
                fault = Some(StoreError::malformed(&key, source));
                false
            }
        }
    })?;
    fault.map_or(Ok(nodes), Err)
}
