//! Decides when a node takes a snapshot of its state, which lets it purge the log.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use super::compaction;
use crate::node::core::Core;

/// Interval between checks of the log and state sizes.
const PERIOD: Duration = Duration::from_secs(5);

/// Takes snapshots. Each one copies the state, so it is due only when the log that it frees is larger than the state.
pub(in crate::node) async fn snapshot_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    loop {
        tokio::time::sleep(PERIOD).await;
        let snapshot = member.raft.metrics().borrow_watched().snapshot;
        let behind = core
            .log
            .bytes_after(snapshot.map_or(0, |log_id| log_id.index));
        // Unused space must not postpone the snapshot that leads to its compaction.
        let state_bytes = core
            .state
            .state_bytes()
            .min(compaction::threshold_bytes(&core));
        let due = core.options.snapshot_log_bytes.max(state_bytes);
        if behind > due {
            tracing::info!(log_bytes = behind, "taking a snapshot");
            if let Err(error) = member.raft.trigger().snapshot().await {
                tracing::debug!(%error, "cannot take a snapshot: Raft has stopped");
                return;
            }
            // Wait for this snapshot, so that the same log does not trigger another.
            let mut metrics = member.raft.metrics();
            while metrics.borrow_watched().snapshot <= snapshot {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
            compaction::compact_if_due(&core).await;
        }
    }
}
