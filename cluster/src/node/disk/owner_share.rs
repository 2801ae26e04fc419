//! Divides the last free disk space among owners, so that one of them cannot stop everyone's writes.
//!
//! Each node derives a *share* from its free space. The leader picks the share that a majority of the voters allows, and
//! every node lowers the storage quotas to it. Commands carry those quotas, so the state machine knows nothing of disks.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::{Disk, DiskLevel};
use crate::node::core::Core;
use crate::state::{PAGE_ROWS_MAX, StateReader, StoreError};
use crate::types::LogId;

/// The size of the margin above `disk_free_min` in which shares apply, as a multiple of that limit.
const MARGIN_FACTOR: u64 = 3;

impl Disk {
    /// The most that one owner may store, if the disks are nearly low.
    pub fn owner_share_bytes(&self) -> Option<u64> {
        let bytes = self.0.owner_share_bytes.load(Ordering::Relaxed);
        (bytes > 0).then_some(bytes)
    }

    /// The most garbage that one owner may have. A large owner's share would exceed the whole margin.
    pub fn owner_garbage_bytes_max(&self) -> u64 {
        let (free_min, _) = self.0.bounds;
        if free_min > 0 && self.owner_share_bytes().is_some() {
            free_min
        } else {
            u64::MAX
        }
    }

    /// Records the leader's decision. 0 means no limit.
    pub fn set_owner_share(&self, bytes: u64) {
        let before = self.0.owner_share_bytes.swap(bytes, Ordering::Relaxed);
        if before == 0 && bytes > 0 {
            tracing::warn!(
                share_mb = bytes >> 20,
                "disk space is nearly low: owners who store more than the share are refused"
            );
        }
    }
}

/// Computes this node's share. It reads the owners' usage only within the margin, and only after a write.
#[derive(Default)]
pub(super) struct ShareEstimator {
    applied: Option<LogId>,
    largest_bytes: Option<u64>,
}

impl ShareEstimator {
    /// Returns `None` for no limit, and 0 if the disk is low.
    pub async fn local_share_bytes(&mut self, core: &Core) -> Option<u64> {
        if core.disk.level() != DiskLevel::Roomy {
            return Some(0);
        }
        let (free_min, _) = core.disk.0.bounds;
        let margin_bytes = free_min.saturating_mul(MARGIN_FACTOR);
        let remaining_bytes = core.disk.effective_free_bytes().saturating_sub(free_min);
        if remaining_bytes >= margin_bytes {
            return None;
        }
        let applied = core.state.applied();
        if applied != self.applied {
            self.applied = applied;
            match largest_owner_bytes(&core.state).await {
                Ok(bytes) => self.largest_bytes = bytes,
                Err(error) => tracing::warn!(%error, "cannot read the owners' usage"),
            }
        }
        Some(share_bytes(
            self.largest_bytes?,
            remaining_bytes,
            margin_bytes,
        ))
    }
}

/// The share falls from the largest owner's usage to zero across the margin, so owners are refused in order of size.
/// An owner who stores less than what remains is never refused, because something else has filled the disk.
fn share_bytes(largest_bytes: u64, remaining_bytes: u64, margin_bytes: u64) -> u64 {
    let scaled = u128::from(largest_bytes) * u128::from(remaining_bytes) / u128::from(margin_bytes);
    remaining_bytes.max(scaled as u64)
}

/// Returns the usage of the owner who stores the most, if at least two owners besides `admin` have keys or data.
async fn largest_owner_bytes(state: &StateReader) -> Result<Option<u64>, StoreError> {
    let mut owners: BTreeSet<String> = state
        .watch_keys()
        .borrow()
        .owners()
        .iter()
        .take(2)
        .cloned()
        .collect();
    let mut largest_bytes = 0;
    let mut after: Option<String> = None;
    loop {
        let page = state.owners(after.as_deref(), PAGE_ROWS_MAX).await?;
        for record in page.rows {
            largest_bytes = record.stored_bytes.max(largest_bytes);
            if owners.len() < 2 {
                owners.insert(record.owner.clone());
            }
            after = Some(record.owner);
        }
        if !page.more {
            return Ok((owners.len() >= 2).then_some(largest_bytes));
        }
    }
}

/// On the leader, returns the share of the whole cluster, or 0 for no limit.
pub(super) fn majority_share_bytes(core: &Core, leader: u64, own_bytes: Option<u64>) -> u64 {
    let voters = core.voters();
    let now = Instant::now();
    let reported = voters.iter().filter_map(|&voter| {
        if voter == leader {
            return Some(own_bytes);
        }
        let record = core.state.known_node(voter)?;
        let load = core.liveness.load(voter, record.incarnation, now)?;
        Some(load.disk_share_bytes)
    });
    allowed_by_majority(reported.collect(), voters.len())
}

/// A write needs space on a majority. If that majority includes a low disk, the rules for low disks apply instead.
fn allowed_by_majority(mut shares: Vec<Option<u64>>, voters: usize) -> u64 {
    shares.sort_unstable_by_key(|share| Reverse(share.unwrap_or(u64::MAX)));
    shares.truncate(voters / 2 + 1);
    shares.pop().flatten().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_owners_in_order_of_size() {
        assert_eq!(share_bytes(1000, 99, 100), 990);
        assert_eq!(share_bytes(1000, 20, 100), 200);
        assert_eq!(share_bytes(5, 20, 100), 20);
        assert_eq!(share_bytes(u64::MAX, 50, 100), u64::MAX / 2);
    }

    #[test]
    fn one_small_disk_limits_nobody_while_a_majority_has_space() {
        assert_eq!(allowed_by_majority(vec![Some(5), None, None], 3), 0);
        assert_eq!(allowed_by_majority(vec![Some(5), None], 3), 5);
        assert_eq!(allowed_by_majority(vec![Some(0), Some(7), None], 3), 7);
        assert_eq!(allowed_by_majority(vec![Some(5)], 1), 5);
    }
}
