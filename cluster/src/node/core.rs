//! The state that the components of a running node share.

use std::future::pending;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use base::jobs::Jobs;
use base::names::Writer;
use base::stalls::StallMeter;
use openraft::async_runtime::{Instant as _, WatchReceiver as _};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::disk::Disk;
use super::error::{ProposeError, ReadError};
use super::health::clocks::ClockMonitor;
use super::health::connectivity::Connectivity;
use super::health::locator::ProbeOrigins;
use super::leadership::leader::{Leader, LeaderWatch};
use super::options::Options;
use super::phase::{Failure, Phase};
use super::read::ReadGate;
use super::status::{MemberStatus, Role, Status};
use super::version_check::VersionCheck;
use super::writes::policy::WritePolicy;
use super::writes::propose::{Committed, Proposer};
use crate::leader::{Liveness, Load};
use crate::log::LogStore;
use crate::membership::SharedDirectory;
use crate::membership::founding_level::reported_level;
use crate::peers::Peers;
use crate::proto::command::Kind;
use crate::raft::{LeaderContact, RaftSlot, Vacancy};
use crate::runtimes::Runtimes;
use crate::state::{Feature, LEVEL_MIN, StateReader, command_level, preferred_feature};
use crate::types::{Raft, RaftMetrics};

/// A leader counts as lost after this long without contact, or without an acknowledgement from a majority.
const LEADER_SILENT_MAX: Duration = Duration::from_secs(2);

/// The shared components of a running node. Each node has one, behind an `Arc`.
pub(crate) struct Core {
    pub options: Options,
    pub incarnation: u64,
    /// The host:port at which other nodes reach this node, or empty if it has no cluster port.
    pub address: String,
    pub home: SharedDirectory,
    pub peers: Peers,
    pub log: LogStore,
    pub state: StateReader,
    /// Set when the node becomes a member.
    pub raft: RaftSlot,
    /// The time of the last contact from the leader.
    pub last_contact: LeaderContact,
    pub vacancy: Vacancy,
    pub connectivity: Connectivity,
    pub probe_origins: ProbeOrigins,
    pub clocks: ClockMonitor,
    /// Has one permit, which serializes the membership changes of a leader.
    pub membership_changes: Arc<Semaphore>,
    /// The findings of the blob service, for the removal of members.
    pub blobs_at_risk: watch::Sender<crate::membership::BlobsAtRisk>,
    /// Set once this node has asked to leave, after which its removal is not a failure.
    pub is_leaving: AtomicBool,
    /// Whether the last scrub found damage in the log.
    pub is_log_damaged: AtomicBool,
    pub member: OnceLock<MemberParts>,
    pub proposer: Proposer,
    pub liveness: Liveness,
    /// The free disk space.
    pub disk: Disk,
    pub write_policy: WritePolicy,
    /// This node's capacity and load, as reported to the leader.
    pub load: watch::Sender<Load>,
    /// Lists the ids of the sessions in use on this node. Set by the layer that runs sessions.
    pub sessions_in_use: OnceLock<Box<dyn Fn() -> Vec<Vec<u8>> + Send + Sync>>,
    /// The engine that replaces the one in the options, once the node has adopted it.
    pub adopted_engine: OnceLock<Vec<u8>>,
    /// When a leader last confirmed this incarnation as alive.
    pub confirmed: watch::Sender<Option<Instant>>,
    pub phase: watch::Sender<Phase>,
    pub version_check: watch::Sender<VersionCheck>,
    pub runtimes: Runtimes,
    /// The stalls of the runtime that serves users.
    pub user_stalls: StallMeter,
    /// The background loops.
    pub jobs: Jobs,
    /// The tasks that end by themselves once `stop` is cancelled.
    pub tasks: TaskTracker,
    pub stop: CancellationToken,
}

/// The components that exist only once the node is a member.
pub(crate) struct MemberParts {
    pub raft: Raft,
    pub node: u64,
    pub leader: LeaderWatch,
    pub reads: ReadGate,
}

impl Core {
    /// Publishes the node's phase. A failed phase is final.
    pub fn set_phase(&self, phase: Phase) {
        set_phase(&self.phase, phase);
    }

    /// Logs a fatal failure and publishes it as the node's phase, so that the process shuts down.
    pub fn fail(&self, failure: Failure) {
        fail(&self.phase, failure);
    }

