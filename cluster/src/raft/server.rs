//! The Raft gRPC service on the cluster port.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use openraft::Snapshot;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{self as messages, AppendEntriesRequest, AppendError};
use openraft::storage::RaftStateMachine;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use super::leader_checks::{DivergenceDetector, LeaderContact};
use super::slot::RaftSlot;
use super::{ConvertError, ReceiveError, Vacancy, snapshot_receive};
use crate::node::Disk;
use crate::peers::MESSAGE_BYTES_MAX;
use crate::proto::raft_server::{Raft, RaftServer};
use crate::proto::{
    AppendReply, AppendRequest, SnapshotChunk, SnapshotReply, TransferLeaderReply,
    TransferLeaderRequest, VoteReply, VoteRequest,
};
use crate::state::{SnapshotFile, StateMachine};
use crate::types::{SnapshotMeta, TypeConfig, Vote};

/// Maximum number of concurrent incoming snapshots. A new leader can send one while the old leader's is timing out.
const RECEIVING_MAX: usize = 2;

/// Disk space needed per snapshot byte: the file itself, plus a database that may be twice as large.
const DISK_SPACE_FACTOR: u64 = 3;

/// How long the receiver waits for a chunk. It exceeds the sender's timeout, so that the sender gives up first.
pub const CHUNK_IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// Passes Raft RPCs from peers to this node's Raft instance.
pub struct RaftService<SM = StateMachine>
where
    SM: RaftStateMachine<TypeConfig>,
{
    slot: RaftSlot<SM>,
    snapshots: PathBuf,
    receiving: Semaphore,
    chunk_idle: Duration,
    /// If `None`, free disk space is not checked.
    disk: Option<Disk>,
    /// If `None`, the leader's log is not checked for divergence.
    witness: Option<DivergenceDetector>,
    last_contact: LeaderContact,
    vacancy: Vacancy,
    /// The node rejects vote requests until this time.
    votes_from: Instant,
}

impl<SM> RaftService<SM>
where
    SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotFile>,
{
    /// Serves the Raft instance in `slot`. Snapshots are received into the directory `snapshots`, which must exist.
    pub fn new(slot: RaftSlot<SM>, snapshots: PathBuf) -> Self {
        Self {
            slot,
            snapshots,
            receiving: Semaphore::new(RECEIVING_MAX),
            chunk_idle: CHUNK_IDLE_TIMEOUT,
            disk: None,
            witness: None,
            last_contact: LeaderContact::default(),
            vacancy: Vacancy::default(),
            votes_from: Instant::now(),
        }
    }

    /// Rejects vote requests for `time` from now. This incarnation does not know which leader the previous one
    /// acknowledged, and that leader may still be serving lease reads ([`base::cluster_settings::RaftTimings::read_lease`]).
    #[must_use]
    pub(crate) fn votes_after(mut self, time: Duration) -> Self {
        self.votes_from = Instant::now() + time;
        self
    }

    /// Rejects entries and snapshots while `disk` has too little free space.
    #[must_use]
    pub(crate) fn with_disk(mut self, disk: Disk) -> Self {
        self.disk = Some(disk);
        self
    }

    /// Records contact with leaders, and rejects a leader whose log contradicts locally committed entries.
    #[must_use]
    pub(crate) fn with_leader_checks(
        mut self,
        last_contact: LeaderContact,
        vacancy: Vacancy,
        witness: DivergenceDetector,
    ) -> Self {
        self.last_contact = last_contact;
        self.vacancy = vacancy;
        self.witness = Some(witness);
        self
    }

    /// Sets how long to wait for the next chunk before aborting a snapshot transfer.
    #[must_use]
    pub fn chunk_idle(mut self, timeout: Duration) -> Self {
        self.chunk_idle = timeout;
        self
    }

    /// Converts this into a gRPC service that can be added to a router.
    pub fn into_server(self) -> RaftServer<Self> {
        RaftServer::new(self)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn voter(&self) -> Result<&openraft::Raft<TypeConfig, SM>, Status> {
        if Instant::now() < self.votes_from {
            return Err(Status::unavailable(
                "this node has just started and does not vote yet",
            ));
        }
        self.raft()
    }

    fn raft(&self) -> Result<&openraft::Raft<TypeConfig, SM>, Status> {
        self.slot
            .get()
            .ok_or_else(|| Status::unavailable("Raft is not running on this node yet"))
    }
}

fn malformed(error: ConvertError) -> Status {
    Status::invalid_argument(error.to_string())
}

// openraft has stopped, so the node is about to exit.
fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("Raft has stopped: {error}"))
}

