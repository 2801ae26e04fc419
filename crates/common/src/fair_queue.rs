//! A fair semaphore for requests whose callers wait, which refuses those that would wait too long.

use std::time::Duration;

use base::overload::{Backlog, Entry, Queue, Stage, count_refusal};

use crate::caller::Owner;
use crate::fair_semaphore::{FairPermit, FairSemaphore};

/// Serves a fixed number of requests at once.
#[derive(Debug)]
pub struct FairQueue {
    queue: Queue,
    permits: FairSemaphore,
    backlog: Backlog,
}

/// Lets a request be served until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct QueuePermit {
    _permit: FairPermit,
    _entry: Entry,
}

impl FairQueue {
    /// Creates a queue whose refusals are counted under `queue`.
    pub fn new(queue: Queue, capacity: usize) -> Self {
        Self {
            queue,
            permits: FairSemaphore::new(capacity),
            backlog: Backlog::new(queue, capacity as u64, capacity as u64),
        }
    }

    /// Waits for a permit. Returns `None` if the queue is overloaded, or after `timeout`.
    pub async fn enter(&self, owner: &Owner, timeout: Duration) -> Option<QueuePermit> {
        let mut entry = self.backlog.admit(owner.account().record(), 1, 0).ok()?;
        let Some(permit) = self.permits.acquire_within(owner, timeout).await else {
            count_refusal(self.queue);
            return None;
        };
        entry.check_overdue().ok()?;
        entry.enter(Stage::Served);
        Some(QueuePermit {
            _permit: permit,
            _entry: entry,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn flood_is_refused_at_once_and_spares_other_owners() {
        let queue = Arc::new(FairQueue::new(Queue::Files, 2));
        let mut requests = JoinSet::new();
        for index in 0..2000 {
            let is_modest = index % 100 == 0;
            let owner = Owner::of_record(if is_modest { "modest" } else { "greedy" });
            let queue = Arc::clone(&queue);
            requests.spawn(async move {
                let start = Instant::now();
                let permit = queue.enter(&owner, Duration::from_secs(30)).await;
                let outcome = (permit.is_some(), start.elapsed());
                assert!(permit.is_some() || !is_modest);
                sleep(Duration::from_millis(100)).await;
                outcome
            });
            sleep(Duration::from_millis(5)).await;
        }
        let outcomes: Vec<(bool, Duration)> = requests.join_all().await;
        let longest = outcomes.iter().map(|(_, waited)| *waited).max();
        assert!(longest < Some(Duration::from_secs(12)), "{longest:?}");
        // Only what was admitted before the overload was recognized can be refused late.
        let refused = outcomes.iter().filter(|(is_served, _)| !is_served);
        let late = refused.clone().filter(|(_, waited)| !waited.is_zero());
        assert!(late.count() < refused.count() / 20);
    }
}
