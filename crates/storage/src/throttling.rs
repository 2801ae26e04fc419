//! Waits between the attempts of a request that the server throttles.
//!
//! The SDK's own retries cover neither status 429 nor a conflict between two writes of one key, and they end too soon
//! for a server that accepts one write per key and second.

use std::time::Duration;

use common::util::backoff::Backoff;
use tokio::time::Instant;

use super::BucketError;

const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(2);
/// A longer `Retry-After` is shortened, so that it does not use up the time for retries.
const REQUESTED_DELAY_MAX: Duration = Duration::from_secs(5);
/// No attempt begins later than this after the first refusal.
const RETRY_TIME_MAX: Duration = Duration::from_secs(20);

/// The retry state of one request.
pub(super) struct ThrottleBackoff {
    backoff: Backoff,
    first_refusal: Option<Instant>,
}

impl ThrottleBackoff {
    pub fn new() -> Self {
        Self {
            backoff: Backoff::new(DELAY_MIN, DELAY_MAX),
            first_refusal: None,
        }
    }

    /// Waits and returns true if the server has throttled the request, and there is time for another attempt.
    pub async fn wait_after(&mut self, error: &BucketError) -> bool {
        let BucketError::Throttled { retry_after, .. } = error else {
            return false;
        };
        let requested = retry_after.unwrap_or_default().min(REQUESTED_DELAY_MAX);
        let delay = self.backoff.next_delay().max(requested);
        let first_refusal = *self.first_refusal.get_or_insert_with(Instant::now);
        if first_refusal.elapsed() + delay > RETRY_TIME_MAX {
            return false;
        }
        tokio::time::sleep(delay).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BucketOperation;

    fn throttled(retry_after: Option<Duration>) -> BucketError {
        BucketError::Throttled {
            bucket: "heaps".to_owned(),
            doing: BucketOperation::Writing,
            key: "key".to_owned(),
            code: "TooManyRequests".to_owned(),
            retry_after,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waits_grow_beyond_a_second_and_end() {
        let started = Instant::now();
        let mut backoff = ThrottleBackoff::new();
        let mut longest = Duration::ZERO;
        let mut attempt = started;
        while backoff.wait_after(&throttled(None)).await {
            longest = longest.max(attempt.elapsed());
            attempt = Instant::now();
        }
        assert!(longest > Duration::from_secs(1), "{longest:?}");
        assert_eq!(started.elapsed().as_secs().div_ceil(5), 4);
    }

    #[tokio::test(start_paused = true)]
    async fn follows_retry_after_within_a_bound() {
        for (requested_secs, waited_secs) in [(3, 3), (3600, 5)] {
            let started = Instant::now();
            let error = throttled(Some(Duration::from_secs(requested_secs)));
            assert!(ThrottleBackoff::new().wait_after(&error).await);
            assert_eq!(started.elapsed().as_secs(), waited_secs);
        }
    }
}