    /// The leader, if it was in contact recently. A leader reports itself only while a majority acknowledges it.
    pub fn leader(&self) -> Option<u64> {
        let member = self.member.get()?;
        let leader = member.leader.known()?.node;
        let is_one = match leader == member.node {
            // A newly elected leader has no acknowledgement yet.
            true => (self.quorum_silent_for()).is_none_or(|it| it < self.leader_silence_max()),
            false => {
                (self.last_contact.silent_for()).is_some_and(|it| it < self.leader_silence_max())
            }
        };
        is_one.then_some(leader)
    }

    /// The time without contact after which a leader counts as lost. Grows with long election timeouts.
    pub fn leader_silence_max(&self) -> Duration {
        let election = Duration::from_millis(self.options.timings.election_max_ms);
        LEADER_SILENT_MAX.max(2 * election)
    }

    /// The time since a majority last acknowledged this node, if it leads other voters.
    fn quorum_silent_for(&self) -> Option<Duration> {
        let metrics = self.member.get()?.raft.metrics();
        let metrics = metrics.borrow_watched();
        // A single voter is its own majority and never receives acknowledgements.
        let leads_others = metrics.state == openraft::ServerState::Leader
            && metrics.membership_config.voter_ids().count() > 1;
        let acked = metrics.last_quorum_acked.filter(|_| leads_others)?;
        Some(acked.into_inner().elapsed())
    }

    /// The ids of the voters in the current Raft membership.
    pub fn voters(&self) -> Vec<u64> {
        let Some(member) = self.member.get() else {
            return Vec::new();
        };
        let metrics = member.raft.metrics().borrow_watched().clone();
        metrics.membership_config.voter_ids().collect()
    }

    /// Writes a command through the leader.
    pub async fn propose(
        &self,
        kind: Kind,
        writer: Writer<'_>,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        self.propose_until(kind, writer, deadline, pending()).await
    }

    /// Writes a command, and treats the completion of `give_up` like the deadline.
    pub async fn propose_until(
        &self,
        kind: Kind,
        writer: Writer<'_>,
        deadline: Instant,
        give_up: impl Future<Output = ()> + Send,
    ) -> Result<Committed, ProposeError> {
        let mut give_up = pin!(give_up);
        if self.state.applied_level() < LEVEL_MIN {
            tokio::select! {
                biased;
                () = &mut give_up => return Err(ProposeError::NoLeader),
                allowed = Box::pin(self.wait_to_propose(deadline)) => allowed?,
            }
        }
        let mut level = self.supported_level(&kind, writer)?;
        if level > self.state.level_in_use() && !self.has_applied_own_start() {
            // The state may be too old to list all members, or even empty.
            tokio::select! {
                biased;
                () = &mut give_up => return Err(ProposeError::NoLeader),
                caught_up = Box::pin(self.linearizable(deadline)) => caught_up.map_err(|error| match error {
                    ReadError::NotMember => ProposeError::NotMember,
                    ReadError::NoLeader | ReadError::Lagging => ProposeError::NoLeader,
                })?,
            }
            level = self.supported_level(&kind, writer)?;
        }
        (self
            .proposer
            .propose(kind, level, writer, deadline, None, give_up))
        .await
    }

    /// The level with which a command is proposed. A member that does not support it would stop when applying it.
    fn supported_level(&self, kind: &Kind, writer: Writer<'_>) -> Result<u32, ProposeError> {
        let required = command_level(kind, writer);
        if let Some(node) = self.member_below_level(required) {
            return Err(ProposeError::OlderMember { node });
        }
        let preferred = preferred_feature(kind).map(Feature::level);
        let supported = preferred.filter(|level| self.member_below_level(*level).is_none());
        Ok(supported.map_or(required, |level| level.max(required)))
    }

    /// Also counts this node, whose record may not have the level that it reports yet.
    fn member_below_level(&self, level: u32) -> Option<u64> {
        self.state.member_below_level(level).or_else(|| {
            let is_held_back = level > self.state.level_in_use() && level > reported_level(self);
            Some(self.member.get()?.node).filter(|_| is_held_back)
        })
    }

    /// Whether the state has this incarnation's `NodeUp`, and so every member that had joined before this node started.
    fn has_applied_own_start(&self) -> bool {
        let own = self
            .member
            .get()
            .and_then(|member| self.state.known_node(member.node));
        own.is_some_and(|record| record.incarnation == self.incarnation)
    }