fn disk_full_status() -> Status {
    Status::resource_exhausted("this node has too little free disk space")
}

fn admit(vacancy: &Vacancy) -> Result<(), Status> {
    match vacancy.admit(Instant::now()) {
        true => Ok(()),
        false => Err(Status::aborted("this node is in the middle of a vote")),
    }
}

fn refused(error: ReceiveError) -> Status {
    tracing::warn!(%error, "failed to receive snapshot");
    Status::from(&error)
}

#[tonic::async_trait]
impl<SM> Raft for RaftService<SM>
where
    SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotFile>,
{
    type AppendStreamStream = BoxStream<'static, Result<AppendReply, Status>>;

    async fn append_stream(
        &self,
        request: Request<Streaming<AppendRequest>>,
    ) -> Result<Response<Self::AppendStreamStream>, Status> {
        let raft = self.raft()?;
        // The error that ended the request stream, if any. It is sent after the replies to the earlier requests.
        let fault = Arc::new(OnceLock::new());
        let requests = requests(
            request.into_inner(),
            self.disk.clone(),
            self.witness.clone(),
            self.vacancy.clone(),
            fault.clone(),
        );
        let last_contact = self.last_contact.clone();
        let replies = raft
            .stream_append(requests)
            .map(move |result| match result {
                Ok(result) => {
                    if !matches!(result, Err(AppendError::HigherVote(_))) {
                        last_contact.record_contact();
                    }
                    Ok(result.into())
                }
                Err(error) => Err(stopped(error)),
            });
        let last = stream::once(async move { fault.get().cloned().map(Err) });
        let last = last.filter_map(std::future::ready);
        Ok(Response::new(replies.chain(last).boxed()))
    }

    async fn vote(&self, request: Request<VoteRequest>) -> Result<Response<VoteReply>, Status> {
        let raft = self.voter()?;
        let is_transfer = request.get_ref().leadership_transfer;
        let request = request.into_inner().try_into().map_err(malformed)?;
        let mut request: messages::VoteRequest<TypeConfig> = request;
        let voting = self.vacancy.voting(Instant::now());
        if is_transfer || voting.is_some() {
            let own_vote = raft.with_raft_state(|state| *state.vote_ref()).await;
            let own_vote = own_vote.map_err(stopped)?;
            // A successor campaigns in the term after its leader's, so a delayed transfer leaves a later term's lease alone.
            let is_successor = own_vote.leader_id.term < request.vote.leader_id.term;
            // openraft ignores the lease of the leader that this field names.
            request.leadership_transfer_from = is_successor.then_some(own_vote);
        }
        // Later messages from a leader are queued behind the vote, even if the caller disconnects.
        let response = raft.vote(request).await.map_err(stopped)?;
        if let Some(voting) = voting.filter(|_| response.vote_granted) {
            voting.cast();
        }
        Ok(Response::new(response.into()))
    }

    async fn pre_vote(&self, request: Request<VoteRequest>) -> Result<Response<VoteReply>, Status> {
        let request = request.into_inner().try_into().map_err(malformed)?;
        let request: messages::VoteRequest<TypeConfig> = request;
        let last_log_id = request.last_log_id;
        let mut response = self.voter()?.pre_vote(request).await.map_err(stopped)?;
        let is_vacant = self.vacancy.is_vacant(Instant::now());
        response.vote_granted |= is_vacant && last_log_id >= response.last_log_id;
        Ok(Response::new(response.into()))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<SnapshotReply>, Status> {
        let raft = self.raft()?;
        if self.disk.as_ref().is_some_and(Disk::may_refuse_writes) {
            return Err(disk_full_status());
        }
        let _place = self.receiving.try_acquire().map_err(|_| {
            Status::resource_exhausted("this node is already receiving other snapshots")
        })?;
        let mut chunks = request.into_inner();
        let begin = snapshot_receive::begin(&mut chunks, self.chunk_idle)
            .await
            .map_err(refused)?;
        let size = begin.size;
        let (vote, meta) = decode_snapshot_header(begin).map_err(malformed)?;
        // openraft treats a snapshot that is newer than its sender's term as a fatal error, so reject it here.
        let leader = meta.last_log_id.map(|log_id| log_id.leader_id);
        if leader > Some(vote.leader_id) {
            return Err(Status::invalid_argument(
                "the snapshot is newer than the leader that sends it",
            ));
        }
        // Reply to a deposed leader now, so that it does not send gigabytes before learning of the newer vote.
        let own_vote = raft.metrics().borrow_watched().vote;
        if own_vote > vote {
            return Ok(Response::new(SnapshotReply {
                vote: Some(own_vote.into()),
            }));
        }
        // Check for space first, because a full disk during installation would terminate the node.
        let needed = size.saturating_mul(DISK_SPACE_FACTOR);
        if self
            .disk
            .as_ref()
            .is_some_and(|it| !it.has_room_for(needed))
        {
            return Err(disk_full_status());
        }
        let file = snapshot_receive::receive(&mut chunks, size, &self.snapshots, self.chunk_idle)
            .await
            .map_err(refused)?;
        let snapshot = Snapshot {
            meta,
            snapshot: file.clone(),
        };
        let install = raft.install_full_snapshot(vote, snapshot);
        let installed = snapshot_receive::await_install(|| file.rows_read(), install).await;
        let response = installed.map_err(refused)?.map_err(stopped)?;
        Ok(Response::new(SnapshotReply {
            vote: Some(response.vote.into()),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderReply>, Status> {
        let request = request.into_inner().try_into().map_err(malformed)?;
        admit(&self.vacancy)?;
        let handled = self.raft()?.handle_transfer_leader(request).await;
        Ok(Response::new(handled.map_err(stopped)?.into()))
    }
}

fn decode_snapshot_header(
    begin: crate::proto::SnapshotBegin,
) -> Result<(Vote, SnapshotMeta), ConvertError> {
    let missing = |field| ConvertError::Missing {
        message: "SnapshotBegin",
        field,
    };
    let vote = begin.vote.ok_or_else(|| missing("vote"))?.try_into()?;
    let meta = begin.meta.ok_or_else(|| missing("meta"))?.try_into()?;
    Ok((vote, meta))
}

/// Converts incoming requests for openraft. The stream ends at the first error, which is stored in `fault`.
fn requests(
    requests: Streaming<AppendRequest>,
    disk: Option<Disk>,
    witness: Option<DivergenceDetector>,
    vacancy: Vacancy,
    fault: Arc<OnceLock<Status>>,
) -> impl futures::Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    requests
        .map(move |request| {
            let request = request?;
            // Heartbeats need no disk space, so they are accepted even when the disk is full.
            if !request.entries.is_empty() && disk.as_ref().is_some_and(Disk::is_full) {
                return Err(disk_full_status());
            }
            let request = AppendEntriesRequest::try_from(request).map_err(malformed)?;
            if witness
                .as_ref()
                .is_some_and(|it| !it.is_consistent(&request))
            {
                return Err(Status::failed_precondition(
                    "this node has committed entries that its leader has lost",
                ));
            }
            admit(&vacancy)?;
            Ok(request)
        })
        .scan(fault, |fault, request| {
            let request = request.map_err(|status| fault.set(status)).ok();
            std::future::ready(request)
        })
}
