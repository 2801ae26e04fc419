//! Counts each owner's requests in one queue, and refuses those that would wait too long.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::drain_rate::DrainRate;
use super::refusals::{Queue, count_refusal};

/// A request that is expected to wait longer is *slow*. An overloaded queue refuses it.
const SLOW_WAIT: Duration = Duration::from_millis(2500);
/// An expected wait that makes the queue overloaded at once.
const BURST_WAIT_MAX: Duration = Duration::from_secs(8);
/// Slow requests that keep arriving for this long are no burst, and make the queue overloaded.
const BURST_DURATION_MAX: Duration = Duration::from_secs(5);
/// An overload ends after this time without a slow request.
const RECOVERY_TIME: Duration = Duration::from_secs(2);
/// A few long requests are no overload, so it takes this much waiting weight, plus the parallel weight, to begin one.
const CROWD_MIN: u64 = 20;
/// The weight that may wait during an overload, however long that takes.
const OVERLOADED_CROWD_MIN: u64 = 4;
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// The requests in one queue, by owner. It only counts them, and the queue orders them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Backlog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    queue: Queue,
    parallel: u64,
    served_max: u64,
    accounts: Mutex<HashMap<Arc<str>, Account>>,
}

/// One owner's requests. Removed with the last of them.
#[derive(Debug, Default)]
struct Account {
    entries: usize,
    /// The weight that is [`Stage::Queued`] or [`Stage::Served`].
    competing: u64,
    /// The weight that is [`Stage::Locked`].
    locked: u64,
    /// Set while the queue is crowded.
    rate: Option<DrainRate>,
    slow: Option<SlowPeriod>,
}

/// A period in which slow requests keep arriving.
#[derive(Clone, Copy, Debug)]
struct SlowPeriod {
    first: Instant,
    last: Instant,
    is_overload: bool,
}

/// Where a request is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It waits for earlier requests that must precede it, such as those of its session.
    Locked,
    /// It waits for the resource.
    Queued,
    /// It uses the resource.
    Served,
    /// It waits for something else, and delays nobody.
    Away,
}

/// How long an owner's next request would wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// Briefly, or behind only a few requests.
    Normal,
    /// Long enough to look for another node.
    Slow,
    /// Requests are being refused.
    Overloaded,
}

/// A request would have waited too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The expected wait, in milliseconds.
    pub wait_ms: u64,
}

impl Refusal {
    /// The time after which the queue should admit requests again, in milliseconds.
    pub fn retry_after_ms(self) -> u64 {
        let excess = Duration::from_millis(self.wait_ms).saturating_sub(SLOW_WAIT);
        excess.clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX).as_millis() as u64
    }
}

/// An admitted request, which counts until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Entry {
    backlog: Backlog,
    owner: Arc<str>,
    weight: u64,
    stage: Stage,
    admitted: Instant,
    /// A request counts toward the rate once, however often it returns to the resource.
    has_completed: bool,
}

impl Backlog {
    /// The queue serves at most `served_max` of weight at once, and up to `parallel` without slowing any of it down.
    pub fn new(queue: Queue, parallel: u64, served_max: u64) -> Self {
        Self(Arc::new(Shared {
            queue,
            parallel,
            served_max,
            accounts: Mutex::default(),
        }))
    }

    /// Admits a request that must first wait for `turns` others, which hold or wait for the same lock.
    ///
    /// # Errors
    /// The request would wait too long.
    pub fn admit(&self, owner: &str, weight: u64, turns: u64) -> Result<Entry, Refusal> {
        let stage = if turns > 0 {
            Stage::Locked
        } else {
            Stage::Queued
        };
        let mut accounts = self.accounts();
        let owner = match accounts.get_key_value(owner) {
            Some((known, _)) => Arc::clone(known),
            None => owner.into(),
        };
        let account = accounts.entry(Arc::clone(&owner)).or_default();
        account.judge(&self.0, turns)?;
        account.entries += 1;
        account.move_weight(&self.0, weight, Stage::Away, stage);
        Ok(Entry {
            backlog: self.clone(),
            owner,
            weight,
            stage,
            admitted: Instant::now(),
            has_completed: false,
        })
    }

    /// Checks an overloaded queue before a request that is costly to prepare. It must still be admitted afterwards.
    ///
    /// # Errors
    /// The queue is overloaded, and the request would wait too long.
    pub fn check(&self, owner: &str) -> Result<(), Refusal> {
        match self.accounts().get_mut(owner) {
            Some(account) if account.is_overloaded() => account.judge(&self.0, 0),
            _ => Ok(()),
        }
    }

