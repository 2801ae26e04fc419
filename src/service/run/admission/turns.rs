use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use super::lately::Lately;
use crate::caller::Owner;
use crate::workers::Share;

/// Who had something run so lately is at hand: an agent thinks for some seconds between two runs, and a crowd that has all
/// places by then would hold it up for as long as it takes to drain.
const AT_HAND: Duration = Duration::from_secs(30);
/// While others are at hand, one of so many places is for owners that have few.
const PLACES_PER_KEPT: usize = 8;
/// So many processors an owner leaves to others that are at hand: who needs one for a moment has it at once.
const CPUS_LEFT: usize = 1;

/// The places, and whose turn it is when one is free: that of the owner with the fewest, of several the one that has
/// waited longest for another; of what belongs to one, first those that come back, then first come, first served.
pub(super) struct Turns<W> {
    free: usize,
    /// So many an owner may have while others are at hand, beside those with long runs: who waits behind these would wait
    /// for ever. A run that only waits has none.
    beside_others: usize,
    /// So many of the free ones are for owners that have fewer than that.
    kept: usize,
    lines: HashMap<Owner, Line<W>>,
    /// Owners of whom somebody waits, by their places, and then by when they gave one back.
    order: BTreeMap<(usize, u64), Owner>,
    queued: usize,
    lately: Lately,
    /// Counts what happens.
    count: u64,
}

/// What one owner has here. It is forgotten with the last of it.
struct Line<W> {
    places: usize,
    /// Those of them whose runs are long.
    long: usize,
    /// When it came, or gave its last place back.
    since: u64,
    coming_back: BTreeMap<Ticket, W>,
    queued: BTreeMap<Ticket, W>,
}

/// Who waits, in the order in which they came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

impl<W> Line<W> {
    fn waits(&self) -> bool {
        !self.coming_back.is_empty() || !self.queued.is_empty()
    }
}

impl<W> Turns<W> {
    pub fn new(places: usize, cpus: usize) -> Self {
        Self {
            free: places,
            beside_others: cpus.saturating_sub(CPUS_LEFT).max(1),
            kept: places / PLACES_PER_KEPT,
            lines: HashMap::new(),
            order: BTreeMap::new(),
            queued: 0,
            lately: Lately::default(),
            count: 0,
        }
    }

    /// Places that nobody has.
    pub fn free(&self) -> usize {
        self.free
    }

    /// Those that have not begun and wait.
    pub fn queued(&self) -> usize {
        self.queued
    }

    /// A place at once, if there is one for this owner.
    pub fn take(&mut self, owner: &Owner, now: Instant) -> bool {
        self.lately.note(owner, now);
        let line = self.lines.get(owner);
        // Whoever else waits could not have it either.
        let is_free = line.is_none_or(|line| !line.waits());
        let takes = is_free && self.has_place_for(owner, now);
        if takes {
            self.seat(owner);
        }
        takes
    }

    /// Whether one more of this owner may wait. It may have half of what others leave of twice the queue: all of it while
    /// it is alone, and who comes when another has filled it finds room.
    pub fn has_room(&self, owner: &Owner, queue_max: usize) -> bool {
        let own = self.lines.get(owner).map_or(0, |line| line.queued.len());
        let others = self.queued - own;
        own < (2 * queue_max).saturating_sub(others).div_ceil(2)
    }

    /// Waits for a place: one that comes back, or has not begun.
    pub fn wait(&mut self, owner: &Owner, comes_back: bool, waiter: W) -> Ticket {
        let ticket = Ticket(self.next_count());
        self.change(owner, |line| match comes_back {
            true => line.coming_back.insert(ticket, waiter),
            false => line.queued.insert(ticket, waiter),
        });
        self.queued += usize::from(!comes_back);
        ticket
    }

    /// Waits no longer. Nothing happens when it was given a place before.
    pub fn forget(&mut self, owner: &Owner, ticket: Ticket) {
        if !self.lines.contains_key(owner) {
            return;
        }
        let (_, was_queued) = self.change(owner, |line| {
            let coming_back = line.coming_back.remove(&ticket);
            (coming_back, line.queued.remove(&ticket).is_some())
        });
        self.queued -= usize::from(was_queued);
    }

    /// What the runs of an owner get of the processors. Who wants more than there is for one beside others comes after them,
    /// and they need not wait for the end of its turn.
    pub fn share(&self, owner: &Owner, now: Instant) -> Share {
        let wants_more = |line: &Line<W>| line.places > self.beside_others || line.waits();
        let is_large = self.lines.get(owner).is_some_and(wants_more);
        match self.lately.others_than(owner, now, AT_HAND) {
            true if is_large => Share::Rest,
            true => Share::Soon,
            false => Share::Even,
        }
    }

