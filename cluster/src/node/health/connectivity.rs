//! Which nodes can open connections to which, and how slow their links are, as measured by probes (`probe.rs`).
//!
//! Raft only notices whether the leader can connect to its followers. Writes, reads and blobs also need connections in
//! the other direction and between followers, and a firewall can block one direction alone.
//!
//! A probe also waits while either node gets no CPU. Each node therefore reports its own stalls, and what they can
//! explain is not blamed on the link.
//!
//! `verdicts.rs` acts on these measurements.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::cluster_settings::RaftTimings;
use base::stalls::StallMeter;
use tokio::sync::watch;

use super::bucket_access::BucketAccess;
use super::packet_loss::DelayedProbes;
use super::round_trips::{RoundTrips, majority_latency};
use crate::majority::is_majority;
use crate::proto::ConnectivityReport;
use crate::raft::LeaderMute;

/// Minimum time between two probes of one peer.
const PERIOD_MIN: Duration = Duration::from_millis(200);
/// Minimum time for which probes must fail before a peer counts as unreachable.
const THRESHOLD_MIN: Duration = Duration::from_millis(900);

/// How long a learner is probed after a request to watch it.
const WATCH_DURATION: Duration = Duration::from_secs(2);
/// How long the signs of packet loss count, in thresholds. That is long enough for three probes to time out.
const LOSS_WINDOW_THRESHOLDS: u32 = 8;

/// This node's probe results, and the latest report of each peer.
pub(crate) struct Connectivity {
    /// Time between two probes of one peer.
    pub period: Duration,
    /// A peer is unreachable after its probes have failed for this long.
    pub threshold: Duration,
    /// A link with this round trip is as useless as a broken one, because its replies cannot renew a leader's lease.
    unusable_latency: Duration,
    /// Set while this node leads without a majority.
    pub mute: LeaderMute,
    /// The stalls of the thread that sends and answers probes.
    pub stalls: StallMeter,
    /// Whether this node is isolated; see [`crate::node::Cluster::is_isolated`].
    pub isolated: watch::Sender<bool>,
    pub(super) bucket: watch::Sender<BucketAccess>,
    links: Mutex<HashMap<u64, Link>>,
}

/// The state of the connections to and from one peer.
#[derive(Default)]
struct Link {
    /// When the first probe was sent that has no reply and no later reply.
    unanswered_since: Option<Instant>,
    /// When the peer last replied to a probe.
    answered_at: Option<Instant>,
    /// When the peer's last probe arrived.
    probed_at: Option<Instant>,
    /// Until when the peer is probed even if it has no vote.
    watched_until: Option<Instant>,
    /// The peer's latest report, and when it arrived.
    report: Option<(Instant, ConnectivityReport)>,
    /// Why the last probe failed.
    error: Option<String>,
    round_trips: RoundTrips,
    delayed_probes: DelayedProbes,
}

impl Connectivity {
    /// Starts without measurements. The times scale with the election timeouts.
    pub fn new(timings: RaftTimings) -> Self {
        let election_ms = timings.election_min_ms + timings.election_max_ms;
        Self {
            period: Duration::from_millis(2 * timings.heartbeat_ms).max(PERIOD_MIN),
            threshold: Duration::from_millis(election_ms).max(THRESHOLD_MIN),
            unusable_latency: timings.leader_lease(),
            mute: LeaderMute::default(),
            stalls: StallMeter::default(),
            isolated: watch::Sender::new(false),
            bucket: watch::Sender::default(),
            links: Mutex::default(),
        }
    }

    /// Requests probes of `peer` for a short time.
    pub fn watch(&self, peer: u64, now: Instant) {
        self.links().entry(peer).or_default().watched_until = Some(now + WATCH_DURATION);
    }

    /// The peers for which probes were requested recently.
    pub fn watched(&self, now: Instant) -> Vec<u64> {
        let links = self.links();
        let watched = links
            .iter()
            .filter(|(_, link)| link.watched_until > Some(now));
        watched.map(|(peer, _)| *peer).collect()
    }

    /// Records that a probe is sent to `peer`.
    pub fn probe_sent(&self, peer: u64, now: Instant) {
        let mut links = self.links();
        let link = links.entry(peer).or_default();
        link.unanswered_since.get_or_insert(now);
    }

