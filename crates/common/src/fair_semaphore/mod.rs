//! A semaphore that one owner cannot exhaust. `DESIGN.md` lists the resources that owners share.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::caller::Owner;

/// The reserve is the capacity divided by this value.
const CAPACITY_PER_RESERVED: usize = 4;
/// The smallest reserve, with which two busy owners still leave a permit to a third.
const RESERVE_MIN: usize = 2;

/// Divides permits among owners. Clones share the permits.
///
/// A lone owner gets the whole capacity. A reserve beyond it serves the others, and only an owner who holds nothing
/// gets the last permit. A freed permit goes to the waiting owner who holds the fewest.
#[derive(Clone, Debug)]
pub struct FairSemaphore(Arc<Mutex<Ledger>>);

/// Permits of a [`FairSemaphore`], which are released on drop.
#[derive(Debug)]
#[must_use]
pub struct FairPermit {
    semaphore: FairSemaphore,
    owner: Owner,
    count: usize,
    /// Identifies the request in its owner's queue, if it had to wait.
    ticket: Option<u64>,
}

#[derive(Debug, Default)]
struct Ledger {
    capacity: usize,
    held: usize,
    accounts: HashMap<Owner, Account>,
    /// The owners who wait, by [`Account::rank`].
    waiting: BTreeMap<(usize, u64), Owner>,
    /// A logical clock for tickets and ranks.
    clock: u64,
}

/// One owner's permits and waiting requests. Removed when it has neither.
#[derive(Debug, Default)]
struct Account {
    held: usize,
    /// When the owner arrived, or last took or released a permit.
    since: u64,
    queue: BTreeMap<u64, oneshot::Sender<()>>,
}

impl FairSemaphore {
    /// Creates a semaphore of which one owner can hold `capacity` permits.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Ledger {
            capacity,
            ..Ledger::default()
        })))
    }

    /// The most permits that all owners together can hold: `capacity` and its reserve.
    pub fn with_reserve(capacity: usize) -> usize {
        capacity.saturating_add((capacity / CAPACITY_PER_RESERVED).max(RESERVE_MIN))
    }

    /// Whether an owner who holds `own` of the `held` permits may take `count` more. For tables that count their own
    /// entries.
    pub fn admits(capacity: usize, held: usize, own: usize, count: usize) -> bool {
        let total = Self::with_reserve(capacity);
        let free = total.saturating_sub(held);
        if count > free.min(capacity) {
            return false;
        }
        // An owner's share of what the others leave is `capacity / total`.
        let share = (own + free) as u128 * capacity as u128 / total as u128;
        own == 0 || (own + count) as u128 <= share
    }

    /// The most permits that one owner can hold.
    pub fn capacity(&self) -> usize {
        self.ledger().capacity
    }

    /// The number of permits that all owners hold.
    pub fn held(&self) -> usize {
        self.ledger().held
    }

    /// Takes a permit, unless the owner has used up their share.
    pub fn try_acquire(&self, owner: &Owner) -> Option<FairPermit> {
        self.try_acquire_many(owner, 1)
    }

    /// Takes `count` permits, unless they exceed the owner's share.
    pub fn try_acquire_many(&self, owner: &Owner, count: usize) -> Option<FairPermit> {
        let owner = &owner.account();
        let is_taken = self.ledger().take(owner, count);
        is_taken.then(|| self.permit(owner, count, None))
    }

    /// Waits for a permit for at most `timeout`.
    pub async fn acquire_within(&self, owner: &Owner, timeout: Duration) -> Option<FairPermit> {
        tokio::time::timeout(timeout, self.acquire(owner))
            .await
            .ok()
    }

    /// Waits for a permit, for work that has its own deadline or cancellation. Dropping the future leaves the queue.
    pub async fn acquire(&self, owner: &Owner) -> FairPermit {
        let owner = &owner.account();
        let (ticket, granted) = {
            let mut ledger = self.ledger();
            if ledger.take(owner, 1) {
                return self.permit(owner, 1, None);
            }
            ledger.enqueue(owner)
        };
        // Created before the wait, so that a cancellation either leaves the queue or returns the granted permit.
        let permit = self.permit(owner, 1, Some(ticket));
        granted.await.expect("only a grant removes a live request");
        permit
    }

    fn permit(&self, owner: &Owner, count: usize, ticket: Option<u64>) -> FairPermit {
        FairPermit {
            semaphore: self.clone(),
            owner: owner.clone(),
            count,
            ticket,
        }
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let mut ledger = self.semaphore.ledger();
        ledger.update(&self.owner, |account| {
            let queued = self.ticket.and_then(|ticket| account.queue.remove(&ticket));
            if queued.is_none() {
                account.held -= self.count;
            }
        });
        ledger.grant_waiting();
    }
}

impl Account {
    /// The owner's position among the waiting owners, or `None` if no request waits.
    fn rank(&self) -> Option<(usize, u64)> {
        (!self.queue.is_empty()).then_some((self.held, self.since))
    }
}

impl Ledger {
    /// Overtakes no waiting request, because each is granted as soon as its owner's share allows.
    fn take(&mut self, owner: &Owner, count: usize) -> bool {
        let own = self.accounts.get(owner).map_or(0, |account| account.held);
        let is_admitted = FairSemaphore::admits(self.capacity, self.held, own, count);
        if is_admitted {
            self.update(owner, |account| account.held += count);
        }
        is_admitted
    }

    fn enqueue(&mut self, owner: &Owner) -> (u64, oneshot::Receiver<()>) {
        let (grant, granted) = oneshot::channel();
        let ticket = self.clock;
        self.update(owner, |account| {
            account.queue.insert(ticket, grant);
        });
        (ticket, granted)
    }

    /// If the owner who holds the fewest is not admitted, no other owner is.
    fn grant_waiting(&mut self) {
        while let Some((&(own, _), owner)) = self.waiting.first_key_value()
            && FairSemaphore::admits(self.capacity, self.held, own, 1)
        {
            let owner = owner.clone();
            self.update(&owner, |account| {
                let (_, grant) = account.queue.pop_first().expect("a ranked owner waits");
                account.held += 1;
                // If the request has just been cancelled, its `FairPermit` is about to release the permit.
                let _ = grant.send(());
            });
        }
    }

    /// Changes an owner's account, and keeps the total and the order of the waiting owners consistent with it.
    fn update(&mut self, owner: &Owner, change: impl FnOnce(&mut Account)) {
        self.clock += 1;
        let account = self.accounts.entry(owner.clone()).or_insert(Account {
            since: self.clock,
            ..Account::default()
        });
        if let Some(rank) = account.rank() {
            self.waiting.remove(&rank);
        }
        let held_before = account.held;
        change(account);
        if account.held != held_before {
            self.held = self.held - held_before + account.held;
            account.since = self.clock;
        }
        if let Some(rank) = account.rank() {
            self.waiting.insert(rank, owner.clone());
        } else if account.held == 0 {
            self.accounts.remove(owner);
        }
    }
}

#[cfg(test)]
mod tests;
