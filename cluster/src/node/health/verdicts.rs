//! Acts when this node is worse connected than its peers.
//!
//! A node is blocked, distant, lossy, starved or isolated only if a peer reports that it does better. A dead peer
//! therefore causes none of these. Verdicts affect only availability: safety rests on Raft and on fences.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;

use super::packet_loss::{COMMIT_STALL, CommitDelay};
use super::probe::voter_sets;
use crate::majority::is_majority;
use crate::node::core::{Core, MemberParts};

/// A verdict must hold in this many consecutive rounds. Rounds are counted instead of time, because a process that was
/// paused sees outdated measurements in its first round.
const ROUNDS_MIN: u32 = 3;
/// Minimum time between two resignations of a distant leader that still works. Each one interrupts the writes.
const OPTIONAL_RESIGNATION_INTERVAL: Duration = Duration::from_secs(30);
/// How long a node that has resigned stands in no election, in thresholds. The others need little more than one.
const ABSTENTION_THRESHOLDS: u32 = 3;

/// Turns the measurements of consecutive rounds into verdicts.
#[derive(Default)]
pub(super) struct Monitor {
    /// Consecutive rounds in which a majority could not connect to this node.
    blocked_rounds: u32,
    /// Consecutive rounds in which this node was worse connected than a peer.
    cut_off_rounds: u32,
    /// Consecutive rounds in which another voter was much closer to a majority.
    distant_rounds: u32,
    /// Consecutive rounds in which this node alone had too little CPU to lead.
    starved_rounds: u32,
    /// Consecutive rounds in which this node led without a usable link to a majority.
    minority_rounds: u32,
    leaderless_since: Option<Instant>,
    commit_delay: CommitDelay,
    /// When an entry of this leader was last seen to wait too long for its commit.
    stalled_at: Option<Instant>,
    /// The last term in which this node gave up the leadership, and when.
    resigned: Option<(u64, Instant)>,
}

fn count(rounds: u32, holds: bool) -> u32 {
    if holds { rounds.saturating_add(1) } else { 0 }
}

/// If this node's stalls keep it from serving as the leader, returns the voters that stall much less and are much
/// closer to a majority. When all are busy, a new leader would do no better.
fn idler_voters(core: &Core, member: &MemberParts) -> BTreeSet<u64> {
    let now = Instant::now();
    let stall = core.connectivity.stalls.longest_if_frequent(now);
    let round_trip = core.majority_round_trip(member).unwrap_or_default();
    if round_trip < core.options.timings.round_trip_max() || stall < round_trip / 4 {
        return BTreeSet::new();
    }
    let voters = core.voters();
    core.connectivity.peers_reporting(now, |report| {
        let peer_round_trip = report.majority_round_trip_ms.map(Duration::from_millis);
        Duration::from_millis(report.stall_ms.into()) <= stall / 4
            && peer_round_trip.is_some_and(|time| time <= round_trip / 2)
            && voters.contains(&report.node)
    })
}

