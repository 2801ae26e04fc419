//! The `Peer` gRPC service: identification, joining, probes, and the requests that other nodes send to the leader.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::ids::DirectoryId;
use futures::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _};
use tonic::{Request, Response, Status, Streaming};

use super::adoption::Adoption;
use super::change::Members;
use super::change_error::ChangeError;
use super::marker::MembershipState;
use crate::command::Command;
use crate::leader::Load;
use crate::node::{Attempt, COMMAND_BYTES_MAX, Core, DiskLevel, Failure, WritePolicy};
use crate::proto::peer_server::Peer;
use crate::proto::{
    AdoptReply, AdoptRequest, ConnectivityReport, IdentifyReply, IdentifyRequest, JoinReply,
    JoinRequest, LeaveReply, LeaveRequest, PromoteReply, PromoteRequest, ProposeReply,
    ProposeRequest, ReadIndexReply, ReadIndexRequest, ReportReply, ReportRequest, SeenLog,
    report_reply,
};
use crate::state::LEVEL_MIN;

/// Maximum number of writes in flight from one other node.
const OPEN_MAX: usize = 4096;
/// Timeout for admitting or promoting a node.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum timeout that a forwarded write may request.
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Implements the `Peer` service.
pub(crate) struct PeerService {
    core: Arc<Core>,
    members: Members,
}

impl PeerService {
    /// Creates the service, which also answers before the node is a member.
    pub fn new(core: Arc<Core>) -> Self {
        let members = Members::new(Arc::clone(&core));
        Self { core, members }
    }
}

type ProposeReplies = Pin<Box<dyn Stream<Item = Result<ProposeReply, Status>> + Send>>;

#[base::erased::grpc_service]
impl Peer for PeerService {
    async fn identify(
        &self,
        request: Request<IdentifyRequest>,
    ) -> Result<Response<IdentifyReply>, Status> {
        let asker = request.into_inner();
        let is_removed = self.core.state.is_removed(asker.node).await;
        let marker = self.core.home.marker();
        let member = self.core.member.get();
        let known = member.and_then(|_| self.members.registration(&asker.name));
        let (your_node, your_directory_id) = known.unwrap_or_default();
        let leader = member.and_then(|member| member.leader.known());
        let leader_member = leader.and_then(|leader| self.core.peers.find(leader.node));
        Ok(Response::new(IdentifyReply {
            name: marker.name.to_string(),
            directory_id: marker.directory_id.to_vec(),
            cluster_id: marker
                .cluster_id()
                .map(|id| id.to_vec())
                .unwrap_or_default(),
            node: marker.node().unwrap_or_default(),
            member: matches!(marker.standing, MembershipState::Member { .. }),
            peers: self
                .core
                .options
                .peers
                .iter()
                .map(|peer| peer.name.to_string())
                .collect(),
            your_node,
            your_directory_id,
            leader: leader.map_or(0, |leader| leader.node),
            leader_address: leader_member
                .map(|member| member.address)
                .unwrap_or_default(),
            level: self.core.options.level,
            cpu_baseline: self.core.options.facts.cpu_baseline.clone(),
            compute: self.core.options.compute,
            your_node_is_learner: your_node != 0 && !self.core.voters().contains(&your_node),
            you_are_removed: Some(is_removed),
        }))
    }

    async fn adopt(&self, request: Request<AdoptRequest>) -> Result<Response<AdoptReply>, Status> {
        if self.core.options.compute {
            return Err(Status::failed_precondition(
                "a compute node joins by itself: it cannot be added or listed in --peers",
            ));
        }
        if request.get_ref().level < LEVEL_MIN {
            let names = vec![request.into_inner().from];
            let error = Failure::OldPeers { names };
            tracing::warn!("{error}");
            return Err(Status::failed_precondition(error.to_string()));
        }
        let adoption = Adoption::try_from(request.into_inner())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        if adoption.stay_learner {
            let written = self.core.home.set_wants_vote(false).await;
            written.map_err(|error| Status::internal(error.to_string()))?;
        }
        let step = self
            .core
            .home
            .transition(move |marker| adoption.step(marker))
            .await;
        step.map_err(|error| Status::internal(error.to_string()))?
            .map_err(|refused| Status::failed_precondition(refused.to_string()))?;
        Ok(Response::new(AdoptReply {}))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let join = request.into_inner();
        let directory_id = DirectoryId::try_from(&join.directory_id[..])
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let Some(joiner) = self.members.find(&join.address, directory_id).await else {
            return Err(Status::failed_precondition(format!(
                "no node {} answers at {}: check that other nodes can reach it at this address \
                (--advertise-addr)",
                join.name, join.address
            )));
        };
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        match self
            .members
            .admit(&joiner, directory_id, join.replaces_voter, deadline)
            .await
        {
            Ok(node) => {
                let cluster_id = self.core.home.marker().cluster_id();
                let cluster_id = cluster_id.ok_or_else(|| Status::from(&ChangeError::NotMember))?;
                Ok(Response::new(JoinReply {
                    cluster_id: cluster_id.to_vec(),
                    node,
                    founding_level: self.core.home.marker().founding_level(),
                }))
            }
            Err(ChangeError::NotLeader {
                leader: Some(leader),
            }) if !join.forwarded => {
                let client = self.members.leader_client(leader);
                let mut client =
                    client.ok_or_else(|| Status::unavailable("cannot connect to the leader"))?;
                client
                    .join(JoinRequest {
                        forwarded: true,
                        ..join
                    })
                    .await
            }
            Err(error) => Err(Status::from(&error)),
        }
    }

