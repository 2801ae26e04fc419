//! Probes the voters, and reports how well this node is connected (`connectivity.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::cluster_settings::RaftTimings;
use base::tls::describe_tls_failure;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::MissedTickBehavior;

use super::verdicts::Monitor;
use crate::majority::is_majority;
use crate::node::cluster::Cluster;
use crate::node::core::{Core, MemberParts};
use crate::peers::Purpose;
use crate::proto::ConnectivityReport;
use crate::proto::peer_client::PeerClient;

/// More than an Ethernet frame. A link with a wrong MTU passes heartbeats but no entries, and must not look healthy.
const PADDING_BYTES: usize = 1600;

impl Cluster {
    /// Whether this node is cut off from its leader, a majority or the bucket, in either direction, while other nodes are not.
    /// An isolated node should leave its work to them. No node is isolated merely because a majority is down.
    pub fn is_isolated(&self) -> bool {
        *self.0.core.connectivity.isolated.borrow()
    }

    /// Waits until [`Self::is_isolated`] is true.
    pub async fn isolated(&self) {
        self.0.core.isolated().await;
    }

    /// Whether this node can connect to its leader and to a majority of the voters.
    pub fn is_connected(&self) -> bool {
        self.0.core.connectivity_report().connected
    }

    /// The voters that this node has been unable to connect to for about a second.
    pub fn unreachable_voters(&self) -> BTreeSet<u64> {
        self.0.core.connectivity.unreachable(Instant::now())
    }

    /// Why this node's connections fail, by peer.
    pub fn connection_errors(&self) -> BTreeMap<u64, String> {
        self.0.core.connectivity.errors()
    }

    /// The shortest recent round trip to each other voter, in milliseconds, without the time that either node may have
    /// waited for a CPU.
    pub fn network_round_trips_ms(&self) -> BTreeMap<u64, u64> {
        (self.0.core.connectivity).network_round_trips_ms(Instant::now())
    }

    /// The same for the nearest majority of the voters, if that is known.
    pub fn majority_network_round_trip(&self) -> Option<Duration> {
        let core = &self.0.core;
        core.majority_network_round_trip(core.member.get()?)
    }

    /// This node's Raft timeouts.
    pub fn timings(&self) -> RaftTimings {
        self.0.core.options.timings
    }

    /// The shortest silence after which the voters replace their leader.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.0.core.options.timings.election_min_ms)
    }

    /// Probes a member for a short time, so that [`Self::has_replied_since`] also works for a learner.
    pub fn watch_peer(&self, peer: u64) {
        self.0.core.connectivity.watch(peer, Instant::now());
    }

    /// Whether a voter or a watched learner has replied to a probe since `time`.
    pub fn has_replied_since(&self, peer: u64, time: Instant) -> bool {
        self.0.core.connectivity.answered_at(peer) >= Some(time)
    }

    /// A voter that this node can connect to, and that can connect to its leader and to a majority.
    pub fn connected_peer(&self) -> Option<u64> {
        let (core, now) = (&self.0.core, Instant::now());
        let (connected, voters) = (core.connectivity.connected_peers(now), core.voters());
        let unreachable = core.connectivity.unreachable(now);
        let usable = connected.difference(&unreachable).copied();
        usable
            .filter(|peer| voters.contains(peer))
            .min_by_key(|peer| core.state.known_node(*peer).is_none_or(|it| it.draining))
    }
}

impl Core {
    /// Waits until this node is isolated.
    pub async fn isolated(&self) {
        let mut isolated = self.connectivity.isolated.subscribe();
        let changed = isolated.wait_for(|isolated| *isolated).await;
        drop(changed.expect("the sender lives as long as the node"));
    }

    /// The report that this node sends with probes and with replies to probes.
    pub fn connectivity_report(&self) -> ConnectivityReport {
        let Some(member) = self.member.get() else {
            return ConnectivityReport::default();
        };
        let unreachable = self.connectivity.unreachable(Instant::now());
        let unusable = self.connectivity.unusable(member.node, Instant::now());
        let reaches = |node| !unusable.contains(&node);
        let majority_round_trip = self.majority_round_trip(member);
        let stalls = &self.connectivity.stalls;
        let stall = stalls.longest(Instant::now());
        let bucket = *self.connectivity.bucket.borrow();
        ConnectivityReport {
            node: member.node,
            incarnation: self.incarnation,
            address: self.address.clone(),
            connected: !*self.connectivity.isolated.borrow()
                && self.leader().is_some_and(reaches)
                && is_majority(&voter_sets(member), reaches)
                && self.blocked_majority(member).is_none(),
            unreachable: unreachable.into_iter().collect(),
            clock: Some(self.clocks.reading()),
            refuses_writes: self.disk.may_refuse_writes(),
            bucket_checked_ms_ago: bucket.checked_ms_ago(),
            bucket_fails: bucket.fails(),
            round_trips_ms: self.connectivity.round_trips_ms(),
            majority_round_trip_ms: majority_round_trip.map(|time| time.as_millis() as u64),
            has_steady_majority: is_majority(&voter_sets(member), |voter| {
                reaches(voter) && self.connectivity.is_steady(voter, Instant::now())
            }),
            stall_ms: u32::try_from(stall.as_millis()).unwrap_or(u32::MAX),
            stalls_frequently: !stalls.longest_if_frequent(Instant::now()).is_zero(),
            is_busy: self.is_busy(),
            padding: Vec::new(),
        }
    }

