//! The budget's policy: what to evict, pause, stop and admit for a given amount of available memory. It reads neither
//! the kernel nor the clock.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use common::caller::Owner;

use super::entry::{ClaimKind, Entry, Stage};
use super::levels::Levels;

/// Paused runs give an eviction this long to begin, and freed memory this long to appear.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// Runs stay paused for at most this long before one is stopped.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The time between two stops while memory keeps falling.
const STOP_INTERVAL: Duration = Duration::from_millis(30);
/// A waiter that does not fit starts anyway once nothing has held or freed much memory for this long.
const QUIET_TIME: Duration = Duration::from_millis(500);
/// It also starts after this long at the front of its queue, because a neighbour may be waiting for it in turn.
const FRONT_WAIT_MAX: Duration = Duration::from_secs(60);
/// A run with less than the node's memory divided by this has lost it to something else, even if no claim says so.
const LONE_SHARE: u64 = 3;
/// How long a shortage stays in the node's status.
const SHORTAGE_TTL: Duration = Duration::from_secs(3600);

/// The memory that idle processes should give up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortfall {
    /// The amount.
    pub bytes: u64,
    /// How badly it is needed.
    pub urgency: Urgency,
}

/// How badly memory is needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Nothing is waiting for it, so an evicted heap may be cached first.
    #[default]
    Low,
    /// Runs are growing or waiting.
    High,
    /// A run or a restore may fail without it, so templates go too.
    Critical,
}

/// The largest recent demand that the node could not meet at once.
#[derive(Clone, Copy)]
struct Shortage {
    needed_bytes: u64,
    at: Instant,
}

pub(super) struct Ledger {
    pub levels: Levels,
    /// Ordered by age.
    pub entries: BTreeMap<u64, Entry>,
    pub is_evicting: bool,
    pub freed_at: Instant,
    /// The last time that a large user of memory was at work.
    busy_at: Instant,
    below_reserve_since: Option<Instant>,
    stopped_at: Option<Instant>,
    /// The waiter at the front of the queue, and since when.
    front: Option<(u64, Instant)>,
    shortage: Option<Shortage>,
    pub stops: u64,
}

impl Ledger {
    pub fn new(levels: Levels, now: Instant) -> Self {
        Self {
            levels,
            entries: BTreeMap::new(),
            is_evicting: false,
            freed_at: now,
            busy_at: now,
            below_reserve_since: None,
            stopped_at: None,
            front: None,
            shortage: None,
            stops: 0,
        }
    }

    /// Acts on one reading, and returns what should be evicted.
    pub fn balance(&mut self, available: u64, now: Instant) -> Shortfall {
        if available < self.levels.reserve {
            self.brake(available, now);
        } else {
            self.below_reserve_since = None;
            let entries = self.entries.values_mut();
            for entry in entries.filter(|entry| entry.stage == Stage::Paused) {
                entry.enter(Stage::Running);
            }
        }
        self.admit(available, now);
        self.stop_overtakers(available, now);
        self.shortfall(available)
    }

    /// Whether runs are paused or being stopped, so that new ones should not start.
    pub fn is_braking(&self) -> bool {
        let mut entries = self.entries.values();
        self.below_reserve_since.is_some()
            && (self.is_evicting
                || entries.any(|entry| entry.can_stop() || entry.stage == Stage::Stopped))
    }

    /// Records the end of an eviction. A stopped run may fit now, so its stops no longer prove that it cannot.
    pub fn end_eviction(&mut self, now: Instant) {
        self.is_evicting = false;
        self.freed_at = now;
        for entry in self.entries.values_mut() {
            entry.lone_stops = 0;
        }
    }

    pub fn waiting(&self) -> usize {
        let entries = self.entries.values();
        entries.filter(|entry| entry.is_waiting()).count()
    }

    /// Whether optional work of this size would take memory from nothing else.
    pub fn has_room(&self, bytes: u64, available: u64) -> bool {
        let wanted = self.levels.margin() + self.sum(expected_bytes);
        self.waiting() == 0 && available >= wanted.saturating_add(bytes)
    }

    /// The memory with which no recent run would have been stopped.
    pub fn needed_bytes(&self, now: Instant) -> Option<u64> {
        let shortage = self.shortage?;
        (now - shortage.at < SHORTAGE_TTL).then_some(shortage.needed_bytes)
    }

