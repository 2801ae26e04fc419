//! Coordination between the merge thread and the threads that wait for it.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{Store, StoreError};

/// How often waiters recheck their condition, in case a notification was missed.
const RECHECK_PERIOD: Duration = Duration::from_millis(100);

/// The state and condition variable shared by the merge thread and its waiters.
#[derive(Default)]
pub(super) struct Control {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Number of active pauses. The database is not written while this is above zero.
    pauses: usize,
    /// A batch is being written.
    writing: bool,
    /// Number of threads waiting for a write. While above zero, changes are written without the batching delay.
    urgent: usize,
    stopped: bool,
    failed: Option<StoreError>,
    /// When the oldest change that is not yet being written was applied.
    since: Option<Instant>,
    /// Whether enough changes are buffered for a batch.
    enough: bool,
}

/// The merge thread's next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MergeAction {
    Write,
    Stop,
    LookAgain,
}

impl Control {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Signals that entries were applied. `enough` means that the buffered changes fill a batch.
    pub fn changed(&self, enough: bool) {
        let mut state = self.lock();
        let first = state.since.is_none();
        if first {
            state.since = Some(Instant::now());
        }
        if first || enough && !state.enough {
            state.enough |= enough;
            self.changed.notify_all();
        }
    }

    /// Stops the merge thread. Changes that are still in memory are recovered from the log at the next start.
    pub fn stop(&self) {
        self.lock().stopped = true;
        self.changed.notify_all();
    }

    /// Records a permanent write failure and wakes all waiters.
    pub fn fail(&self, error: StoreError) {
        let mut state = self.lock();
        state.writing = false;
        state.failed.get_or_insert(error);
        self.changed.notify_all();
    }

    /// Returns [`MergeAction::Write`] if a batch is due and no pause is active; otherwise waits briefly. After a `Write`, the
    /// thread counts as writing until it calls [`Control::written`].
    pub fn next(&self, delay: Duration) -> MergeAction {
        let mut state = self.lock();
        if state.stopped || state.failed.is_some() {
            return MergeAction::Stop;
        }
        let now = Instant::now();
        let due = state.since.map(|since| since + delay);
        let ready = due.is_some_and(|due| due <= now || state.urgent > 0 || state.enough);
        if ready && state.pauses == 0 {
            state.writing = true;
            state.since = None;
            state.enough = false;
            return MergeAction::Write;
        }
        let wait = match due {
            Some(due) if state.pauses == 0 => {
                due.saturating_duration_since(now).min(RECHECK_PERIOD)
            }
            _ => RECHECK_PERIOD,
        };
        state = self
            .changed
            .wait_timeout(state, wait)
            .unwrap_or_else(PoisonError::into_inner)
            .0;
        drop(state);
        MergeAction::LookAgain
    }

    /// Gives a batch that is due another delay instead of writing it. Returns false if a thread waits for it.
    pub fn try_postpone(&self) -> bool {
        let mut state = self.lock();
        if state.urgent > 0 {
            return false;
        }
        state.writing = false;
        state.since = Some(Instant::now());
        self.changed.notify_all();
        true
    }

    /// Signals that a batch is durable.
    pub fn written(&self) {
        self.lock().writing = false;
        self.changed.notify_all();
    }

    /// Blocks until `has_room` returns true. Fails if the merge thread has failed.
    pub fn wait_for_capacity(&self, has_room: impl Fn() -> bool) -> Result<(), StoreError> {
        if has_room() {
            let state = self.lock();
            return state.failed.clone().map_or(Ok(()), Err);
        }
        self.wait_until(has_room)
    }

    /// Requests immediate writes and blocks until `reached` returns true.
    pub fn wait_until(&self, reached: impl Fn() -> bool) -> Result<(), StoreError> {
        let mut state = self.lock();
        state.urgent += 1;
        state.since.get_or_insert_with(Instant::now);
        self.changed.notify_all();
        let outcome = loop {
            if let Some(error) = &state.failed {
                break Err(error.clone());
            }
            if state.stopped {
                break Err(StoreError::Stopped);
            }
            if reached() {
                break Ok(());
            }
            let waited = self.changed.wait_timeout(state, RECHECK_PERIOD);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        };
        state.urgent -= 1;
        outcome
    }
}

/// A guard that suspends writes to the database until it is dropped.
pub(super) struct Pause(Arc<Store>);

impl Pause {
    pub(super) fn begin(store: &Arc<Store>) -> Result<Self, StoreError> {
        let control = &store.control;
        control.lock().pauses += 1;
        let pause = Self(Arc::clone(store));
        let mut state = control.lock();
        while state.writing {
            let waited = control.changed.wait_timeout(state, RECHECK_PERIOD);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        match state.failed.clone() {
            Some(error) => Err(error),
            None => {
                drop(state);
                Ok(pause)
            }
        }
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        let control = &self.0.control;
        control.lock().pauses -= 1;
        control.changed.notify_all();
    }
}
