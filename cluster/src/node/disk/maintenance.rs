//! Snapshots, log purges and compactions that an operator requests.

use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use openraft::async_runtime::WatchReceiver as _;

use super::compaction;
use crate::log::LogError;
use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::state::{CompactionStats, StoreError};
use crate::types::LogId;

/// Why a maintenance operation failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MaintenanceError {
    /// The node is not a member of a cluster.
    #[error("this node is starting: it is not a cluster member yet")]
    NotMember,
    /// Log entries can be purged only after a snapshot covers them.
    #[error("this node has taken no snapshot since it started: take one first")]
    NoSnapshot,
    /// The deadline passed. The operation continues in the background.
    #[error("timed out waiting for the operation; it continues in the background")]
    TimedOut,
    /// The disk has too little free space for a second copy of the state.
    #[error(
        "compaction may need {} MiB for a copy of the state, but the disk has only {} MiB free",
        needed_bytes >> 20,
        free_bytes >> 20
    )]
    NoRoom {
        /// Upper bound on the space needed.
        needed_bytes: u64,
        /// The free disk space.
        free_bytes: u64,
    },
    /// The disk has too few inodes for the files of a second copy of the state.
    #[error(
        "compaction needs new files, but the disk has only {free_inodes} inodes free: delete files, or run \
         `mcp-v8 admin reclaim`"
    )]
    NoInodes {
        /// The free inodes.
        free_inodes: u64,
    },
    /// Compaction failed and left the state unchanged.
    #[error("cannot compact the state: {0}")]
    State(#[from] StoreError),
    /// Raft has stopped.
    #[error("the node is stopping")]
    Stopped,
}

impl From<LogError> for MaintenanceError {
    /// A log that has failed stops the node, which reports the cause.
    fn from(_: LogError) -> Self {
        Self::Stopped
    }
}

/// The disk space that a node freed, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShrinkResult {
    /// Freed by purging the log.
    pub log_bytes: u64,
    /// Freed by compacting the state.
    pub state_bytes: u64,
}

/// Upper bound on the disk size of a state without rows.
pub(super) const EMPTY_STATE_BYTES: u64 = 32 << 20;
/// Time after which a postponed purge is requested again, because openraft forgets it when the leader changes.
const PURGE_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval between requests for a snapshot, which openraft ignores while it builds an earlier one.
const REQUEST_PERIOD: Duration = Duration::from_secs(5);

impl Cluster {
    /// Runs maintenance that takes a deadline without limiting its duration.
    ///
    /// # Errors
    /// The work fails, or no long operation on this node makes progress for `patience`.
    pub async fn while_progressing<T, F: Future<Output = Result<T, MaintenanceError>>>(
        &self,
        patience: Duration,
        work: impl FnOnce(Instant) -> F,
    ) -> Result<T, MaintenanceError> {
        const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
        let mut work = Box::pin(work(Instant::now() + YEAR));
        loop {
            let before = self.state().operations();
            match tokio::time::timeout(patience, &mut work).await {
                Ok(result) => return result,
                Err(_) if self.state().operations() == before => {
                    return Err(MaintenanceError::TimedOut);
                }
                Err(_) => {}
            }
        }
    }

    /// Releases the node's reserved disk space, so that a full disk can accept the writes that free more.
    ///
    /// # Errors
    /// The reserve file cannot be truncated.
    pub async fn release_disk_reserve(&self) -> std::io::Result<()> {
        let disk = self.core().disk.clone();
        let relieved = spawn_blocking(move || disk.release_reserve()).await;
        relieved.expect("releasing the reserve does not panic")
    }

    /// Takes a snapshot, purges the log, and compacts the state if that is worthwhile. Skips any step that fails or
    /// lacks the disk space that it needs temporarily.
    #[boxed]
    pub async fn shrink(&self, deadline: Instant) -> ShrinkResult {
        let core = self.core();
        let before = (core.log.disk_bytes(), core.state.state_bytes());
        let purged = async {
            if has_room_for_segment(core) {
                return self.replace_log_files(deadline).await;
            }
            self.snapshot(deadline).await?;
            self.purge(deadline).await.map(drop)
        };
        if let Err(error) = purged.await {
            tracing::info!(%error, "log not purged");
        }
        // A snapshot contains only the rows, so its size measures the live data.
        let rows_bytes = core.state.live_bytes();
        let needed = rows_bytes.map(|bytes| 2 * bytes + EMPTY_STATE_BYTES);
        let is_worth_it = needed.is_some_and(|needed| needed < before.1);
        if is_worth_it
            && needed.is_some_and(|needed| core.disk.can_take(needed))
            && let Err(error) = compaction::compact(core).await
        {
            tracing::warn!(%error, "cannot compact the state");
        }
        ShrinkResult {
            log_bytes: before.0.saturating_sub(core.log.disk_bytes()),
            state_bytes: before.1.saturating_sub(core.state.state_bytes()),
        }
    }

