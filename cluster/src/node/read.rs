//! Linearizable reads on any node: gets the read index from the leader, and waits until it is applied locally.

use std::time::{Duration, Instant};

use base::clock::BootTime;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::linearizable_read::LinearizerOption;

use super::error::ReadError;
use super::leadership::leader::LeaderWatch;
use crate::peers::{Peers, Purpose};
use crate::proto::peer_client::PeerClient;
use crate::proto::{self};
use crate::raft::{FollowerReadSignal, Followers};
use crate::state::StateReader;
use crate::types::Raft;

/// Delay between two attempts to confirm that this node is still the leader.
const RECONFIRM_DELAY: Duration = Duration::from_millis(2);

/// Determines the log index that a linearizable read must wait for. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ReadGate {
    raft: Raft,
    node: u64,
    leader: LeaderWatch,
    peers: Peers,
    readers: FollowerReadSignal,
    followers: Followers,
    ack_age_max: Duration,
}

impl ReadGate {
    /// Creates the gate of a member. `ack_age_max` is the read lease: how long a majority's acknowledgement is valid.
    pub fn new(
        raft: Raft,
        node: u64,
        leader: LeaderWatch,
        peers: Peers,
        readers: FollowerReadSignal,
        followers: Followers,
        ack_age_max: Duration,
    ) -> Self {
        Self {
            raft,
            node,
            leader,
            peers,
            readers,
            followers,
            ack_age_max,
        }
    }

    /// Waits until the local state includes every write that any node acknowledged before the call.
    pub async fn wait_linearizable(
        &self,
        state: &StateReader,
        deadline: Instant,
    ) -> Result<(), ReadError> {
        let until = tokio::time::Instant::from_std(deadline);
        let index = tokio::time::timeout_at(until, self.index())
            .await
            .map_err(|_| ReadError::NoLeader)?;
        if state.wait_applied(index, deadline).await {
            Ok(())
        } else {
            Err(ReadError::Lagging)
        }
    }

    async fn index(&self) -> u64 {
        loop {
            let known = self.leader.clone().wait_known().await;
            let index = tokio::select! {
                index = self.ask(known.node) => index,
                () = self.leader.wait_replaced(&known) => None,
            };
            match index {
                Some(index) => return index,
                None => self.leader.wait_retry(&known).await,
            }
        }
    }

    async fn ask(&self, leader: u64) -> Option<u64> {
        if leader == self.node {
            return self.leader_read_index().await.map(|log_id| log_id.index);
        }
        let channel = self.peers.channel(leader, Purpose::Forward).ok()?;
        let reply = PeerClient::new(channel)
            .read_index(proto::ReadIndexRequest {})
            .await;
        match reply {
            Ok(reply) => reply.into_inner().log_id.map(|log_id| log_id.index),
            Err(status) => {
                tracing::debug!(leader, %status, "cannot get the read index from the leader");
                None
            }
        }
    }

    /// Returns the read index for a follower, and signals that a reader is waiting to learn the commit index.
    pub async fn for_follower(&self) -> Option<crate::types::LogId> {
        let log_id = self.leader_read_index().await;
        self.readers.notify();
        log_id
    }

    /// Returns the log position that a read starting now must see, or `None` if the leadership is not confirmed.
    pub async fn leader_read_index(&self) -> Option<crate::types::LogId> {
        let mut ack_age_max = self.ack_age_max;
        loop {
            let option = LinearizerOption::new(Some(ack_age_max), true);
            let log_id = match self.raft.get_read_linearizer(option).await {
                Ok(linearizer) => *linearizer.read_log_id().log_id(),
                Err(error) => {
                    tracing::debug!(%error, "no majority confirmed this leader");
                    return None;
                }
            };
            if self.has_read_lease() {
                return Some(log_id);
            }
            // openraft mistook a delayed acknowledgement for a fresh one. Force a round of heartbeats.
            ack_age_max = Duration::ZERO;
            tokio::time::sleep(RECONFIRM_DELAY).await;
        }
    }

    /// The time since a majority last acknowledged this node as its leader, in milliseconds; `u64::MAX` if none has.
    pub fn confirmed_ms_ago(&self) -> u64 {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let voters = metrics.membership_config.membership().get_joint_config();
        let now = BootTime::now();
        let acked = self.followers.majority_acked_at(self.node, voters, now);
        acked.map_or(u64::MAX, |acked| {
            now.as_millis().abs_diff(acked.as_millis())
        })
    }

    /// Whether a majority acknowledged this leader so recently that no other leader can have been elected.
    fn has_read_lease(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let voters = metrics.membership_config.membership().get_joint_config();
        // `None` if the machine booted less than one read lease ago.
        let after = BootTime::now().before(self.ack_age_max);
        after.is_some_and(|after| {
            self.followers
                .majority_acked_after(self.node, voters, after)
        })
    }
}