impl Monitor {
    /// Evaluates the current measurements, and acts on the verdicts that have held long enough.
    pub async fn round(&mut self, core: &Core, member: &MemberParts) {
        let unusable = core.connectivity.unusable(member.node, Instant::now());
        let successors = core.blocked_majority(member);
        self.blocked_rounds = count(self.blocked_rounds, successors.is_some());
        let is_cut_off = self.is_cut_off(core, member, &unusable) || core.has_lost_bucket_alone();
        self.cut_off_rounds = count(self.cut_off_rounds, is_cut_off);
        let closer = self.closer_voters(core, member);
        self.distant_rounds = count(self.distant_rounds, !closer.is_empty());
        let idler = idler_voters(core, member);
        self.starved_rounds = count(self.starved_rounds, !idler.is_empty());
        let steadier = self.steadier_voters(core, member, &unusable);

        // A blocked node can still request votes, and would become a leader that no follower can use.
        // A node that has just resigned has the longest log, and would win again if its transfer got lost.
        let abstention = core.connectivity.threshold * ABSTENTION_THRESHOLDS;
        let abstains = (self.resigned).is_some_and(|(_, at)| at.elapsed() < abstention);
        let may_stand = successors.is_none() && !abstains;
        member
            .raft
            .runtime_config()
            .elect(may_stand && core.may_campaign());
        self.update_isolation(core);
        self.update_mute(core, member, &unusable);
        if let Some(successors) = successors.filter(|_| self.blocked_rounds >= ROUNDS_MIN) {
            let reason = "the other voters cannot connect to this node";
            self.resign(core, member, successors, reason).await;
        } else if self.distant_rounds >= ROUNDS_MIN {
            let reason = "the links of this node are much slower than those of another voter";
            self.resign(core, member, closer, reason).await;
        } else if self.starved_rounds >= ROUNDS_MIN {
            let reason = "this node is overloaded, and gets much less CPU time than another voter";
            self.resign(core, member, idler, reason).await;
        } else if !steadier.is_empty() {
            let reason = "the links of this node lose packets, which delays its commits";
            self.resign(core, member, steadier, reason).await;
        }
    }

    fn update_isolation(&self, core: &Core) {
        let is_isolated = self.blocked_rounds.max(self.cut_off_rounds) >= ROUNDS_MIN;
        let update = |current: &mut bool| std::mem::replace(current, is_isolated) != is_isolated;
        if !core.connectivity.isolated.send_if_modified(update) {
            return;
        }
        let stall = core.connectivity.stalls.longest(Instant::now());
        if is_isolated && core.is_starved() {
            tracing::warn!(
                stall_ms = stall.as_millis() as u64,
                "this node is too overloaded to stay in contact with the cluster, and releases its sessions"
            );
        } else if is_isolated {
            tracing::warn!(
                "this node is isolated from the cluster or its bucket and releases its sessions; `mcp-v8 admin status` lists \
                 the connections that fail or are slow"
            );
        } else {
            tracing::info!("this node is no longer isolated");
        }
    }

    /// This verdict needs no report, because a leader whose replies are lost receives none.
    fn update_mute(&mut self, core: &Core, member: &MemberParts, unusable: &BTreeSet<u64>) {
        let has_majority = is_majority(&voter_sets(member), |voter| !unusable.contains(&voter));
        let leads_minority = member.leader.is_local() && !has_majority;
        self.minority_rounds = count(self.minority_rounds, leads_minority);
        let is_muted = self.minority_rounds >= ROUNDS_MIN;
        if core.connectivity.mute.set(is_muted) && is_muted {
            tracing::warn!(
                "this leader reaches no majority in time, and sends no heartbeats until it does, so that the other voters can \
                 replace it"
            );
        }
    }

    /// Whether this node lacks a leader or a majority while a peer has both.
    fn is_cut_off(&mut self, core: &Core, member: &MemberParts, unusable: &BTreeSet<u64>) -> bool {
        let connectivity = &core.connectivity;
        let now = Instant::now();
        let reaches = |node| !unusable.contains(&node);
        let lacks_leader = match core.leader() {
            Some(leader) => {
                self.leaderless_since = None;
                !reaches(leader)
            }
            // An election leaves every node without a leader for a moment, but that ends no isolation.
            None => {
                let since = *self.leaderless_since.get_or_insert(now);
                // Slow disks delay a leader's acknowledgements too. Only failed probes show that it is cut off.
                let known = member.leader.known();
                let is_leader = known.is_some_and(|leader| leader.node == member.node);
                (now - since >= connectivity.threshold && !is_leader)
                    || *connectivity.isolated.borrow()
            }
        };
        // A node that has just joined has not received the membership yet.
        let voters = voter_sets(member);
        !voters.is_empty()
            && (lacks_leader || !is_majority(&voters, reaches))
            && !connectivity.connected_peers(now).is_empty()
    }

