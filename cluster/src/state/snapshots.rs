//! The snapshot directory and the latest snapshot, which is sent to followers.
//!
//! The latest snapshot is retained across restarts: Raft needs one once the log has been purged, and building one
//! means reading every row.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use base::files::{create_directory, free_bytes, sync_directory};
use openraft::type_config::alias::SnapshotOf;

use super::snapshot::SnapshotReader;
use super::snapshot_file::SnapshotFile;
use super::store::StoreError;
use crate::types::{LogId, TypeConfig};

/// A snapshot file with its log position.
pub(super) type Snapshot = SnapshotOf<TypeConfig, SnapshotFile>;

/// The `snapshots/` subdirectory of a data directory.
#[derive(Debug)]
pub(super) struct Snapshots {
    path: PathBuf,
    disk_free_min: u64,
    current: Mutex<Option<Snapshot>>,
}

impl Snapshots {
    /// Returns the snapshots that a previous process has left, oldest first, and deletes its unfinished files.
    pub fn list(directory: &Path) -> Result<Vec<Snapshot>, StoreError> {
        let mut snapshots = Vec::new();
        if !directory.try_exists()? {
            return Ok(snapshots);
        }
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if !entry
                .file_name()
                .to_str()
                .is_some_and(crate::own_names::is_snapshot)
            {
                continue;
            }
            let path = entry.path();
            match find(&path) {
                Some(found) => {
                    // If the state cannot be opened, this file may be the only copy of its rows.
                    found.snapshot.set_retained(true);
                    snapshots.push(found);
                }
                None => drop(fs::remove_file(&path)),
            }
        }
        snapshots.sort_by_key(|found| found.meta.last_log_id);
        Ok(snapshots)
    }

    /// Opens or creates the directory. New snapshots must leave `disk_free_min` bytes free on the disk.
    pub fn open(path: PathBuf, disk_free_min: u64) -> Result<Self, StoreError> {
        create_directory(&path)?;
        Ok(Self {
            path,
            disk_free_min,
            current: Mutex::new(None),
        })
    }

    /// Adopts the newest of the snapshots from [`Self::list`] that is not ahead of `applied`, and deletes the others.
    /// A snapshot that was received but not installed is ahead of the state.
    pub fn adopt(&self, listed: Vec<Snapshot>, applied: Option<LogId>) {
        for found in listed {
            if found.meta.last_log_id <= applied {
                forget(self.lock().replace(found));
            } else {
                forget(Some(found));
            }
        }
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the latest snapshot that was built or installed.
    pub fn current(&self) -> Option<Snapshot> {
        self.lock().clone()
    }

    /// Makes this the snapshot sent to followers, unless a newer one was installed while it was being built.
    pub fn set_current(&self, snapshot: Snapshot) -> Result<(), StoreError> {
        // The log entries that it covers may be purged next, so its directory entry must be durable first.
        sync_directory(&self.path)?;
        let mut current = self.lock();
        let last = current.as_ref().and_then(|it| it.meta.last_log_id);
        if last <= snapshot.meta.last_log_id {
            // A file outside this directory belongs to the caller and is not retained.
            let is_here = snapshot.snapshot.path().parent() == Some(&self.path);
            snapshot.snapshot.set_retained(is_here);
            let old = current.replace(snapshot);
            // Unlock first: deleting the old file may take a while.
            drop(current);
            forget(old);
        }
        Ok(())
    }

    /// Discards the current snapshot if there is a gap between it and the start of the log.
    pub fn discard_before(&self, log_begins: Option<LogId>) {
        let old = self
            .lock()
            .take_if(|current| current.meta.last_log_id < log_begins);
        forget(old);
    }

    /// Fails with `NoRoom` unless `needed_bytes` can be written while leaving the minimum free space.
    pub fn require_free_space(&self, needed_bytes: u64) -> Result<(), StoreError> {
        let free = free_bytes(&self.path)?;
        match free >= self.disk_free_min.saturating_add(needed_bytes) {
            true => Ok(()),
            false => Err(StoreError::NoRoom { needed_bytes }),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Snapshot>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Loads a snapshot left by a previous process. Only its file name and header are validated.
fn find(path: &Path) -> Option<Snapshot> {
    let snapshot = SnapshotFile::find(path)?;
    let meta = SnapshotReader::open(&snapshot).and_then(|mut it| it.meta());
    Some(Snapshot {
        meta: meta.ok()?,
        snapshot,
    })
}

fn forget(snapshot: Option<Snapshot>) {
    if let Some(old) = snapshot {
        old.snapshot.set_retained(false);
    }
}
