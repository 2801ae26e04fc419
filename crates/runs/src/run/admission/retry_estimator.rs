//! Estimates the retry delay for rejected runs.

use std::time::Duration;

/// A moving average of how long run slots are held.
#[derive(Debug, Default)]
pub(super) struct RetryEstimator {
    held_ms_average: Option<f64>,
}

impl RetryEstimator {
    pub fn observe(&mut self, held: Duration) {
        let held_ms = held.as_secs_f64() * 1e3;
        self.held_ms_average = Some(match self.held_ms_average {
            None => held_ms,
            Some(average) => average + (held_ms - average) / 16.0,
        });
    }

    /// Estimated time until half of the queue has drained, if runs keep taking as long as before.
    ///
    /// Half of the queue, because all rejected callers retry at about the same time.
    pub fn retry_after_ms(&self, runs_max: usize, queue_max: usize) -> u64 {
        let held_ms = self.held_ms_average.unwrap_or(1000.0);
        let ahead = (queue_max / 2 + 1) as f64;
        let estimate = held_ms * ahead / runs_max.max(1) as f64;
        (estimate as u64).clamp(100, 60_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_follows_run_duration() {
        let mut pace = RetryEstimator::default();
        for _ in 0..100 {
            pace.observe(Duration::from_millis(10));
        }
        assert_eq!(pace.retry_after_ms(2, 200), 505);
        for _ in 0..1000 {
            pace.observe(Duration::from_secs(300));
        }
        assert_eq!(pace.retry_after_ms(2, 200), 60_000);
    }
}