    /// Records the reply to a probe.
    pub fn probe_answered(&self, peer: u64, report: ConnectivityReport, now: Instant) {
        let mut links = self.links();
        let link = links.entry(peer).or_default();
        link.unanswered_since = None;
        link.answered_at = Some(now);
        link.error = None;
        link.report = Some((now, report));
    }

    /// Records how long the reply to a probe took.
    pub fn record_round_trip(&self, peer: u64, elapsed: Duration, now: Instant) {
        let mut links = self.links();
        let link = links.entry(peer).or_default();
        link.round_trips.record(elapsed, now);
        let latency = link.round_trips.latency().unwrap_or(elapsed);
        let expected = latency + self.stall_allowance(link, now);
        link.delayed_probes.record(elapsed, expected, now);
    }

    /// Records that a probe was given up after `elapsed`.
    pub fn probe_timed_out(&self, peer: u64, elapsed: Duration, now: Instant) {
        let mut links = self.links();
        let link = links.entry(peer).or_default();
        let expected = self.stall_allowance(link, now);
        link.delayed_probes.record(elapsed, expected, now);
    }

    /// How long the signs of packet loss count.
    pub fn loss_window(&self) -> Duration {
        self.threshold * LOSS_WINDOW_THRESHOLDS
    }

    /// The peers whose probes are often delayed.
    pub fn lossy(&self, now: Instant) -> BTreeSet<u64> {
        let links = self.links();
        let lossy = (links.iter())
            .filter(|(_, link)| link.delayed_probes.is_lossy(self.loss_window(), now));
        lossy.map(|(peer, _)| *peer).collect()
    }

    /// Whether no recent probe of `peer` was delayed.
    pub fn is_steady(&self, peer: u64, now: Instant) -> bool {
        let links = self.links();
        (links.get(&peer)).is_none_or(|link| link.delayed_probes.is_steady(self.loss_window(), now))
    }

    /// Records why a probe failed.
    pub fn probe_failed(&self, peer: u64, error: String) {
        self.links().entry(peer).or_default().error = Some(error);
    }

    /// The errors of the peers whose last probe failed.
    pub fn errors(&self) -> BTreeMap<u64, String> {
        self.links()
            .iter()
            .filter_map(|(peer, link)| Some((*peer, link.error.clone()?)))
            .collect()
    }

    /// When `peer` last replied to a probe.
    pub fn answered_at(&self, peer: u64) -> Option<Instant> {
        self.links().get(&peer)?.answered_at
    }

    /// Records a probe that a peer sent to this node.
    pub fn probe_received(&self, report: ConnectivityReport, now: Instant) {
        let mut links = self.links();
        let link = links.entry(report.node).or_default();
        let known = link.report.as_ref().map(|(_, known)| known.incarnation);
        if known != Some(report.incarnation) {
            // The failed probes went to a process that has been replaced since.
            link.unanswered_since = None;
        }
        link.probed_at = Some(now);
        link.report = Some((now, report));
    }

    /// Forgets the peers for which `is_member` is false, and the measurements of those that are no longer probed.
    pub fn retain(&self, is_member: impl Fn(u64) -> bool, is_probed: impl Fn(u64) -> bool) {
        self.links().retain(|peer, link| {
            if !is_probed(*peer) {
                link.unanswered_since = None;
                link.round_trips = RoundTrips::default();
            }
            is_member(*peer)
        });
    }

    /// The peers that this node cannot connect to.
    pub fn unreachable(&self, now: Instant) -> BTreeSet<u64> {
        let links = self.links();
        let failing = links.iter().filter(|(_, link)| self.fails(link, now));
        failing.map(|(peer, _)| *peer).collect()
    }

    /// The peers that the node `here` cannot connect to, or whose link is too slow for Raft.
    pub fn unusable(&self, here: u64, now: Instant) -> BTreeSet<u64> {
        let links = self.links();
        let unusable = links.iter().filter(|(_, link)| {
            let limit = self.unusable_latency + self.shared_stall_allowance(link, now);
            self.fails(link, now) || self.latency(here, link, now) >= Some(limit)
        });
        unusable.map(|(peer, _)| *peer).collect()
    }

    /// The shortest recent round trip of this node's probes to each voter, in milliseconds.
    pub fn round_trips_ms(&self) -> BTreeMap<u64, u64> {
        self.links()
            .iter()
            .filter_map(|(peer, link)| {
                Some((*peer, link.round_trips.latency()?.as_millis() as u64))
            })
            .collect()
    }

