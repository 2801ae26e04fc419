//! Implements openraft's network traits: the client side of the Raft RPCs.

use std::pin::Pin;
use std::time::Duration;

use base::clock::BootTime;
use base::cluster_settings::RaftTimings;
use futures::{Stream, StreamExt as _};
use openraft::base::{BoxFuture, BoxStream, OptionalSend};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RPCTypes, RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use tonic::{Code, Response, Status};

use super::append_stream::{InFlightAppends, Replies, Requests};
use super::commit_notice::FollowerReadSignal;
use super::followers::Followers;
use super::messages::transfer_response;
use super::{ConvertError, LeaderMute, Patience, snapshot_send};
use crate::peers::{MESSAGE_BYTES_MAX, PeerChannel, Peers, Purpose};
use crate::proto::raft_client::RaftClient;
use crate::state::SnapshotFile;
use crate::types::{Member, TypeConfig, Vote};

/// Minimum timeout for an append, even if openraft asks for less. A follower's disk may stall for longer than a
/// heartbeat, and resending everything would only add to its load.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Creates the Raft clients for other nodes.
#[derive(Clone)]
pub struct NetworkFactory {
    peers: Peers,
    readers: FollowerReadSignal,
    followers: Followers,
    mute: LeaderMute,
    patience: Patience,
    timings: RaftTimings,
}

impl NetworkFactory {
    /// Creates a factory that connects through `peers`. `readers` flushes delayed commit notifications, and `followers`
    /// records acknowledgements.
    pub fn new(
        peers: Peers,
        readers: FollowerReadSignal,
        followers: Followers,
        mute: LeaderMute,
        patience: Patience,
        timings: RaftTimings,
    ) -> Self {
        Self {
            peers,
            readers,
            followers,
            mute,
            patience,
            timings,
        }
    }

