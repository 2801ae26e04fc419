//! The public handle to a running node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::ids::{ClusterId, NodeName};
use base::jobs::Jobs;
use base::names::Writer;
use tokio::sync::watch;

use super::core::Core;
use super::error::{ProposeError, ReadError};
use super::phase::Phase;
use super::status::Status;
use super::writes::admission::WritePermit;
use super::writes::propose::{Committed, Quotas};
use crate::archive::{LogAfter, LogChunk};
use crate::log::{LogError, LogMetrics};
use crate::membership::Members;
use crate::peers::{Listeners, Peers};
use crate::proto::Quota;
use crate::proto::command::Kind;
use crate::state::StateReader;

/// Time that a stopping leader gets to transfer the leadership. After that, the other voters hold an election.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// A running node. Cheap to clone; it runs until [`Cluster::shutdown`].
#[derive(Clone)]
pub struct Cluster(pub(super) Arc<ClusterInner>);

pub(super) struct ClusterInner {
    pub(super) core: Arc<Core>,
    pub(super) listeners: Mutex<Option<Listeners>>,
    pub(super) local_address: Option<SocketAddr>,
    pub(super) snapshots: PathBuf,
}

impl Cluster {
    /// The node's name.
    pub fn name(&self) -> NodeName {
        self.0.core.home.marker().name
    }

    /// The node's incarnation, which increases with every start.
    pub fn incarnation(&self) -> u64 {
        self.0.core.incarnation
    }

    /// Whether this is a compute node.
    pub fn is_compute(&self) -> bool {
        self.0.core.options.compute
    }

    /// The node's id, once it is a member.
    pub fn node(&self) -> Option<u64> {
        self.0.core.member.get().map(|member| member.node)
    }

    /// The leader, if it was in contact recently. A leader reports itself only while a majority acknowledges it.
    pub fn leader(&self) -> Option<u64> {
        self.0.core.leader()
    }