    /// If the network needs at least a heartbeat interval for a round trip to a majority, returns the voters that need
    /// at most half as long. The margin keeps the leadership from moving between equally distant nodes.
    fn closer_voters(&self, core: &Core, member: &MemberParts) -> BTreeSet<u64> {
        let timings = core.options.timings;
        let own = core.majority_round_trip(member).unwrap_or_default();
        let in_network = core.majority_network_round_trip(member);
        let own_ms = in_network.unwrap_or_default().as_millis() as u64;
        let still_works = own < timings.round_trip_max();
        let is_recent = |(_, at): (u64, Instant)| at.elapsed() < OPTIONAL_RESIGNATION_INTERVAL;
        if own_ms < timings.heartbeat_ms || (still_works && self.resigned.is_some_and(is_recent)) {
            return BTreeSet::new();
        }
        let voters = core.voters();
        core.connectivity.peers_reporting(Instant::now(), |report| {
            let is_closer = (report.majority_round_trip_ms).is_some_and(|ms| ms <= own_ms / 2);
            // Such a voter would only pass the leadership on.
            let is_unfit =
                report.refuses_writes || report.bucket_fails || core.is_drained(report.node);
            is_closer && voters.contains(&report.node) && !(still_works && is_unfit)
        })
    }

    /// If this leader's commits stall and it reaches a majority only over lossy links, returns the voters whose links
    /// to a majority are steady. Both signs are needed, because a slow disk stalls commits and load delays probes.
    fn steadier_voters(
        &mut self,
        core: &Core,
        member: &MemberParts,
        unusable: &BTreeSet<u64>,
    ) -> BTreeSet<u64> {
        if !member.leader.is_local() {
            self.commit_delay = CommitDelay::default();
            self.stalled_at = None;
            return BTreeSet::new();
        }
        let connectivity = &core.connectivity;
        let now = Instant::now();
        let waited = {
            let metrics = member.raft.metrics();
            let metrics = metrics.borrow_watched();
            let committed = metrics.cluster_committed.map_or(0, |log_id| log_id.index);
            (self.commit_delay).update(metrics.last_log_index.unwrap_or(0), committed, now)
        };
        if waited >= COMMIT_STALL + core.majority_round_trip(member).unwrap_or_default() {
            self.stalled_at = Some(now);
        }
        let has_stalled = (self.stalled_at).is_some_and(|at| now - at < connectivity.loss_window());
        let lossy = connectivity.lossy(now);
        let works = |voter| !lossy.contains(&voter) && !unusable.contains(&voter);
        if !has_stalled || lossy.is_empty() || is_majority(&voter_sets(member), works) {
            return BTreeSet::new();
        }
        let voters = core.voters();
        connectivity.peers_reporting(now, |report| {
            report.has_steady_majority && voters.contains(&report.node)
        })
    }

    /// Transfers the leadership, if this node has it. Raft stops sending heartbeats at once, so the followers also elect
    /// a leader if the transfer fails. The result cannot be awaited: the new leader may not reach this node.
    async fn resign(
        &mut self,
        core: &Core,
        member: &MemberParts,
        successors: BTreeSet<u64>,
        reason: &str,
    ) {
        let resigned_term = self.resigned.map(|(term, _)| term);
        let Some(leader) = (member.leader.known())
            .filter(|leader| leader.node == member.node && resigned_term != Some(leader.term))
        else {
            return;
        };
        let replication = member.raft.metrics().borrow_watched().replication.clone();
        let rank = |voter: &u64| {
            let matched = replication.as_ref().and_then(|all| *all.get(voter)?);
            (!core.is_drained(*voter), matched.map(|log_id| log_id.index))
        };
        let Some(successor) = successors.into_iter().max_by_key(rank) else {
            return;
        };
        self.resigned = Some((leader.term, Instant::now()));
        tracing::warn!(
            to = core.peers.name_of(successor),
            "{reason}: transferring the leadership"
        );
        // This fails only when Raft has stopped, which ends the node.
        drop(member.raft.trigger().transfer_leader(successor).await);
    }
}
