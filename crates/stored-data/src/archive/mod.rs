//! Archives the cluster so that the bucket alone can restore it. The leader uploads snapshots and the log after them.
//!
//! ```text
//! claim.json                                   the cluster that owns the bucket, and how far its archive reaches
//! retained-blobs.json                          blobs without a record that must not be deleted
//! archive/CLUSTER/state-INDEX                  the state snapshot at a log index
//! archive/CLUSTER/log-FIRST-LAST               the log entries after it
//! archive/CLUSTER/from-CLUSTER-INDEX           the archive from which this cluster was restored
//! archive/CLUSTER/left                         written when another cluster supersedes this one
//! archive/CLUSTER/probe-NODE                   written by a follower that doubts its access
//! blobs/AB/ABCD…                               the blobs
//! ```
//!
//! Indexes have 20 digits. The contents of an archive object never change, because applied log entries are the same
//! under every leader.

mod archiver;
mod claim_renewal;
mod continuity;
mod eraser;
mod error;
mod keys;
mod metrics;
mod ownership;
mod pruning;
mod restore;
mod state_writer;
mod survey;
mod verifier;

use std::sync::Arc;
use std::time::Duration;

use cluster::node::Cluster;
use storage::{Bucket, Claim};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::archiver::Archiver;
pub use self::eraser::ArchiveEraser;
pub use self::eraser::EarlierArchives;
pub use self::error::Error;
pub(crate) use self::metrics::ArchiveMetrics;
pub(crate) use self::restore::is_cluster_prefix;
pub use self::restore::{Target, is_prefix_empty, restore};
pub use self::verifier::ArchiveVerifier;
use crate::archive_progress::ArchiveProgress;

/// When new log entries are uploaded.
#[derive(Clone, Copy, Debug)]
pub struct UploadSchedule {
    /// The interval between uploads. While writes wait for the archive, entries are uploaded as soon as possible.
    pub period: Duration,
    /// The interval at which the whole archive is read back.
    pub verify_period: Duration,
}

/// Archives the cluster's log in the bucket while this node is the leader.
pub struct Archive {
    /// Removes erased data from the archive.
    pub eraser: ArchiveEraser,
    /// Verifies the archive on request.
    pub verifier: ArchiveVerifier,
    metrics: ArchiveMetrics,
    stop: CancellationToken,
    archiver: TaskTracker,
}

impl Archive {
    /// Starts the archive loop, which reports to `progress`.
    pub fn start(
        bucket: Arc<Bucket>,
        claim: Arc<Claim>,
        cluster: Cluster,
        pace: UploadSchedule,
        progress: ArchiveProgress,
    ) -> Self {
        let metrics = ArchiveMetrics::new();
        let stop = CancellationToken::new();
        let keeper = Archiver::new(bucket, claim, cluster.clone(), metrics.clone(), progress);
        let eraser = keeper.eraser();
        let verifier = keeper.verifier();
        let archiver = TaskTracker::new();
        let run = archiver.track_future(keeper.run(pace, verifier.clone(), stop.clone()));
        cluster.jobs().spawn("archive", run);
        Self {
            eraser,
            verifier,
            metrics,
            stop,
            archiver,
        }
    }

    /// The archive's metrics.
    pub fn metrics(&self) -> &ArchiveMetrics {
        &self.metrics
    }

    /// Uploads the remaining entries and stops.
    pub async fn close(self) {
        self.stop.cancel();
        self.archiver.close();
        self.archiver.wait().await;
    }
}
