//! Tracks one execution's run slot as it is acquired, released and reacquired.

use std::sync::{Mutex, MutexGuard, PoisonError};

use base::overload::{Entry, Stage};
use supervisor::SchedulingClass;

use super::admission::{ReleasedSlot, RunSlot, overloaded};
use super::error::Error;

/// One execution's run slot. It is released while the code only waits for a reply or a timer.
#[derive(Default)]
pub(super) struct SlotHolder {
    state: Mutex<RunSlotState>,
    /// Set until the execution ends, if its caller waits.
    backlog_entry: Mutex<Option<Entry>>,
}

#[derive(Default)]
enum RunSlotState {
    /// The execution has not started, or its code has finished.
    #[default]
    Nowhere,
    Here(RunSlot),
    /// The code waits with this much private memory, but the slot could not be released yet.
    Waiting(RunSlot, u64),
    /// The slot is released while the code waits.
    Away(ReleasedSlot),
}

impl SlotHolder {
    fn state(&self) -> MutexGuard<'_, RunSlotState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn backlog_entry(&self) -> MutexGuard<'_, Option<Entry>> {
        (self.backlog_entry.lock()).unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the execution's entry in the backlog. `None` removes it.
    pub fn set_backlog_entry(&self, entry: Option<Entry>) {
        *self.backlog_entry() = entry;
    }

    /// Fails if the execution has waited too long on an overloaded node.
    pub fn check_overdue(&self) -> Result<(), Error> {
        let checked = self.backlog_entry().as_ref().map(Entry::check_overdue);
        checked.unwrap_or(Ok(())).map_err(overloaded)
    }

    /// Tells the backlog where the execution is.
    pub fn enter(&self, stage: Stage) {
        if let Some(entry) = &mut *self.backlog_entry() {
            entry.enter(stage);
        }
    }

    /// Stores the slot when the execution starts.
    pub fn take(&self, run_slot: RunSlot) {
        self.enter(Stage::Served);
        *self.state() = RunSlotState::Here(run_slot);
    }

    /// Whether the code waits without its slot.
    pub fn is_released(&self) -> bool {
        matches!(*self.state(), RunSlotState::Away(_))
    }

    /// The scheduling class that the run should use from now on.
    pub fn share(&self) -> SchedulingClass {
        match &mut *self.state() {
            RunSlotState::Here(run_slot) | RunSlotState::Waiting(run_slot, _) => run_slot.share(),
            RunSlotState::Nowhere | RunSlotState::Away(_) => SchedulingClass::Even,
        }
    }

    /// Yields to other owners' requests if this owner is deprioritized. The runtime polls its sockets when it has
    /// nothing else to do, and a busy owner's runs would keep it occupied by handing over to each other.
    pub async fn yield_if_deprioritized(&self) {
        if self.share() == SchedulingClass::Rest {
            tokio::task::yield_now().await;
        }
    }

    /// Marks the run as long because it calls another host, so it will need no CPU for most of its time.
    pub fn calls_out(&self) {
        if let RunSlotState::Here(run_slot) = &mut *self.state() {
            run_slot.mark_long();
        }
    }

    /// Waits for the answer to a blocking call, during which the run keeps its slot but needs no CPU.
    pub async fn while_blocked<T>(&self, answer: impl Future<Output = T>) -> T {
        self.enter(Stage::Away);
        let answer = answer.await;
        self.enter(Stage::Served);
        answer
    }

    /// Frees the slot once the code has finished.
    pub fn leave(&self) {
        let left = std::mem::take(&mut *self.state());
        drop(left);
    }

    /// Records that the code waits. `own_bytes` is the run's private memory.
    pub fn start_waiting(&self, own_bytes: u64) {
        self.enter(Stage::Away);
        let mut state = self.state();
        *state = match std::mem::take(&mut *state) {
            RunSlotState::Here(run_slot) => RunSlotState::Waiting(run_slot, own_bytes),
            other => other,
        };
    }

    /// Releases the slot if the code waits and the limits allow it.
    pub fn try_release(&self) {
        let mut state = self.state();
        *state = match std::mem::take(&mut *state) {
            RunSlotState::Waiting(run_slot, own_bytes) => match run_slot.release(own_bytes) {
                Ok(away) => RunSlotState::Away(away),
                Err(run_slot) => RunSlotState::Waiting(run_slot, own_bytes),
            },
            other => other,
        };
    }

    /// Records that the code has resumed on its own, whether or not a slot is free.
    pub fn resume_without_slot(&self) {
        self.enter(Stage::Served);
        let mut state = self.state();
        *state = match std::mem::take(&mut *state) {
            RunSlotState::Away(away) => RunSlotState::Here(away.resume_without_slot()),
            RunSlotState::Waiting(run_slot, _) => RunSlotState::Here(run_slot),
            other => other,
        };
    }

    /// Waits to reacquire a slot, ahead of the owner's runs that have not started.
    pub async fn reacquire(&self) {
        let waits = match &*self.state() {
            RunSlotState::Away(away) => Some(away.reacquire()),
            _ => None,
        };
        let Some(waits) = waits else {
            // The run has kept its slot, so only its wait ends.
            return self.resume_without_slot();
        };
        self.enter(Stage::Served);
        let run_slot = waits.acquire().await;
        let mut state = self.state();
        if matches!(*state, RunSlotState::Away(_)) {
            *state = RunSlotState::Here(run_slot);
        }
    }
}
