//! Sends writes from this node to the leader, and retries them until their outcome is known.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use base::clock::now_ms;
use base::erased::TrackerExt as _;
use base::names::Writer;
use base::overload::{Queue, count_refusal};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::admission::{WriteAdmission, WritePermit};
use super::attempt::Attempt;
use super::policy::WritePolicy;
use super::proposals::Proposals;
use super::stream::WriteStream;
use crate::command::Command;
use crate::node::error::ProposeError;
use crate::node::leadership::leader::{Leader, LeaderWatch};
use crate::peers::Peers;
use crate::proto::command::Kind;
use crate::proto::{self};
use crate::types::Raft;

/// Maximum number of proposals that one node has in flight.
const OPEN_MAX: usize = 4096;
/// With this many in flight, callers' writes are refused, so that many owners leave room for the other writes.
const OPEN_MAX_FOR_CALLERS: usize = OPEN_MAX / 2;
/// Maximum size of a command, in bytes. Several commands of this size fit into one message between nodes.
pub(crate) const COMMAND_BYTES_MAX: usize = 1 << 20;

/// A write that is committed and applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Committed {
    /// The result of `apply`.
    pub reply: proto::Reply,
    /// The write's log index.
    pub index: u64,
}

/// Looks up an owner's quota in this node's configuration.
pub type Quotas = Box<dyn Fn(&str) -> Option<proto::Quota> + Send + Sync>;

/// Tracks whether an earlier or the current attempt of a write may have reached a log.
#[derive(Debug, Default)]
struct DeliveryState {
    before: bool,
    under_way: bool,
}

/// Sends this node's writes to the leader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Proposer(Arc<Inner>);

struct Inner {
    peers: Peers,
    write_policy: WritePolicy,
    // Set when the node becomes a member.
    member: OnceLock<Membership>,
    lanes: Mutex<HashMap<u64, WriteStream>>,
    tasks: TaskTracker,
    stop: CancellationToken,
    quotas: OnceLock<Quotas>,
    admission: WriteAdmission,
}

struct Membership {
    raft: Raft,
    node: u64,
    proposals: Proposals,
    leader: LeaderWatch,
}

impl Proposer {
    /// Creates a proposer that rejects writes until the node becomes a member.
    pub fn new(
        peers: Peers,
        write_policy: WritePolicy,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        Self(Arc::new(Inner {
            peers,
            write_policy,
            member: OnceLock::new(),
            lanes: Mutex::default(),
            tasks,
            stop,
            quotas: OnceLock::new(),
            admission: WriteAdmission::new(),
        }))
    }

    /// Sets the quota lookup. Every later write carries its owner's quota.
    pub fn set_quota_lookup(&self, quotas: Quotas) {
        let set = self.0.quotas.set(quotas);
        assert!(set.is_ok(), "quotas are set only once");
    }

    /// Whether [`Self::set_quota_lookup`] has been called.
    pub fn knows_quotas(&self) -> bool {
        self.0.quotas.get().is_some()
    }

    /// The quota that an owner's writes carry: the configured one, lowered to the share of nearly low disks.
    pub fn quota_of(&self, owner: &str) -> Option<proto::Quota> {
        let owner = base::chat_names::account_of(owner);
        if owner.is_empty() {
            return None;
        }
        let mut quota = self.0.quotas.get().and_then(|quotas| quotas(owner));
        if let Some(share_bytes) = self.0.write_policy.owner_share_bytes() {
            let bytes_max = &mut quota.get_or_insert_default().stored_bytes;
            *bytes_max = Some(share_bytes.min(bytes_max.unwrap_or(u64::MAX)));
        }
        quota
    }

    /// Starts accepting writes. Called once, when the node becomes a member.
    pub fn begin(&self, raft: Raft, leader: LeaderWatch, node: u64, incarnation: u64) {
        let proposals = Proposals::new(node, incarnation, OPEN_MAX);
        let set = self.0.member.set(Membership {
            raft,
            node,
            proposals,
            leader,
        });
        assert!(
            set.is_ok(),
            "a node becomes a member only once per incarnation"
        );
    }

    /// The number of proposals in flight.
    pub fn open(&self) -> usize {
        self.0
            .member
            .get()
            .map_or(0, |member| member.proposals.open())
    }

    /// Admits a caller's write of about `bytes`.
    ///
    /// # Errors
    /// The write would wait too long, because the cluster is overloaded or has no leader.
    pub async fn admit(
        &self,
        owner: &str,
        bytes: usize,
        deadline: Instant,
    ) -> Result<WritePermit, ProposeError> {
        match self.0.admission.admit(owner, bytes, deadline).await {
            Some(permit) if self.open() < OPEN_MAX_FOR_CALLERS => return Ok(permit),
            Some(_) => count_refusal(Queue::Writes),
            None => {}
        }
        Err(match self.0.member.get() {
            None => ProposeError::NotMember,
            Some(member) if member.leader.known().is_none() => ProposeError::NoLeader,
            Some(_) => ProposeError::Overloaded,
        })
    }

