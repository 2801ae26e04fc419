//! Replaces the log, the snapshots and the state database, so that no file retains a deleted row.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use base::files::{is_number, sync_directory};

use super::compaction;
use super::maintenance::{EMPTY_STATE_BYTES, MaintenanceError};
use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::own_names::is_snapshot;
use crate::state::StoreError;

/// Interval between checks whether the readers of replaced files have finished.
const POLL_PERIOD: Duration = Duration::from_millis(100);

impl Cluster {
    /// Removes from this node's files all log entries that were applied before the call, and all rows that they
    /// deleted. The node keeps serving. After a failure or a crash, call this again.
    ///
    /// # Errors
    /// The disk has no space for the new files, the node is stopping, or the deadline passes.
    #[boxed]
    pub async fn erase_deleted_rows(&self, deadline: Instant) -> Result<(), MaintenanceError> {
        let core = self.core();
        require_space(core, core.options.log_segment_bytes)?;
        // The log comes first, because it frees space for the copy of the state.
        self.replace_log_files(deadline).await?;
        let rows_bytes = core.state.live_bytes().unwrap_or(0);
        require_space(core, 2 * rows_bytes + EMPTY_STATE_BYTES)?;
        compaction::compact(core).await?;

        let snapshot = || Some(core.state.snapshot_file()?.path().to_owned());
        wait_for_replaced(snapshot, deadline).await?;
        wait_for_replaced(|| Some(core.state.database_path()), deadline).await
    }
}

fn require_space(core: &Core, needed_bytes: u64) -> Result<(), MaintenanceError> {
    if let Some(free_inodes) = core.disk.0.inodes.exhausted() {
        return Err(MaintenanceError::NoInodes { free_inodes });
    }
    if core.disk.can_take(needed_bytes) {
        return Ok(());
    }
    Err(MaintenanceError::NoRoom {
        needed_bytes,
        free_bytes: core.disk.free(),
    })
}

/// Waits until the snapshots or databases that are now beside the active one are durably deleted. Their last user,
/// such as a backup or a transfer to a follower, deletes them.
async fn wait_for_replaced(
    active: impl Fn() -> Option<PathBuf>,
    deadline: Instant,
) -> Result<(), MaintenanceError> {
    let mut replaced: Option<Vec<String>> = None;
    loop {
        let path = active().ok_or(MaintenanceError::NoSnapshot)?;
        let listed = spawn_blocking(move || list_siblings(&path)).await;
        let siblings = listed
            .map_err(|_| MaintenanceError::Stopped)?
            .map_err(StoreError::from)?;
        let remaining = replaced.get_or_insert_with(|| siblings.clone());
        remaining.retain(|id| siblings.contains(id));
        if remaining.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            tracing::warn!(
                ?remaining,
                "replaced snapshots or databases are still in use"
            );
            return Err(MaintenanceError::TimedOut);
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
}

/// Lists the ids of the entries beside `active`, and makes the absence of any others durable. An id is the name without
/// its extensions, which change when a snapshot is finished.
fn list_siblings(active: &Path) -> io::Result<Vec<String>> {
    let directory = active
        .parent()
        .expect("the path is inside the data directory");
    let mut ids = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let id = name.split('.').next().unwrap_or_default();
        if (is_number(&name) || is_snapshot(&name)) && entry.path() != active {
            ids.push(id.to_owned());
        }
    }
    sync_directory(directory)?;
    Ok(ids)
}
