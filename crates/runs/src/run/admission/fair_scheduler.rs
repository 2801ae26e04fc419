//! Fair allocation of run slots among owners.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use common::caller::Owner;
use supervisor::SchedulingClass;

use super::known_owners::KnownOwners;
use super::recent_owners::RecentOwners;

/// An owner counts as active for this long after submitting a run. An agent thinks for a few seconds between runs, and
/// if a busy owner took all slots in that time, the agent would have to wait for those runs to drain.
const ACTIVE_WINDOW: Duration = Duration::from_secs(30);
/// If there are other owners, one slot in this many is reserved for owners that hold few. A slot cannot be taken back,
/// and an additional one would exceed `--runs-max` and the memory behind it.
const SLOTS_PER_RESERVED: usize = 8;
/// CPUs that an owner leaves to other active owners, so that a brief run gets one immediately.
const CPUS_LEFT: usize = 1;

/// Allocates run slots. A free slot goes to the owner that holds the fewest, and on a tie to the one that has waited
/// longest. Within an owner, resuming runs go first, then new runs in arrival order.
pub(super) struct FairScheduler<W> {
    free: usize,
    /// Maximum slots per owner while other owners are active. Long runs do not count, because runs queued behind them
    /// could wait indefinitely. A run that is only waiting holds no slot.
    beside_others: usize,
    /// Number of free slots reserved for owners that hold fewer than this many.
    reserved: usize,
    lines: HashMap<Owner, OwnerQueue<W>>,
    /// Owners with waiting runs, ordered by slots held, and then by when they last released one.
    order: BTreeMap<(usize, u64), Owner>,
    queued: usize,
    recent_owners: RecentOwners,
    pub known_owners: KnownOwners,
    /// A logical clock for tickets and `since`.
    count: u64,
}

/// One owner's slots and waiting runs. Removed when it has neither.
struct OwnerQueue<W> {
    slots: usize,
    /// Number of the owner's slots that long runs hold.
    long: usize,
    /// Logical time at which the owner arrived or last released a slot.
    since: u64,
    coming_back: BTreeMap<Ticket, W>,
    queued: BTreeMap<Ticket, W>,
}

/// Identifies a waiter. Tickets sort in arrival order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

impl<W> OwnerQueue<W> {
    fn waits(&self) -> bool {
        !self.coming_back.is_empty() || !self.queued.is_empty()
    }
}

impl<W> FairScheduler<W> {
    pub fn new(slots: usize, cpus: usize) -> Self {
        Self {
            free: slots,
            beside_others: cpus.saturating_sub(CPUS_LEFT).max(1),
            reserved: slots / SLOTS_PER_RESERVED,
            lines: HashMap::new(),
            order: BTreeMap::new(),
            queued: 0,
            recent_owners: RecentOwners::default(),
            known_owners: KnownOwners::default(),
            count: 0,
        }
    }

    /// Number of free slots.
    pub fn free(&self) -> usize {
        self.free
    }

    /// Number of queued runs that have not started.
    pub fn queued(&self) -> usize {
        self.queued
    }

    /// Takes a slot immediately, if one is available to this owner.
    pub fn take(&mut self, owner: &Owner, now: Instant) -> bool {
        self.recent_owners.note(owner, now);
        self.known_owners.note(owner, now);
        let line = self.lines.get(owner);
        // Only the owner's own waiters come first. Other owners' waiters would already have the slot if they could.
        let is_free = line.is_none_or(|line| !line.waits());
        let takes = is_free && self.has_slot_for(owner, now);
        if takes {
            self.assign_slot(owner);
        }
        takes
    }

    /// Whether this owner may queue another run. An owner may use half of what the others leave of twice `queue_max`.
    /// A lone owner thus gets the whole queue, and a later owner still finds space.
    pub fn can_queue(&self, owner: &Owner, queue_max: usize) -> bool {
        self.queue_vacancies(owner, queue_max) > 0
    }

    /// An upper bound on the further runs of this owner that would be admitted now. It is exact for a lone owner.
    pub fn vacancies(&self, owner: &Owner, queue_max: usize, now: Instant) -> usize {
        let slots = if self.has_slot_for(owner, now) {
            self.available(owner, now)
        } else {
            0
        };
        slots + self.queue_vacancies(owner, queue_max)
    }