    /// The time in which this node hears from a majority of the voters, if that is known.
    pub fn majority_round_trip(&self, member: &MemberParts) -> Option<Duration> {
        (self.connectivity).majority_round_trip(member.node, &voter_sets(member), Instant::now())
    }

    /// The same, without the time that stalls of the nodes can explain.
    pub fn majority_network_round_trip(&self, member: &MemberParts) -> Option<Duration> {
        let voters = voter_sets(member);
        (self.connectivity).majority_network_round_trip(member.node, &voters, Instant::now())
    }

    /// The voters that would make poor leaders, because their link to this node is too slow or fails.
    pub fn distant_voters(&self, member: &MemberParts) -> BTreeSet<u64> {
        let limit_ms = self.options.timings.round_trip_max().as_millis() as u64;
        let mut distant = self.connectivity.unusable(member.node, Instant::now());
        let round_trips = self.connectivity.round_trips_ms().into_iter();
        distant.extend(round_trips.filter_map(|(peer, ms)| (ms >= limit_ms).then_some(peer)));
        distant
    }

    /// If the other voters cannot connect to this node and can elect one of themselves, returns those voters.
    pub fn blocked_majority(&self, member: &MemberParts) -> Option<BTreeSet<u64>> {
        (self.connectivity).blocked_majority(member.node, &voter_sets(member), Instant::now())
    }
}

/// One set of voters, or two during a membership change.
pub(in crate::node) fn voter_sets(member: &MemberParts) -> Vec<BTreeSet<u64>> {
    let metrics = member.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let membership = metrics.membership_config.membership();
    membership.get_joint_config().clone()
}

/// Probes each other voter once per period, with at most one probe in flight per voter.
pub(in crate::node) async fn probe_loop(core: Arc<Core>) {
    let member = core.member.get().expect("only a member probes");
    let mut beat = tokio::time::interval(core.connectivity.period);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut probes, mut in_flight) = (FuturesUnordered::new(), BTreeSet::new());
    let mut monitor = Monitor::default();
    loop {
        tokio::select! {
            biased;
            Some(peer) = probes.next() => drop(in_flight.remove(&peer)),
            _ = beat.tick() => {
                let voters: BTreeSet<u64> = voter_sets(member).into_iter().flatten().collect();
                let is_member = |peer| core.peers.find(peer).is_some();
                core.connectivity.retain(is_member, |peer| voters.contains(&peer));
                core.update_clock();
                monitor.round(&core, member).await;
                let watched = core.connectivity.watched(Instant::now());
                let is_voter = voters.contains(&member.node);
                for peer in voters.into_iter().chain(watched) {
                    if peer != member.node && in_flight.insert(peer) {
                        probes.push(probe(&core, peer, is_voter));
                    }
                }
            }
        }
    }
}

/// Sends one probe and records its result. Returns `peer`. Only voters pad their probes, because only they can lead.
async fn probe(core: &Core, peer: u64, is_voter: bool) -> u64 {
    let connectivity = &core.connectivity;
    connectivity.probe_sent(peer, Instant::now());
    let Ok(channel) = core.peers.channel(peer, Purpose::Heartbeat) else {
        return peer;
    };
    let mut client = PeerClient::new(channel);
    let sent_ms = base::clock::uptime_ms();
    let mut own_report = core.connectivity_report();
    if is_voter {
        own_report.padding = vec![0; PADDING_BYTES];
    }
    let sent_at = Instant::now();
    let call = client.probe(own_report);
    let report = match tokio::time::timeout(connectivity.threshold * 2, call).await {
        Ok(Ok(reply)) => reply.into_inner(),
        Ok(Err(status)) => {
            let error = describe_tls_failure(&status).map_or_else(
                || status.message().to_owned(),
                |cause| format!("TLS: {cause}"),
            );
            connectivity.probe_failed(peer, error);
            return peer;
        }
        Err(_) => {
            connectivity.probe_timed_out(peer, sent_at.elapsed(), Instant::now());
            return peer;
        }
    };
    // A peer that is still starting sends an empty report.
    if let Some(reading) = report.clock {
        core.clocks.record(peer, reading, sent_ms);
    }
    // The report comes first, because it has the stalls that may explain the round trip.
    connectivity.probe_answered(peer, report, Instant::now());
    connectivity.record_round_trip(peer, sent_at.elapsed(), Instant::now());
    peer
}
