use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::turns::Ticket;
use super::{Admission, Place, State};
use crate::caller::Owner;
use crate::metrics;

/// Nothing tells that others are no longer at hand.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

/// Who waits for a place. Dropping it gives up the wait, and the place if there is one by then.
pub(in crate::service::run) struct Waiting {
    admission: Arc<Admission>,
    owner: Owner,
    ticket: Ticket,
    place: oneshot::Receiver<Place>,
    since: Instant,
    comes_back: bool,
}

impl Waiting {
    pub(super) fn new(
        admission: &Arc<Admission>,
        state: &mut State,
        owner: &Owner,
        comes_back: bool,
    ) -> Self {
        let (sender, place) = oneshot::channel();
        if !comes_back {
            metrics::executions_queued_changed(1);
        }
        Self {
            admission: Arc::clone(admission),
            owner: owner.clone(),
            ticket: state.turns.wait(owner, comes_back, sender),
            place,
            since: Instant::now(),
            comes_back,
        }
    }

    /// Waits for a place. Dropping the future gives up the wait.
    pub async fn place(mut self) -> Place {
        // A place may be free already, and kept for others only as long as they are at hand.
        let place = loop {
            match tokio::time::timeout(LOOK_PERIOD, &mut self.place).await {
                Ok(place) => break place,
                Err(_) => self.admission.hand_on(),
            }
        };
        let place = place.expect("a sender is dropped only when its place is given or not wanted");
        metrics::execution_waited(self.since.elapsed());
        place
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let turns = &mut self.admission.state().turns;
        turns.forget(&self.owner, self.ticket);
        if !self.comes_back {
            metrics::executions_queued_changed(-1);
        }
    }
}
