//! The Raft log, vote and committed index, stored in append-only segment files.
//!
//! This module stores Raft's durable state and does not interpret entries. One writer thread owns the files. It takes
//! all queued operations, writes them with one write call, syncs with one `fdatasync`, and only then acknowledges them.
//! All operations pass through one queue, so none becomes durable before an earlier one. Callers see their changes
//! immediately in memory; entries that have been evicted from the cache are read from the files.
//!
//! `format` defines the bytes on disk. `recovery` describes crash recovery and which damage it detects. A failed write
//! or sync is permanent: the kernel may have dropped the dirty pages, so neither retrying nor reading back reveals what
//! is on disk.
//!
//! The `raft-log` crate is not used, for three reasons. A power loss can leave a broken record followed by an intact
//! one, both unacknowledged, and the crate then refuses to open (0.4.6 only truncates a tail at the end of the file or
//! before zeros). It truncates when a corrupt length points past the end, even if later records were acknowledged. And
//! its files grow with each write, so every sync must also write the file length.

mod error;
mod format;
#[cfg(test)]
mod golden_test;
mod index;
mod inspect;
mod memory;
mod metrics;
mod raft_impl;
mod reader;
mod recovery;
mod replay;
mod segment;
mod shared;
mod writer;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use base::erased::spawn_blocking;
use openraft::storage::IOFlushed;
use tokio::sync::oneshot;
use tracing::warn;

pub use self::error::{LogError, OpenError, Operation};
pub use self::format::Record;
pub(crate) use self::inspect::is_damaged;
pub use self::inspect::{InspectedRecord, Inspection, inspect};
use self::memory::{LogView, entry_bytes};
pub use self::metrics::LogMetrics;
use self::segment::{Directory, at, during};
use self::shared::{Op, Shared, permits};
use self::writer::{LogSummary, Writer};
use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Maximum size of one entry, in bytes.
pub const ENTRY_BYTES_MAX: u64 = 64 << 20;

/// The log's directory and size limits.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// A directory used only by this log. It is created if necessary.
    pub directory: PathBuf,
    /// Size of a segment file, in bytes. A larger batch gets its own segment.
    pub segment_bytes: u64,
    /// Maximum size of the in-memory cache of recent entries, in bytes.
    pub cache_bytes_max: u64,
    /// Called on the writer thread when it starts.
    pub on_thread_start: fn(),
}

impl LogOptions {
    /// Returns the default options for a directory.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            segment_bytes: 64 << 20,
            cache_bytes_max: 64 << 20,
            on_thread_start: || {},
        }
    }
}

/// Whether `directory` has a log segment. Unlike [`LogStore::open`], this creates nothing.
pub(crate) fn exists(directory: &Path) -> Result<bool, OpenError> {
    let is_present = directory.try_exists().map_err(during(Operation::Open));
    Ok(is_present.map_err(at(directory))? && !segment::list(directory)?.is_empty())
}

/// A handle to an open log. Clones share the log, which closes when the last handle is dropped.
#[derive(Clone)]
pub struct LogStore(Arc<CloseOnDrop>);

