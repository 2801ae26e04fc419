//! Proposes a command to the cluster, and separates a refusal from the other outcomes.

use std::time::{Duration, Instant};

use base::erased::boxed;
use base::names::Writer;
use cluster::node::{Cluster, Committed, DiskLevel, ProposeError, WritePermit};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{DeleteTag, Refused};
use common::caller::Caller;
use futures::future::BoxFuture;

use crate::blobs::release_reserves;

/// The time in which the leader learns that its followers have released their reserves of disk space.
const RESERVE_WAIT: Duration = Duration::from_secs(3);
const RESERVE_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A command that has not been sent yet.
#[must_use]
pub struct Proposal<'a> {
    cluster: &'a Cluster,
    // Boxed because a command is large, and would otherwise be embedded in the future of every caller.
    command: Box<Kind>,
    writer: Writer<'a>,
    deadline: Instant,
    stops_if_isolated: bool,
    waits_until_applied: bool,
}

/// The state machine's response to a command. A refused command is in the log too, but has no effect.
pub struct Verdict {
    /// The command's log index.
    pub index: u64,
    /// The outcome, which is never [`Outcome::Refused`].
    pub result: Result<Outcome, Refused>,
}

/// Waits until the writes in the local state may be acknowledged. Call this before answering a retry from that state:
/// under `--s3-durability commit`, a write is applied before it is in the bucket.
pub async fn confirm_durable(cluster: &Cluster, deadline: Instant) -> Result<(), ProposeError> {
    if cluster.waits_for_archive() {
        // No tag has an empty name, so every release refuses this, but only once the log up to it is archived.
        let barrier = Proposal::internal(cluster, Kind::DeleteTag(DeleteTag::default()), deadline);
        barrier.send().await.map_err(|_| ProposeError::Unknown)?;
    }
    Ok(())
}

/// Admits a caller's request that will write about `bytes`, before it has any effect. Hold the permit until the request
/// has its outcome.
pub fn admit_write<'a>(
    cluster: &'a Cluster,
    caller: &'a Caller,
    bytes: usize,
) -> BoxFuture<'a, Result<WritePermit, ProposeError>> {
    cluster.admit_write(caller.owner.record(), bytes, caller.deadline())
}

impl<'a> Proposal<'a> {
    /// A command that the node issues on its own behalf.
    pub fn internal(cluster: &'a Cluster, command: Kind, deadline: Instant) -> Self {
        Self::new(cluster, command, Writer::default(), deadline)
    }

    /// A command with the identity and the timeout of `caller`.
    pub fn by(cluster: &'a Cluster, command: Kind, caller: &'a Caller) -> Self {
        Self::new(cluster, command, caller.writer(), caller.deadline())
    }

    /// A command that is recorded as written by `writer`.
    pub fn new(cluster: &'a Cluster, command: Kind, writer: Writer<'a>, deadline: Instant) -> Self {
        Self {
            cluster,
            command: Box::new(command),
            writer,
            deadline,
            stops_if_isolated: false,
            waits_until_applied: false,
        }
    }

    /// Stops waiting for the commit as soon as this node is isolated.
    pub fn unless_isolated(mut self) -> Self {
        self.stops_if_isolated = true;
        self
    }

    /// Also waits until this node has applied the command, so that local reads see it. If an accepted command is not
    /// applied by the deadline, the error is [`ProposeError::Unknown`].
    pub fn applied_locally(mut self) -> Self {
        self.waits_until_applied = true;
        self
    }

    /// Commits the command, and converts a refusal with `to_error`.
    pub async fn commit<E: From<ProposeError>>(
        self,
        to_error: impl FnOnce(&Refused) -> E,
    ) -> Result<Outcome, E> {
        let verdict = self.send().await?;
        verdict.result.map_err(|refused| to_error(&refused))
    }

    /// Commits the command, for a caller that needs the log index or can recover from a refusal.
    pub fn send(self) -> BoxFuture<'a, Result<Verdict, ProposeError>> {
        let Self {
            cluster,
            command,
            writer,
            deadline,
            stops_if_isolated,
            waits_until_applied,
        } = self;
        Box::pin(async move {
            let committed = if stops_if_isolated {
                cluster
                    .propose_unless_isolated(*command, writer, deadline)
                    .await?
            } else if makes_room(&command) {
                Box::pin(propose_on_reserve(cluster, &command, writer, deadline)).await?
            } else {
                cluster.propose(*command, writer, deadline).await?
            };
            let index = committed.index;
            let result = match committed.reply.outcome {
                Some(Outcome::Refused(refused)) => Err(refused),
                Some(outcome) => Ok(outcome),
                // An outcome that this version cannot decode must not count as success.
                None => Err(Refused::default()),
            };
            let is_lagging =
                waits_until_applied && !cluster.state().wait_applied(index, deadline).await;
            if is_lagging && result.is_ok() {
                return Err(ProposeError::Unknown);
            }
            Ok(Verdict { index, result })
        })
    }
}

/// Call this before the read that precedes a deletion. A node with a full disk accepts no entries, so it may be unable
/// to catch up for that read until the reserves are released.
#[boxed]
pub async fn prepare_deletion(cluster: &Cluster) {
    if cluster.disk_level() == DiskLevel::Full {
        release_reserves(cluster).await;
    }
}

/// Whether a person needs this command in order to free disk space.
fn makes_room(command: &Kind) -> bool {
    matches!(
        command,
        Kind::DeleteSession(_)
            | Kind::DeleteTemplate(_)
            | Kind::DeleteTask(_)
            | Kind::DeleteAgent(_)
            | Kind::PurgeHeaps(_)
            | Kind::CancelTask(_)
            | Kind::CancelAgent(_)
            | Kind::BeginErasure(_)
    ) || matches!(command, Kind::DeleteTag(delete) if !delete.name.is_empty())
}

/// Proposes a command for which full disks release their reserves. They do not do so earlier, because whatever has
/// filled them would take that space too.
async fn propose_on_reserve(
    cluster: &Cluster,
    command: &Kind,
    writer: Writer<'_>,
    deadline: Instant,
) -> Result<Committed, ProposeError> {
    let mut released: Option<Instant> = None;
    loop {
        match (
            cluster.propose(command.clone(), writer, deadline).await,
            released,
        ) {
            (Err(ProposeError::DiskFull), None) => {
                release_reserves(cluster).await;
                released = Some(Instant::now());
            }
            (Err(ProposeError::DiskFull), Some(since)) if since.elapsed() < RESERVE_WAIT => {
                tokio::time::sleep(RESERVE_RETRY_PAUSE).await;
            }
            (outcome, _) => return outcome,
        }
    }
}