    fn sum(&self, bytes: impl Fn(&Entry) -> u64) -> u64 {
        self.entries.values().map(bytes).sum()
    }

    fn bytes_by_owner(&self) -> HashMap<&Owner, u64> {
        let mut held = HashMap::new();
        for entry in self.entries.values() {
            *held.entry(&entry.owner).or_default() += entry.bytes() + entry.promised_bytes();
        }
        held
    }

    fn is_freeing(&self) -> bool {
        let mut entries = self.entries.values();
        self.is_evicting || entries.any(|entry| entry.stage == Stage::Stopped)
    }

    /// Whether anything other than `id` holds much memory, and will end by itself. A restore does not wait for what was
    /// only promised to runs, because it may be the first step of such a run.
    fn has_large_neighbour(&self, id: u64) -> bool {
        let is_restore = self.entries[&id].kind == ClaimKind::Restore;
        self.entries.iter().any(|(other, entry)| {
            let counts_promise = !is_restore || entry.kind == ClaimKind::Restore;
            *other != id
                && entry.kind != ClaimKind::Kept
                && (entry.bytes() >= self.levels.large
                    || (counts_promise && entry.promised_bytes() > 0))
        })
    }

    /// Pauses the runs while idle processes are evicted, and stops one if that does not help.
    fn brake(&mut self, available: u64, now: Instant) {
        let since = *self.below_reserve_since.get_or_insert(now);
        let since = self.stopped_at.map_or(since, |at| at.max(since));
        self.entries.values_mut().for_each(Entry::pause);
        let is_freeing = self.is_freeing();
        // Only commands are still running.
        let mut entries = self.entries.values();
        let is_growing = entries.any(|entry| entry.stage == Stage::Running);
        let is_falling = available < self.levels.floor() || (is_growing && !is_freeing);
        let is_due = (is_falling && self.stopped_at.is_none_or(|at| now - at >= STOP_INTERVAL))
            || (!is_freeing && now - since.max(self.freed_at) >= SETTLE_TIME)
            || now - since >= PAUSE_MAX;
        if is_due && let Some(victim) = self.victim() {
            // A restore that waits to fold its deltas already holds them.
            let mut entries = self.entries.values();
            let has_restore = entries.any(|entry| entry.kind == ClaimKind::Restore);
            let is_cause = self.entries[&victim].bytes() >= self.levels.limit / LONE_SHARE;
            let is_lone =
                is_cause && !is_freeing && !has_restore && !self.has_large_neighbour(victim);
            self.stop(victim, is_lone, available, now);
            self.stopped_at = Some(now);
        }
    }

    /// Chooses among the large claims: a repeatable one without a sufficient reservation if possible, and that of the
    /// owner who holds the most. Of repeatable ones the youngest loses the least work, and of others the largest is
    /// the likely cause.
    fn victim(&self) -> Option<u64> {
        let held = self.bytes_by_owner();
        let candidates = self.entries.iter().filter(|(_, entry)| entry.can_stop());
        let victim = candidates.max_by_key(|(id, entry)| {
            let may_repeat = entry.usage.may_repeat && entry.lone_stops == 0;
            (
                entry.bytes() >= self.levels.large,
                may_repeat,
                !may_repeat || entry.promised_bytes() == 0,
                held[&entry.owner],
                if may_repeat { **id } else { entry.bytes() },
            )
        });
        victim.map(|(id, _)| *id)
    }

