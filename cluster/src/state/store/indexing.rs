//! Builds the indexes of rows that were stored without them, a few rows at a time, while entries are being applied.

use std::sync::{MutexGuard, PoisonError};

use super::{AppliedView, Store, StoreError, read, write};
use crate::state::index::{self, IndexChanges, IndexState};
use crate::state::table::Table;

/// The number of rows that one step indexes. `apply` waits for a step.
const STEP_ROWS: usize = 128;
/// A step waits while this many batches of index entries are in memory, because reads wait while a batch is written.
const BACKLOG_BATCHES_MAX: usize = 4;

impl Store {
    /// Held while an entry or a step of the build derives index entries from the rows, and records them.
    pub(super) fn lock_indexing(&self) -> MutexGuard<'_, ()> {
        self.indexing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the progress of the build, and the counts.
    pub fn index_state(&self) -> IndexState {
        read(&self.layers).header.index.clone()
    }

    /// Returns whether the indexes of `table` cover all of its rows.
    pub fn is_indexed(&self, table: Table) -> bool {
        read(&self.layers).header.index.is_complete_for(table)
    }

    /// Indexes some more rows, unless the indexes are complete. Blocks on the disk.
    pub fn build_index_step(&self) -> Result<(), StoreError> {
        // Waiting for a batch would force its write, and a failed write stops the node.
        self.snapshots.require_free_space(0)?;
        let backlog_bytes_max = BACKLOG_BATCHES_MAX * self.merge_bytes;
        self.control
            .wait_for_capacity(|| read(&self.layers).index_bytes() < backlog_bytes_max)?;
        let _indexing = self.lock_indexing();
        let Some(cursor) = self.index_state().cursor else {
            return Ok(());
        };
        let mut rows = Vec::new();
        self.scan(&cursor.next_key, &cursor.end(), |key, value| {
            rows.push((key, value));
            rows.len() < STEP_ROWS
        })?;
        let changes: IndexChanges = index::of_stored_rows(&AppliedView(&self.layers), &rows)?;
        let last = rows.get(STEP_ROWS - 1).map(|(key, _)| key);
        let mut layers = write(&self.layers);
        layers.header.index.cursor = cursor.advanced(last, rows.len());
        layers.change_index(changes);
        let enough = layers.fills_batch(self.merge_bytes);
        drop(layers);
        self.control.changed(enough);
        Ok(())
    }
}
