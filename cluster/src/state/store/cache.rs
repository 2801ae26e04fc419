//! Holds sled's cache to its limit.
//!
//! sled queues the accesses to each of its 256 cache shards, and counts and evicts pages only when a queue has 64 of
//! them. Up to 16,384 leaves are therefore outside the limit: over a gigabyte if their rows have a few kilobytes. So
//! each use of a large leaf is followed by lookups in the same leaf, until every queued access stands for a few
//! kilobytes. A lookup in a cached leaf costs less than reading those kilobytes did.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::state::table::Table;

/// The size that sled is told to cache. It counts serialized bytes, and small rows take three times that in memory.
pub(super) const CAPACITY_BYTES: u64 = 16 << 20;
/// The leaf bytes that one queued access may stand for. The queues are half full on average, and then hold 16 MiB.
const ACCESS_BYTES: usize = 2048;
const QUEUE_ACCESSES: usize = 64;
/// A leaf has between 8 and 16 rows.
const LEAF_ROWS: usize = 12;
/// The number of recent rows that dominate a table's mean size.
const MEAN_ROWS: usize = 16;

/// Estimates the size of leaves, which sled does not reveal, from the rows that were recently used.
pub(super) struct LeafSizes {
    /// The mean size of a row, by the first byte of its key.
    row_bytes: [AtomicUsize; Table::ALL.len() + 1],
}

impl LeafSizes {
    pub fn new() -> Self {
        Self {
            row_bytes: std::array::from_fn(|_| AtomicUsize::new(0)),
        }
    }

    /// Returns the number of lookups that must follow a random access. `value_bytes` is unknown for a deletion.
    pub fn lookups_after_access(&self, key: &[u8], value_bytes: Option<usize>) -> usize {
        let table = key.first().map_or(0, |number| usize::from(*number));
        let Some(mean) = self.row_bytes.get(table) else {
            return 0;
        };
        let mut row_bytes = mean.load(Ordering::Relaxed);
        if let Some(value_bytes) = value_bytes {
            row_bytes = (row_bytes * (MEAN_ROWS - 1) + value_bytes) / MEAN_ROWS;
            mean.store(row_bytes, Ordering::Relaxed);
        }
        lookups_for(row_bytes * LEAF_ROWS)
    }
}

/// Returns the number of lookups that account for `bytes` of one leaf.
pub(super) fn lookups_for(bytes: usize) -> usize {
    (bytes / ACCESS_BYTES).min(QUEUE_ACCESSES)
}

/// Counts the bytes of a sequential scan that no lookup has accounted for yet.
#[derive(Default)]
pub(super) struct ScannedBytes(usize);

impl ScannedBytes {
    /// Returns the number of lookups that must follow a row.
    pub fn lookups_after_row(&mut self, value_bytes: usize) -> usize {
        self.0 += value_bytes;
        let lookups = lookups_for(self.0);
        self.0 %= ACCESS_BYTES;
        lookups
    }
}
