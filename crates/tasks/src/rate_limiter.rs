//! Rate limit for task creation.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use common::caller::Owner;

/// A token bucket that holds one second's worth of tokens, which is the maximum burst. When it is empty, an owner who
/// has used less than an equal share may borrow from the next second.
pub(super) struct TaskRateLimiter {
    per_second: f64,
    bucket: Mutex<Bucket>,
}

struct Bucket {
    tokens: f64,
    refilled: Option<Instant>,
    /// The tokens that each owner has taken recently. A refill reduces these counts by equal parts.
    used: HashMap<Owner, f64>,
}

impl TaskRateLimiter {
    pub fn new(per_second_max: u64) -> Self {
        let per_second = per_second_max as f64;
        Self {
            per_second,
            bucket: Mutex::new(Bucket {
                tokens: per_second,
                refilled: None,
                used: HashMap::new(),
            }),
        }
    }

    /// Takes a token. Returns false if none is available to `owner`.
    pub fn take(&self, owner: &Owner, now: Instant) -> bool {
        let mut bucket = self.bucket.lock().unwrap_or_else(PoisonError::into_inner);
        bucket.refill(self.per_second, now);
        let used = *bucket.used.entry(owner.clone()).or_default() + 1.0;
        let share = (self.per_second / bucket.used.len() as f64).max(1.0);
        let debt_max = if bucket.used.len() > 1 && used <= share {
            self.per_second
        } else {
            0.0
        };
        if bucket.tokens + debt_max < 1.0 {
            return false;
        }
        bucket.tokens -= 1.0;
        bucket.used.insert(owner.clone(), used);
        true
    }
}

impl Bucket {
    fn refill(&mut self, per_second: f64, now: Instant) {
        let previous = self.refilled.replace(now).unwrap_or(now);
        let added = now.saturating_duration_since(previous).as_secs_f64() * per_second;
        self.tokens = (self.tokens + added).min(per_second);
        let part = added / self.used.len().max(1) as f64;
        self.used.retain(|_, used| {
            *used = used.min(per_second) - part;
            *used > 0.0
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_flood_gets_only_what_other_owners_leave() {
        let pace = TaskRateLimiter::new(100);
        let [greedy, modest] = ["greedy", "modest"].map(Owner::of_record);
        let start = Instant::now();
        let mut flood = 0;
        for time_ms in 0..10_000 {
            let now = start + Duration::from_millis(time_ms);
            flood += u32::from(pace.take(&greedy, now));
            assert!(time_ms % 50 != 0 || pace.take(&modest, now));
        }
        assert!((890..=910).contains(&flood), "{flood}");
    }

    #[test]
    fn limits_rate_and_burst() {
        let pace = TaskRateLimiter::new(10);
        let owner = Owner::default();
        let start = Instant::now();
        assert_eq!((0..20).filter(|_| pace.take(&owner, start)).count(), 10);
        let later = start + Duration::from_millis(350);
        assert_eq!((0..20).filter(|_| pace.take(&owner, later)).count(), 3);
        let much_later = later + Duration::from_secs(100);
        assert_eq!(
            (0..20).filter(|_| pace.take(&owner, much_later)).count(),
            10
        );
    }
}
