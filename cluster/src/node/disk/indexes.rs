//! Builds the state's local indexes in the background, after an upgrade, a restore or a snapshot install.

use std::sync::Arc;
use std::time::Duration;

use super::compaction;
use crate::node::core::Core;

/// Interval between checks for missing indexes, and between attempts. A query that needs them starts the build sooner.
const PERIOD: Duration = Duration::from_secs(5);

pub(in crate::node) async fn index_loop(core: Arc<Core>) {
    loop {
        if let Some(progress) = core.state.index_progress() {
            tracing::info!(rows = progress.total, "building the state's indexes");
            match core.state.build_indexes().await {
                // The build has rewritten each block of entries many times.
                Ok(()) => compaction::compact_if_due(&core).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot build the state's indexes; will retry")
                }
            }
        }
        tokio::time::sleep(PERIOD).await;
    }
}
