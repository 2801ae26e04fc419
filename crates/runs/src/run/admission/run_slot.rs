//! A run slot, and the state of a run that has temporarily released it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use common::caller::Owner;
use common::fair_semaphore::FairPermit;
use supervisor::SchedulingClass;

use super::Admission;
use super::waiter::SlotWaiter;
use crate::metrics;

/// A run that has lasted this long no longer counts toward its owner's limit on short runs.
const LONG_RUN_THRESHOLD: Duration = Duration::from_millis(200);

/// A run slot. Dropping it passes it to the next waiting run.
pub(in crate::run) struct RunSlot {
    admission: Arc<Admission>,
    pub(super) owner: Owner,
    since: Instant,
    /// False if the run resumed without waiting for a slot, and so does not occupy one.
    pub(super) is_counted: bool,
    /// Whether the run is known to be long.
    pub(super) is_long: bool,
}

/// A run that has temporarily released its slot.
pub(in crate::run) struct ReleasedSlot {
    admission: Arc<Admission>,
    owner: Owner,
    _run: FairPermit,
    _bytes: FairPermit,
}

impl RunSlot {
    pub(super) fn new(
        admission: Arc<Admission>,
        owner: Owner,
        since: Instant,
        is_counted: bool,
    ) -> Self {
        metrics::executions_running_changed(1);
        Self {
            admission,
            owner,
            since,
            is_counted,
            is_long: false,
        }
    }

    /// The scheduling class that the run should use from now on.
    pub fn share(&mut self) -> SchedulingClass {
        let now = Instant::now();
        if now.duration_since(self.since) >= LONG_RUN_THRESHOLD {
            self.mark_long();
        }
        self.admission.state().turns.share(&self.owner, now)
    }

    /// Marks the run as long, so that it does not hold up its owner's short runs.
    pub fn mark_long(&mut self) {
        if self.is_counted && !self.is_long {
            self.is_long = true;
            self.admission.state().turns.mark_long(&self.owner);
            self.admission.grant_free_slots();
        }
    }

    /// Releases the slot while the run waits. `own_bytes` is the run's private memory.
    ///
    /// # Errors
    /// The owner's waiting runs would exceed their share, by count or memory. The slot is returned to the caller.
    pub fn release(self, own_bytes: u64) -> Result<ReleasedSlot, Self> {
        let admission = &self.admission;
        let Some(run) = admission.released_runs.try_acquire(&self.owner) else {
            return Err(self);
        };
        let Some(bytes) = admission
            .released_bytes
            .try_acquire_many(&self.owner, own_bytes as usize)
        else {
            return Err(self);
        };
        metrics::executions_waiting_changed(1);
        Ok(ReleasedSlot {
            admission: Arc::clone(admission),
            owner: self.owner.clone(),
            _run: run,
            _bytes: bytes,
        })
    }
}

impl Drop for RunSlot {
    fn drop(&mut self) {
        metrics::executions_running_changed(-1);
        let held = self.since.elapsed();
        self.admission.free_slot(self, held);
    }
}

impl ReleasedSlot {
    /// Queues for a slot, ahead of the owner's runs that have not started.
    pub fn reacquire(&self) -> SlotWaiter {
        let waits = {
            let state = &mut self.admission.state();
            SlotWaiter::new(&self.admission, state, &self.owner, true)
        };
        // A slot that is free now goes to the first waiter, which may be another run.
        self.admission.grant_free_slots();
        waits
    }

    /// Resumes the run immediately. There may temporarily be more active runs than slots.
    pub fn resume_without_slot(self) -> RunSlot {
        metrics::execution_waited(Duration::ZERO);
        let admission = Arc::clone(&self.admission);
        RunSlot::new(admission, self.owner.clone(), Instant::now(), false)
    }
}

impl Drop for ReleasedSlot {
    fn drop(&mut self) {
        metrics::executions_waiting_changed(-1);
    }
}
