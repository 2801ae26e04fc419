//! Counts the runs that are about to ask for a slot, so that each run of a burst sees the load of those before it.

use std::sync::Arc;
use std::time::Instant;

use base::overload::Load;
use common::caller::Owner;

use super::Admission;

/// A run that counts toward the node's load until it is dropped. It holds neither a slot nor a queue position.
pub(crate) struct ExpectedRun {
    admission: Arc<Admission>,
    /// The number of running, queued and expected runs before this one.
    pub runs_ahead: usize,
    /// Whether the run would be rejected, or would wait for seconds.
    pub is_queue_full: bool,
    /// Whether the owner's runs are being refused for their expected wait.
    pub is_overloaded: bool,
}

impl Admission {
    /// Announces a run of this owner.
    pub(crate) fn expect_run(self: &Arc<Self>, owner: &Owner) -> ExpectedRun {
        let load = self.load(owner);
        let mut state = self.state();
        let expected = state.expected;
        state.expected += 1;
        let scheduler = &state.turns;
        let now = Instant::now();
        // A run that must wait sees a full node, even if reserved slots are free.
        let free = if scheduler.available(owner, now) > expected {
            scheduler.free()
        } else {
            scheduler.free().min(expected)
        };
        ExpectedRun {
            admission: Arc::clone(self),
            runs_ahead: self.runs_max - free + scheduler.queued() + expected,
            is_queue_full: load != Load::Normal
                || scheduler.vacancies(owner, self.queue_max, now) <= expected,
            is_overloaded: load == Load::Overloaded,
        }
    }
}

impl Drop for ExpectedRun {
    fn drop(&mut self) {
        self.admission.state().expected -= 1;
    }
}
