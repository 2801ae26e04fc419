//! Exponential backoff with jitter, for retries and polling.
//!
//! `backon`'s jitter can double a delay beyond the maximum, and its sequence cannot show the next delay.

use std::time::Duration;

/// The largest share of a delay that jitter removes.
const JITTER_SHARE_MAX: f64 = 0.25;

/// A sequence of delays that doubles up to a maximum.
///
/// Jitter shortens each delay by up to a quarter, so that callers that failed together do not retry together. It never
/// lengthens one, so the maximum is a true bound.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    retries: u32,
}

impl Backoff {
    /// Creates a sequence that starts at `first` and never exceeds `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            retries: 0,
        }
    }

    /// Positions the sequence after `retries` delays, for callers that store the count themselves.
    #[must_use]
    pub const fn after(mut self, retries: u32) -> Self {
        self.retries = retries;
        self
    }

    /// Returns the next delay without jitter, and does not advance.
    pub fn nominal_delay(&self) -> Duration {
        let factor = 2_u32.saturating_pow(self.retries);
        self.first.saturating_mul(factor).min(self.max)
    }

    /// Returns the next delay with jitter, and advances.
    pub fn next_delay(&mut self) -> Duration {
        let nominal = self.nominal_delay();
        self.retries = self.retries.saturating_add(1);
        // A retry without jitter is better than none.
        let random = f64::from(getrandom::u32().unwrap_or_default()) / f64::from(u32::MAX);
        nominal.saturating_sub(nominal.mul_f64(random * JITTER_SHARE_MAX))
    }

    /// Sleeps for the next delay.
    pub async fn sleep(&mut self) {
        tokio::time::sleep(self.next_delay()).await;
    }

    /// Returns to the first delay, typically after a success.
    pub fn reset(&mut self) {
        self.retries = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use tokio::time::Instant;

    use super::*;

    fn backoff() -> Backoff {
        Backoff::new(Duration::from_secs(4), Duration::from_secs(20))
    }

    async fn assert_sleeps(backoff: &mut Backoff, nominal_ms: u128) {
        let started = Instant::now();
        backoff.sleep().await;
        let slept_ms = started.elapsed().as_millis();
        // Tokio rounds a deadline up to the next millisecond.
        let expected_ms = nominal_ms * 3 / 4..=nominal_ms + 1;
        assert!(
            expected_ms.contains(&slept_ms),
            "{slept_ms} is not in {expected_ms:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn sleeps_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = backoff();
        for _ in 0..100 {
            for nominal_ms in [4000, 8000, 16_000, 20_000, 20_000] {
                assert_sleeps(&mut backoff, nominal_ms).await;
            }
            backoff.reset();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cancelled_sleep_counts_as_a_retry() {
        let mut backoff = backoff();
        let slept = tokio::time::timeout(Duration::from_secs(1), backoff.sleep()).await;
        assert!(slept.is_err());
        assert_sleeps(&mut backoff, 8000).await;
    }

    #[test]
    fn delays_still_vary_at_the_maximum() {
        let mut backoff = backoff().after(10);
        let delays: BTreeSet<_> = (0..100).map(|_| backoff.next_delay()).collect();
        assert!(delays.len() > 50, "{delays:?}");
    }

    #[test]
    fn extreme_values_saturate() {
        for max in [Duration::ZERO, Duration::from_secs(1), Duration::MAX] {
            let mut backoff = Backoff::new(Duration::MAX, max).after(u32::MAX);
            assert!(backoff.next_delay() <= max);
            assert_eq!(backoff.nominal_delay(), max);
        }
    }
}
