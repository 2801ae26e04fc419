//! Starts an election as early as is safe when the leader's port refuses connections.
//!
//! Normally followers wait for the leader lease plus a random delay, because the leader may only be slow and they
//! should not all become candidates at once. A refused connection indicates a dead process, and node ids can order the
//! candidates instead. A pre-vote comes first, so a misleading refusal cannot depose a leader that still has its
//! majority, nor make reads unsafe (`raft/vacancy.rs`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use tokio::time::{sleep, timeout};

use super::leader::Leader;
use crate::majority::is_majority;
use crate::node::core::{Core, MemberParts};
use crate::peers::Purpose;
use crate::proto::raft_client::RaftClient;
use crate::proto::{self};
use crate::types::{TypeConfig, Vote};

/// A follower's view of the leader that it may have to replace.
struct Succession<'a> {
    core: &'a Core,
    member: &'a MemberParts,
    leader: Leader,
}

/// Starts an election on this node when the leader appears dead and it is this node's turn.
pub(in crate::node) async fn succession_loop(core: Arc<Core>) {
    core.version_check_passed().await;
    let member = core.member.get().expect("the node is a member");
    let timings = core.options.timings;
    let lease = Duration::from_millis(timings.election_max_ms);
    loop {
        let succession = Succession {
            core: &core,
            member,
            leader: member.leader.clone().wait_known().await,
        };
        if let Some(rest) = timings.vacant_after().checked_sub(succession.silence()) {
            sleep(rest).await;
            continue;
        }
        while succession.is_silent_for(timings.vacant_after())
            && succession.is_refused().await
            && core.vacancy.declare(Instant::now(), timings)
        {
            succession.start_early_election().await;
            // Retry, because the other voters may not have noticed the failure yet.
            sleep(succession.heartbeat() / 2).await;
        }
        // A voter that has not seen the refusal votes only after the full lease.
        sleep(lease.saturating_sub(succession.silence())).await;
        if succession.is_silent_for(lease) && succession.is_refused().await {
            sleep(succession.candidacy_delay()).await;
            if succession.is_silent_for(lease) && member.raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
        // Try only once per outage. After that, Raft's normal election timeouts apply.
        while succession.is_silent_for(lease) {
            sleep(timings.vacant_after()).await;
        }
    }
}

impl Succession<'_> {
    fn silence(&self) -> Duration {
        self.core.last_contact.silent_for().unwrap_or_default()
    }

    fn is_silent_for(&self, time: Duration) -> bool {
        self.member.leader.known() == Some(self.leader) && self.silence() >= time
    }

    fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.core.options.timings.heartbeat_ms)
    }

    async fn is_refused(&self) -> bool {
        let (peers, leader) = (&self.core.peers, self.leader.node);
        // A node that accepts no connections leaves the election to the others.
        leader != self.member.node
            && self.core.blocked_majority(self.member).is_none()
            && peers.is_port_closed(leader, self.heartbeat()).await
    }

    /// The voter sets, two during a membership change. A leader needs a majority in each.
    fn voters(&self) -> Vec<BTreeSet<u64>> {
        let metrics = self.member.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        membership.get_joint_config().clone()
    }

    fn other_voters(&self) -> BTreeSet<u64> {
        let all = self.voters().into_iter().flatten();
        all.filter(|it| ![self.leader.node, self.member.node].contains(it))
            .collect()
    }

    /// The delay that lets voters with lower ids go first, plus a margin for voters that heard the leader later.
    fn candidacy_delay(&self) -> Duration {
        let before = self.other_voters().range(..self.member.node).count() as u32;
        self.heartbeat() / 10 + self.heartbeat() / 2 * before
    }

    /// Starts an election before the lease expires, if a majority also considers the leader dead.
    async fn start_early_election(&self) {
        tracing::debug!(leader = self.leader.node, "the leader refuses connections");
        sleep(self.candidacy_delay()).await;
        if self.is_silent_for(Duration::ZERO)
            && timeout(self.heartbeat(), self.would_win()).await == Ok(true)
            && let Some(voting) = self.core.vacancy.voting(Instant::now())
        {
            // Raft handles messages in order, so any later message from the old leader meets a higher vote. The call
            // fails only if Raft has stopped, which stops the node.
            drop(self.member.raft.trigger().elect(false).await);
            voting.cast();
        }
    }

    /// Runs a pre-vote directly, because openraft does not start one while the leader lease is valid.
    async fn would_win(&self) -> bool {
        let (Ok((_, last_log_id)), node) = (self.core.log.bounds(), self.member.node) else {
            return false;
        };
        let request =
            VoteRequest::<TypeConfig>::new(Vote::new(self.leader.term + 1, node), last_log_id);
        let request = proto::VoteRequest::from(request);
        let ask = |voter| async move {
            let channel = self.core.peers.channel(voter, Purpose::Heartbeat).ok()?;
            let reply = RaftClient::new(channel).pre_vote(request).await.ok()?;
            reply.get_ref().granted.then_some(voter)
        };
        let mut answers: FuturesUnordered<_> = self.other_voters().into_iter().map(ask).collect();
        let (voters, mut granted) = (self.voters(), BTreeSet::from([node]));
        while let Some(answer) = answers.next().await {
            granted.extend(answer);
            if is_majority(&voters, |voter| granted.contains(&voter)) {
                return true;
            }
        }
        false
    }
}
