//! Lets erasures that are requested together share one rewrite of the state, whose cost does not depend on their number.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::ErasureRecord;
use tokio::sync::watch;
use tokio::time::timeout;

/// A rough rate at which a node rewrites its state.
const REWRITE_BYTES_PER_SEC: u64 = 20 << 20;
const QUIET_PERIOD_MIN: Duration = Duration::from_millis(500);
/// Shorter than the default time for which `mcp-v8 admin erase` waits without progress.
const QUIET_PERIOD_MAX: Duration = Duration::from_secs(30);
/// An erasure that has not changed for this many quiet periods may be stuck, and no longer holds up the others.
const STALL_PERIODS: u32 = 10;
/// A steady stream of requests postpones a rewrite for at most this many quiet periods.
const WAIT_PERIODS_MAX: u32 = 60;

/// Waits until no erasure `is_coming` and none has changed for about the duration of a rewrite, so that waiting for
/// another request never costs much more than a second rewrite would.
pub(super) async fn gather(
    erasures: &mut watch::Receiver<Arc<Vec<ErasureRecord>>>,
    state_bytes: u64,
    is_coming: impl Fn(&ErasureRecord) -> bool,
) {
    let quiet = Duration::from_secs(state_bytes / REWRITE_BYTES_PER_SEC)
        .clamp(QUIET_PERIOD_MIN, QUIET_PERIOD_MAX);
    let settled = async {
        loop {
            let expects_more = erasures.borrow_and_update().iter().any(&is_coming);
            let patience = if expects_more {
                quiet * STALL_PERIODS
            } else {
                quiet
            };
            if !matches!(timeout(patience, erasures.changed()).await, Ok(Ok(()))) {
                return;
            }
        }
    };
    let _ = timeout(quiet * WAIT_PERIODS_MAX, settled).await;
}

#[cfg(test)]
mod tests {
    use cluster::proto::ErasurePhase;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Returns how many seconds a rewrite of 10 s is postponed, if the list changes to these phases after these pauses.
    async fn waited_secs(changes: Vec<(u64, ErasurePhase)>) -> u64 {
        let (sender, mut erasures) = watch::channel(Arc::default());
        let send = async {
            for (pause_secs, phase) in changes {
                sleep(Duration::from_secs(pause_secs)).await;
                let record = ErasureRecord {
                    phase: phase.into(),
                    ..ErasureRecord::default()
                };
                sender.send_replace(Arc::new(vec![record]));
            }
            std::future::pending().await
        };
        let started = Instant::now();
        let is_coming = |erasure: &ErasureRecord| erasure.phase() < ErasurePhase::Cleaning;
        tokio::select! {
            () = gather(&mut erasures, 10 * REWRITE_BYTES_PER_SEC, is_coming) => started.elapsed().as_secs(),
            never = send => never,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_rewrite_waits_for_later_erasures_but_not_forever() {
        use ErasurePhase::{Cleaning, Deleting};

        assert_eq!(waited_secs(Vec::new()).await, 10);
        assert_eq!(waited_secs(vec![(5, Deleting), (50, Cleaning)]).await, 65);
        assert_eq!(waited_secs(vec![(5, Deleting)]).await, 105);
        assert_eq!(waited_secs(vec![(7, Cleaning); 1000]).await, 600);
    }
}
