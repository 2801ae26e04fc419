//! Builds the state's local indexes in the background, after an upgrade, a restore or a snapshot install.

use std::sync::Arc;
use std::time::Duration;

use super::compaction;
use crate::node::core::Core;
use crate::state::StoreError;

/// Interval between checks for missing indexes, and between attempts. A query that needs them starts the build sooner.
const PERIOD: Duration = Duration::from_secs(5);

pub(in crate::node) async fn index_loop(core: Arc<Core>) {
    loop {
        if let Some(progress) = core.state.index_progress() {
            tracing::info!(rows = progress.total, "building the state's indexes");
            if let Err(error) = build(&core).await {
                tracing::warn!(%error, "cannot build the state's indexes; will retry");
            }
        }
        tokio::time::sleep(PERIOD).await;
    }
}

/// The build rewrites each block of entries many times, and would leave a file of twenty times the size of the rows.
/// So it makes way for a compaction whenever the file has doubled, and at the end.
async fn build(core: &Core) -> Result<(), StoreError> {
    let mut compacted_bytes = core.state.state_bytes();
    loop {
        if let Ok(built) = tokio::time::timeout(PERIOD, core.state.build_indexes()).await {
            compaction::compact_if_due(core).await;
            return built;
        }
        let state_bytes = core.state.state_bytes();
        if state_bytes > compaction::threshold_bytes(core).max(2 * compacted_bytes) {
            compaction::compact_if_due(core).await;
            compacted_bytes = core.state.state_bytes();
        }
    }
}
