//! Compaction, which returns unused space to the file system.
//!
//! sled keeps a replaced value until its tree leaf has changed ten times, and releases only the free space at the end
//! of its file. Compaction therefore copies all rows to a new database and switches to it, as a snapshot install does.
//! The merge thread keeps writing meanwhile, and the rows that it changes are copied again. Index entries are packed into new
//! blocks, because the bound of an old block may be the key of an erased entry.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;

use super::base::ROWS_END;
use super::{Base, Header, Pause, Store, StoreError, read, write};
use crate::state::hash::StateHash;
use crate::state::index::keys::is_entry;
use crate::state::progress::Operation;

/// Number of rows that are copied between two checks for changes and for cancellation.
const STEP_ROWS: usize = 1024;
/// If more rows than this change during one step, the merge thread waits until the copy has caught up.
const BACKLOG_ROWS_MAX: usize = 16 * STEP_ROWS;

/// The database's size on disk before and after a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionStats {
    /// The size before compaction, in bytes.
    pub before_bytes: u64,
    /// The size after compaction, in bytes.
    pub after_bytes: u64,
}

type KeySet = Mutex<BTreeSet<Bytes>>;

/// Tells a running compaction which rows the merge thread has written.
#[derive(Default)]
pub(super) struct WriteTracker(Mutex<Weak<KeySet>>);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl WriteTracker {
    /// Collects keys until the returned set is dropped.
    fn subscribe(&self) -> Arc<KeySet> {
        let keys = Arc::default();
        *lock(&self.0) = Arc::downgrade(&keys);
        keys
    }

    /// Call this after the write, so that whoever finds a key in the set also finds its new value.
    pub fn record<'a>(&self, written: impl Iterator<Item = &'a Bytes>) {
        if let Some(keys) = lock(&self.0).upgrade() {
            lock(&keys).extend(written.cloned());
        }
    }
}

/// Copies a database that is still being written.
struct Copier<'a> {
    source: &'a Base,
    target: &'a Base,
    changed: Arc<KeySet>,
    /// The key at which the scan resumes, or `None` once it has reached the end.
    next_key: Option<Vec<u8>>,
    /// The hash of the target's rows.
    hash: StateHash,
    /// Counts both rows and index entries, whose total is not known.
    operation: Operation,
}

impl Copier<'_> {
    fn copy_next_rows(&mut self) -> Result<(), StoreError> {
        let Some(from) = self.next_key.take() else {
            return Ok(());
        };
        let mut entries = Vec::new();
        for row in self.source.range(&from, &ROWS_END).take(STEP_ROWS) {
            let (key, value) = row?;
            // Appending a zero byte gives the next possible key.
            self.next_key = Some([&key[..], &[0]].concat());
            self.operation.advance(1);
            if is_entry(&key) {
                entries.push((key, Some(value)));
            } else {
                self.set(&key, Some(&value))?;
            }
        }
        self.target.put_entries(&entries)
    }

    /// Copies the changed rows that the scan has already passed.
    fn copy_changed_rows(&mut self) -> Result<(), StoreError> {
        let changed = std::mem::take(&mut *lock(&self.changed));
        let mut entries = Vec::new();
        for key in changed {
            if self.next_key.as_ref().is_none_or(|next| key < *next) {
                let value = self.source.get(&key)?;
                if is_entry(&key) {
                    entries.push((key, value));
                } else {
                    self.set(&key, value.as_deref())?;
                }
            }
        }
        self.target.put_entries(&entries)
    }

    /// Writes rows individually to bound sled's memory use; see `fill`.
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StoreError> {
        let old = match value {
            Some(value) => {
                self.hash.add(key, value);
                self.target.put(key, value)?
            }
            None => self.target.remove(key)?,
        };
        if let Some(old) = old {
            self.hash.remove(key, &old);
        }
        Ok(())
    }

    /// Completes and verifies the copy, and makes it durable. The source must be paused at `header`.
    fn finish(mut self, header: &Header) -> Result<(), StoreError> {
        self.copy_changed_rows()?;
        for (key, value) in &header.answers {
            self.hash.add(key, value);
        }
        if self.hash != header.hash {
            return Err(StoreError::CopyDiffers {
                found: self.hash,
                expected: header.hash,
            });
        }
        self.target.put_header(header)?;
        self.target.sync()?;
        self.target.require_no_blobs()
    }
}

impl Store {
    /// Copies all rows to a new database and switches to it. Needs enough free disk space for the copy, and discards it
    /// if `should_stop` returns true.
    pub fn compact(
        self: &Arc<Self>,
        should_stop: &dyn Fn() -> bool,
    ) -> Result<CompactionStats, StoreError> {
        let _replacing = self.lock_replacement();
        self.flush()?;
        let source = Arc::clone(&read(&self.layers).base);
        let (number, target) = self.next_base()?;
        let mut copier = Copier {
            source: &source,
            target: &target,
            changed: self.writes.subscribe(),
            next_key: Some(vec![0]),
            operation: self
                .operations
                .start("compacting the state", 0, "rows and index entries"),
            hash: StateHash::default(),
        };
        while copier.next_key.is_some() {
            if should_stop() {
                return Err(StoreError::CopyStopped);
            }
            copier.copy_next_rows()?;
            let is_behind = lock(&copier.changed).len() > BACKLOG_ROWS_MAX;
            let _pause = is_behind.then(|| Pause::begin(self)).transpose()?;
            copier.copy_changed_rows()?;
        }
        // This leaves little to sync during the pause.
        target.sync()?;

        let _pause = Pause::begin(self)?;
        let header = read(&self.layers).synced.clone();
        copier.finish(&header)?;
        let stats = CompactionStats {
            before_bytes: source.bytes()?,
            after_bytes: target.bytes()?,
        };
        self.activate(number, &target)?;
        self.disk_bytes.store(stats.after_bytes, Ordering::Relaxed);
        write(&self.layers).base = Arc::new(target);
        source.retire();
        Ok(stats)
    }
}
