//! Decides when a node compacts its state, and when it must abandon a compaction.

use crate::node::core::Core;
use crate::state::{CompactionStats, StoreError};

/// A new database takes up to this many times the size of its rows.
const COPY_FACTOR: u64 = 4;
/// Unused space that is never worth a compaction, in bytes.
const SLACK_BYTES: u64 = 64 << 20;

/// Estimates the size of the compacted state from the latest snapshot, which contains only the rows.
fn copy_bytes(core: &Core) -> u64 {
    core.state.live_bytes().unwrap_or(0) * COPY_FACTOR
}

/// Returns the size of the state above which a compaction frees at least a third of it.
pub(super) fn threshold_bytes(core: &Core) -> u64 {
    copy_bytes(core) * 3 / 2 + SLACK_BYTES
}

/// Compacts the state if that is worthwhile. Call this after a snapshot, when the size of the rows is known.
pub(super) async fn compact_if_due(core: &Core) {
    if core.state.state_bytes() <= threshold_bytes(core)
        || !core.disk.has_room_for(copy_bytes(core))
    {
        return;
    }
    match compact(core).await {
        Ok(stats) => tracing::info!(stats.before_bytes, stats.after_bytes, "compacted the state"),
        Err(error) => tracing::warn!(%error, "cannot compact the state"),
    }
}

/// Compacts the state. Gives up if the node stops, or before the copy takes the space that accepted writes need.
pub(super) async fn compact(core: &Core) -> Result<CompactionStats, StoreError> {
    let disk = core.disk.clone();
    let stop = core.stop.clone();
    core.state
        .compact(move || stop.is_cancelled() || !disk.can_take(0))
        .await
}
