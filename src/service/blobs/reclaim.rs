//! Room that an operator wants back: what nothing reaches goes now, not after its time.
//!
//! A blob is on disk before a command names it, and looks like garbage until then. So the leader goes in steps: all
//! nodes note the time; heaps that nothing reaches are forgotten; all nodes wait until those who were about to name
//! blobs have done so; blobs that nothing names are forgotten; and each node removes the copies that were there at the
//! first step and that no record names.

use std::time::{Duration, Instant};

use cluster::node::{DiskLevel, ProposeError, Writer};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{
    BeginReclaimRequest, CollectGarbage, SettleRequest, SweepReply, SweepRequest,
};
use futures::future::join_all;
use tonic::Code;

use super::naming::Naming;
use super::{Blobs, Error, Upkeep, remote};
use crate::clock::now_ms;

/// The clocks of two nodes are not further apart.
const CLOCKS_APART: Duration = Duration::from_secs(3);
/// Times of files may be this much too early.
const FILE_TIMES: Duration = Duration::from_secs(1);
/// A node that does not answer may be about to name blobs: copies that are younger stay.
const UNHEARD_GRACE: Duration = Duration::from_secs(300);
/// A node may take so long to note the time,
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// to have named what it was about to,
const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);
/// and to give room back.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(900);
/// What the log and the state may take of that.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(120);
/// One command may take so long; a full disk takes it when the leader has heard that there is room.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);
/// So many heaps and blobs go by one command.
const LIMIT: u32 = 256;

/// What came of it.
#[derive(Clone, Debug)]
pub struct Reclaimed {
    /// Heaps and blobs that were forgotten.
    pub forgotten: u64,
    /// What each member gave back, or why it did not.
    pub nodes: Vec<(String, Result<SweepReply, String>)>,
}

/// A member that is asked.
struct Asked {
    node: u64,
    name: String,
    /// The time by its own clock when it was asked first.
    mark_ms: Result<u64, String>,
}

impl Blobs {
    /// Held by who keeps blobs, until the command is written that names them.
    pub fn naming(&self) -> Naming {
        self.0.namings.begin()
    }

    /// As the leader: has all nodes give back what nothing reaches.
    ///
    /// # Errors
    /// There is no leader, or a node has to be waited for.
    pub async fn reclaim(&self) -> Result<Reclaimed, Error> {
        let asked = self.begin_everywhere().await?;
        let apart_ms = u64::try_from(CLOCKS_APART.as_millis()).expect("it is short");
        let mut forgotten = match self.forget(now_ms() + apart_ms, 0).await {
            // What the log gives back may be enough to begin with.
            Err(Error::Propose(ProposeError::DiskFull)) => {
                self.settle_everywhere(&asked).await?;
                self.sweep_everywhere(&asked).await;
                self.forget(now_ms() + apart_ms, 0).await?
            }
            forgotten => forgotten?,
        };
        let loose_ms = now_ms() + 1;
        if asked.len() > 1 {
            // What others keep from now on is younger, whatever their clocks say.
            tokio::time::sleep(CLOCKS_APART).await;
        }
        self.settle_everywhere(&asked).await?;
        forgotten += self.forget(loose_ms, loose_ms).await?;
        Ok(Reclaimed {
            forgotten,
            nodes: self.sweep_everywhere(&asked).await,
        })
    }