    /// Takes a snapshot now, and returns the last log index that it covers.
    ///
    /// # Errors
    /// The node is not a member or is stopping, or the deadline passes.
    pub async fn snapshot(&self, deadline: Instant) -> Result<u64, MaintenanceError> {
        let core = self.core();
        let member = core.member.get().ok_or(MaintenanceError::NotMember)?;
        let applied = core.state.applied();
        loop {
            let triggered = member.raft.trigger().snapshot().await;
            triggered.map_err(|_| MaintenanceError::Stopped)?;
            let taken = wait(core, next_request(deadline), |metrics| {
                metrics.snapshot.filter(|_| metrics.snapshot >= applied)
            });
            match taken.await {
                Err(MaintenanceError::TimedOut) if Instant::now() < deadline => {}
                result => return result,
            }
        }
    }

    /// Purges the log entries that the last snapshot covers, and returns the last purged index. A file that also has
    /// later entries remains until the next snapshot is purged.
    ///
    /// # Errors
    /// There is no snapshot, the node is not a member or is stopping, or the deadline passes.
    pub async fn purge(&self, deadline: Instant) -> Result<u64, MaintenanceError> {
        let core = self.core();
        let member = core.member.get().ok_or(MaintenanceError::NotMember)?;
        let snapshot = member.raft.metrics().borrow_watched().snapshot;
        let snapshot = snapshot.ok_or(MaintenanceError::NoSnapshot)?;
        let purged = purge_upto(core, snapshot.index, deadline).await?;
        if core.log.sealed_segments().await?.is_empty() && has_room_for_segment(core) {
            core.log.seal().await?;
        }
        Ok(purged)
    }

    /// Takes a snapshot and deletes every log file that has entries now. The disk must have space for a new segment.
    #[boxed]
    pub(super) async fn replace_log_files(
        &self,
        deadline: Instant,
    ) -> Result<(), MaintenanceError> {
        let core = self.core();
        let active = core.log.seal().await?.end;
        while Instant::now() < deadline {
            // Each round reads the end again, because a new leader may have truncated the log.
            let last = core.log.bounds()?.1.map_or(0, |last| last.index);
            if !core.state.wait_applied(last, next_request(deadline)).await {
                continue;
            }
            self.snapshot(deadline).await?;
            // A leader postpones the purge while it sends these entries to a follower.
            match purge_upto(core, last, deadline.min(Instant::now() + PURGE_TIMEOUT)).await {
                Ok(_) | Err(MaintenanceError::TimedOut) => {}
                Err(error) => return Err(error),
            }
            if core.log.sealed_segments().await?.start >= active {
                return Ok(());
            }
        }
        Err(MaintenanceError::TimedOut)
    }

    /// Rewrites this node's state to free the space of deleted rows. The node keeps serving meanwhile.
    ///
    /// # Errors
    /// The disk has no space for a second copy of the state, or the copy cannot be written.
    pub async fn compact(&self) -> Result<CompactionStats, MaintenanceError> {
        let core = self.core();
        let (needed_bytes, free_bytes) = (core.state.state_bytes(), core.disk.free());
        if let Some(free_inodes) = core.disk.free_inodes().filter(|_| core.disk.lacks_inodes()) {
            return Err(MaintenanceError::NoInodes { free_inodes });
        }
        if !core.disk.has_room_for(needed_bytes) {
            return Err(MaintenanceError::NoRoom {
                needed_bytes,
                free_bytes,
            });
        }
        Ok(compaction::compact(core).await?)
    }
}

fn has_room_for_segment(core: &Core) -> bool {
    let bytes = core.options.log_segment_bytes;
    core.disk.has_room_for(bytes) && core.disk.can_take(bytes)
}

fn next_request(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + REQUEST_PERIOD)
}

async fn purge_upto(core: &Core, index: u64, deadline: Instant) -> Result<u64, MaintenanceError> {
    let member = core.member.get().ok_or(MaintenanceError::NotMember)?;
    let triggered = member.raft.trigger().purge_log(index).await;
    triggered.map_err(|_| MaintenanceError::Stopped)?;
    wait(core, deadline, |metrics| {
        metrics.purged.filter(|purged| purged.index >= index)
    })
    .await
}

async fn wait(
    core: &Core,
    deadline: Instant,
    reached: impl Fn(&crate::types::RaftMetrics) -> Option<LogId>,
) -> Result<u64, MaintenanceError> {
    let member = core.member.get().ok_or(MaintenanceError::NotMember)?;
    let mut metrics = member.raft.metrics();
    let waiting = async {
        loop {
            let there = reached(&metrics.borrow_watched());
            if let Some(log_id) = there {
                return Ok(log_id.index);
            }
            metrics
                .changed()
                .await
                .map_err(|_| MaintenanceError::Stopped)?;
        }
    };
    let waited = tokio::time::timeout_at(deadline.into(), waiting).await;
    waited.unwrap_or(Err(MaintenanceError::TimedOut))
}