    fn queue_vacancies(&self, owner: &Owner, queue_max: usize) -> usize {
        let own = self.lines.get(owner).map_or(0, |line| line.queued.len());
        let others = self.queued - own;
        (2 * queue_max)
            .saturating_sub(others)
            .div_ceil(2)
            .saturating_sub(own)
    }

    /// Queues a waiter. `comes_back` is true for a resuming run and false for a new one.
    pub fn wait(&mut self, owner: &Owner, comes_back: bool, waiter: W) -> Ticket {
        let ticket = Ticket(self.next_count());
        self.change(owner, |line| match comes_back {
            true => line.coming_back.insert(ticket, waiter),
            false => line.queued.insert(ticket, waiter),
        });
        self.queued += usize::from(!comes_back);
        ticket
    }

    /// Removes a waiter. Does nothing if it has already been granted a slot.
    pub fn cancel_wait(&mut self, owner: &Owner, ticket: Ticket) {
        if !self.lines.contains_key(owner) {
            return;
        }
        let (_, was_queued) = self.change(owner, |line| {
            let coming_back = line.coming_back.remove(&ticket);
            (coming_back, line.queued.remove(&ticket).is_some())
        });
        self.queued -= usize::from(was_queued);
    }

    /// The scheduling class for an owner's runs. While others are active, an owner that wants more than its share is
    /// scheduled after them, and they need not wait for the end of its time slice.
    pub fn share(&self, owner: &Owner, now: Instant) -> SchedulingClass {
        let wants_more = |line: &OwnerQueue<W>| line.slots > self.beside_others || line.waits();
        let is_large = self.lines.get(owner).is_some_and(wants_more);
        match self.recent_owners.others_active(owner, now, ACTIVE_WINDOW) {
            true if is_large => SchedulingClass::Rest,
            true => SchedulingClass::Soon,
            false => SchedulingClass::Even,
        }
    }

    /// Records that one of an owner's runs is long or waits for an external service.
    pub fn mark_long(&mut self, owner: &Owner) {
        self.change(owner, |line| line.long += 1);
    }

    /// Frees a slot. `was_long` is whether its run had been marked as long.
    pub fn release(&mut self, owner: &Owner, was_long: bool) {
        self.free += 1;
        let count = self.next_count();
        self.change(owner, |line| {
            line.slots -= 1;
            line.long -= usize::from(was_long);
            line.since = count;
        });
    }

    /// Grants a slot to the next waiter that is allowed one, if any.
    pub fn next(&mut self, now: Instant) -> Option<(Owner, W)> {
        if self.free == 0 {
            return None;
        }
        let mut in_order = self.order.values();
        let owner = in_order.find(|owner| self.has_slot_for(owner, now))?;
        let owner = owner.clone();
        let (waiter, was_queued) = self.change(&owner, |line| match line.coming_back.pop_first() {
            Some((_, waiter)) => (Some(waiter), false),
            None => (line.queued.pop_first().map(|(_, waiter)| waiter), true),
        });
        let waiter = waiter.expect("every owner in `order` has a waiter");
        self.queued -= usize::from(was_queued);
        self.assign_slot(&owner);
        Some((owner, waiter))
    }

    /// The number of free slots that are not reserved for other owners.
    pub fn available(&self, owner: &Owner, now: Instant) -> usize {
        let is_shared = self.known_owners.has_others(owner, now);
        if !is_shared && !self.recent_owners.others_active(owner, now, ACTIVE_WINDOW) {
            return self.free;
        }
        let held = self.lines.get(owner).map_or(0, |line| line.slots);
        let unreserved = self.free.saturating_sub(self.reserved);
        let available = unreserved
            .max(self.reserved.saturating_sub(held))
            .min(self.free);
        if !is_shared {
            return available;
        }
        // Only an owner who holds no slot gets the last one.
        available.min(self.free.saturating_sub(1).max(usize::from(held == 0)))
    }

    fn has_slot_for(&self, owner: &Owner, now: Instant) -> bool {
        let line = self.lines.get(owner);
        let (slots, long) = line.map_or((0, 0), |line| (line.slots, line.long));
        let leaves_enough = slots - long < self.beside_others;
        self.available(owner, now) > 0
            && (leaves_enough || !self.recent_owners.others_active(owner, now, ACTIVE_WINDOW))
    }

    fn assign_slot(&mut self, owner: &Owner) {
        self.free -= 1;
        self.change(owner, |line| line.slots += 1);
    }