    /// How long the owner's next request would wait.
    pub fn load(&self, owner: &str) -> Load {
        match self.accounts().get(owner) {
            Some(account) if account.is_overloaded() => Load::Overloaded,
            Some(account) if account.slow_wait(&self.0, 0).is_some() => Load::Slow,
            _ => Load::Normal,
        }
    }

    fn accounts(&self) -> MutexGuard<'_, HashMap<Arc<str>, Account>> {
        let accounts = self.0.accounts.lock();
        accounts.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Account {
    fn slow_period(&self) -> Option<SlowPeriod> {
        self.slow.filter(|slow| slow.last.elapsed() < RECOVERY_TIME)
    }

    fn is_overloaded(&self) -> bool {
        self.slow_period().is_some_and(|slow| slow.is_overload)
    }

    /// The expected wait of a new request, if it is slow.
    fn slow_wait(&self, shared: &Shared, turns: u64) -> Option<Duration> {
        let rate = self.rate.as_ref()?;
        // The crowd also delays each turn before the request's own. The turns themselves are not counted, because they
        // take as long on an idle node.
        let crowd = self.competing.saturating_sub(shared.parallel);
        let (refills_max, crowd_min) = if self.is_overloaded() {
            (u64::MAX, OVERLOADED_CROWD_MIN)
        } else {
            // Without an overload, the crowd lasts only while other locks have requests to refill it.
            let behind_other_locks = self.locked.saturating_sub(turns.saturating_sub(1));
            (behind_other_locks, CROWD_MIN + shared.parallel)
        };
        let ahead = crowd + (turns * crowd).min(refills_max);
        let wait = rate.time_for(ahead, Instant::now());
        (ahead >= crowd_min && wait > SLOW_WAIT).then_some(wait)
    }

    fn judge(&mut self, shared: &Shared, turns: u64) -> Result<(), Refusal> {
        let Some(wait) = self.slow_wait(shared, turns) else {
            return Ok(());
        };
        let now = Instant::now();
        let first = self.slow_period().map_or(now, |slow| slow.first);
        let is_overload =
            self.is_overloaded() || wait > BURST_WAIT_MAX || now - first >= BURST_DURATION_MAX;
        self.slow = Some(SlowPeriod {
            first,
            last: now,
            is_overload,
        });
        if !is_overload {
            return Ok(());
        }
        count_refusal(shared.queue);
        Err(Refusal {
            wait_ms: wait.as_millis() as u64,
        })
    }

    fn move_weight(&mut self, shared: &Shared, weight: u64, from: Stage, to: Stage) {
        if let Some(total) = self.total_in(from) {
            *total -= weight;
        }
        if self.competing <= shared.parallel && self.slow_period().is_none() {
            self.rate = None;
        }
        if let Some(total) = self.total_in(to) {
            *total += weight;
        }
        if self.competing > shared.parallel && self.rate.is_none() {
            self.rate = Some(DrainRate::new(shared.served_max, Instant::now()));
        }
    }

    fn total_in(&mut self, stage: Stage) -> Option<&mut u64> {
        match stage {
            Stage::Locked => Some(&mut self.locked),
            Stage::Queued | Stage::Served => Some(&mut self.competing),
            Stage::Away => None,
        }
    }
}

impl Entry {
    /// Checks a request whose turn has come. An overload admits too much until it is recognized, and serving all of
    /// that would delay the later requests too.
    ///
    /// # Errors
    /// The queue is overloaded, and the request has waited for longer than a burst may.
    pub fn check_overdue(&self) -> Result<(), Refusal> {
        let waited = self.admitted.elapsed();
        if waited <= BURST_WAIT_MAX || self.backlog.load(&self.owner) != Load::Overloaded {
            return Ok(());
        }
        count_refusal(self.backlog.0.queue);
        Err(Refusal {
            wait_ms: waited.as_millis() as u64,
        })
    }

    /// Records where the request is now.
    pub fn enter(&mut self, stage: Stage) {
        let competes = |stage| matches!(stage, Stage::Queued | Stage::Served);
        if stage == self.stage || (competes(stage) && competes(self.stage)) {
            self.stage = stage;
        } else {
            self.update(stage, false);
        }
    }

    fn update(&mut self, stage: Stage, is_last: bool) {
        let mut accounts = self.backlog.accounts();
        let Some(account) = accounts.get_mut(&self.owner) else {
            return;
        };
        // A request that leaves before it is served says nothing about the rate.
        if self.stage == Stage::Served && !self.has_completed {
            self.has_completed = true;
            if let Some(rate) = &mut account.rate {
                rate.complete(self.weight, Instant::now());
            }
        }
        account.move_weight(&self.backlog.0, self.weight, self.stage, stage);
        self.stage = stage;
        account.entries -= usize::from(is_last);
        if account.entries == 0 {
            accounts.remove(&self.owner);
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.update(Stage::Away, true);
    }
}
