//! The Raft service of the cluster port.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use openraft::Snapshot;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{self as messages, AppendEntriesRequest, StreamAppendError};
use openraft::storage::RaftStateMachine;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use super::leading::{Heard, Witness};
use super::slot::RaftSlot;
use super::snapshot_receive;
use super::{ConvertError, ReceiveError, Vacancy};
use crate::node::Disk;
use crate::peers::MESSAGE_BYTES_MAX;
use crate::proto::raft_server::{Raft, RaftServer};
use crate::proto::{
    AppendReply, AppendRequest, SnapshotChunk, SnapshotReply, TransferLeaderReply,
    TransferLeaderRequest, VoteReply, VoteRequest,
};
use crate::state::{SnapshotFile, StateMachine};
use crate::types::{SnapshotMeta, TypeConfig, Vote};

/// Snapshots that are received at once: one, and one of a new leader while the old one's times out.
const RECEIVING_MAX: usize = 2;

/// A snapshot that is received is a file and then also a database, which may be twice as large.
const ROOM_FACTOR: u64 = 3;

/// A receiver waits longer for a chunk than its sender has to send it, so that it is the sender who gives up.
pub const CHUNK_IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// Hands what peers ask to the node's Raft.
pub struct RaftService<SM = StateMachine>
where
    SM: RaftStateMachine<TypeConfig>,
{
    slot: RaftSlot<SM>,
    snapshots: PathBuf,
    receiving: Semaphore,
    chunk_idle: Duration,
    /// Without one there is always room.
    disk: Option<Disk>,
    /// Without one every leader is believed.
    witness: Option<Witness>,
    heard: Heard,
    vacancy: Vacancy,
    /// Until then it votes for nobody.
    votes_from: Instant,
}

impl<SM> RaftService<SM>
where
    SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotFile>,
{
    /// Serves the Raft of the slot; snapshots are received into the directory, which must exist.
    pub fn new(slot: RaftSlot<SM>, snapshots: PathBuf) -> Self {
        Self {
            slot,
            snapshots,
            receiving: Semaphore::new(RECEIVING_MAX),
            chunk_idle: CHUNK_IDLE_TIMEOUT,
            disk: None,
            witness: None,
            heard: Heard::default(),
            vacancy: Vacancy::default(),
            votes_from: Instant::now(),
        }
    }

    /// Votes for nobody so long from now: this life does not know which leader the one before has answered, and that
    /// one may answer reads without asking again ([`super::RaftTimings::read_lease`]).
    #[must_use]
    pub(crate) fn votes_after(mut self, time: Duration) -> Self {
        self.votes_from = Instant::now() + time;
        self
    }

    /// Takes nothing in while there is no room for it.
    #[must_use]
    pub(crate) fn on_disk(mut self, disk: Disk) -> Self {
        self.disk = Some(disk);
        self
    }

    /// Notes when a leader speaks, and takes nothing from one whose log denies what was committed here.
    #[must_use]
    pub(crate) fn led(mut self, heard: Heard, vacancy: Vacancy, witness: Witness) -> Self {
        self.heard = heard;
        self.vacancy = vacancy;
        self.witness = Some(witness);
        self
    }

    /// Gives up a snapshot of which nothing came for so long.
    #[must_use]
    pub fn chunk_idle(mut self, timeout: Duration) -> Self {
        self.chunk_idle = timeout;
        self
    }

    /// As a service to be routed to.
    pub fn into_server(self) -> RaftServer<Self> {
        RaftServer::new(self)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn voter(&self) -> Result<&openraft::Raft<TypeConfig, SM>, Status> {
        if Instant::now() < self.votes_from {
            return Err(Status::unavailable(
                "this node has just started, and does not vote yet",
            ));
        }
        self.raft()
    }

    fn raft(&self) -> Result<&openraft::Raft<TypeConfig, SM>, Status> {
        self.slot
            .get()
            .ok_or_else(|| Status::unavailable("this node's Raft does not run yet"))
    }
}

fn malformed(error: ConvertError) -> Status {
    Status::invalid_argument(error.to_string())
}

// openraft has stopped: the node is about to end.
fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("Raft has stopped: {error}"))
}