/// Stops the writer thread when the last handle is dropped.
struct CloseOnDrop(Arc<Shared>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl LogStore {
    /// Opens or creates a log. Blocks while it reads all segments.
    ///
    /// # Errors
    /// Fails on an I/O error, if the directory is in use, or if a segment is corrupt, missing or of an unsupported
    /// format. Only a torn tail is truncated; see `recovery`.
    pub fn open(options: LogOptions) -> Result<Self, OpenError> {
        let path = options.directory;
        let directory = Directory::open(&path)?;
        let recovered = recovery::recover(&directory)?;
        if recovered.torn_bytes > 0 {
            warn!(
                directory = %path.display(),
                bytes = recovered.torn_bytes,
                "dropped the torn end of the raft log; it held no acknowledged data"
            );
        }
        let facts = LogSummary::from(&recovered.replay);
        let end =
            (recovered.segments.last()).map_or(0, |held| held.header.position(recovered.offset));
        let memory = LogView::new(recovered.replay, end, options.cache_bytes_max);
        let shared = Arc::new(Shared::new(memory));
        let writer = Writer::new(
            shared.clone(),
            directory,
            recovered.segments,
            options.segment_bytes,
            recovered.offset,
            facts,
        )
        .map_err(at(&path))?;
        thread::Builder::new()
            .name("raft-log".to_owned())
            .spawn(move || {
                (options.on_thread_start)();
                writer.run();
            })
            .map_err(during(Operation::StartThread))
            .map_err(at(&path))?;
        Ok(Self(Arc::new(CloseOnDrop(shared))))
    }

    fn shared(&self) -> &Shared {
        &self.0.0
    }

    /// Writes the queued operations and waits until the directory is unlocked. All handles are unusable afterwards.
    pub async fn close(&self) {
        self.shared().close();
        self.shared().ended.cancelled().await;
    }

    /// Appends entries. They are readable when this returns, and `flushed` is notified once they are durable.
    ///
    /// # Errors
    /// Fails if the entries are not consecutive or one is too large, or if the log has failed or is closed. `flushed`
    /// is then dropped.
    pub async fn append(
        &self,
        entries: Vec<Entry>,
        flushed: IOFlushed<TypeConfig>,
    ) -> Result<(), LogError> {
        let mut bytes = 0;
        for entry in &entries {
            let size = entry_bytes(entry);
            if size > ENTRY_BYTES_MAX {
                return Err(LogError::EntryTooLarge {
                    bytes: size,
                    bytes_max: ENTRY_BYTES_MAX,
                });
            }
            bytes += size;
        }
        let permits = permits(bytes);
        self.shared().reserve_capacity(permits).await?;
        let mut state = self.shared().lock_open()?;
        if let Err((gap, index)) = state.memory.check_consecutive(&entries) {
            drop(state);
            self.shared().release(permits as usize);
            return Err(LogError::NotConsecutive {
                expected: gap.expected,
                index,
            });
        }
        state.memory.append(&entries);
        let op = Op::Append {
            entries,
            flushed,
            permits: permits as usize,
        };
        self.shared().push(state, op);
        Ok(())
    }

    /// Saves the vote. It is durable when this returns.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub async fn save_vote(&self, vote: Vote) -> Result<(), LogError> {
        let (done, saved) = oneshot::channel();
        {
            let mut state = self.shared().lock_open()?;
            state.memory.vote = Some(vote);
            self.shared().push(state, Op::Vote(vote, done));
        }
        saved.await.unwrap_or(Err(LogError::Closed))
    }

    /// Records the committed index. It is written with the next batch, or on its own after a short idle period.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn save_committed(&self, committed: Option<LogId>) -> Result<(), LogError> {
        let mut state = self.shared().lock_open()?;
        state.memory.committed = committed;
        self.shared().push_committed(state);
        Ok(())
    }

    /// Removes the entries after `after`, or all if it is `None`. The truncation is durable when this returns.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub async fn truncate_after(&self, after: Option<LogId>) -> Result<(), LogError> {
        let (done, truncated) = oneshot::channel();
        {
            let mut state = self.shared().lock_open()?;
            let Some(last) = state.memory.truncate_after(after.as_ref()) else {
                return Ok(());
            };
            self.shared().push(state, Op::Truncate(last, done));
        }
        truncated.await.unwrap_or(Err(LogError::Closed))
    }

    /// Removes the entries up to and including `upto`. Segment files are deleted once the purge is durable.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn purge(&self, upto: LogId) -> Result<(), LogError> {
        let mut state = self.shared().lock_open()?;
        if state.memory.purge(&upto) {
            self.shared().push(state, Op::Purge(upto));
        }
        Ok(())
    }

    /// Starts a new segment, so that a purge can delete the files of all entries appended so far. Returns like
    /// [`Self::sealed_segments`].
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub async fn seal(&self) -> Result<Range<u64>, LogError> {
        self.trim(true).await
    }

    /// Waits until earlier purges have deleted their files. Returns the numbers of the remaining segments before the
    /// active one, at which the range ends.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub async fn sealed_segments(&self) -> Result<Range<u64>, LogError> {
        self.trim(false).await
    }

    async fn trim(&self, seals: bool) -> Result<Range<u64>, LogError> {
        let (done, trimmed) = oneshot::channel();
        {
            let state = self.shared().lock_open()?;
            self.shared().push(state, Op::Trim { seals, done });
        }
        trimmed.await.unwrap_or(Err(LogError::Closed))?;
        Ok(self.shared().lock().memory.sealed_segments())
    }

    /// Reads the entries of a range, omitting those that are purged or not yet appended. Stops early at `bytes_max`,
    /// but returns at least one entry if any exists.
    ///
    /// # Errors
    /// Fails if an entry cannot be read, or if the log has failed or is closed.
    pub async fn read(&self, range: Range<u64>, bytes_max: u64) -> Result<Vec<Entry>, LogError> {
        let found = self.shared().lock_open()?.memory.find(range, bytes_max);
        if found.on_disk.is_empty() {
            return Ok(found.in_memory);
        }
        let locations = found.on_disk;
        let wanted = locations.len();
        let read = spawn_blocking(move || reader::read(&locations, bytes_max));
        // The task cannot panic, so a join error means that the runtime is shutting down.
        let mut entries = read.await.map_err(|_| LogError::Closed)??;
        if entries.len() == wanted {
            let mut bytes: u64 = entries.iter().map(entry_bytes).sum();
            let fits = found.in_memory.into_iter().take_while(|entry| {
                bytes = bytes.saturating_add(entry_bytes(entry));
                bytes <= bytes_max
            });
            entries.extend(fits);
        }
        Ok(entries)
    }

    /// Returns the saved vote.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn vote(&self) -> Result<Option<Vote>, LogError> {
        Ok(self.shared().lock_open()?.memory.vote)
    }

    /// Returns the last entry recorded as committed.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn committed(&self) -> Result<Option<LogId>, LogError> {
        Ok(self.shared().lock_open()?.memory.committed)
    }

    /// Returns the first of a leader's `log_ids` at whose index this log has committed a different entry. A stale
    /// leader is ignored, because it may legitimately hold entries that were never committed.
    pub fn first_conflict<'a>(
        &self,
        leader: &Vote,
        log_ids: impl IntoIterator<Item = &'a LogId>,
    ) -> Option<LogId> {
        let memory = &self.shared().lock().memory;
        if memory.vote.as_ref().is_some_and(|known| leader < known) {
            return None;
        }
        let mut log_ids = log_ids.into_iter();
        log_ids.find(|log_id| memory.contradicts(log_id)).copied()
    }

    /// Returns the ids of the last purged entry and of the last entry.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn bounds(&self) -> Result<(Option<LogId>, Option<LogId>), LogError> {
        let state = self.shared().lock_open()?;
        Ok((state.memory.purged().cloned(), state.memory.last().cloned()))
    }

    /// Returns the index of the last purged entry.
    pub(crate) fn purged_index(&self) -> Option<u64> {
        let memory = &self.shared().lock().memory;
        memory.purged().map(|purged| purged.index)
    }

    /// Returns whether the log has never stored a vote or an entry.
    ///
    /// # Errors
    /// Fails if the log is closed or a write has failed.
    pub fn is_empty(&self) -> Result<bool, LogError> {
        let memory = &self.shared().lock_open()?.memory;
        Ok(memory.vote.is_none() && memory.purged().is_none() && memory.last().is_none())
    }

    /// Returns the number of log bytes after the entry at `index`.
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.shared().lock().memory.bytes_after(index)
    }

    /// Returns the total size of the segment files in bytes, including preallocated space.
    pub fn disk_bytes(&self) -> u64 {
        self.shared().metrics.disk_bytes()
    }

    /// Returns the log's metrics.
    pub fn metrics(&self) -> &LogMetrics {
        &self.shared().metrics
    }
}