    fn stop(&mut self, id: u64, is_lone: bool, available: u64, now: Instant) {
        self.record_shortage(available, now);
        self.stops += 1;
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.lone_stops += u32::from(is_lone);
            entry.stop();
        }
    }

    fn record_shortage(&mut self, available: u64, now: Instant) {
        let wanted = self.sum(|entry| {
            if entry.is_waiting() {
                entry.reserved_bytes
            } else {
                expected_bytes(entry)
            }
        });
        let used = self.levels.limit.saturating_sub(available);
        let needed_bytes = used + wanted + self.levels.margin();
        self.shortage = Some(Shortage {
            needed_bytes: needed_bytes.max(self.needed_bytes(now).unwrap_or(0)),
            at: now,
        });
    }

    /// Restores go first, then small runs, and then the oldest run of the owner who holds the least.
    fn next_waiter(&self) -> Option<u64> {
        if self.waiting() == 0 {
            return None;
        }
        let held = self.bytes_by_owner();
        let waiters = self.entries.iter().filter(|(_, entry)| entry.is_waiting());
        let next = waiters.min_by_key(|(id, entry)| {
            (
                entry.kind != ClaimKind::Restore,
                entry.reserved_bytes >= self.levels.large,
                held[&entry.owner],
                **id,
            )
        });
        next.map(|(id, _)| *id)
    }

    /// Grants reservations in order, as long as they fit.
    pub fn admit(&mut self, available: u64, now: Instant) {
        while let Some(id) = self.next_waiter() {
            let front = self.front.filter(|(front, _)| *front == id);
            let (_, front_since) = *self.front.insert(front.unwrap_or((id, now)));
            if self.has_large_neighbour(id) || self.is_freeing() {
                self.busy_at = now;
            }
            let waiter = &self.entries[&id];
            let promised = self.sum(|entry| {
                if waiter.kind == ClaimKind::Restore && entry.kind != ClaimKind::Restore {
                    0
                } else {
                    entry.promised_bytes()
                }
            });
            let fits = available >= self.levels.reserve + promised + waiter.reserved_bytes;
            let is_alone = now - front_since.max(self.busy_at).max(self.freed_at) >= QUIET_TIME;
            if !fits && !is_alone && now - front_since < FRONT_WAIT_MAX {
                return;
            }
            self.entries
                .entry(id)
                .and_modify(|waiter| waiter.enter(Stage::Unattached));
        }
        self.front = None;
    }

    /// Sends new runs that turn out to be large to the queue, or they would take the memory that a waiter needs.
    fn stop_overtakers(&mut self, available: u64, now: Instant) {
        let Some(waiter_id) = self.next_waiter() else {
            return;
        };
        let waiter = &self.entries[&waiter_id];
        if waiter.kind != ClaimKind::Run {
            return;
        }
        let held = self.bytes_by_owner();
        let younger = self.entries.range(waiter_id..);
        let overtakers = younger.filter(|(_, entry)| {
            entry.stage == Stage::Running
                && entry.usage.may_repeat
                && entry.reserved_bytes == 0
                && entry.stops == 0
                && entry.usage.bytes >= self.levels.large
                && (entry.owner == waiter.owner
                    || held[&waiter.owner] + entry.bytes() <= held[&entry.owner])
        });
        let overtakers: Vec<_> = overtakers.map(|(id, _)| *id).collect();
        for id in overtakers {
            self.stop(id, false, available, now);
        }
    }

    /// Whether a large run can wait for its neighbour, which keeps the templates loaded for small runs.
    fn can_take_turns(&self) -> bool {
        self.entries.iter().any(|(id, entry)| {
            (entry.can_stop() || entry.stage == Stage::Stopped)
                && entry.usage.may_repeat
                && entry.bytes() >= self.levels.large
                && self.has_large_neighbour(*id)
        })
    }

    fn shortfall(&self, available: u64) -> Shortfall {
        let waiter = self.next_waiter();
        let awaited = waiter.map_or(0, |id| self.entries[&id].reserved_bytes);
        let expected = self.sum(expected_bytes);
        let is_stuck = waiter.is_some_and(|id| {
            let entry = &self.entries[&id];
            // A run's reservation is only an estimate until it has failed alone.
            (entry.kind == ClaimKind::Restore || entry.lone_stops > 0)
                && !self.has_large_neighbour(id)
        });
        let is_short = available < self.levels.reserve && !self.can_take_turns();
        let urgency = if is_short || is_stuck {
            Urgency::Critical
        } else if awaited + expected > 0 {
            Urgency::High
        } else {
            Urgency::Low
        };
        Shortfall {
            bytes: (self.levels.margin() + expected + awaited).saturating_sub(available),
            urgency,
        }
    }
}

/// The memory that a claim is likely to take soon.
fn expected_bytes(entry: &Entry) -> u64 {
    if entry.reserved_bytes > entry.bytes() {
        entry.promised_bytes()
    } else {
        entry.growth_bytes()
    }
}

#[cfg(test)]
mod tests;
