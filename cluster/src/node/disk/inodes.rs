//! Tracks the free inodes of the data directory. Each blob is a file, so small blobs use up the inodes before the bytes.
//!
//! The inodes have their own level and their own reserve, which is a directory of empty files. A released reserve is an
//! empty directory.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use base::files::{InodeCounts, inode_counts, is_number, is_out_of_space, remove_own_entries};

use super::DiskLevel;

/// Converts `disk_free_min` to inodes. This is the default ratio of ext4.
pub(super) const BYTES_PER_INODE: u64 = 16 << 10;
/// The low level covers at most this fraction of all inodes, because some file systems have few for their size.
const LOW_DIVISOR: u64 = 10;
/// Upper bound on the files that accepted data still needs: a log segment, a snapshot and a database.
const PENDING_INODES: u64 = 8;
const RESERVE_DIRECTORY: &str = "reserve-inodes";
/// Enough to start the node and to end the full level.
const RESERVE_INODES: u64 = 32;
const PROBE_FILE: &str = "reserve.probe";

/// The free inodes at one time, and the thresholds that apply to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InodeMeasurement {
    pub free: u64,
    pub low_below: u64,
    pub full_below: u64,
    pub level: DiskLevel,
}

impl InodeMeasurement {
    fn new(counts: InodeCounts, free_min_bytes: u64, is_released: bool, before: DiskLevel) -> Self {
        let low_below = (free_min_bytes / BYTES_PER_INODE)
            .min(counts.total / LOW_DIVISOR)
            .max(4 * PENDING_INODES);
        let full_below = if is_released {
            PENDING_INODES
        } else {
            low_below / 4
        };
        let (low_below, full_below) = match free_min_bytes {
            0 => (0, 0),
            _ => (low_below, full_below),
        };
        Self {
            free: counts.free,
            low_below,
            full_below,
            level: DiskLevel::of(counts.free, (low_below, full_below), before),
        }
    }
}

/// The inodes of one data directory.
#[derive(Debug)]
pub(super) struct Inodes {
    directory: PathBuf,
    free_min_bytes: u64,
    /// False if the file system claims to have no free inodes, but creates files.
    are_counted: bool,
    is_released: AtomicBool,
    last: Mutex<Option<InodeMeasurement>>,
}

impl Inodes {
    pub fn new(directory: &Path, free_min_bytes: u64) -> Self {
        let reserve = fs::read_dir(directory.join(RESERVE_DIRECTORY));
        let counts = inode_counts(directory).ok().flatten();
        Self {
            directory: directory.to_owned(),
            free_min_bytes,
            are_counted: counts.is_none_or(|counts| counts.free > 0) || !can_create_file(directory),
            is_released: AtomicBool::new(reserve.is_ok_and(|mut files| files.next().is_none())),
            last: Mutex::new(None),
        }
    }

    /// The last measurement, or `None` if the file system reports no count.
    pub fn last(&self) -> Option<InodeMeasurement> {
        *self.lock()
    }

    pub fn level(&self) -> DiskLevel {
        self.last().map_or(DiskLevel::Roomy, |last| last.level)
    }

    /// Takes a new measurement. Blocks.
    pub fn measure(&self) {
        // If the disk is broken, the next write reports it.
        if let Ok(counts) = inode_counts(&self.directory) {
            let is_released = self.is_released.load(Ordering::Relaxed);
            let before = self.level();
            *self.lock() = counts.filter(|_| self.are_counted).map(|counts| {
                InodeMeasurement::new(counts, self.free_min_bytes, is_released, before)
            });
        }
    }

    /// Returns the number of free inodes if it is too small for the operations that free space. Blocks.
    pub fn exhausted(&self) -> Option<u64> {
        let counts = inode_counts(&self.directory).ok()??;
        (self.are_counted && self.free_min_bytes > 0 && counts.free < PENDING_INODES)
            .then_some(counts.free)
    }

    /// Deletes the reserved files. Blocks.
    pub fn release_reserve(&self) -> io::Result<()> {
        release_reserved_inodes(&self.directory)?;
        self.is_released.store(true, Ordering::Relaxed);
        // If the reserve was never allocated, the empty directory still lowers the full level after a restart.
        match fs::create_dir_all(self.directory.join(RESERVE_DIRECTORY)) {
            Err(error) if is_out_of_space(&error) => Ok(()),
            created => created,
        }
    }

    /// Creates the reserved files if that leaves the inodes above the low level. Blocks.
    pub fn allocate_reserve(&self) -> io::Result<()> {
        let has_spare = self.last().is_some_and(|last| {
            last.low_below > 0 && last.free > last.low_below + last.low_below / 8 + RESERVE_INODES
        });
        let reserve = self.directory.join(RESERVE_DIRECTORY);
        if !has_spare || reserve.join(RESERVE_INODES.to_string()).try_exists()? {
            return Ok(());
        }
        fs::create_dir_all(&reserve)?;
        for number in 1..=RESERVE_INODES {
            File::create(reserve.join(number.to_string()))?;
        }
        self.is_released.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Option<InodeMeasurement>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Frees the inodes that a data directory has reserved, for a process that must create a file to start its node.
///
/// # Errors
/// A reserved file cannot be deleted.
pub fn release_reserved_inodes(directory: &Path) -> io::Result<()> {
    remove_own_entries(&directory.join(RESERVE_DIRECTORY), is_number)
}

fn can_create_file(directory: &Path) -> bool {
    let path = directory.join(PROBE_FILE);
    File::create(&path).is_ok() && fs::remove_file(path).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_suit_the_file_system() {
        let thresholds = |total, free_min_bytes, is_released| {
            let counts = InodeCounts { free: 0, total };
            let found = InodeMeasurement::new(counts, free_min_bytes, is_released, DiskLevel::Low);
            (found.low_below, found.full_below)
        };
        assert_eq!(thresholds(1 << 24, 256 << 20, false), (16_384, 4096));
        assert_eq!(thresholds(1 << 24, 256 << 20, true), (16_384, 8));
        assert_eq!(thresholds(2000, 256 << 20, false), (200, 50));
        assert_eq!(thresholds(100, 1 << 20, false), (32, 8));
        assert_eq!(thresholds(2000, 0, true), (0, 0));
    }
}
