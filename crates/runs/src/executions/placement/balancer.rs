//! Decides when a run should leave this node, and which peers to ask. It performs no I/O and reads no clock.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::proto::RunCapacity;

/// The weight of a new sample in the moving average of the load.
const SAMPLE_WEIGHT: f64 = 0.25;
/// A peer without a free slot takes a run only if it stays below this share of the sender's utilization.
const UTILIZATION_SHARE_MAX: f64 = 0.75;
/// A node counts as overloaded if its queue has this average length.
const OVERLOAD_QUEUE_LENGTH: f64 = 0.5;

/// Why a run should leave its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::executions) enum Reason {
    /// The run would be rejected, or would wait for seconds.
    QueueFull {
        /// Whether a move would end a warm process.
        is_warm: bool,
    },
    /// The run would wait for a slot, and its session has no process here.
    Cold,
    /// The run would wait for a slot, and a peer has been less loaded for a while.
    Imbalance,
}

impl Reason {
    /// Whether the run may be rejected if it stays.
    pub(crate) fn is_queue_full(self) -> bool {
        matches!(self, Self::QueueFull { .. })
    }

    /// The metric label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::QueueFull { .. } => "queue_full",
            Self::Cold => "cold",
            Self::Imbalance => "imbalance",
        }
    }
}

/// Whether a node with `runs` in `slots` should take one more from a node with `utilization` runs per slot.
pub(super) fn is_improvement(runs: f64, slots: f64, utilization: f64) -> bool {
    (runs + 1.0) / slots <= (utilization * UTILIZATION_SHARE_MAX).max(1.0)
}

/// The load of this node and of its compatible peers.
#[derive(Default)]
pub(super) struct Balancer {
    /// The moving average of this node's running and queued runs.
    pub average_runs: f64,
    imbalanced_since: Option<Instant>,
    peers: BTreeMap<u64, PeerLoad>,
}

#[derive(Default)]
struct PeerLoad {
    capacity: RunCapacity,
    /// The runs offered to the peer. This decays at the rate at which they enter the peer's own average.
    offered: f64,
    pause: Option<Pause>,
}

/// A period in which a peer gets no offers like the one that it has declined.
#[derive(Clone, Copy)]
pub(super) struct Pause {
    pub until: Instant,
    /// Offers with a higher utilization are still made.
    pub utilization: f64,
}

impl PeerLoad {
    fn utilization_after_offer(&self) -> f64 {
        (self.capacity.runs + self.offered + 1.0) / f64::from(self.capacity.slots)
    }

    fn improves(&self, utilization: f64) -> bool {
        is_improvement(
            self.capacity.runs.round(),
            f64::from(self.capacity.slots),
            utilization,
        )
    }
}

impl Balancer {
    /// Adds a sample of this node's load.
    pub fn sample(&mut self, runs: usize) {
        self.average_runs += (runs as f64 - self.average_runs) * SAMPLE_WEIGHT;
    }

    /// Replaces the peers by the compatible ones of `others`, and returns their number. Call it once per sample.
    pub fn update(&mut self, own: RunCapacity, others: &[RunCapacity], now: Instant) -> usize {
        let mut previous = std::mem::take(&mut self.peers);
        for other in others {
            if own.slots > 0 && other.slots > 0 && other.profile == own.profile {
                let mut peer = previous.remove(&other.node).unwrap_or_default();
                peer.capacity = *other;
                peer.offered *= 1.0 - SAMPLE_WEIGHT;
                self.peers.insert(other.node, peer);
            }
        }
        let slots = f64::from(own.slots);
        let is_imbalanced = own.runs >= slots + OVERLOAD_QUEUE_LENGTH
            && self
                .peers
                .values()
                .any(|peer| peer.improves((own.runs - 1.0) / slots));
        self.imbalanced_since = is_imbalanced.then_some(self.imbalanced_since.unwrap_or(now));
        self.peers.len()
    }

    /// Whether this node has been overloaded beside a less loaded peer for at least `duration`.
    pub fn is_imbalanced_for(&self, duration: Duration, now: Instant) -> bool {
        self.imbalanced_since
            .is_some_and(|since| now.saturating_duration_since(since) >= duration)
    }

    /// Chooses the least loaded peer for an offer. Reports lag, so a run that would be rejected also tries the peers
    /// that seem busy.
    pub fn choose(&mut self, reason: Reason, utilization: f64, now: Instant) -> Option<u64> {
        let candidates = self.peers.values_mut().filter(|peer| {
            peer.pause
                .is_none_or(|pause| pause.until <= now || pause.utilization < utilization)
                && (reason.is_queue_full() || peer.improves(utilization))
        });
        let peer = candidates.min_by(|left, right| {
            left.utilization_after_offer()
                .total_cmp(&right.utilization_after_offer())
        })?;
        peer.offered += 1.0;
        Some(peer.capacity.node)
    }

    /// Suspends offers to a peer.
    pub fn pause(&mut self, node: u64, pause: Pause) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.pause = Some(pause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn node(node: u64, slots: u32, runs: f64) -> RunCapacity {
        RunCapacity {
            node,
            slots,
            runs,
            profile: 7,
        }
    }

    #[test]
    fn burst_spreads_over_compatible_peers_by_capacity() {
        let mut balancer = Balancer::default();
        let now = Instant::now();
        let incompatible = RunCapacity {
            profile: 8,
            ..node(4, 64, 0.0)
        };
        let others = [
            node(2, 2, 0.0),
            node(3, 4, 0.0),
            incompatible,
            node(5, 0, 0.0),
        ];
        assert_eq!(balancer.update(node(1, 2, 2.0), &others, now), 2);
        let mut chosen = [(); 6].map(|()| balancer.choose(Reason::Cold, 1.0, now).unwrap());
        chosen.sort_unstable();
        assert_eq!(chosen, [2, 2, 3, 3, 3, 3]);
    }

    #[test]
    fn only_a_full_queue_tries_a_busy_peer() {
        let mut balancer = Balancer::default();
        let now = Instant::now();
        balancer.update(node(1, 2, 6.0), &[node(2, 2, 5.0)], now);
        let full = Reason::QueueFull { is_warm: true };
        assert_eq!(balancer.choose(Reason::Cold, 3.0, now), None);
        assert_eq!(balancer.choose(full, 3.0, now), Some(2));
        let pause = Pause {
            until: now + SECOND,
            utilization: 3.0,
        };
        balancer.pause(2, pause);
        assert_eq!(balancer.choose(full, 4.0, now), Some(2));
        assert_eq!(balancer.choose(full, 3.0, now), None);
        assert_eq!(balancer.choose(full, 3.0, now + SECOND), Some(2));
    }

    #[test]
    fn imbalance_must_be_uninterrupted() {
        let mut balancer = Balancer::default();
        let start = Instant::now();
        let mut observe = |seconds: u32, own, other| {
            let now = start + SECOND * seconds;
            balancer.update(node(1, 2, own), &[node(2, 2, other)], now);
            balancer.is_imbalanced_for(SECOND * 5, now)
        };
        assert!(!observe(0, 6.0, 0.0));
        assert!(!observe(4, 2.0, 0.0), "no run waits");
        assert!(!observe(5, 6.0, 0.0));
        assert!(observe(10, 3.0, 1.0));
        assert!(
            !observe(11, 3.0, 2.0),
            "a move would only reverse the imbalance"
        );
    }
}
