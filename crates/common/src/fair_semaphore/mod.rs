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
    /// The capacity and its reserve.
    total: usize,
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
    /// The waiting requests by ticket, each with its number of permits.
    queue: BTreeMap<u64, (usize, oneshot::Sender<()>)>,
}

impl FairSemaphore {
    /// Creates a semaphore of which one owner can hold `capacity` permits.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Ledger {
            capacity,
            total: Self::with_reserve(capacity),
            ..Ledger::default()
        })))
    }

    /// Changes the capacity, and gives it a reserve of at least `reserve_min`. Permits that are held stay valid.
    pub fn resize(&self, capacity: usize, reserve_min: usize) {
        let mut ledger = self.ledger();
        ledger.capacity = capacity;
        ledger.total = Self::with_reserve(capacity).max(capacity + reserve_min);
        ledger.grant_waiting();
    }

    /// The most permits that all owners together can hold: `capacity` and its reserve.
    pub fn with_reserve(capacity: usize) -> usize {
        capacity.saturating_add((capacity / CAPACITY_PER_RESERVED).max(RESERVE_MIN))
    }

    /// Whether an owner who holds `own` of the `held` permits may take `count` more. For tables that count their own
    /// entries.
    pub fn admits(capacity: usize, held: usize, own: usize, count: usize) -> bool {
        fits_share(capacity, Self::with_reserve(capacity), held, own, count)
    }

    /// The most permits that one owner can hold.
    pub fn capacity(&self) -> usize {
        self.ledger().capacity
    }

    /// The number of permits that all owners hold.
    pub fn held(&self) -> usize {
        self.ledger().held
    }

    /// Whether `owner` holds permits for which a request waits: one of their own, or of an owner who holds no more.
    pub fn is_awaited(&self, owner: &Owner) -> bool {
        let ledger = self.ledger();
        let own = ledger.held_by(&owner.account());
        own > 0 && ledger.has_waiter_within(own)
    }

    /// Takes a permit, unless the owner has used up their share.
    pub fn try_acquire(&self, owner: &Owner) -> Option<FairPermit> {
        self.try_acquire_many(owner, 1)
    }

    /// Takes `count` permits, unless they exceed the owner's share.
    pub fn try_acquire_many(&self, owner: &Owner, count: usize) -> Option<FairPermit> {
        let owner = &owner.account();
        let mut ledger = self.ledger();
        let is_taken = count <= ledger.capacity && ledger.take(owner, count);
        is_taken.then(|| self.permit(owner, count, None))
    }

    /// Like [`Self::try_acquire_many`], but a `count` above the capacity is granted whenever the capacity would be.
    pub fn try_acquire_oversized(&self, owner: &Owner, count: usize) -> Option<FairPermit> {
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
        self.acquire_many(owner, 1).await
    }

    /// Like [`Self::acquire`], for `count` permits at once. A `count` above the capacity waits for the whole capacity.
    pub async fn acquire_many(&self, owner: &Owner, count: usize) -> FairPermit {
        let owner = &owner.account();
        let (ticket, granted) = {
            let mut ledger = self.ledger();
            if ledger.take(owner, count) {
                return self.permit(owner, count, None);
            }
            ledger.enqueue(owner, count)
        };
        // Created before the wait, so that a cancellation either leaves the queue or returns the granted permit.
        let permit = self.permit(owner, count, Some(ticket));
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

/// Whether an owner who holds `own` of the `held` permits may take `count` more.
fn fits_share(capacity: usize, total: usize, held: usize, own: usize, count: usize) -> bool {
    let free = total.saturating_sub(held);
    if count > free.min(capacity) {
        return false;
    }
    // An owner's share of what the others leave is `capacity / total`.
    let share = (own + free) as u128 * capacity as u128 / total as u128;
    own == 0 || (own + count) as u128 <= share
}

impl FairPermit {
    /// The number of permits.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Releases the permits that exceed `count`.
    pub fn shrink_to(&mut self, count: usize) {
        let excess = self.count.saturating_sub(count);
        self.count -= excess;
        let mut ledger = self.semaphore.ledger();
        ledger.update(&self.owner, |account| account.held -= excess);
        ledger.grant_waiting();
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
    fn held_by(&self, owner: &Owner) -> usize {
        self.accounts.get(owner).map_or(0, |account| account.held)
    }

    /// Whether an owner who holds at most `own` permits waits.
    fn has_waiter_within(&self, own: usize) -> bool {
        let first = self.waiting.first_key_value();
        first.is_some_and(|(&(held, _), _)| held <= own)
    }

    fn admits(&self, own: usize, count: usize) -> bool {
        let count = count.min(self.capacity.max(1));
        fits_share(self.capacity, self.total, self.held, own, count)
    }

    /// Overtakes only owners who hold more, so that a stream of small requests cannot starve a large one.
    fn take(&mut self, owner: &Owner, count: usize) -> bool {
        let own = self.held_by(owner);
        let is_admitted = !self.has_waiter_within(own) && self.admits(own, count);
        if is_admitted {
            self.update(owner, |account| account.held += count);
        }
        is_admitted
    }

    fn enqueue(&mut self, owner: &Owner, count: usize) -> (u64, oneshot::Receiver<()>) {
        let (grant, granted) = oneshot::channel();
        let ticket = self.clock;
        self.update(owner, |account| {
            account.queue.insert(ticket, (count, grant));
        });
        (ticket, granted)
    }

    /// While the owner who holds the fewest is not admitted, the others wait too.
    fn grant_waiting(&mut self) {
        while let Some((&(own, _), owner)) = self.waiting.first_key_value()
            && let Some((_, &(count, _))) = self.accounts[owner].queue.first_key_value()
            && self.admits(own, count)
        {
            let owner = owner.clone();
            self.update(&owner, |account| {
                let (_, (_, grant)) = account.queue.pop_first().expect("a ranked owner waits");
                account.held += count;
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