    /// Like [`Self::round_trips_ms`], without the time that stalls can explain.
    pub fn network_round_trips_ms(&self, now: Instant) -> BTreeMap<u64, u64> {
        let links = self.links();
        let round_trips = links.iter().filter_map(|(peer, link)| {
            let latency = link.round_trips.latency()?;
            let in_network = latency.saturating_sub(self.frequent_stall_allowance(link, now));
            Some((*peer, in_network.as_millis() as u64))
        });
        round_trips.collect()
    }

    /// The time in which the node `here` hears from a majority. A link that fails in either direction counts as slow.
    pub fn majority_round_trip(
        &self,
        here: u64,
        voters: &[BTreeSet<u64>],
        now: Instant,
    ) -> Option<Duration> {
        self.majority_time(here, voters, now, |_| Duration::ZERO)
    }

    /// Like [`Self::majority_round_trip`], without the time that stalls can explain.
    pub fn majority_network_round_trip(
        &self,
        here: u64,
        voters: &[BTreeSet<u64>],
        now: Instant,
    ) -> Option<Duration> {
        self.majority_time(here, voters, now, |link| {
            self.frequent_stall_allowance(link, now)
        })
    }

    fn majority_time(
        &self,
        here: u64,
        voters: &[BTreeSet<u64>],
        now: Instant,
        allowance: impl Fn(&Link) -> Duration,
    ) -> Option<Duration> {
        let links = self.links();
        let latencies = links.iter().filter_map(|(peer, link)| {
            let report = self.fresh(link, now);
            let is_broken = self.fails(link, now)
                || report.is_some_and(|report| report.unreachable.contains(&here));
            let latency = self.latency(here, link, now);
            let time = latency.max(is_broken.then_some(self.threshold))?;
            Some((*peer, time.saturating_sub(allowance(link))))
        });
        majority_latency(here, voters, &latencies.collect())
    }

    /// The peers that currently report a connection to a leader and to a majority.
    pub fn connected_peers(&self, now: Instant) -> BTreeSet<u64> {
        self.peers_reporting(now, |report| report.connected)
    }

    /// The peers whose current report meets a condition.
    pub fn peers_reporting(
        &self,
        now: Instant,
        condition: impl Fn(&ConnectivityReport) -> bool,
    ) -> BTreeSet<u64> {
        let links = self.links();
        let reports = links.values().filter_map(|link| self.fresh(link, now));
        reports
            .filter(|report| condition(report))
            .map(|report| report.node)
            .collect()
    }

    /// If this node accepts no connections from a majority that could elect a leader without it, returns that majority.
    pub fn blocked_majority(
        &self,
        here: u64,
        voters: &[BTreeSet<u64>],
        now: Instant,
    ) -> Option<BTreeSet<u64>> {
        let links = self.links();
        let blocked: HashMap<u64, &ConnectivityReport> = links
            .iter()
            // A peer whose probes arrive is only waiting for the replies of a slow node.
            .filter(|(_, link)| link.probed_at.is_none_or(|at| self.has_lasted(at, now)))
            // Replies are slow on a loaded cluster, and a gap between two of them must not postpone the verdict.
            .filter(|(_, link)| link.answered_at > link.probed_at)
            .filter_map(|(peer, link)| {
                let (at, report) = link.report.as_ref()?;
                let is_recent = now.saturating_duration_since(*at) < self.threshold * 3;
                is_recent.then_some((*peer, report))
            })
            .filter(|(peer, report)| {
                report.unreachable.contains(&here) && voters.iter().any(|set| set.contains(peer))
            })
            .collect();
        let electable = blocked.iter().filter(|(_, report)| {
            is_majority(voters, |voter| {
                blocked.contains_key(&voter) && !report.unreachable.contains(&voter)
            })
        });
        let electable: BTreeSet<u64> = electable.map(|(peer, _)| *peer).collect();
        is_majority(voters, |voter| electable.contains(&voter)).then_some(electable)
    }

    fn has_lasted(&self, since: Instant, now: Instant) -> bool {
        now.saturating_duration_since(since) >= self.threshold
    }

    fn fails(&self, link: &Link, now: Instant) -> bool {
        let allowance = self.shared_stall_allowance(link, now);
        (link.unanswered_since).is_some_and(|since| self.has_lasted(since + allowance, now))
    }