    async fn begin_everywhere(&self) -> Result<Vec<Asked>, Error> {
        let cluster = &self.0.cluster;
        let members = cluster.status().members.into_iter();
        let members = members.map(|member| async move {
            let mark_ms = match member.alive {
                true if cluster.node() == Some(member.node) => Ok(self.begin_here().await),
                true => {
                    let asked = async {
                        let mut client = remote::client(cluster, member.node)?;
                        let begun = client.begin_reclaim(BeginReclaimRequest {}).await?;
                        Ok::<_, remote::RemoteError>(begun.into_inner().mark_ms)
                    };
                    let asked = tokio::time::timeout(BEGIN_TIMEOUT, asked).await;
                    asked.unwrap_or(Err(remote::RemoteError::Silent))
                }
                false => Err(remote::RemoteError::Unreachable),
            };
            (member, mark_ms)
        });
        let mut asked = Vec::new();
        for (member, mark_ms) in join_all(members).await {
            if matches!(&mark_ms, Err(remote::RemoteError::Status(it)) if it.code() == Code::Unimplemented)
            {
                let node = member.name;
                return Err(Error::OlderNode { node });
            }
            asked.push(Asked {
                node: member.node,
                name: member.name,
                mark_ms: mark_ms.map_err(|error| error.to_string()),
            });
        }
        Ok(asked)
    }

    async fn settle_everywhere(&self, asked: &[Asked]) -> Result<(), Error> {
        let cluster = &self.0.cluster;
        let settling = asked.iter().filter(|it| it.mark_ms.is_ok());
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

    /// Has heaps forgotten that nothing has reached since before a time, and blobs that nothing names; how many.
    async fn forget(&self, heaps_before_ms: u64, blobs_before_ms: u64) -> Result<u64, Error> {
        let mut forgotten = 0;
        let mut deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let kind = Kind::CollectGarbage(CollectGarbage {
                heaps_before_ms,
                blobs_before_ms,
                limit: LIMIT,
            });
            let count = match self
                .0
                .cluster
                .propose(kind, Writer::default(), deadline)
                .await
            {
                Ok(committed) => match committed.reply.outcome {
                    Some(Outcome::Expired(expired)) => u64::from(expired.count),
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

    async fn sweep_everywhere(&self, asked: &[Asked]) -> Vec<(String, Result<SweepReply, String>)> {
        let grace = match asked.iter().all(|it| it.mark_ms.is_ok()) {
            true => Duration::ZERO,
            false => UNHEARD_GRACE,
        };
        let sweeping = asked.iter().map(|it| async move {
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

    /// Has this node take what makes room, also on a full disk, and tells the time.
    pub async fn begin_here(&self) -> u64 {
        let cluster = &self.0.cluster;
        if cluster.disk_level() != DiskLevel::Roomy
            && let Err(error) = cluster.relieve().await
        {
            tracing::warn!(%error, "the room that was kept back can't be used");
        }
        now_ms()
    }

    /// Waits until those of this node who were about to name blobs have done so.
    pub async fn settle_here(&self) {
        self.0.namings.settled().await;
    }

    /// Removes this node's copies of blobs that were there at a time, and older than this, and that no record names; and
    /// what log and state need no more.
    ///
    /// # Errors
    /// There is no leader, or the disk fails.
    pub async fn sweep_here(&self, mark_ms: u64, grace: Duration) -> Result<SweepReply, Error> {
        // A clock that was set back since then makes nothing older.
        let since = Duration::from_millis(now_ms().saturating_sub(mark_ms));
        let grace = grace.max(since + FILE_TIMES);
        let mut upkeep = Upkeep::default();
        let local = &self.0.local;
        self.sweep(local, grace, &mut upkeep).await?;
        let mut blob_bytes = upkeep.removed_bytes + local.remove_damaged().await?;
        if self.0.bucket.is_some() && self.0.cluster.disk_level() != DiskLevel::Roomy {
            // Copies of what the bucket has are a convenience.
            blob_bytes += self.0.make_room(0).await?;
        }
        let shrunk = self.0.cluster.shrink(Instant::now() + SHRINK_TIMEOUT).await;
        let reply = SweepReply {
            blob_bytes,
            log_bytes: shrunk.log_bytes,
            state_bytes: shrunk.state_bytes,
            free_bytes: self.0.cluster.status().disk_free_bytes,
        };
        tracing::info!(?reply, "room was given back");
        Ok(reply)
    }
}