    fn network(&self, target: u64, member: &Member, purpose: Purpose) -> Network {
        self.peers.note_member(target, member);
        Network {
            peers: self.peers.clone(),
            readers: self.readers.clone(),
            followers: self.followers.clone(),
            mute: self.mute.clone(),
            patience: self.patience.clone(),
            timings: self.timings,
            target,
            purpose,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, member: &Member) -> Network {
        self.network(target, member, Purpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Network {
        self.network(target, member, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> Network {
        self.network(target, member, Purpose::Snapshot)
    }
}

/// The Raft client for one target node.
#[derive(Clone)]
pub struct Network {
    peers: Peers,
    readers: FollowerReadSignal,
    followers: Followers,
    mute: LeaderMute,
    patience: Patience,
    timings: RaftTimings,
    target: u64,
    /// Whether this client is used for log replication, heartbeats or snapshots.
    purpose: Purpose,
}

impl Network {
    /// Records that the target, as a follower, acknowledged a request sent at `sent_at`.
    pub(super) fn record_follower_ack(&self, sent_at: BootTime) {
        self.followers.record_ack(self.target, sent_at);
    }

    pub(super) fn client(
        &self,
        purpose: Purpose,
    ) -> Result<RaftClient<PeerChannel>, Unreachable<TypeConfig>> {
        let channel = self
            .peers
            .channel(self.target, purpose)
            .map_err(|error| Unreachable::new(&error))?;
        Ok(RaftClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Maps a failed call to an openraft error, which determines whether openraft retries immediately or backs off.
    pub(super) fn failed(&self, action: RPCTypes, status: &Status) -> RPCError<TypeConfig> {
        self.peers.observe(self.target, Err(status));
        match status.code() {
            Code::DeadlineExceeded => self.timeout(action, Duration::ZERO).into(),
            // The connection broke, and a new one may work: retry immediately.
            Code::Cancelled | Code::Unknown | Code::Internal | Code::DataLoss | Code::Aborted => {
                NetworkError::new(status).into()
            }
            // The peer is down or rejects the call, which will not change soon: back off.
            _ => Unreachable::new(status).into(),
        }
    }

    pub(super) fn malformed(&self, error: &ConvertError) -> RPCError<TypeConfig> {
        let peer = self.peers.name_of(self.target);
        tracing::warn!(peer, %error, "malformed reply from peer");
        Unreachable::new(error).into()
    }

    pub(super) fn timeout(&self, action: RPCTypes, timeout: Duration) -> Timeout<TypeConfig> {
        Timeout {
            action,
            id: self.peers.identity().node().unwrap_or_default(),
            target: self.target,
            timeout,
        }
    }

    /// Awaits a unary call, with the timeout that openraft specifies.
    async fn call<T>(
        &self,
        action: RPCTypes,
        option: &RPCOption,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        let timeout = option.hard_ttl();
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => {
                self.peers.observe(self.target, Ok(()));
                Ok(response.into_inner())
            }
            Ok(Err(status)) => Err(self.failed(action, &status)),
            Err(_) => Err(self.timeout(action, timeout).into()),
        }
    }

    fn append_timeout(&self, option: &RPCOption) -> Duration {
        match self.purpose {
            // openraft accepts a reply after the heartbeat interval, and it renews the lease until it is a lease old. A
            // longer wait would hold back the next heartbeat until a follower with a stalled disk starts an election.
            Purpose::Heartbeat => self.timings.leader_lease(),
            Purpose::Replication
            | Purpose::Writes
            | Purpose::Snapshot
            | Purpose::Ports
            | Purpose::Forward => option.soft_ttl().max(APPEND_TIMEOUT_MIN),
        }
    }

    async fn open_append_stream<S>(
        &self,
        input: S,
        option: RPCOption,
    ) -> Result<Replies, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let action = RPCTypes::AppendEntries;
        let timeout = self.append_timeout(&option);
        // After a failure, openraft backs off only when its request stream is polled. A failed connection attempt never
        // polls that stream and would be retried in a busy loop, so wait for the first request before connecting.
        let mut input = input.peekable();
        Pin::new(&mut input).peek().await;
        self.mute
            .check()
            .map_err(|error| Unreachable::new(&error))?;
        let unanswered = InFlightAppends::default();
        let requests = Requests::new(input, unanswered.clone(), &self.readers);
        let mut client = self.client(self.purpose)?;
        // The server sends the response headers without waiting for a request.
        let opened = tokio::time::timeout(timeout, client.append_stream(requests)).await;
        let replies = match opened {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return Err(self.failed(action, &status)),
            Err(_) => return Err(self.timeout(action, timeout).into()),
        };
        self.peers.observe(self.target, Ok(()));
        Ok(Replies::new(self.clone(), replies, unanswered, timeout))
    }
}

impl NetStreamAppend<TypeConfig> for Network {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<
            BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>,
            RPCError<TypeConfig>,
        >,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let replies = self.open_append_stream(input, option).await?;
            let replies: BoxStream<'s, _> = Box::pin(replies);
            Ok(replies)
        })
    }
}

impl NetVote<TypeConfig> for Network {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(Purpose::Heartbeat)?;
        let request = crate::proto::VoteRequest::from(request);
        let reply = self
            .call(RPCTypes::Vote, &option, client.vote(request))
            .await?;
        reply.try_into().map_err(|error| self.malformed(&error))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let waited = self.patience.wait(self.timings.leader_lease()).await;
        waited.map_err(|error| Unreachable::new(&error))?;
        let mut client = self.client(Purpose::Heartbeat)?;
        let request = crate::proto::VoteRequest::from(request);
        let reply = self
            .call(RPCTypes::Vote, &option, client.pre_vote(request))
            .await?;
        reply.try_into().map_err(|error| self.malformed(&error))
    }
}

impl NetTransferLeader<TypeConfig> for Network {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client(Purpose::Heartbeat)?;
        let request = crate::proto::TransferLeaderRequest::from(request);
        let call = client.transfer_leader(request);
        let reply = self.call(RPCTypes::TransferLeader, &option, call).await?;
        transfer_response(reply).map_err(|error| self.malformed(&error))
    }
}

impl NetSnapshot<TypeConfig> for Network {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // openraft intends this timeout for the whole transfer, but we apply it to each chunk.
        let idle = option.hard_ttl();
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = snapshot_send::send(self, vote, snapshot, idle) => sent,
        }
    }
}

impl NetBackoff<TypeConfig> for Network {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
