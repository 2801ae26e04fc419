//! The latency of the link to a peer, as measured by probes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crate::majority::is_majority;

/// How long a measurement counts.
const WINDOW: Duration = Duration::from_secs(2);
/// Minimum number of measurements. On a very slow link, they span more than [`WINDOW`].
const SAMPLES_MIN: usize = 3;

/// The recent round trips to one peer.
#[derive(Default)]
pub(super) struct RoundTrips {
    /// When each probe ended and how long it took, oldest first.
    samples: VecDeque<(Instant, Duration)>,
}

impl RoundTrips {
    /// Records a probe that took `elapsed` and ended at `now`.
    pub fn record(&mut self, elapsed: Duration, now: Instant) {
        self.samples.push_back((now, elapsed));
        while self.samples.len() > SAMPLES_MIN
            && now.saturating_duration_since(self.samples[0].0) > WINDOW
        {
            self.samples.pop_front();
        }
    }

    /// The shortest recent round trip. A busy or paused process delays some probes, but a slow link delays all.
    pub fn latency(&self) -> Option<Duration> {
        let shortest = self.samples.iter().map(|(_, elapsed)| *elapsed).min();
        shortest.filter(|_| self.samples.len() >= SAMPLES_MIN)
    }
}

/// The time in which `here` hears from a majority of the voters, or `None` if too few latencies are known.
pub(super) fn majority_latency(
    here: u64,
    voters: &[BTreeSet<u64>],
    latencies: &BTreeMap<u64, Duration>,
) -> Option<Duration> {
    let suffices = |time: &Duration| {
        is_majority(voters, |voter| {
            voter == here || latencies.get(&voter).is_some_and(|latency| latency <= time)
        })
    };
    let candidates = latencies.values().copied().chain([Duration::ZERO]);
    candidates.filter(suffices).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn a_link_is_slow_only_if_all_recent_probes_are() {
        let start = Instant::now();
        let mut link = RoundTrips::default();
        link.record(ms(900), start);
        link.record(ms(900), start);
        assert_eq!(link.latency(), None);
        link.record(ms(1), start);
        for round in 1..=10 {
            link.record(ms(150), start + ms(200) * round);
            assert_eq!(link.latency(), Some(ms(1)));
        }
        link.record(ms(150), start + ms(2200));
        assert_eq!(link.latency(), Some(ms(150)));
        link.record(ms(2), start + ms(2400));
        assert_eq!(link.latency(), Some(ms(2)));
    }

    #[test]
    fn the_nearest_majority_of_each_voter_set_decides() {
        let latencies = BTreeMap::from([(2, ms(5)), (3, ms(80)), (4, ms(200))]);
        let latency = |sets: &[&[u64]]| {
            let voters: Vec<_> = sets
                .iter()
                .map(|set| set.iter().copied().collect())
                .collect();
            majority_latency(1, &voters, &latencies)
        };
        assert_eq!(latency(&[&[1]]), Some(ms(0)));
        assert_eq!(latency(&[&[1, 2, 3]]), Some(ms(5)));
        assert_eq!(latency(&[&[1, 2, 3, 4, 5]]), Some(ms(80)));
        assert_eq!(latency(&[&[1, 2, 3], &[1, 4, 5]]), Some(ms(200)));
        assert_eq!(latency(&[&[2, 3, 4]]), Some(ms(80)), "a learner");
        assert_eq!(latency(&[&[1, 5, 6]]), None);
    }
}