    /// Proposes a command to the current leader, or to the leader `only` if that is set. Retries with the same
    /// sequence number until the outcome is known, the deadline passes or `give_up` completes.
    ///
    /// # Errors
    /// The node is not a member, has no leader or is overloaded, disk space is low, or the command is too large.
    /// Only after [`ProposeError::Unknown`] may the write have taken effect.
    pub async fn propose(
        &self,
        kind: Kind,
        level: u32,
        writer: Writer<'_>,
        deadline: Instant,
        only: Option<Leader>,
        give_up: Pin<&mut (dyn Future<Output = ()> + Send + '_)>,
    ) -> Result<Committed, ProposeError> {
        let member = self.0.member.get().ok_or(ProposeError::NotMember)?;
        let ticket = member.proposals.begin().ok_or(ProposeError::Overloaded)?;
        let command = Command::encode(&proto::Command {
            principal: writer.principal.to_owned(),
            time_ms: now_ms(),
            origin: Some(ticket.origin()),
            level,
            owner: writer.owner.to_owned(),
            quota: self.quota_of(writer.owner),
            kind: Some(kind),
        });
        let bytes = command.bytes().len();
        if bytes > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge {
                bytes,
                bytes_max: COMMAND_BYTES_MAX,
            });
        }
        let mut open = DeliveryState::default();
        let until = tokio::time::Instant::from_std(deadline);
        let written = tokio::time::timeout_at(until, async {
            let mut leader = member.leader.clone();
            loop {
                let known = leader.wait_known().await;
                if only.is_some_and(|only| only != known) {
                    return Err(match open.before {
                        true => ProposeError::Unknown,
                        false => ProposeError::NoLeader,
                    });
                }
                open.under_way = true;
                let attempt = tokio::select! {
                    attempt = self.attempt(member, known.node, &command, deadline) => attempt,
                    // The old leader may still commit the write. The retry has the same sequence number, so it is safe.
                    () = leader.wait_replaced(&known) => Attempt::Unknown,
                };
                open.under_way = false;
                match attempt {
                    // Removing a node deletes its stored replies, so this refusal says nothing about earlier attempts.
                    Attempt::Done { reply, .. } if open.before && is_from_removed_node(&reply) => {
                        return Err(ProposeError::Unknown);
                    }
                    Attempt::Done { reply, index } => return Ok(Committed { reply, index }),
                    Attempt::Overloaded if !open.before => return Err(ProposeError::Overloaded),
                    Attempt::DiskFull if !open.before => return Err(ProposeError::DiskFull),
                    Attempt::Unknown => open.before = true,
                    Attempt::NotLeader
                    | Attempt::Unreachable
                    | Attempt::Overloaded
                    | Attempt::DiskFull => {}
                }
                leader.wait_retry(&known).await;
            }
        });
        let written = tokio::select! {
            biased;
            () = give_up => None,
            written = written => written.ok(),
        };
        match written {
            Some(outcome) => outcome,
            None if open.before || open.under_way => Err(ProposeError::Unknown),
            None => Err(ProposeError::NoLeader),
        }
    }

    async fn attempt(
        &self,
        member: &Membership,
        leader: u64,
        command: &Command,
        deadline: Instant,
    ) -> Attempt {
        if self.0.stop.is_cancelled() {
            // Raft is shutting down and would log the request as an error.
            Attempt::Unreachable
        } else if leader == member.node {
            Attempt::write_local(&member.raft, &self.0.write_policy, command.clone()).await
        } else {
            self.lane(leader)
                .send(command.bytes().clone(), deadline)
                .await
        }
    }

    fn lane(&self, node: u64) -> WriteStream {
        let mut lanes = self.0.lanes.lock().unwrap_or_else(PoisonError::into_inner);
        lanes.retain(|_, lane| !lane.is_closed());
        let lane = lanes.entry(node).or_insert_with(|| {
            let (lane, run) = WriteStream::open(self.0.peers.clone(), node, self.0.stop.clone());
            self.0.tasks.spawn_boxed(run);
            lane
        });
        lane.clone()
    }
}

/// Whether a command was refused because its node has no record.
fn is_from_removed_node(reply: &proto::Reply) -> bool {
    let Some(proto::reply::Outcome::Refused(refused)) = &reply.outcome else {
        return false;
    };
    refused.reason() == proto::Reason::StaleIncarnation && refused.actual == 0
}