fn no_room() -> Status {
    Status::resource_exhausted("the disk of this node has too little room")
}

fn admit(vacancy: &Vacancy) -> Result<(), Status> {
    match vacancy.admit(Instant::now()) {
        true => Ok(()),
        false => Err(Status::aborted("this node is in the middle of a vote")),
    }
}

fn refused(error: ReceiveError) -> Status {
    tracing::warn!(%error, "snapshot not received");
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
        // What ends the requests other than their end, told after the answers to those before it.
        let fault = Arc::new(OnceLock::new());
        let requests = requests(
            request.into_inner(),
            self.disk.clone(),
            self.witness.clone(),
            self.vacancy.clone(),
            fault.clone(),
        );
        let heard = self.heard.clone();
        let replies = raft
            .stream_append(requests)
            .map(move |result| match result {
                Ok(result) => {
                    if !matches!(result, Err(StreamAppendError::HigherVote(_))) {
                        heard.note();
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
        let request = request.into_inner().try_into().map_err(malformed)?;
        let mut request: messages::VoteRequest<TypeConfig> = request;
        let voting = self.vacancy.voting(Instant::now());
        // By this mark openraft passes over its lease. What a leader says later comes behind it, also if the caller leaves.
        request.leadership_transfer |= voting.is_some();
        let response = self.voter()?.vote(request).await.map_err(stopped)?;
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
        if self.disk.as_ref().is_some_and(Disk::is_tight) {
            return Err(no_room());
        }
        let _place = self
            .receiving
            .try_acquire()
            .map_err(|_| Status::resource_exhausted("this node receives other snapshots"))?;
        let mut chunks = request.into_inner();
        let begin = snapshot_receive::begin(&mut chunks, self.chunk_idle)
            .await
            .map_err(refused)?;
        let size = begin.size;
        let (vote, meta) = head(begin).map_err(malformed)?;
        // openraft takes what no leader of this term can have for the end of the world.
        let leader = meta.last_log_id.map(|log_id| log_id.leader_id);
        if leader > Some(vote.leader_id) {
            return Err(Status::invalid_argument(
                "the snapshot is newer than the leader that sends it",
            ));
        }
        // Whoever is no leader any more need not send gigabytes to learn it.
        let own_vote = raft.metrics().borrow_watched().vote;
        if own_vote > vote {
            return Ok(Response::new(SnapshotReply {
                vote: Some(own_vote.into()),
            }));
        }
        // Once it is installed a full disk is the end of the node.
        let needed = size.saturating_mul(ROOM_FACTOR);
        if self
            .disk
            .as_ref()
            .is_some_and(|it| !it.has_room_for(needed))
        {
            return Err(no_room());
        }
        let file = snapshot_receive::receive(&mut chunks, size, &self.snapshots, self.chunk_idle)
            .await
            .map_err(refused)?;
        let snapshot = Snapshot {
            meta,
            snapshot: file,
        };
        let installed = raft.install_full_snapshot(vote, snapshot).await;
        let response = installed.map_err(stopped)?;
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

fn head(begin: crate::proto::SnapshotBegin) -> Result<(Vote, SnapshotMeta), ConvertError> {
    let missing = |field| ConvertError::Missing {
        message: "SnapshotBegin",
        field,
    };
    let vote = begin.vote.ok_or_else(|| missing("vote"))?.try_into()?;
    let meta = begin.meta.ok_or_else(|| missing("meta"))?.try_into()?;
    Ok((vote, meta))
}

/// The requests as openraft wants them, up to the first that can't be read.
fn requests(
    requests: Streaming<AppendRequest>,
    disk: Option<Disk>,
    witness: Option<Witness>,
    vacancy: Vacancy,
    fault: Arc<OnceLock<Status>>,
) -> impl futures::Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    requests
        .map(move |request| {
            let request = request?;
            // A heartbeat takes no room.
            if !request.entries.is_empty() && disk.as_ref().is_some_and(Disk::is_full) {
                return Err(no_room());
            }
            let request = AppendEntriesRequest::try_from(request).map_err(malformed)?;
            if witness.as_ref().is_some_and(|it| !it.agrees(&request)) {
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
