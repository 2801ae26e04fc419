//! Measures how long a runtime keeps a ready task waiting, because it is busy or its thread gets no CPU.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A timer is up to this late on a healthy machine.
const STALL_MIN: Duration = Duration::from_millis(20);
/// How long after its end a stall counts as recent. That is as long as a probe's round trip counts.
const RECENT: Duration = Duration::from_secs(2);
/// A runtime is starved if it was stalled for half of this time.
const STARVATION_WINDOW: Duration = Duration::from_secs(5);

/// The stalls of one runtime, which any thread can read. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct StallMeter(Arc<Mutex<Stalls>>);

#[derive(Debug, Default)]
struct Stalls {
    /// When the timer should next be served, or `None` if it has not started.
    due: Option<Instant>,
    /// The start and the end of each stall within [`STARVATION_WINDOW`], oldest first.
    ended: VecDeque<(Instant, Instant)>,
}

impl StallMeter {
    /// Measures the runtime that polls this future, and never returns. A stall can look up to `period` too short.
    pub async fn run(self, period: Duration) {
        loop {
            let due = self.stalls().tick(Instant::now(), period);
            tokio::time::sleep_until(due.into()).await;
        }
    }

    /// The longest recent stall, including one that has not ended. Zero on a healthy runtime.
    pub fn longest(&self, now: Instant) -> Duration {
        let stalls = self.stalls();
        let recent = (stalls.all(now)).filter(|(_, end)| now.duration_since(*end) < RECENT);
        let lengths = recent.map(|(start, end)| end - start);
        lengths.max().unwrap_or_default()
    }

    /// Like [`Self::longest`], but zero unless the recent stalls add up to a quarter of the time.
    pub fn longest_if_frequent(&self, now: Instant) -> Duration {
        let (total, _) = self.total_and_longest_within(RECENT, now);
        match total >= RECENT / 4 {
            true => self.longest(now),
            false => Duration::ZERO,
        }
    }

    /// Whether the runtime stalls again and again. A single stall, such as a pause of the process, does not count.
    pub fn is_starved(&self, now: Instant) -> bool {
        let (total, longest) = self.total_and_longest_within(STARVATION_WINDOW, now);
        total - longest >= STARVATION_WINDOW / 2
    }

    fn total_and_longest_within(&self, window: Duration, now: Instant) -> (Duration, Duration) {
        let (mut total, mut longest) = (Duration::ZERO, Duration::ZERO);
        for (start, end) in self.stalls().all(now) {
            let within_window = window.saturating_sub(now.duration_since(end));
            let length = within_window.min(end - start);
            total += length;
            longest = longest.max(length);
        }
        (total, longest)
    }

    fn stalls(&self) -> MutexGuard<'_, Stalls> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stalls {
    /// Records that the timer is served, and returns when it is next due.
    fn tick(&mut self, now: Instant, period: Duration) -> Instant {
        self.ended
            .retain(|(_, end)| now.duration_since(*end) < STARVATION_WINDOW);
        self.ended.extend(self.current(now));
        *self.due.insert(now + period)
    }

    fn current(&self, now: Instant) -> Option<(Instant, Instant)> {
        let due = self.due?;
        (now.duration_since(due) >= STALL_MIN).then_some((due, now))
    }

    fn all(&self, now: Instant) -> impl Iterator<Item = (Instant, Instant)> {
        self.ended.iter().copied().chain(self.current(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    /// A meter whose timer was served this late, and the time of its last tick.
    fn meter(lateness_ms: &[u64]) -> (StallMeter, Instant) {
        let (meter, mut now) = (StallMeter::default(), Instant::now());
        let mut due = meter.stalls().tick(now, ms(100));
        for late_ms in lateness_ms {
            now = due + ms(*late_ms);
            due = meter.stalls().tick(now, ms(100));
        }
        (meter, now)
    }

    #[test]
    fn a_stall_counts_while_it_lasts_and_shortly_afterwards() {
        let (healthy, now) = meter(&[1, 15, 3]);
        assert_eq!(healthy.longest(now), ms(0));
        assert_eq!(healthy.longest(now + ms(800)), ms(700));
        let (recent, now) = meter(&[400, 50, 0]);
        assert_eq!(recent.longest(now), ms(400));
        assert_eq!(recent.longest_if_frequent(now), ms(0));
        let (frequent, now) = meter(&[200, 250, 100]);
        assert_eq!(frequent.longest_if_frequent(now), ms(250));
        let (recovered, now) = meter(&[&[400][..], &[0; 20]].concat());
        assert_eq!(recovered.longest(now), ms(0));
        assert_eq!(StallMeter::default().longest(now), ms(0));
    }

    #[test]
    fn only_repeated_stalls_are_starvation() {
        let is_starved = |lateness_ms: &[u64]| {
            let (meter, now) = meter(lateness_ms);
            meter.is_starved(now)
        };
        assert!(is_starved(&[150; 30]));
        assert!(is_starved(&[2000; 3]));
        assert!(!is_starved(&[40; 60]));
        assert!(!is_starved(&[60_000, 100, 100]));
        assert!(!is_starved(&[&[500; 20][..], &[0; 25]].concat()));
    }
}