    /// Writes a decision that this node made as `leader`. Gives up if the leader or the term changes.
    pub async fn propose_as(
        &self,
        leader: Leader,
        kind: Kind,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        if self.state.applied_level() < LEVEL_MIN {
            Box::pin(self.wait_to_propose(deadline)).await?;
        }
        let never = pin!(pending());
        let level = command_level(&kind, Writer::default());
        self.proposer
            .propose(
                kind,
                level,
                Writer::default(),
                deadline,
                Some(leader),
                never,
            )
            .await
    }

    /// Waits until the state includes every write that was acknowledged before the call.
    pub async fn linearizable(&self, deadline: Instant) -> Result<(), ReadError> {
        let member = self.member.get().ok_or(ReadError::NotMember)?;
        member.reads.wait_linearizable(&self.state, deadline).await
    }

    /// This node's view of the cluster, read from memory.
    pub fn status(&self) -> Status {
        let marker = self.home.marker();
        let mut status = Status {
            name: marker.name,
            incarnation: self.incarnation,
            phase: self.phase.borrow().clone(),
            role: None,
            term: 0,
            leader: None,
            quorum_silent_for: None,
            last_log_index: 0,
            committed_index: 0,
            applied_index: index(self.state.applied()),
            synced_index: index(self.state.synced()),
            snapshot_index: 0,
            purged_index: 0,
            members: Vec::new(),
            joint: false,
            log_bytes: self.log.disk_bytes(),
            state_bytes: self.state.state_bytes(),
            disk_free_bytes: self.disk.free(),
            disk_free_inodes: self.disk.free_inodes(),
            disk_lacks_inodes: self.disk.lacks_inodes(),
            disk: self.disk.level(),
            unreachable: self.connectivity.unreachable(Instant::now()),
            isolated: *self.connectivity.isolated.borrow(),
        };
        if let Some(member) = self.member.get() {
            let metrics = member.raft.metrics().borrow_watched().clone();
            self.add_raft(&mut status, &metrics);
        }
        status
    }

    fn add_raft(&self, status: &mut Status, metrics: &RaftMetrics) {
        let membership = metrics.membership_config.membership();
        status.role = match metrics.state {
            openraft::ServerState::Leader => Some(Role::Leader),
            openraft::ServerState::Candidate => Some(Role::Candidate),
            openraft::ServerState::Follower => Some(Role::Follower),
            openraft::ServerState::Learner => Some(Role::Learner),
            openraft::ServerState::Shutdown => None,
        };
        status.term = metrics.current_term;
        status.leader = self.leader();
        status.quorum_silent_for = self.quorum_silent_for();
        status.last_log_index = metrics.last_log_index.unwrap_or(0);
        status.committed_index = index(metrics.cluster_committed);
        status.snapshot_index = index(metrics.snapshot);
        status.purged_index = index(metrics.purged);
        status.joint = crate::membership::are_voters_changing(metrics);
        let voters: Vec<u64> = membership.voter_ids().collect();
        let replication = metrics.replication.as_ref();
        status.members = membership
            .nodes()
            .map(|(&node, member)| {
                let record = self.state.known_node(node).unwrap_or_default();
                let matched = replication.and_then(|to| to.get(&node));
                MemberStatus {
                    node,
                    name: member.name.clone(),
                    address: if record.address.is_empty() {
                        member.address.clone()
                    } else {
                        record.address
                    },
                    voter: voters.contains(&node),
                    compute: record.compute,
                    incarnation: record.incarnation,
                    alive: record.alive,
                    draining: record.draining,
                    version: record.version,
                    http_address: record.http_address,
                    matched_index: matched.map(|log_id| index(*log_id)),
                }
            })
            .collect();
    }
}

fn set_phase(sender: &watch::Sender<Phase>, phase: Phase) {
    sender.send_if_modified(|now| {
        let changes = *now != phase && !matches!(now, Phase::Failed(_));
        if changes {
            if let Phase::Waiting { answered, missing } = &phase {
                tracing::info!(?answered, ?missing, "waiting for other nodes");
            }
            *now = phase;
        }
        changes
    });
}

fn fail(phase: &watch::Sender<Phase>, failure: Failure) {
    tracing::error!(%failure, "the node cannot continue after a fatal error");
    set_phase(phase, Phase::Failed(failure));
}

/// Creates the node's group of jobs, in which a panic fails the node.
pub(super) fn supervised_jobs(phase: watch::Sender<Phase>) -> Jobs {
    Jobs::new(move |panic| fail(&phase, Failure::Panicked(panic)))
}

fn index(log_id: Option<crate::types::LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index)
}
