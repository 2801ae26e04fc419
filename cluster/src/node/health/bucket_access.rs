//! Whether this node can use the cluster's bucket. A node that alone cannot counts as isolated, and gives up its work.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::node::cluster::Cluster;
use crate::node::core::Core;

/// After an outage, a node reports its access only once the others have had this long to notice the recovery.
const RECOVERY_GRACE: Duration = Duration::from_secs(5);

/// The results of this node's periodic checks.
#[derive(Clone, Copy, Default)]
pub(crate) struct BucketAccess {
    /// When the last successful check began.
    checked_at: Option<Instant>,
    failing_since: Option<Instant>,
    recovered_at: Option<Instant>,
}

impl BucketAccess {
    pub fn fails(&self) -> bool {
        self.failing_since.is_some()
    }

    /// The value for [`crate::proto::ConnectivityReport::bucket_checked_ms_ago`].
    pub fn checked_ms_ago(&self) -> Option<u64> {
        let is_stable = !self.fails()
            && self
                .recovered_at
                .is_none_or(|time| time.elapsed() >= RECOVERY_GRACE);
        Some(self.checked_at.filter(|_| is_stable)?.elapsed().as_millis() as u64)
    }
}

impl Cluster {
    /// Records that a check of the bucket, which began at `started`, has succeeded.
    pub fn report_bucket_success(&self, started: Instant) {
        self.core().connectivity.bucket.send_modify(|access| {
            access.checked_at = Some(started);
            if access.failing_since.take().is_some() {
                access.recovered_at = Some(Instant::now());
            }
        });
    }

    /// Records that a check of the bucket has failed, or is overdue.
    pub fn report_bucket_failure(&self) {
        self.core().connectivity.bucket.send_modify(|access| {
            access.failing_since.get_or_insert_with(Instant::now);
        });
    }

    /// Whether this node's last check of the bucket failed.
    pub fn bucket_fails(&self) -> bool {
        self.core().connectivity.bucket.borrow().fails()
    }

    /// Whether a peer's checks fail. That peer acts only once another node has checked the bucket later.
    pub fn bucket_fails_for_peer(&self) -> bool {
        !self.core().peers_without_bucket().is_empty()
    }

    /// Whether writes wait for the archive, and this node cannot use the bucket.
    pub fn is_archive_stalled(&self) -> bool {
        self.bucket_fails() && self.waits_for_archive()
    }

    /// Waits until [`Self::is_archive_stalled`] is true.
    pub async fn archive_stalled(&self) {
        let mut access = self.core().connectivity.bucket.subscribe();
        while !self.is_archive_stalled() {
            access
                .changed()
                .await
                .expect("the sender lives as long as the node");
        }
    }
}

impl Core {
    pub(in crate::node) fn peers_without_bucket(&self) -> BTreeSet<u64> {
        self.connectivity
            .peers_reporting(Instant::now(), |report| report.bucket_fails)
    }

    /// Whether the bucket fails for this node and for the others.
    pub(in crate::node) fn shares_bucket_outage(&self) -> bool {
        let fails = self.connectivity.bucket.borrow().fails();
        fails && !self.has_lost_bucket_alone()
    }

    /// Whether a voter has used the bucket since this node began to fail. That is never so in an outage of the bucket.
    pub(in crate::node) fn has_lost_bucket_alone(&self) -> bool {
        let Some(since) = self.connectivity.bucket.borrow().failing_since else {
            return false;
        };
        // A report can be as old as the threshold.
        let failing_ms = since
            .elapsed()
            .saturating_sub(self.connectivity.threshold)
            .as_millis() as u64;
        let working = self.connectivity.peers_reporting(Instant::now(), |report| {
            report
                .bucket_checked_ms_ago
                .is_some_and(|ago_ms| ago_ms < failing_ms)
        });
        self.voters()
            .into_iter()
            .any(|voter| working.contains(&voter))
    }
}
