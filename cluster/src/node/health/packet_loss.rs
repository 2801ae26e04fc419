//! The two signs of a leader whose links lose packets: probes that are delayed again and again, and entries that wait
//! long for their commit.
//!
//! Such a link has a short round trip at times, so it looks neither slow nor broken.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The least that a lost packet adds to a round trip: Linux's minimum retransmission timeout.
const RETRANSMISSION_DELAY: Duration = Duration::from_millis(200);
/// A commit has stalled if it takes this much longer than a round trip: more than two retransmissions in a row. Unlike
/// the other limits, this one does not grow with the election timeouts, because clients feel it all the same.
pub(super) const COMMIT_STALL: Duration = Duration::from_millis(700);
/// The number of delayed probes that make a link lossy. A pause of either process delays only one.
const DELAYS_MIN: usize = 3;

/// The latest probes of one peer that took much longer than the link's latency.
#[derive(Default)]
pub(super) struct DelayedProbes {
    /// When each of them ended, oldest first.
    ends: VecDeque<Instant>,
}

impl DelayedProbes {
    /// Records a probe that was answered or given up after `elapsed`, of which `expected` needs no lost packet.
    pub fn record(&mut self, elapsed: Duration, expected: Duration, now: Instant) {
        if elapsed >= expected + RETRANSMISSION_DELAY {
            if self.ends.len() == DELAYS_MIN {
                self.ends.pop_front();
            }
            self.ends.push_back(now);
        }
    }

    /// Whether no probe was delayed within `window`.
    pub fn is_steady(&self, window: Duration, now: Instant) -> bool {
        self.count(window, now) == 0
    }

    /// Whether several probes were delayed within `window`.
    pub fn is_lossy(&self, window: Duration, now: Instant) -> bool {
        self.count(window, now) == DELAYS_MIN
    }

    fn count(&self, window: Duration, now: Instant) -> usize {
        let is_recent = |end: &&Instant| now.saturating_duration_since(**end) < window;
        self.ends.iter().filter(is_recent).count()
    }
}

/// Follows one uncommitted entry at a time.
#[derive(Default)]
pub(super) struct CommitDelay {
    /// The entry's index, and when it was first seen.
    pending: Option<(u64, Instant)>,
}

impl CommitDelay {
    /// Takes the ends of the log and of its committed part, and returns how long the entry has waited.
    pub fn update(&mut self, last: u64, committed: u64, now: Instant) -> Duration {
        let waiting = (self.pending).filter(|(index, _)| committed < *index && *index <= last);
        self.pending = waiting.or((committed < last).then_some((last, now)));
        waiting.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn only_repeated_recent_delays_make_a_link_lossy() {
        let start = Instant::now();
        let window = ms(7000);
        let mut probes = DelayedProbes::default();
        probes.record(ms(400), ms(300), start);
        assert!(probes.is_steady(window, start), "a slow link is steady");
        for count in 1..=4 {
            let now = start + ms(1000 * count);
            probes.record(ms(210), ms(1), now);
            assert!(!probes.is_steady(window, now));
            assert_eq!(probes.is_lossy(window, now), count >= 3);
        }
        assert!(!probes.is_lossy(window, start + ms(9000)));
        assert!(probes.is_steady(window, start + ms(11_000)));
    }

    #[test]
    fn a_busy_log_is_not_a_delayed_one() {
        let start = Instant::now();
        let mut delay = CommitDelay::default();
        assert_eq!(delay.update(10, 9, start), ms(0));
        assert_eq!(delay.update(20, 15, start + ms(200)), ms(0));
        assert_eq!(delay.update(30, 19, start + ms(1200)), ms(1000));
        assert_eq!(delay.update(19, 19, start + ms(1400)), ms(0));
    }
}