    /// One of an owner's runs has turned out to be long, or to wait for others.
    pub fn lasts(&mut self, owner: &Owner) {
        self.change(owner, |line| line.long += 1);
    }

    /// A place is free again, whose run was long or not.
    pub fn give_back(&mut self, owner: &Owner, was_long: bool) {
        self.free += 1;
        let count = self.next_count();
        self.change(owner, |line| {
            line.places -= 1;
            line.long -= usize::from(was_long);
            line.since = count;
        });
    }

    /// Gives the next who waits a place, if there is one for it.
    pub fn next(&mut self, now: Instant) -> Option<(Owner, W)> {
        if self.free == 0 {
            return None;
        }
        let mut in_order = self.order.values();
        let owner = in_order.find(|owner| self.has_place_for(owner, now))?;
        let owner = owner.clone();
        let (waiter, was_queued) = self.change(&owner, |line| match line.coming_back.pop_first() {
            Some((_, waiter)) => (Some(waiter), false),
            None => (line.queued.pop_first().map(|(_, waiter)| waiter), true),
        });
        let waiter = waiter.expect("somebody waits of each owner that is in the order");
        self.queued -= usize::from(was_queued);
        self.seat(&owner);
        Some((owner, waiter))
    }

    fn has_place_for(&self, owner: &Owner, now: Instant) -> bool {
        let line = self.lines.get(owner);
        let (places, long) = line.map_or((0, 0), |line| (line.places, line.long));
        let has_few = places < self.kept || self.free > self.kept;
        let leaves_enough = has_few && places - long < self.beside_others;
        self.free > 0 && (leaves_enough || !self.lately.others_than(owner, now, AT_HAND))
    }

    fn seat(&mut self, owner: &Owner) {
        self.free -= 1;
        self.change(owner, |line| line.places += 1);
    }