    async fn promote(
        &self,
        request: Request<PromoteRequest>,
    ) -> Result<Response<PromoteReply>, Status> {
        let promote = request.into_inner();
        let requested = usize::try_from(promote.voters_max)
            .ok()
            .filter(|target| *target > 0);
        let target = requested.into_iter().chain(self.core.options.voters).min();
        match self
            .members
            .promote_within(promote.node, target, Instant::now() + CHANGE_TIMEOUT)
            .await
        {
            Ok(()) => Ok(Response::new(PromoteReply {})),
            Err(ChangeError::NotLeader {
                leader: Some(leader),
            }) if !promote.forwarded => {
                let client = self.members.leader_client(leader);
                let mut client =
                    client.ok_or_else(|| Status::unavailable("cannot connect to the leader"))?;
                client
                    .promote(PromoteRequest {
                        forwarded: true,
                        ..promote
                    })
                    .await
            }
            Err(error) => Err(Status::from(&error)),
        }
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let released = self
            .members
            .release(request.into_inner().node, deadline)
            .await;
        released.map_err(|error| Status::from(&error))?;
        Ok(Response::new(LeaveReply {}))
    }

    type ProposeStream = ProposeReplies;

    async fn propose(
        &self,
        request: Request<Streaming<ProposeRequest>>,
    ) -> Result<Response<ProposeReplies>, Status> {
        let member = self
            .core
            .member
            .get()
            .ok_or_else(|| Status::from(&ChangeError::NotMember))?;
        let (raft, write_policy) = (member.raft.clone(), self.core.write_policy.clone());
        let requests = request.into_inner();
        // Handle writes inside the response stream: a separate task or queue would cost a wakeup per write.
        let answers = requests
            .map_ok(move |request| answer(raft.clone(), write_policy.clone(), request).map(Ok))
            .try_buffer_unordered(OPEN_MAX)
            .take_until(self.core.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(answers)))
    }

    async fn read_index(
        &self,
        _request: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexReply>, Status> {
        let member = self
            .core
            .member
            .get()
            .ok_or_else(|| Status::from(&ChangeError::NotMember))?;
        let log_id = member.reads.for_follower().await;
        let log_id = log_id.ok_or_else(|| Status::unavailable("this node is not the leader"))?;
        Ok(Response::new(ReadIndexReply {
            log_id: Some((&log_id).into()),
        }))
    }

    async fn probe(
        &self,
        request: Request<ConnectivityReport>,
    ) -> Result<Response<ConnectivityReport>, Status> {
        self.core
            .probe_origins
            .record(request.get_ref(), request.remote_addr());
        let connectivity = &self.core.connectivity;
        connectivity.probe_received(request.into_inner(), Instant::now());
        Ok(Response::new(self.core.connectivity_report()))
    }

    async fn report(
        &self,
        request: Request<ReportRequest>,
    ) -> Result<Response<ReportReply>, Status> {
        let report = request.into_inner();
        let member = self
            .core
            .member
            .get()
            .ok_or_else(|| Status::from(&ChangeError::NotMember))?;
        if !member.leader.is_local() {
            return Err(Status::unavailable("this node is not the leader"));
        }
        let load = Load {
            task_slots: report.task_slots,
            runs: report.load,
            disk: DiskLevel::from_number(report.disk),
            disk_share_bytes: report.disk_share_bytes,
            secrets: report.secrets.into(),
            capabilities: report.capabilities.into(),
        };
        let (node, incarnation) = (report.node, report.incarnation);
        let liveness = &self.core.liveness;
        let now = Instant::now();
        liveness.report(node, incarnation, load, report.sessions, now);
        if let Some(capacity) = report.capacity {
            liveness.capacities.record(capacity, now);
        }
        let elsewhere = liveness.exchange(node, incarnation, report.uses, now);
        let standing = match self.core.state.known_node(report.node) {
            None => {
                // A new or deposed leader may not have applied the node's registration.
                if self.core.state.is_removed(node).await {
                    report_reply::Standing::Removed
                } else {
                    report_reply::Standing::Unspecified
                }
            }
            Some(record) if record.alive && record.incarnation == report.incarnation => {
                report_reply::Standing::Alive
            }
            Some(_) => report_reply::Standing::Down,
        };
        let seen = self.core.peers.seen().all();
        let seen = seen
            .into_iter()
            .map(|(node, index)| SeenLog { node, index });
        Ok(Response::new(ReportReply {
            standing: standing.into(),
            confirmed_ms_ago: member.reads.confirmed_ms_ago(),
            seen: seen.collect(),
            elsewhere,
            capacities: liveness.capacities.current(now),
            disk_share_bytes: self.core.disk.owner_share_bytes().unwrap_or(0),
        }))
    }
}

async fn answer(
    raft: crate::types::Raft,
    write_policy: WritePolicy,
    request: ProposeRequest,
) -> ProposeReply {
    let ProposeRequest {
        id,
        command,
        timeout_ms,
    } = request;
    let timeout = Duration::from_millis(timeout_ms.into()).min(TIMEOUT_MAX);
    let attempt = if command.len() > COMMAND_BYTES_MAX {
        // Only another version can send a command this large. Reply with an outcome that means "not appended".
        Attempt::Overloaded
    } else {
        let written = Attempt::write_local(&raft, &write_policy, Command::from_bytes(command));
        tokio::time::timeout(timeout, written)
            .await
            .unwrap_or(Attempt::Unknown)
    };
    ProposeReply {
        id,
        outcome: Some(attempt.into_outcome()),
    }
}