    /// Subscribes to the node's lifecycle phase, including fatal failures.
    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.0.core.phase.subscribe()
    }

    /// Waits until the node is a member and returns its id. Returns `None` on failure or at the deadline.
    pub async fn member(&self, deadline: Instant) -> Option<u64> {
        let mut phase = self.phase();
        let settled =
            phase.wait_for(|phase| matches!(phase, Phase::Member { .. } | Phase::Failed(_)));
        match &*tokio::time::timeout_at(deadline.into(), settled)
            .await
            .ok()?
            .ok()?
        {
            Phase::Member { node, .. } => Some(*node),
            _ => None,
        }
    }

    /// Writes a command through the leader. Works on any member.
    ///
    /// # Errors
    /// There is no leader, the node is overloaded or not a member, disk space is low, or the command is too large or
    /// too new for a member. Only after [`ProposeError::Unknown`] may the write have taken effect.
    #[boxed]
    pub async fn propose<'a>(
        &'a self,
        kind: Kind,
        writer: Writer<'a>,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        self.0.core.propose(kind, writer, deadline).await
    }

    /// Writes like [`Self::propose`], but stops waiting as soon as this node [is isolated](Self::is_isolated).
    ///
    /// # Errors
    /// As for [`Self::propose`].
    #[boxed]
    pub async fn propose_unless_isolated<'a>(
        &'a self,
        kind: Kind,
        writer: Writer<'a>,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        let core = &self.0.core;
        (core.propose_until(kind, writer, deadline, core.isolated())).await
    }

    /// Admits a request that will write about `bytes` for `owner`. Call it before the request has any effect, and never
    /// for work that was already accepted.
    ///
    /// # Errors
    /// The write would wait too long, because the cluster is overloaded or has no leader.
    #[boxed]
    pub async fn admit_write<'a>(
        &'a self,
        owner: &'a str,
        bytes: usize,
        deadline: Instant,
    ) -> Result<WritePermit, ProposeError> {
        self.0.core.proposer.admit(owner, bytes, deadline).await
    }

    /// Sets the quota lookup. Every later write carries its owner's quota, which the state machine enforces.
    pub fn set_quota_lookup(&self, quotas: Quotas) {
        self.0.core.proposer.set_quota_lookup(quotas);
    }

    /// The quota that an owner's writes carry.
    pub fn quota_of(&self, owner: &str) -> Option<Quota> {
        self.0.core.proposer.quota_of(owner)
    }

    /// Whether a caller's write is acknowledged only after it is archived outside the nodes.
    pub fn waits_for_archive(&self) -> bool {
        self.0.core.write_policy.waits_for_archive()
    }

    /// This node's own state, which may lag behind.
    pub fn state(&self) -> &StateReader {
        &self.0.core.state
    }

    /// Returns the state once it includes every write that any node acknowledged before the call.
    ///
    /// # Errors
    /// No leader answers, or this node does not catch up in time.
    #[boxed]
    pub async fn linearizable<'a>(
        &'a self,
        deadline: Instant,
    ) -> Result<&'a StateReader, ReadError> {
        self.0.core.linearizable(deadline).await?;
        Ok(&self.0.core.state)
    }

    /// This node's view of the cluster. Read from memory, so it also works without a quorum.
    pub fn status(&self) -> Status {
        self.0.core.status()
    }

    /// The number of this node's writes that are in flight.
    pub fn proposals_open(&self) -> usize {
        self.0.core.proposer.open()
    }

    /// The log writer's metrics.
    pub fn log_metrics(&self) -> &LogMetrics {
        self.0.core.log.metrics()
    }

    /// The connections to other nodes.
    pub fn peers(&self) -> &Peers {
        &self.0.core.peers
    }

    /// The background loops that run until [`Self::shutdown`]. A panic in one fails the node.
    pub fn jobs(&self) -> &Jobs {
        &self.0.core.jobs
    }

    /// The API for membership changes.
    pub fn members(&self) -> Members {
        Members::new(Arc::clone(&self.0.core))
    }

    /// The address on which the node listens for other nodes.
    pub fn local_address(&self) -> Option<SocketAddr> {
        self.0.local_address
    }

    /// Whether this node believes that it is the leader.
    pub fn leads(&self) -> bool {
        let here = self.node();
        here.is_some() && self.leader() == here
    }

    /// The id of the node's cluster, once it has one.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.0.core.home.marker().cluster_id()
    }

    /// Reads the applied log entries after `index`, up to roughly `bytes_max` bytes.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn log_after(&self, index: u64, bytes_max: u64) -> Result<LogAfter, LogError> {
        let core = &self.0.core;
        let applied = core.state.applied().map_or(0, |applied| applied.index);
        if applied <= index {
            return Ok(LogAfter::Nothing);
        }
        let read = core.log.read(index + 1..applied + 1, bytes_max).await?;
        Ok(match LogChunk::encode(&read) {
            Some(piece) if piece.first == index + 1 => LogAfter::Entries(piece),
            _ => LogAfter::Purged,
        })
    }

    pub(super) fn core(&self) -> &Arc<Core> {
        &self.0.core
    }

    /// Transfers the leadership if this node has it, stops all background loops, and closes the log and the state.
    /// A compute node first leaves the cluster.
    #[boxed]
    pub async fn shutdown(&self) {
        let core = &self.0.core;
        core.leave().await;
        let deadline = Instant::now() + LEADER_TRANSFER_TIMEOUT;
        let leads = core
            .member
            .get()
            .is_some_and(|member| member.leader.is_local());
        if leads && let Err(error) = self.members().transfer_leader(None, deadline).await {
            tracing::debug!(%error, "leadership transfer failed during shutdown");
        }
        core.stop.cancel();
        core.jobs.stop().await;
        core.tasks.close();
        if let Some(member) = core.member.get()
            && let Err(error) = member.raft.shutdown().await
        {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
        core.tasks.wait().await;
        // Flushing saves replaying these entries at the next start.
        if let Err(error) = core.state.flush().await {
            tracing::warn!(%error, "cannot flush the state during shutdown");
        }
        core.log.close().await;
    }
}
