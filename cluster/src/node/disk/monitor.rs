//! Monitors the local disk and, on the leader, the disk levels that the voters report.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use tokio::time::MissedTickBehavior;

use super::DiskLevel;
use super::owner_share::{ShareEstimator, majority_share_bytes};
use crate::node::core::{Core, MemberParts};

/// Interval between measurements. At a write rate of 1 GB/s, 250 MB can be used up between two of them.
const PERIOD: Duration = Duration::from_millis(250);
/// Interval between attempts to allocate the reserve.
const RESERVE_PERIOD: Duration = Duration::from_secs(10);

/// Measures the disk until the node stops.
pub(in crate::node) async fn disk_loop(core: Arc<Core>) {
    let mut beat = tokio::time::interval(PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut kept: Option<Instant> = None;
    let mut estimator = ShareEstimator::default();
    loop {
        beat.tick().await;
        let disk = core.disk.clone();
        let keeps = kept.is_none_or(|at| at.elapsed() >= RESERVE_PERIOD);
        if keeps {
            kept = Some(Instant::now());
        }
        // The call can block on a network file system.
        let looked = spawn_blocking(move || {
            disk.measure();
            if keeps {
                disk.allocate_reserve();
            }
        });
        looked.await.expect("measuring the disk does not panic");
        let share_bytes = estimator.local_share_bytes(&core).await;
        core.load.send_if_modified(|load| {
            // No waiter depends on the share, which the next report carries.
            load.disk_share_bytes = share_bytes;
            let other = load.disk != core.disk.level();
            load.disk = core.disk.level();
            other
        });
        if let Some(member) = core.member.get()
            && member.leader.is_local()
        {
            core.disk.set_majority_full(is_majority_full(&core, member));
            core.disk
                .set_owner_share(majority_share_bytes(&core, member.node, share_bytes));
        }
    }
}

/// Whether too few voters have the disk space to commit an entry. Meaningful only on the leader.
fn is_majority_full(core: &Core, member: &MemberParts) -> bool {
    let voters = core.voters();
    let now = Instant::now();
    let takes = |voter: &&u64| match **voter == member.node {
        true => !core.disk.is_full(),
        false => {
            let record = core.state.known_node(**voter);
            let load = record.and_then(|it| core.liveness.load(it.id, it.incarnation, now));
            // A voter without a recent report is assumed to have space.
            load.is_none_or(|load| load.disk != DiskLevel::Full)
        }
    };
    let taking = voters.iter().filter(takes).count();
    !voters.is_empty() && taking <= voters.len() / 2
}
