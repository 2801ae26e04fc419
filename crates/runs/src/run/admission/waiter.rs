//! A run's position in the queue for a run slot.

use std::sync::Arc;
use std::time::{Duration, Instant};

use common::caller::Owner;
use tokio::sync::oneshot;

use super::fair_scheduler::Ticket;
use super::run_slot::RunSlot;
use super::{Admission, State};
use crate::metrics;

/// How often a waiter rechecks for a slot. No event signals that the other owners have become inactive.
const RECHECK_PERIOD: Duration = Duration::from_secs(1);

/// A run that is waiting for a slot. Dropping it leaves the queue and releases any slot already granted.
pub(in crate::run) struct SlotWaiter {
    admission: Arc<Admission>,
    owner: Owner,
    ticket: Ticket,
    run_slot: oneshot::Receiver<RunSlot>,
    since: Instant,
    comes_back: bool,
}

impl SlotWaiter {
    pub(super) fn new(
        admission: &Arc<Admission>,
        state: &mut State,
        owner: &Owner,
        comes_back: bool,
    ) -> Self {
        let (sender, run_slot) = oneshot::channel();
        if !comes_back {
            metrics::executions_queued_changed(1);
        }
        Self {
            admission: Arc::clone(admission),
            owner: owner.clone(),
            ticket: state.turns.wait(owner, comes_back, sender),
            run_slot,
            since: Instant::now(),
            comes_back,
        }
    }

    /// Waits for a run slot. Dropping the future leaves the queue.
    pub async fn acquire(mut self) -> RunSlot {
        // A slot may be free but reserved for other owners, and that reservation ends when they become inactive.
        let run_slot = loop {
            match tokio::time::timeout(RECHECK_PERIOD, &mut self.run_slot).await {
                Ok(run_slot) => break run_slot,
                Err(_) => self.admission.grant_free_slots(),
            }
        };
        let run_slot = run_slot
            .expect("the sender is dropped only after it sends a slot or the wait is abandoned");
        metrics::execution_waited(self.since.elapsed());
        run_slot
    }
}

impl Drop for SlotWaiter {
    fn drop(&mut self) {
        let turns = &mut self.admission.state().turns;
        turns.cancel_wait(&self.owner, self.ticket);
        if !self.comes_back {
            metrics::executions_queued_changed(-1);
        }
    }
}
