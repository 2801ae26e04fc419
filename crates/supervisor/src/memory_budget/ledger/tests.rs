use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::memory_budget::{Consumer, MemoryUsage};

/// Those of a node with 2 GiB, in MiB.
const LEVELS: Levels = Levels {
    in_flight_max: 0,
    limit: 2048,
    reserve: 170,
    headroom: 256,
    large: 64,
};
const BELOW_RESERVE: u64 = 150;

#[derive(Default)]
struct Signals {
    is_paused: AtomicBool,
    is_killed: AtomicBool,
}

impl Consumer for Signals {
    fn stop(&self) {
        self.is_killed.store(true, Ordering::Relaxed);
    }

    fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }
}

struct Node {
    ledger: Ledger,
    now: Instant,
}

impl Node {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            ledger: Ledger::new(LEVELS, now),
            now,
        }
    }

    fn entry(&mut self, id: u64) -> &mut Entry {
        self.ledger.entries.get_mut(&id).unwrap()
    }

    fn run(&mut self, id: u64, owner: &str, bytes: u64, may_repeat: bool) -> Arc<Signals> {
        let signals = Arc::new(Signals::default());
        let entry = Entry {
            stage: Stage::Running,
            consumer: Some(Arc::clone(&signals) as _),
            usage: MemoryUsage {
                bytes,
                bytes_max: 1000,
                may_repeat,
            },
            ..Entry::new(Owner::of_record(owner), ClaimKind::Run)
        };
        self.ledger.entries.insert(id, entry);
        signals
    }

    fn waiter(&mut self, id: u64, owner: &str, kind: ClaimKind, reserved_bytes: u64) {
        let entry = Entry {
            stage: Stage::Waiting(self.now),
            reserved_bytes,
            stops: 1,
            ..Entry::new(Owner::of_record(owner), kind)
        };
        self.ledger.entries.insert(id, entry);
    }

    fn balance_after(&mut self, time: Duration, available: u64) -> Shortfall {
        self.now += time;
        self.ledger.balance(available, self.now)
    }

    fn balance(&mut self, available: u64) -> Shortfall {
        self.balance_after(Duration::ZERO, available)
    }

    fn ids(&self, matches: impl Fn(&Entry) -> bool) -> Vec<u64> {
        let entries = self.ledger.entries.iter();
        let matching = entries.filter(|(_, entry)| matches(entry));
        matching.map(|(id, _)| *id).collect()
    }

    fn stopped(&self) -> Vec<u64> {
        self.ids(|entry| entry.stage == Stage::Stopped)
    }

    /// The claims that a lasting shortage stops.
    fn victims(&mut self) -> Vec<u64> {
        self.balance(BELOW_RESERVE);
        self.balance_after(SETTLE_TIME, BELOW_RESERVE);
        self.stopped()
    }
}

#[test]
fn eviction_keeps_ahead_of_a_growing_run() {
    let mut node = Node::new();
    assert_eq!(node.balance(500).bytes, 0);
    let idle = node.balance(400);
    assert_eq!((idle.bytes, idle.urgency), (26, Urgency::Low));
    node.run(1, "a", 200, true);
    let growing = node.balance(500);
    assert_eq!((growing.bytes, growing.urgency), (126, Urgency::High));
    assert!(!node.ledger.has_room(1, 600) && node.ledger.has_room(1, 700));
}

#[test]
fn runs_are_paused_instead_of_stopped_while_an_eviction_lasts() {
    let mut node = Node::new();
    let run = node.run(1, "a", 900, false);
    assert_eq!(node.balance(BELOW_RESERVE).urgency, Urgency::Critical);
    node.ledger.is_evicting = true;
    node.balance_after(PAUSE_MAX / 2, BELOW_RESERVE);
    assert!(run.is_paused.load(Ordering::Relaxed) && node.ledger.is_braking());
    node.balance(600);
    assert!(!run.is_paused.load(Ordering::Relaxed) && !node.ledger.is_braking());
    assert!(!run.is_killed.load(Ordering::Relaxed));
    assert_eq!(node.ledger.needed_bytes(node.now), None);
}

#[test]
fn a_stuck_eviction_does_not_pause_runs_forever() {
    let mut node = Node::new();
    let run = node.run(1, "a", 900, false);
    node.ledger.is_evicting = true;
    node.balance(BELOW_RESERVE);
    node.balance_after(PAUSE_MAX, BELOW_RESERVE);
    assert!(run.is_killed.load(Ordering::Relaxed));
}

#[test]
fn victims_are_large_repeatable_and_of_the_largest_owner() {
    // Each row has the runs from oldest to youngest, and the index of the victim.
    for (runs, victim) in [
        ([("a", 300, true), ("a", 300, true), ("a", 100, true)], 2),
        ([("a", 300, true), ("a", 300, true), ("a", 20, true)], 1),
        ([("a", 100, true), ("a", 900, false), ("a", 300, false)], 0),
        ([("a", 300, true), ("a", 300, true), ("b", 400, true)], 1),
        ([("a", 100, false), ("a", 900, false), ("a", 300, false)], 1),
    ] {
        let mut node = Node::new();
        for (id, (owner, bytes, may_repeat)) in (0..).zip(runs) {
            node.run(id, owner, bytes, may_repeat);
        }
        assert_eq!(node.victims(), [victim], "{runs:?}");
        assert_eq!(node.entry(victim).lone_stops, 0);
        assert!(node.ledger.needed_bytes(node.now) > Some(LEVELS.limit));
        assert_eq!(node.ledger.needed_bytes(node.now + SHORTAGE_TTL), None);
    }
}

