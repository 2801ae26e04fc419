//! Measures how fast a queue moves while it is crowded.

use std::time::Duration;

use tokio::time::Instant;

/// The measured time from which the rate is used. Until then, a burst looks like any overload.
const MEASURED_MIN: Duration = Duration::from_secs(1);
/// At this much measured time, the measurements so far lose half of their weight.
const MEASURED_MAX: Duration = Duration::from_secs(4);
/// A longer gap between completions is a stall, which says nothing about the rate after it.
const GAP_MAX: Duration = Duration::from_millis(500);

/// The completions of one crowded period. Those of earlier periods may have been of other work.
#[derive(Debug)]
pub(super) struct DrainRate {
    completed_weight: f64,
    measured: Duration,
    last_completion: Instant,
}

impl DrainRate {
    /// Starts a measurement. Requests that are served together also finish together, so half of `served_max` counts
    /// as completed from the start.
    pub fn new(served_max: u64, now: Instant) -> Self {
        Self {
            completed_weight: served_max as f64 / 2.0,
            measured: Duration::ZERO,
            last_completion: now,
        }
    }

    pub fn complete(&mut self, weight: u64, now: Instant) {
        self.measured += (now - self.last_completion).min(GAP_MAX);
        self.last_completion = now;
        self.completed_weight += weight as f64;
        if self.measured >= MEASURED_MAX {
            self.measured /= 2;
            self.completed_weight /= 2.0;
        }
    }

    /// The expected time until `weight` has drained. A stall is expected to last as long again as it has.
    pub fn time_for(&self, weight: u64, now: Instant) -> Duration {
        let stalled = now - self.last_completion;
        if self.measured < MEASURED_MIN {
            return stalled;
        }
        stalled.max(self.measured.mul_f64(weight as f64 / self.completed_weight))
    }
}