    fn next_count(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Applies a change to an owner's entry and updates its position in `order`.
    fn change<T>(&mut self, owner: &Owner, change: impl FnOnce(&mut OwnerQueue<W>) -> T) -> T {
        let count = self.next_count();
        // Clone the owner's name only for a new entry.
        if !self.lines.contains_key(owner) {
            let line = OwnerQueue {
                slots: 0,
                long: 0,
                since: count,
                coming_back: BTreeMap::new(),
                queued: BTreeMap::new(),
            };
            self.lines.insert(owner.clone(), line);
        }
        let line = self.lines.get_mut(owner).expect("inserted above");
        let before = line.waits().then_some((line.slots, line.since));
        let changed = change(line);
        let after = line.waits().then_some((line.slots, line.since));
        if before != after {
            let known = before.and_then(|key| self.order.remove(&key));
            if let Some(key) = after {
                let owner = known.unwrap_or_else(|| owner.clone());
                self.order.insert(key, owner);
            }
        }
        if line.slots == 0 && after.is_none() {
            self.lines.remove(owner);
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(name: &str) -> Owner {
        Owner::of_record(name)
    }

    /// Releases slots one at a time, in the order in which they were granted, and returns who receives each.
    fn grant_order(
        turns: &mut FairScheduler<u32>,
        mut held: Vec<Owner>,
        now: Instant,
    ) -> Vec<(String, u32)> {
        let mut granted = Vec::new();
        while !held.is_empty() {
            turns.release(&held.remove(0), false);
            while let Some((owner, waiter)) = turns.next(now) {
                granted.push((owner.record().to_owned(), waiter));
                held.push(owner);
            }
        }
        granted
    }

    #[test]
    fn alternates_owners_and_keeps_their_order() {
        let now = Instant::now();
        let mut turns = FairScheduler::new(1, 2);
        let (a, b, c) = (owner("a"), owner("b"), owner("c"));
        assert!(turns.take(&a, now));
        for waiter in 1..=4 {
            turns.wait(&a, false, waiter);
        }
        turns.wait(&b, false, 10);
        turns.wait(&b, false, 11);
        turns.wait(&c, false, 20);
        turns.wait(&b, true, 12);
        let granted = grant_order(&mut turns, vec![a], now);
        let granted: Vec<(&str, u32)> = granted
            .iter()
            .map(|(owner, number)| (&**owner, *number))
            .collect();
        let expected = [
            ("b", 12),
            ("c", 20),
            ("a", 1),
            ("b", 10),
            ("a", 2),
            ("b", 11),
            ("a", 3),
            ("a", 4),
        ];
        assert_eq!(granted, expected);
        assert_eq!((turns.free(), turns.queued()), (1, 0));
        assert!(turns.lines.is_empty() && turns.order.is_empty());
    }

    #[test]
    fn owner_with_fewer_slots_goes_first() {
        let now = Instant::now();
        // The fifth slot stays free for a third owner.
        let mut turns = FairScheduler::new(5, 8);
        let (a, b) = (owner("a"), owner("b"));
        for _ in 0..3 {
            assert!(turns.take(&a, now));
        }
        assert!(turns.take(&b, now));
        turns.wait(&a, false, 1);
        turns.wait(&b, false, 2);
        turns.wait(&b, false, 3);
        turns.release(&a, false);
        assert_eq!(turns.next(now).map(|(_, waiter)| waiter), Some(2));
        assert!(turns.next(now).is_none());
        turns.release(&a, false);
        // Now `a` holds one slot and `b` holds two.
        assert_eq!(turns.next(now).map(|(_, waiter)| waiter), Some(1));
    }

    /// Otherwise an owner with long runs in every slot would keep all others waiting.
    #[test]
    fn reserves_slots_for_other_active_owners() {
        let start = Instant::now();
        let mut turns: FairScheduler<u32> = FairScheduler::new(16, 32);
        // `admin` counts only while it is active.
        let (a, b) = (owner("a"), Owner::default());
        assert!(turns.take(&b, start));
        turns.release(&b, false);
        let taken = (0..).take_while(|_| turns.take(&a, start));
        assert_eq!(taken.count(), 14);
        turns.wait(&a, false, 1);
        assert!(turns.next(start).is_none());
        assert!(turns.take(&b, start), "a slot is reserved for `b`");
        turns.release(&b, false);
        let later = start + ACTIVE_WINDOW;
        assert!(
            turns.next(later).is_some(),
            "no other owner has been active recently"
        );
        assert!(turns.take(&a, later));
        assert!(!turns.take(&a, later));
    }

    #[test]
    fn reserves_slots_for_known_owners_who_are_idle() {
        let start = Instant::now();
        let later = start + 10 * ACTIVE_WINDOW;
        for (slots, expected) in [
            (1, [1, 0, 0]),
            (2, [1, 1, 0]),
            (5, [4, 1, 0]),
            (64, [56, 7, 1]),
        ] {
            let mut scheduler: FairScheduler<u32> = FairScheduler::new(slots, 100);
            assert!(scheduler.take(&owner("b"), start));
            scheduler.release(&owner("b"), false);
            let taken = ["a", "b", "c"].map(|name| {
                let available = scheduler.available(&owner(name), later);
                let count = (0..)
                    .take_while(|_| scheduler.take(&owner(name), later))
                    .count();
                assert_eq!(count, available);
                count
            });
            assert_eq!(taken, expected);
        }
    }

    #[test]
    fn busy_owner_leaves_a_cpu_and_is_deprioritized() {
        let start = Instant::now();
        let mut turns: FairScheduler<u32> = FairScheduler::new(16, 3);
        let (a, b) = (owner("a"), owner("b"));
        for _ in 0..4 {
            assert!(turns.take(&a, start));
        }
        assert_eq!(
            turns.share(&a, start),
            SchedulingClass::Even,
            "`a` is the only active owner"
        );
        assert!(turns.take(&b, start) && !turns.take(&a, start));
        // Runs that have already started are affected too.
        assert_eq!(turns.share(&a, start), SchedulingClass::Rest);
        assert_eq!(turns.share(&b, start), SchedulingClass::Soon);
        for _ in 0..3 {
            turns.release(&a, false);
        }
        assert_eq!(turns.share(&a, start), SchedulingClass::Soon);
        assert!(turns.take(&a, start) && !turns.take(&a, start));
        turns.wait(&a, false, 1);
        assert_eq!(turns.share(&a, start), SchedulingClass::Rest);
        assert!(turns.next(start + ACTIVE_WINDOW / 2).is_none());
        let later = start + ACTIVE_WINDOW;
        assert!(turns.next(later).is_some() && turns.take(&a, later));
        assert_eq!(turns.share(&a, later), SchedulingClass::Even);
    }

    /// Otherwise a long run would hold up all of its owner's short runs.
    #[test]
    fn long_runs_do_not_block_short_runs() {
        let start = Instant::now();
        let mut turns: FairScheduler<u32> = FairScheduler::new(16, 2);
        let (a, b) = (owner("a"), owner("b"));
        assert!(turns.take(&b, start) && turns.take(&a, start));
        turns.wait(&a, false, 1);
        assert!(turns.next(start).is_none());
        turns.mark_long(&a);
        assert_eq!(turns.next(start).map(|(_, waiter)| waiter), Some(1));
        assert!(!turns.take(&a, start));
        turns.release(&a, true);
        assert!(!turns.take(&a, start));
        turns.release(&a, false);
        assert!(turns.take(&a, start));
    }

    #[test]
    fn one_owner_cannot_fill_the_queue_for_others() {
        const QUEUE_MAX: usize = 100;
        let mut turns = FairScheduler::new(1, 2);
        let mut fill = |name: &str| {
            let owner = owner(name);
            let mut count = 0;
            while turns.can_queue(&owner, QUEUE_MAX) {
                turns.wait(&owner, false, count);
                count += 1;
            }
            count
        };
        assert_eq!((fill("a"), fill("b"), fill("c")), (100, 50, 25));
        let others: u32 = (0..1000).map(|other| fill(&format!("o{other}"))).sum();
        assert_eq!(others, 25, "the total queue length is bounded");
        assert_eq!(fill("a"), 0);
    }

    #[test]
    fn cancelled_waiters_leave_no_state() {
        let now = Instant::now();
        let mut turns = FairScheduler::new(1, 2);
        let (a, b) = (owner("a"), owner("b"));
        assert!(turns.take(&a, now));
        let tickets: Vec<Ticket> = (0..1000)
            .map(|number| turns.wait(&b, number % 2 == 0, number))
            .collect();
        for ticket in &tickets {
            turns.cancel_wait(&b, *ticket);
        }
        turns.cancel_wait(&b, tickets[0]);
        assert_eq!(
            (turns.queued(), turns.lines.len(), turns.order.len()),
            (0, 1, 0)
        );
        turns.release(&a, false);
        assert!(turns.next(now).is_none() && turns.lines.is_empty());
    }
}
