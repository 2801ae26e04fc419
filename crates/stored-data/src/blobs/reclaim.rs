//! On-demand garbage collection: frees unreferenced data immediately instead of after its retention period.
//!
//! A blob is written to disk before a command references it, and looks like garbage until then. The leader therefore
//! works in phases:
//!
//! 1. Every node records its current time (the mark).
//! 2. Unreferenced heaps are deleted from the state.
//! 3. Every node waits for its pending commands that will reference blobs.
//! 4. Unreferenced blobs are deleted from the state.
//! 5. Every node removes the copies that existed at its mark and that no record references.

use std::time::{Duration, Instant};

use cluster::node::{Cluster, DiskLevel, MemberStatus, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{
    BeginReclaimRequest, CollectGarbage, SettleRequest, SweepReply, SweepRequest,
};
use common::util::clock::now_ms;
use futures::future::join_all;

use super::reference_guard::ReferenceGuard;
use super::{Blobs, Error, MaintenanceStats, remote};
use crate::proposal::Proposal;

/// Maximum assumed clock skew between two nodes.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3);
/// File timestamps may be earlier than the actual write by up to this much.
pub(super) const FILE_TIME_SLACK: Duration = Duration::from_secs(1);
/// If a node does not answer, copies younger than this are retained, because it may be about to reference them.
pub(super) const UNREACHABLE_GRACE: Duration = Duration::from_secs(300);
/// Time limit for a node to record its mark.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for a node to finish its pending commands that reference blobs.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);
/// Time limit for a node to free its disk space.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(900);
/// The part of the sweep time that may be spent shrinking the log and the state.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(120);
/// Time limit for one command. On a full disk, the command is accepted once the leader learns that space is free.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);
/// Maximum number of heaps and blobs deleted per command.
const LIMIT: u32 = 256;

/// The result of a reclaim.
#[derive(Clone, Debug)]
pub struct ReclaimResult {
    /// Number of heaps and blobs deleted from the state.
    pub forgotten: u64,
    /// For each member by name, the space that it freed or the reason that it failed.
    pub nodes: Vec<(String, Result<SweepReply, String>)>,
}

/// A member that takes part in a reclaim.
struct ReclaimMember {
    node: u64,
    name: String,
    /// The time on the member's own clock when the reclaim began, or the reason that it did not answer.
    mark_ms: Result<u64, String>,
}

/// Lets every member accept space-freeing writes even on a full disk. Returns each member's current time.
pub(crate) async fn release_reserves(
    cluster: &Cluster,
) -> Vec<(MemberStatus, Result<u64, remote::RemoteError>)> {
    let members = cluster.status().members.into_iter();
    let members = members.map(|member| async move {
        let mark_ms = match member.alive {
            true if cluster.node() == Some(member.node) => Ok(release_own_reserve(cluster).await),
            true => {
                let begun = async {
                    let mut client = remote::client(cluster, member.node)?;
                    let started = client.begin_reclaim(BeginReclaimRequest {}).await?;
                    Ok::<_, remote::RemoteError>(started.into_inner().mark_ms)
                };
                let begun = tokio::time::timeout(BEGIN_TIMEOUT, begun).await;
                begun.unwrap_or(Err(remote::RemoteError::Silent))
            }
            false => Err(remote::RemoteError::Unreachable),
        };
        (member, mark_ms)
    });
    join_all(members).await
}

async fn release_own_reserve(cluster: &Cluster) -> u64 {
    if cluster.disk_level() != DiskLevel::Roomy
        && let Err(error) = cluster.release_disk_reserve().await
    {
        tracing::warn!(%error, "failed to release the reserved disk space");
    }
    now_ms()
}

impl Blobs {
    /// Returns a guard to hold from before storing blobs until the command that references them is written.
    pub fn reference_guard(&self) -> ReferenceGuard {
        self.0.namings.begin()
    }

    /// Makes all nodes free their unreferenced data. Runs on the leader.
    ///
    /// # Errors
    /// Fails if there is no leader, or a node does not finish its pending writes in time.
    pub async fn reclaim(&self) -> Result<ReclaimResult, Error> {
        let participants = self.begin_everywhere().await;
        let apart_ms =
            u64::try_from(CLOCK_SKEW_MAX.as_millis()).expect("the duration fits in a u64");
        let mut forgotten = match self.collect_garbage(now_ms() + apart_ms, 0).await {
            // Shrinking the log first may free enough space for the command to be written.
            Err(Error::Propose(ProposeError::DiskFull)) => {
                self.settle_everywhere(&participants).await?;
                self.sweep_everywhere(&participants).await;
                self.collect_garbage(now_ms() + apart_ms, 0).await?
            }
            forgotten => forgotten?,
        };
        let loose_ms = now_ms() + 1;
        if participants.len() > 1 {
            // After this wait, blobs that other nodes store are newer than `loose_ms` despite any clock skew.
            tokio::time::sleep(CLOCK_SKEW_MAX).await;
        }
        self.settle_everywhere(&participants).await?;
        forgotten += self.collect_garbage(loose_ms, loose_ms).await?;
        Ok(ReclaimResult {
            forgotten,
            nodes: self.sweep_everywhere(&participants).await,
        })
    }

    async fn begin_everywhere(&self) -> Vec<ReclaimMember> {
        let marks = release_reserves(&self.0.cluster).await.into_iter();
        marks
            .map(|(member, mark_ms)| ReclaimMember {
                node: member.node,
                name: member.name,
                mark_ms: mark_ms.map_err(|error| error.to_string()),
            })
            .collect()
    }

    async fn settle_everywhere(&self, participants: &[ReclaimMember]) -> Result<(), Error> {
        let cluster = &self.0.cluster;
        let settling = participants.iter().filter(|it| it.mark_ms.is_ok());
        let settling = settling.map(|it| async move {
            let settled = async {
                if cluster.node() == Some(it.node) {
                    self.settle_here().await;
                } else {
                    let mut client = remote::client(cluster, it.node)?;
                    client.settle(SettleRequest {}).await?;
                }
                Ok::<_, remote::RemoteError>(())
            };
            match tokio::time::timeout(SETTLE_TIMEOUT, settled).await {
                Ok(Ok(())) => Ok(()),
                _ => Err(Error::Unsettled {
                    node: it.name.clone(),
                }),
            }
        });
        join_all(settling).await.into_iter().collect()
    }

    /// Deletes the heaps and blobs that have been unreferenced since before the given times. Returns their number.
    async fn collect_garbage(
        &self,
        heaps_before_ms: u64,
        blobs_before_ms: u64,
    ) -> Result<u64, Error> {
        let mut forgotten = 0;
        let mut deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let kind = Kind::CollectGarbage(CollectGarbage {
                heaps_before_ms,
                blobs_before_ms,
                limit: LIMIT,
            });
            let count = match Proposal::internal(&self.0.cluster, kind, deadline)
                .send()
                .await
            {
                Ok(committed) => match committed.result {
                    Ok(Outcome::Expired(expired)) => u64::from(expired.count),
                    _ => return Err(Error::Refused { reason: 0 }),
                },
                Err(ProposeError::DiskFull) if Instant::now() < deadline => {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            if count == 0 {
                return Ok(forgotten);
            }
            forgotten += count;
            deadline = Instant::now() + STEP_TIMEOUT;
        }
    }

    async fn sweep_everywhere(
        &self,
        participants: &[ReclaimMember],
    ) -> Vec<(String, Result<SweepReply, String>)> {
        let grace = match participants.iter().all(|it| it.mark_ms.is_ok()) {
            true => Duration::ZERO,
            false => UNREACHABLE_GRACE,
        };
        let sweeping = participants.iter().map(|it| async move {
            let swept = match &it.mark_ms {
                Ok(mark_ms) => self.sweep_on(it.node, *mark_ms, grace).await,
                Err(why) => Err(why.clone()),
            };
            (it.name.clone(), swept)
        });
        join_all(sweeping).await
    }

    async fn sweep_on(
        &self,
        node: u64,
        mark_ms: u64,
        grace: Duration,
    ) -> Result<SweepReply, String> {
        let cluster = &self.0.cluster;
        if cluster.node() == Some(node) {
            let swept = self.sweep_here(mark_ms, grace).await;
            return swept.map_err(|error| error.to_string());
        }
        let swept = async {
            let mut client = remote::client(cluster, node)?;
            let request = SweepRequest {
                mark_ms,
                grace_ms: u64::try_from(grace.as_millis()).unwrap_or(u64::MAX),
            };
            Ok::<_, remote::RemoteError>(client.sweep(request).await?.into_inner())
        };
        let swept = tokio::time::timeout(SWEEP_TIMEOUT, swept).await;
        let swept = swept.unwrap_or(Err(remote::RemoteError::Silent));
        swept.map_err(|error| error.to_string())
    }

    /// Lets this node accept space-freeing writes even on a full disk, and returns its current time as the mark.
    pub async fn begin_here(&self) -> u64 {
        release_own_reserve(&self.0.cluster).await
    }

    /// Waits until this node's pending commands that reference blobs have been written.
    pub async fn settle_here(&self) {
        self.0.namings.settled().await;
    }

    /// Removes this node's unreferenced blob copies that existed at `mark_ms` and are older than `grace`, then shrinks
    /// the log and the state.
    ///
    /// # Errors
    /// Fails if there is no leader or a disk operation fails.
    pub async fn sweep_here(&self, mark_ms: u64, grace: Duration) -> Result<SweepReply, Error> {
        // If the clock was set back since the mark, treat the elapsed time as zero.
        let since = Duration::from_millis(now_ms().saturating_sub(mark_ms));
        let grace = grace.max(since + FILE_TIME_SLACK);
        let mut upkeep = MaintenanceStats::default();
        let local = &self.0.local;
        self.sweep_disk(grace, &mut upkeep).await?;
        let mut blob_bytes = upkeep.removed_bytes + local.remove_damaged().await?;
        if self.0.bucket.is_some() && self.0.cluster.disk_level() != DiskLevel::Roomy {
            // Local copies of blobs in the bucket are only a cache.
            blob_bytes += self.0.evict(0).await?;
        }
        let shrunk = self.0.cluster.shrink(Instant::now() + SHRINK_TIMEOUT).await;
        let reply = SweepReply {
            blob_bytes,
            log_bytes: shrunk.log_bytes,
            state_bytes: shrunk.state_bytes,
            free_bytes: self.0.cluster.status().disk_free_bytes,
        };
        tracing::info!(?reply, "reclaimed disk space");
        Ok(reply)
    }
}
