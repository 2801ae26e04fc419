//! Estimates how long an owner's waiting requests need, so that a hopeless one is refused at once.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::caller::Owner;

/// A request that is expected to wait longer is refused.
const EXPECTED_WAIT_MAX: Duration = Duration::from_secs(4);
/// The rate of service is measured over about this time.
const WINDOW: Duration = Duration::from_secs(4);

/// The backlogs of the owners who have waiting requests.
#[derive(Debug, Default)]
pub(super) struct Backlogs(Mutex<HashMap<Owner, Backlog>>);

#[derive(Debug)]
struct Backlog {
    waiting_bytes: usize,
    /// What has been granted to waiting requests since `since`.
    served_bytes: usize,
    since: Instant,
}

/// A waiting request's part of a backlog, which it leaves on drop.
pub(super) struct Place<'a> {
    backlogs: &'a Backlogs,
    owner: Owner,
    bytes: usize,
    is_served: bool,
}

impl Backlogs {
    /// Adds a request, or returns its expected wait if that is too long.
    pub fn join(
        &self,
        owner: Owner,
        bytes: usize,
        capacity_bytes: usize,
        now: Instant,
    ) -> Result<Place<'_>, Duration> {
        let mut backlogs = self.lock();
        let backlog = backlogs.entry(owner.clone()).or_insert(Backlog {
            waiting_bytes: 0,
            served_bytes: 0,
            since: now,
        });
        let expected = backlog.expected_wait(capacity_bytes, now);
        if expected > EXPECTED_WAIT_MAX {
            return Err(expected);
        }
        backlog.waiting_bytes += bytes;
        Ok(Place {
            backlogs: self,
            owner,
            bytes,
            is_served: false,
        })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Owner, Backlog>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Backlog {
    /// A new backlog has no rate yet. It is assumed to be about to free its capacity, which gets less hopeful with time.
    fn expected_wait(&mut self, capacity_bytes: usize, now: Instant) -> Duration {
        let mut elapsed = now.saturating_duration_since(self.since);
        if elapsed > WINDOW {
            self.served_bytes =
                (self.served_bytes as f64 * WINDOW.div_duration_f64(elapsed)) as usize;
            self.since = now - WINDOW;
            elapsed = WINDOW;
        }
        elapsed.mul_f64(self.waiting_bytes as f64 / self.served_bytes.max(capacity_bytes) as f64)
    }
}

impl Place<'_> {
    /// Leaves the backlog, and counts towards its rate.
    pub fn served(mut self) {
        self.is_served = true;
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut backlogs = self.backlogs.lock();
        let backlog = backlogs.get_mut(&self.owner).expect("a place is recorded");
        backlog.waiting_bytes -= self.bytes;
        if self.is_served {
            backlog.served_bytes += self.bytes;
        }
        if backlog.waiting_bytes == 0 {
            backlogs.remove(&self.owner);
        }
    }
}