    fn next_count(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Changes what an owner has, and its place in the order with it.
    fn change<T>(&mut self, owner: &Owner, change: impl FnOnce(&mut Line<W>) -> T) -> T {
        let count = self.next_count();
        // An owner's name is copied only where it is not known yet.
        if !self.lines.contains_key(owner) {
            let line = Line {
                places: 0,
                long: 0,
                since: count,
                coming_back: BTreeMap::new(),
                queued: BTreeMap::new(),
            };
            self.lines.insert(owner.clone(), line);
        }
        let line = self.lines.get_mut(owner).expect("it was just put there");
        let before = line.waits().then_some((line.places, line.since));
        let changed = change(line);
        let after = line.waits().then_some((line.places, line.since));
        if before != after {
            let known = before.and_then(|key| self.order.remove(&key));
            if let Some(key) = after {
                let owner = known.unwrap_or_else(|| owner.clone());
                self.order.insert(key, owner);
            }
        }
        if line.places == 0 && after.is_none() {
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

    /// Who is given places while they come back one after the other in the order in which they were given.
    fn given(turns: &mut Turns<u32>, mut held: Vec<Owner>, now: Instant) -> Vec<(String, u32)> {
        let mut given = Vec::new();
        while !held.is_empty() {
            turns.give_back(&held.remove(0), false);
            while let Some((owner, waiter)) = turns.next(now) {
                given.push((owner.record().to_owned(), waiter));
                held.push(owner);
            }
        }
        given
    }

    #[test]
    fn owners_have_their_turn_and_each_serves_its_own_in_their_order() {
        let now = Instant::now();
        let mut turns = Turns::new(1, 2);
        let (a, b, c) = (owner("a"), owner("b"), owner("c"));
        assert!(turns.take(&a, now));
        for waiter in 1..=4 {
            turns.wait(&a, false, waiter);
        }
        turns.wait(&b, false, 10);
        turns.wait(&b, false, 11);
        turns.wait(&c, false, 20);
        turns.wait(&b, true, 12);
        let given = given(&mut turns, vec![a], now);
        let given: Vec<(&str, u32)> = given.iter().map(|(owner, it)| (&**owner, *it)).collect();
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
        assert_eq!(given, expected);
        assert_eq!((turns.free(), turns.queued()), (1, 0));
        assert!(turns.lines.is_empty() && turns.order.is_empty());
    }

    #[test]
    fn who_has_fewer_places_goes_first() {
        let now = Instant::now();
        let mut turns = Turns::new(4, 8);
        let (a, b) = (owner("a"), owner("b"));
        for _ in 0..3 {
            assert!(turns.take(&a, now));
        }
        assert!(turns.take(&b, now));
        turns.wait(&a, false, 1);
        turns.wait(&b, false, 2);
        turns.wait(&b, false, 3);
        turns.give_back(&a, false);
        assert_eq!(turns.next(now).map(|(_, waiter)| waiter), Some(2));
        assert!(turns.next(now).is_none());
        turns.give_back(&a, false);
        // One has one, the other two.
        assert_eq!(turns.next(now).map(|(_, waiter)| waiter), Some(1));
    }

    /// Else one with long runs in all places would keep all others waiting.
    #[test]
    fn some_places_are_for_those_that_have_few_while_others_are_at_hand() {
        let start = Instant::now();
        let mut turns: Turns<u32> = Turns::new(16, 32);
        let (a, b) = (owner("a"), owner("b"));
        assert!(turns.take(&b, start));
        turns.give_back(&b, false);
        let taken = (0..).take_while(|_| turns.take(&a, start));
        assert_eq!(taken.count(), 14);
        turns.wait(&a, false, 1);
        assert!(turns.next(start).is_none());
        assert!(turns.take(&b, start), "one is kept for it");
        turns.give_back(&b, false);
        let later = start + AT_HAND;
        assert!(
            turns.next(later).is_some(),
            "nobody else was there for long"
        );
        assert!(turns.take(&a, later));
        assert!(!turns.take(&a, later));
    }

    #[test]
    fn who_wants_much_leaves_others_a_processor_and_comes_after_them() {
        let start = Instant::now();
        let mut turns: Turns<u32> = Turns::new(16, 3);
        let (a, b) = (owner("a"), owner("b"));
        for _ in 0..4 {
            assert!(turns.take(&a, start));
        }
        assert_eq!(turns.share(&a, start), Share::Even, "it is alone");
        assert!(turns.take(&b, start) && !turns.take(&a, start));
        // Those that have begun before hear of it.
        assert_eq!(turns.share(&a, start), Share::Rest);
        assert_eq!(turns.share(&b, start), Share::Soon);
        for _ in 0..3 {
            turns.give_back(&a, false);
        }
        assert_eq!(turns.share(&a, start), Share::Soon);
        assert!(turns.take(&a, start) && !turns.take(&a, start));
        turns.wait(&a, false, 1);
        assert_eq!(turns.share(&a, start), Share::Rest);
        assert!(turns.next(start + AT_HAND / 2).is_none());
        let later = start + AT_HAND;
        assert!(turns.next(later).is_some() && turns.take(&a, later));
        assert_eq!(turns.share(&a, later), Share::Even);
    }

    /// Else a long run would hold up all small ones of its owner.
    #[test]
    fn long_runs_keep_no_other_from_its_place() {
        let start = Instant::now();
        let mut turns: Turns<u32> = Turns::new(16, 2);
        let (a, b) = (owner("a"), owner("b"));
        assert!(turns.take(&b, start) && turns.take(&a, start));
        turns.wait(&a, false, 1);
        assert!(turns.next(start).is_none());
        turns.lasts(&a);
        assert_eq!(turns.next(start).map(|(_, waiter)| waiter), Some(1));
        assert!(!turns.take(&a, start));
        turns.give_back(&a, true);
        assert!(!turns.take(&a, start));
        turns.give_back(&a, false);
        assert!(turns.take(&a, start));
    }

    #[test]
    fn nobody_fills_the_queue_for_others() {
        const QUEUE_MAX: usize = 100;
        let mut turns = Turns::new(1, 2);
        let mut fill = |name: &str| {
            let owner = owner(name);
            let mut count = 0;
            while turns.has_room(&owner, QUEUE_MAX) {
                turns.wait(&owner, false, count);
                count += 1;
            }
            count
        };
        assert_eq!((fill("a"), fill("b"), fill("c")), (100, 50, 25));
        let others: u32 = (0..1000).map(|other| fill(&format!("o{other}"))).sum();
        assert_eq!(others, 25, "all together it is bounded");
        assert_eq!(fill("a"), 0);
    }

    #[test]
    fn who_gives_up_leaves_nothing_behind() {
        let now = Instant::now();
        let mut turns = Turns::new(1, 2);
        let (a, b) = (owner("a"), owner("b"));
        assert!(turns.take(&a, now));
        let tickets: Vec<Ticket> = (0..1000)
            .map(|it| turns.wait(&b, it % 2 == 0, it))
            .collect();
        for ticket in &tickets {
            turns.forget(&b, *ticket);
        }
        turns.forget(&b, tickets[0]);
        assert_eq!(
            (turns.queued(), turns.lines.len(), turns.order.len()),
            (0, 1, 0)
        );
        turns.give_back(&a, false);
        assert!(turns.next(now).is_none() && turns.lines.is_empty());
    }
}