#[test]
fn a_run_within_its_reservation_is_stopped_last() {
    let mut node = Node::new();
    node.run(1, "a", 100, true);
    node.run(2, "b", 800, true);
    node.entry(2).reserved_bytes = 1000;
    assert_eq!(node.victims(), [1]);
}

#[test]
fn a_run_that_does_not_fit_alone_is_counted() {
    for (bytes, lone_stops) in [(900, 1), (300, 0)] {
        let mut node = Node::new();
        node.run(1, "a", bytes, true);
        assert_eq!(node.victims(), [1]);
        assert_eq!(node.entry(1).lone_stops, lone_stops);
    }
}

#[test]
fn a_stop_proves_nothing_beside_a_restore_or_before_an_eviction() {
    let mut node = Node::new();
    node.run(1, "a", 900, true);
    node.waiter(2, "admin", ClaimKind::Restore, 400);
    assert_eq!(node.victims(), [1]);
    assert_eq!(node.entry(1).lone_stops, 0);
    node.entry(2).lone_stops = 1;
    node.ledger.end_eviction(node.now);
    assert_eq!(node.entry(2).lone_stops, 0);
}

#[test]
fn templates_stay_while_large_runs_can_take_turns() {
    let mut node = Node::new();
    node.run(1, "a", 500, true);
    node.run(2, "a", 500, false);
    assert_eq!(node.balance(BELOW_RESERVE).urgency, Urgency::High);
    node.entry(1).usage.may_repeat = false;
    assert_eq!(node.balance(BELOW_RESERVE).urgency, Urgency::Critical);
}

#[test]
fn a_command_is_not_given_time_to_grow() {
    let mut node = Node::new();
    node.run(1, "a", 900, false);
    node.entry(1).kind = ClaimKind::Command;
    node.balance(BELOW_RESERVE);
    assert_eq!(node.stopped(), [1]);
}

#[test]
fn waiters_are_admitted_by_size_class_owner_and_age() {
    let mut node = Node::new();
    node.run(1, "a", 500, false);
    node.waiter(2, "a", ClaimKind::Run, 400);
    node.waiter(3, "b", ClaimKind::Run, 400);
    node.waiter(4, "b", ClaimKind::Run, 400);
    node.waiter(5, "a", ClaimKind::Run, 40);
    node.balance(300);
    assert_eq!(node.ids(Entry::is_waiting), [2, 3, 4]);
    node.balance(700);
    assert_eq!(node.ids(Entry::is_waiting), [2, 4]);
}

#[test]
fn a_waiter_that_can_never_fit_starts_alone() {
    let mut node = Node::new();
    node.run(1, "a", 500, false);
    node.waiter(2, "a", ClaimKind::Run, 5000);
    node.balance(1000);
    node.balance_after(FRONT_WAIT_MAX / 2, 1000);
    assert_eq!(node.ledger.waiting(), 1);
    node.ledger.entries.remove(&1);
    assert_eq!(node.balance(1500).urgency, Urgency::High);
    node.entry(2).lone_stops = 1;
    assert_eq!(node.balance(1500).urgency, Urgency::Critical);
    node.balance_after(QUIET_TIME, 1500);
    assert_eq!(node.ledger.waiting(), 0);
}

#[test]
fn a_restore_does_not_wait_for_the_reservation_of_its_own_run() {
    let mut node = Node::new();
    node.waiter(1, "a", ClaimKind::Run, 1000);
    node.balance(1200);
    node.waiter(2, "admin", ClaimKind::Restore, 400);
    node.balance(1200);
    assert_eq!(node.ledger.waiting(), 0);
}

#[test]
fn new_large_runs_queue_behind_a_waiter() {
    let mut node = Node::new();
    node.run(1, "a", 500, true);
    node.waiter(2, "a", ClaimKind::Run, 800);
    node.run(3, "a", 100, true);
    node.run(4, "a", 20, true);
    node.run(5, "a", 100, false);
    node.run(6, "b", 100, true);
    node.balance(600);
    assert_eq!(node.stopped(), [3]);
}

/// Runs of random sizes and owners grow, are stopped and start again, as `Repeat` has them do.
#[test]
fn every_run_that_fits_alone_completes() {
    const CAPACITY: u64 = 1500;
    const STEP: u64 = 10;
    for seed in 1..=100_u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut random = |below: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % below
        };
        let mut node = Node::new();
        let mut sizes = BTreeMap::new();
        let mut arrivals = 0..15;
        for tick in 0.. {
            assert!(tick < 20_000, "seed {seed}: no progress");
            if node.ids(|entry| !entry.is_waiting()).len() < 5
                && let Some(id) = arrivals.next()
            {
                sizes.insert(id, 20 + random(980));
                node.run(id, ["a", "b", "c"][random(3) as usize], 0, true);
            }
            if node.ledger.entries.is_empty() {
                break;
            }
            let now = node.now;
            node.ledger.entries.retain(|id, entry| {
                match entry.stage {
                    Stage::Unattached => entry.enter(Stage::Running),
                    Stage::Running => entry.usage.bytes += random(STEP + 1),
                    Stage::Stopped => {
                        entry.stops += 1;
                        entry.queue_repeat(now);
                    }
                    _ => {}
                }
                assert!(entry.stops < 10 && entry.lone_stops == 0, "seed {seed}");
                entry.usage.bytes < sizes[id]
            });
            let used = node.ledger.sum(Entry::bytes);
            assert!(used < CAPACITY, "seed {seed}: the kernel would kill");
            node.balance_after(Duration::from_millis(10), CAPACITY - used);
        }
    }
}