    /// The longest recent stalls of this node and of the peer.
    fn stalls_of(&self, link: &Link, now: Instant) -> (Duration, Duration) {
        let is_recent = |at| now.saturating_duration_since(at) < self.threshold * 3;
        let report = link.report.as_ref().filter(|(at, _)| is_recent(*at));
        let peer_ms = report.map_or(0, |(_, report)| report.stall_ms);
        let peer = Duration::from_millis(peer_ms.into());
        (self.stalls.longest(now), peer)
    }

    /// The part of a round trip that stalls can explain. Each node may stall once as it sends, and once as it receives.
    fn stall_allowance(&self, link: &Link, now: Instant) -> Duration {
        let (own, peer) = self.stalls_of(link, now);
        2 * (own + peer)
    }

    /// The same for the shortest of many round trips, which an occasional stall does not affect.
    fn frequent_stall_allowance(&self, link: &Link, now: Instant) -> Duration {
        let (_, peer) = self.stalls_of(link, now);
        let is_frequent =
            (link.report.as_ref()).is_some_and(|(_, report)| report.stalls_frequently);
        let peer = if is_frequent { peer } else { Duration::ZERO };
        2 * (self.stalls.longest_if_frequent(now) + peer)
    }

    /// The part of a round trip that stalls can explain, as far as both nodes stall alike. A node that alone cannot
    /// keep its time is of no use to its peers. If all are as slow, giving up on one would only add to the load.
    fn shared_stall_allowance(&self, link: &Link, now: Instant) -> Duration {
        let (own, peer) = self.stalls_of(link, now);
        4 * own.min(peer)
    }

    /// The round trip of the slower direction. A proxy or a firewall can delay the connections that one side opens.
    fn latency(&self, here: u64, link: &Link, now: Instant) -> Option<Duration> {
        let report = self.fresh(link, now);
        let inbound_ms = report.and_then(|report| report.round_trips_ms.get(&here).copied());
        let outbound = link.round_trips.latency();
        outbound.max(inbound_ms.map(Duration::from_millis))
    }

