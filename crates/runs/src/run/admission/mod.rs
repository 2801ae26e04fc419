//! Admission control: decides whether a run starts, is queued, or is rejected.
//!
//! * `fair_scheduler`: allocates run slots fairly among owners; `recent_owners`: tracks which owners are active.
//! * `known_owners`: the owners for whom slots stay free.
//! * `run_slot`: a held run slot; `waiter`: a position in the queue.
//! * `retry_estimator`: estimates when to retry.

mod expected_run;
mod fair_scheduler;
mod known_owners;
mod recent_owners;
mod retry_estimator;
mod run_slot;
mod waiter;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::chat_names::account_of;
use base::overload::{self, Backlog, Entry, Load, Queue, Refusal};
use cluster::state::CallerKeys;
use common::caller::Owner;
use common::fair_semaphore::FairSemaphore;
use tokio::sync::{oneshot, watch};

pub(crate) use self::expected_run::ExpectedRun;
use self::fair_scheduler::FairScheduler;
use self::retry_estimator::RetryEstimator;
pub(super) use self::run_slot::{ReleasedSlot, RunSlot};
pub(super) use self::waiter::SlotWaiter;
use super::error::Error;
use crate::metrics;

/// The runs for each CPU that hardly delay each other, because a run also waits for the node and for its commit.
const PARALLEL_RUNS_PER_CPU: usize = 2;

/// A fixed number of run slots behind a bounded queue. Owners are served fairly, and each owner's runs in order.
pub(super) struct Admission {
    state: Mutex<State>,
    /// The runs whose callers wait, from their acceptance to their end.
    backlog: Backlog,
    runs_max: usize,
    queue_max: usize,
    tasks_waiting_for_session: AtomicUsize,
    released_runs: FairSemaphore,
    released_bytes: FairSemaphore,
}

struct State {
    turns: FairScheduler<oneshot::Sender<RunSlot>>,
    pace: RetryEstimator,
    /// The number of [`ExpectedRun`]s.
    expected: usize,
}

/// Limits on the runs that have released their slot while they wait for a reply or a timer.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReleasedRunLimits {
    /// Maximum number of such runs.
    pub runs_max: usize,
    /// Maximum total private memory of such runs.
    pub bytes_max: u64,
}

/// An admitted execution.
pub(super) enum Admitted {
    /// It has a run slot.
    Now(RunSlot),
    /// It is waiting in the queue.
    Queued(SlotWaiter),
}

/// Counts a task's run while it waits for a session lock.
pub(super) struct SessionWaitGuard(Arc<Admission>);

impl Drop for SessionWaitGuard {
    fn drop(&mut self) {
        self.0
            .tasks_waiting_for_session
            .fetch_sub(1, Ordering::Relaxed);
    }
}

impl Admission {
    pub fn new(runs_max: usize, queue_max: usize, away: ReleasedRunLimits) -> Arc<Self> {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        let parallel = runs_max.min(cpus * PARALLEL_RUNS_PER_CPU);
        Arc::new(Self {
            backlog: Backlog::new(Queue::Runs, parallel as u64, runs_max as u64),
            state: Mutex::new(State {
                turns: FairScheduler::new(runs_max, cpus),
                pace: RetryEstimator::default(),
                expected: 0,
            }),
            runs_max,
            queue_max,
            tasks_waiting_for_session: AtomicUsize::new(0),
            released_runs: FairSemaphore::new(away.runs_max),
            released_bytes: FairSemaphore::new(away.bytes_max as usize),
        })
    }

    /// Keeps slots free for the owners of these keys.
    pub(crate) fn reserve_for(&self, keys: watch::Receiver<Arc<CallerKeys>>) {
        self.state().turns.known_owners.keys = Some(keys);
    }

    /// Admits or rejects a run of this owner without waiting. A task's run is exempt from the queue limit, because the
    /// cluster assigns a node no more tasks than the node asks for.
    pub fn admit(self: &Arc<Self>, owner: &Owner, is_task: bool) -> Result<Admitted, Error> {
        let owner = &owner.account();
        let now = Instant::now();
        let mut state = self.state();
        if state.turns.take(owner, now) {
            drop(state);
            metrics::execution_waited(Duration::ZERO);
            let slot = RunSlot::new(Arc::clone(self), owner.clone(), now, true);
            return Ok(Admitted::Now(slot));
        }
        if is_task || state.turns.can_queue(owner, self.queue_max) {
            let waits = SlotWaiter::new(self, &mut state, owner, false);
            return Ok(Admitted::Queued(waits));
        }
        drop(state);
        Err(self.reject())
    }

    /// Admits a run whose caller waits, unless that would take too long. `turns` runs of its session precede it.
    pub fn admit_awaited(&self, owner: &Owner, turns: usize) -> Result<Entry, Error> {
        let admitted = (self.backlog).admit(account_of(owner.record()), 1, turns as u64);
        admitted.map_err(overloaded)
    }

    /// How long the owner's next run would wait.
    pub fn load(&self, owner: &Owner) -> Load {
        self.backlog.load(account_of(owner.record()))
    }

    /// Fails if the owner's awaited runs are being refused, and the next one would be too.
    pub fn check_overload(&self, owner: &Owner) -> Result<(), Error> {
        let checked = self.backlog.check(account_of(owner.record()));
        checked.map_err(overloaded)
    }

    /// Counts a rejected run and returns its error.
    pub fn reject(&self) -> Error {
        overload::count_refusal(Queue::Runs);
        metrics::execution_refused();
        Error::QueueFull {
            queue_max: self.queue_max,
            retry_after_ms: self.retry_after_ms(),
        }
    }

    /// Counts a task's run as waiting for a session lock, until the guard is dropped.
    pub(crate) fn count_session_wait(self: &Arc<Self>) -> SessionWaitGuard {
        self.tasks_waiting_for_session
            .fetch_add(1, Ordering::Relaxed);
        SessionWaitGuard(Arc::clone(self))
    }

    /// Number of task runs that are waiting for a session lock.
    pub fn tasks_waiting_for_session(&self) -> usize {
        self.tasks_waiting_for_session.load(Ordering::Relaxed)
    }

    pub fn queued(&self) -> usize {
        self.state().turns.queued()
    }

    pub fn running(&self) -> usize {
        self.runs_max - self.state().turns.free()
    }

    /// Number of runs that have released their slot while they wait.
    #[cfg(test)]
    pub(crate) fn released_runs(&self) -> usize {
        self.released_runs.held()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn retry_after_ms(&self) -> u64 {
        let pace = &self.state().pace;
        pace.retry_after_ms(self.runs_max, self.queue_max)
    }

    /// Called when a run ends or starts waiting. Frees its slot, if it held one.
    fn free_slot(self: &Arc<Self>, slot: &RunSlot, held: Duration) {
        {
            let mut state = self.state();
            state.pace.observe(held);
            if !slot.is_counted {
                return;
            }
            state.turns.release(&slot.owner, slot.is_long);
        }
        self.grant_free_slots();
    }

    /// Gives the free slots to waiting runs.
    fn grant_free_slots(self: &Arc<Self>) {
        loop {
            let now = Instant::now();
            let Some((owner, waiter)) = self.state().turns.next(now) else {
                return;
            };
            let slot = RunSlot::new(Arc::clone(self), owner, now, true);
            // If the waiter has just given up, dropping the slot passes it to the next one.
            drop(waiter.send(slot));
        }
    }
}

/// Counts a run that was refused for its wait, and returns its error.
pub(super) fn overloaded(refusal: Refusal) -> Error {
    metrics::execution_refused();
    Error::Overloaded(refusal)
}

#[cfg(test)]
mod tests;
