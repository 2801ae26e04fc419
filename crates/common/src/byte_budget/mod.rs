//! The one budget for requests and replies in flight. `DESIGN.md` explains the rules.
//!
//! * `hold`: bytes that have been taken from the budget.
//! * `debts`: replies that did not fit.
//! * `pace`: decides when a client is too slow to keep its bytes.

mod debts;
mod hold;
mod pace;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::overload::{Backlog, Queue, Stage, count_refusal};
use tokio::time::timeout;

use self::debts::Debts;
pub use self::hold::{Hold, HoldRef};
pub use self::pace::{Pace, Stalled};
use crate::caller::Owner;
use crate::error_code::{CallerError, ErrorCode};
use crate::fair_semaphore::{FairPermit, FairSemaphore};
use crate::hint::Hint;

/// Up to this size, a message is not counted. It is no larger than the buffer that its connection has anyway.
pub const FREE_BYTES_MAX: usize = 8 << 10;
/// Up to this size, a message never waits behind a larger one.
pub const SMALL_BYTES_MAX: usize = 256 << 10;
/// The part of the budget that only small messages use, for one owner.
const SMALL_CAPACITY_BYTES: usize = 4 << 20;
/// The smallest capacity. A request of the default maximum size fits beside a few long runs.
const CAPACITY_BYTES_MIN: usize = 32 << 20;
/// The smallest reserve for other owners: one request of the default maximum size.
const RESERVE_BYTES_MIN: usize = 24 << 20;
/// The longest wait for room.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Divides the bytes of a node's requests and replies among owners. Clones share the budget.
#[derive(Clone, Debug)]
pub struct ByteBudget(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    small: Lane,
    large: Lane,
    debts: Debts,
    refusals: AtomicU64,
    stalls: AtomicU64,
}

#[derive(Debug)]
struct Lane {
    bytes: FairSemaphore,
    /// The requests that wait for room.
    backlog: Backlog,
}

/// The state of a budget, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteBudgetStats {
    /// What one owner can hold.
    pub capacity_bytes: usize,
    /// What all owners hold, including replies that did not fit.
    pub held_bytes: usize,
    /// The requests that have been refused since the start.
    pub refusals: u64,
    /// The transfers that have been ended because their client was too slow.
    pub stalls: u64,
}

/// The owner's share of the budget is in use. Nothing has been done for the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node is overloaded: your requests and replies in flight have used up their share of its {capacity_mb} MiB"
)]
pub struct OverBudget {
    /// What one owner can hold, in MiB.
    pub capacity_mb: usize,
    /// Estimated time until there is room.
    pub retry_after_ms: u64,
}

impl CallerError for OverBudget {
    fn code(&self) -> ErrorCode {
        ErrorCode::QueueFull
    }

    fn hint(&self) -> Option<Hint> {
        Some(
            "nothing ran: retry later, send fewer large requests at once, and read each reply"
                .into(),
        )
    }

    fn retry_after_ms(&self) -> Option<u64> {
        Some(self.retry_after_ms)
    }
}

impl Default for ByteBudget {
    /// The smallest budget.
    fn default() -> Self {
        let lane = |capacity_bytes| Lane {
            bytes: FairSemaphore::new(capacity_bytes),
            backlog: Backlog::new(Queue::Requests, 0, weight_of(capacity_bytes)),
        };
        let budget = Self(Arc::new(Shared {
            small: lane(SMALL_CAPACITY_BYTES),
            large: lane(CAPACITY_BYTES_MIN),
            debts: Debts::default(),
            refusals: AtomicU64::new(0),
            stalls: AtomicU64::new(0),
        }));
        budget.resize(CAPACITY_BYTES_MIN);
        budget
    }
}

impl ByteBudget {
    /// Sets what one owner can hold, but never so little that a request of the maximum size fails. Existing holds stay.
    pub fn resize(&self, capacity_bytes: usize) {
        let capacity_bytes = capacity_bytes.max(CAPACITY_BYTES_MIN);
        let large = &self.0.large.bytes;
        large.resize(capacity_bytes, RESERVE_BYTES_MIN);
        self.0.debts.set_limit(capacity_bytes);
    }

    /// Takes `bytes` that are about to be allocated, and waits a few seconds for them if necessary. More than the
    /// capacity is granted to an owner who holds nothing else.
    ///
    /// # Errors
    /// The wait was too long, or is expected to be.
    pub async fn hold(&self, owner: &Owner, bytes: usize) -> Result<Hold, OverBudget> {
        if bytes <= FREE_BYTES_MAX {
            return Ok(Hold::default());
        }
        match self.take(owner, bytes) {
            Some(permit) => Ok(Hold::of_permit(permit)),
            None => Box::pin(self.wait(owner, bytes)).await,
        }
    }

    /// Like [`Self::hold`], for a request from another node. It may use the owner's second share.
    ///
    /// # Errors
    /// The wait was too long, or is expected to be.
    pub async fn hold_forwarded(&self, owner: &Owner, bytes: usize) -> Result<Hold, OverBudget> {
        match self.hold_if_free(owner, bytes) {
            Some(hold) => Ok(hold),
            None => self.hold(&second_share(owner), bytes).await,
        }
    }