    /// A report expires before its sender can count as unreachable, so a dead node's last report causes no verdict.
    /// On a slow link it lasts until the next one can arrive.
    fn fresh<'a>(&self, link: &'a Link, now: Instant) -> Option<&'a ConnectivityReport> {
        let (at, report) = link.report.as_ref()?;
        let lifetime = self.threshold * 2 / 3 + link.round_trips.latency().unwrap_or_default();
        (now.saturating_duration_since(*at) < lifetime).then_some(report)
    }

    fn links(&self) -> MutexGuard<'_, HashMap<u64, Link>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(node: u64, unreachable: &[u64]) -> ConnectivityReport {
        ConnectivityReport {
            node,
            incarnation: 1,
            unreachable: unreachable.to_vec(),
            connected: unreachable.is_empty(),
            ..ConnectivityReport::default()
        }
    }

    /// The verdict of node 1 among `voters` nodes, after these replies to its probes.
    fn verdict(voters: u64, replies: &[(u64, &[u64])]) -> Option<Vec<u64>> {
        let (connectivity, now) = (Connectivity::new(RaftTimings::default()), Instant::now());
        for (peer, unreachable) in replies {
            connectivity.probe_answered(*peer, report(*peer, unreachable), now);
        }
        let blocked = connectivity.blocked_majority(1, &[(1..=voters).collect()], now);
        blocked.map(Vec::from_iter)
    }

    #[test]
    fn a_node_is_blocked_only_if_the_others_can_elect_without_it() {
        let (fails, works) = (&[1][..], &[][..]);
        assert_eq!(verdict(3, &[(2, fails), (3, fails)]), Some(vec![2, 3]));
        assert_eq!(verdict(3, &[(2, fails), (3, works)]), None);
        assert_eq!(verdict(3, &[(2, fails)]), None, "a dead node");
        assert_eq!(verdict(3, &[(2, &[1, 3][..]), (3, fails)]), None);
        assert_eq!(verdict(2, &[(2, fails)]), None);
        assert_eq!(verdict(1, &[(2, fails), (3, fails)]), None, "learners");
        let both = &[1, 2][..];
        let five = [(2, works), (3, both), (4, both), (5, both)];
        assert_eq!(verdict(5, &five), Some(vec![3, 4, 5]));
    }

    #[test]
    fn a_slow_node_that_receives_probes_is_not_blocked() {
        let (connectivity, now) = (Connectivity::new(RaftTimings::default()), Instant::now());
        let voters = [BTreeSet::from([1, 2, 3])];
        for peer in [2, 3] {
            connectivity.probe_received(report(peer, &[1]), now);
        }
        assert_eq!(connectivity.blocked_majority(1, &voters, now), None);
        let later = now + connectivity.threshold;
        assert_eq!(connectivity.blocked_majority(1, &voters, later), None);
        for peer in [2, 3] {
            connectivity.probe_answered(peer, report(peer, &[1]), later);
        }
        let is_blocked_after = |thresholds: u32| {
            let now = later + connectivity.threshold * thresholds;
            connectivity.blocked_majority(1, &voters, now).is_some()
        };
        assert!(is_blocked_after(0) && is_blocked_after(2) && !is_blocked_after(3));
    }

    #[test]
    fn the_slower_direction_of_a_link_counts() {
        let connectivity = Connectivity::new(RaftTimings::default());
        let now = Instant::now();
        let voters = [BTreeSet::from([1, 2, 3])];
        let majority_ms = || {
            let round_trip = connectivity.majority_round_trip(1, &voters, now);
            round_trip.map(|time| time.as_millis())
        };
        assert_eq!(majority_ms(), None);
        for _ in 0..3 {
            connectivity.record_round_trip(2, Duration::from_millis(2), now);
            connectivity.record_round_trip(3, Duration::from_millis(950), now);
        }
        assert_eq!(majority_ms(), Some(2));
        assert_eq!(connectivity.unusable(1, now), BTreeSet::from([3]));

        let slow_inbound = ConnectivityReport {
            round_trips_ms: [(1, 700)].into(),
            ..report(2, &[])
        };
        connectivity.probe_received(slow_inbound, now);
        assert_eq!(majority_ms(), Some(700));
        assert_eq!(connectivity.unusable(1, now), BTreeSet::from([2, 3]));

        connectivity.probe_received(report(2, &[1]), now);
        assert_eq!(majority_ms(), Some(900), "failed probes count as slow");
    }

    #[test]
    fn stalls_are_not_blamed_on_the_network() {
        let connectivity = Connectivity::new(RaftTimings::default());
        let (now, voters) = (Instant::now(), [BTreeSet::from([1, 2, 3])]);
        let answer = |peer, stall_ms, round_trip_ms| {
            let report = ConnectivityReport {
                stall_ms,
                stalls_frequently: true,
                ..report(peer, &[])
            };
            connectivity.probe_answered(peer, report, now);
            connectivity.record_round_trip(peer, Duration::from_millis(round_trip_ms), now);
        };
        for round_trip_ms in [350, 350, 350, 700, 700, 700] {
            answer(2, 250, round_trip_ms);
            answer(3, 0, round_trip_ms);
        }
        let in_network = BTreeMap::from([(2, 0), (3, 350)]);
        assert_eq!(connectivity.network_round_trips_ms(now), in_network);
        assert_eq!(connectivity.lossy(now), BTreeSet::from([3]));
        assert_eq!(
            connectivity.majority_round_trip(1, &voters, now),
            Some(Duration::from_millis(350))
        );
        assert_eq!(
            connectivity.majority_network_round_trip(1, &voters, now),
            Some(Duration::ZERO)
        );
    }

    #[test]
    fn a_peer_is_unreachable_from_the_threshold_until_it_replies_or_restarts() {
        let (connectivity, now) = (Connectivity::new(RaftTimings::default()), Instant::now());
        for peer in [2, 3, 4] {
            connectivity.probe_answered(peer, report(peer, &[]), now);
            connectivity.probe_sent(peer, now);
            connectivity.probe_sent(peer, now + connectivity.period);
        }
        assert!(
            connectivity
                .unreachable(now + connectivity.period)
                .is_empty()
        );
        let later = now + connectivity.threshold;
        assert_eq!(connectivity.unreachable(later).len(), 3);
        assert!(connectivity.connected_peers(later).is_empty());

        connectivity.probe_answered(2, report(2, &[]), later);
        let restarted = ConnectivityReport {
            incarnation: 2,
            ..report(3, &[])
        };
        connectivity.probe_received(restarted, later);
        connectivity.probe_received(report(4, &[]), later);
        assert_eq!(connectivity.unreachable(later), BTreeSet::from([4]));
    }
}