    /// Like [`Self::try_hold`], for a run that the node starts itself. It may use the owner's second share.
    ///
    /// # Errors
    /// The bytes fit into neither share.
    pub fn try_hold_for_run(&self, owner: &Owner, bytes: usize) -> Result<Hold, OverBudget> {
        match self.hold_if_free(owner, bytes) {
            Some(hold) => Ok(hold),
            None => self.try_hold(&second_share(owner), bytes),
        }
    }

    /// Like [`Self::hold`], without waiting.
    ///
    /// # Errors
    /// The bytes do not fit into the owner's share, or other requests wait for it.
    pub fn try_hold(&self, owner: &Owner, bytes: usize) -> Result<Hold, OverBudget> {
        self.hold_if_free(owner, bytes)
            .ok_or_else(|| self.refuse(Duration::ZERO))
    }

    /// Like [`Self::try_hold`], for a caller who has an alternative to refusing the request.
    pub fn hold_if_free(&self, owner: &Owner, bytes: usize) -> Option<Hold> {
        if bytes <= FREE_BYTES_MAX {
            return Some(Hold::default());
        }
        self.take(owner, bytes).map(Hold::of_permit)
    }

    /// Counts `bytes` that exist already and must be delivered, such as the reply of a run. What does not fit becomes
    /// the owner's debt, which [`Self::admit`] bounds.
    pub fn charge(&self, owner: &Owner, bytes: usize) -> Hold {
        if bytes <= FREE_BYTES_MAX {
            return Hold::default();
        }
        // Never from the small lane, which unread replies would otherwise close to new requests.
        match self.0.large.bytes.try_acquire_many(owner, bytes) {
            Some(permit) => Hold::of_permit(permit),
            None => Hold::of_debt(self.0.debts.add(owner.account(), bytes)),
        }
    }

    /// Holds back a new request of any size while too many of its owner's replies are unread. Otherwise it costs one
    /// atomic read.
    ///
    /// # Errors
    /// The replies were not read within a few seconds.
    pub async fn admit(&self, owner: &Owner) -> Result<(), OverBudget> {
        if !self.is_overdrawn(owner) {
            return Ok(());
        }
        let owner = owner.account();
        let repaid = Box::pin(timeout(WAIT_MAX, self.0.debts.repaid(&owner)));
        repaid.await.map_err(|_| self.refuse(WAIT_MAX))
    }

    /// Whether [`Self::admit`] would wait.
    pub fn is_overdrawn(&self, owner: &Owner) -> bool {
        self.0.debts.is_overdrawn(owner)
    }

    /// Whether the owner's bytes keep a request waiting: one of their own, or of an owner who holds no more.
    pub fn is_contended(&self, owner: &Owner) -> bool {
        let Shared { small, large, .. } = &*self.0;
        self.is_overdrawn(owner) || large.bytes.is_awaited(owner) || small.bytes.is_awaited(owner)
    }

    /// Takes a reading.
    pub fn stats(&self) -> ByteBudgetStats {
        let shared = &*self.0;
        ByteBudgetStats {
            capacity_bytes: shared.large.bytes.capacity(),
            held_bytes: shared.small.bytes.held()
                + shared.large.bytes.held()
                + shared.debts.total(),
            refusals: shared.refusals.load(Ordering::Relaxed),
            stalls: shared.stalls.load(Ordering::Relaxed),
        }
    }

    fn take(&self, owner: &Owner, bytes: usize) -> Option<FairPermit> {
        let Shared { small, large, .. } = &*self.0;
        let of_small =
            (bytes <= SMALL_BYTES_MAX).then(|| small.bytes.try_acquire_many(owner, bytes));
        of_small
            .flatten()
            .or_else(|| large.bytes.try_acquire_oversized(owner, bytes))
    }

    async fn wait(&self, owner: &Owner, bytes: usize) -> Result<Hold, OverBudget> {
        let lane = match bytes <= SMALL_BYTES_MAX {
            true => &self.0.small,
            false => &self.0.large,
        };
        let admitted = lane
            .backlog
            .admit(owner.account().record(), weight_of(bytes), 0);
        let mut entry = admitted.map_err(|refusal| self.over_budget(refusal.retry_after_ms()))?;
        let granted = timeout(WAIT_MAX, lane.bytes.acquire_many(owner, bytes)).await;
        let permit = granted.map_err(|_| self.refuse(WAIT_MAX))?;
        entry.enter(Stage::Served);
        Ok(Hold::of_permit(permit))
    }

    fn refuse(&self, expected_wait: Duration) -> OverBudget {
        count_refusal(Queue::Requests);
        // By half of the wait, the queue is short enough to be joined.
        let retry_after = (expected_wait / 2).clamp(Duration::from_secs(1), WAIT_MAX / 2);
        self.over_budget(retry_after.as_millis() as u64)
    }

    fn over_budget(&self, retry_after_ms: u64) -> OverBudget {
        self.0.refusals.fetch_add(1, Ordering::Relaxed);
        OverBudget {
            capacity_mb: self.0.large.bytes.capacity() >> 20,
            retry_after_ms,
        }
    }
}

/// The account for work that the owner's requests may be waiting for while they hold the whole share: a task's run, or
/// a request from a node that is in turn serving theirs. No real owner has such a name.
fn second_share(owner: &Owner) -> Owner {
    Owner::of_record(&format!("\0{}", owner.account().record()))
}

/// A message's weight in a backlog: one for each begun MiB.
fn weight_of(bytes: usize) -> u64 {
    bytes.div_ceil(1 << 20) as u64
}

#[cfg(test)]
mod tests;
