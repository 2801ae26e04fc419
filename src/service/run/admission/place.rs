use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Admission, Waiting};
use crate::caller::Owner;
use crate::metrics;
use crate::workers::Share;

/// A run that has lasted so long keeps no other of its owner from beginning.
const LONG: Duration = Duration::from_millis(200);

/// One of the places. Dropping it gives it to the next who waits for one.
pub(in crate::service::run) struct Place {
    admission: Arc<Admission>,
    pub(super) owner: Owner,
    since: Instant,
    /// False for who went on without one.
    pub(super) is_counted: bool,
    /// Its run is long, as far as is known.
    pub(super) is_long: bool,
}

/// A run that has given its place back for a while.
pub(in crate::service::run) struct Away {
    admission: Arc<Admission>,
    owner: Owner,
    own_bytes: u64,
}

impl Place {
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

    /// What its run gets of the processors from here on.
    pub fn share(&mut self) -> Share {
        let now = Instant::now();
        if now.duration_since(self.since) >= LONG {
            self.lasts();
        }
        self.admission.state().turns.share(&self.owner, now)
    }

    /// Its run will not be over in a moment.
    pub fn lasts(&mut self) {
        if self.is_counted && !self.is_long {
            self.is_long = true;
            self.admission.state().turns.lasts(&self.owner);
            self.admission.hand_on();
        }
    }

    /// Gives it back while the run waits, with so much memory of its own.
    ///
    /// # Errors
    /// As many wait as may: the run keeps its place.
    pub fn rest(self, own_bytes: u64) -> Result<Away, Self> {
        let Admission {
            away,
            away_runs,
            away_bytes,
            ..
        } = &*self.admission;
        let runs = away_runs.fetch_add(1, Ordering::Relaxed) + 1;
        let bytes = away_bytes.fetch_add(own_bytes, Ordering::Relaxed) + own_bytes;
        metrics::executions_away_changed(1);
        let waits = Away {
            admission: Arc::clone(&self.admission),
            owner: self.owner.clone(),
            own_bytes,
        };
        match runs <= away.runs_max && bytes <= away.bytes_max {
            true => Ok(waits),
            false => Err(self),
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        metrics::executions_running_changed(-1);
        let held = self.since.elapsed();
        self.admission.left(self, held);
    }
}

impl Away {
    /// Waits for a place, before others of the owner that have not begun.
    pub fn comes_back(&self) -> Waiting {
        let waits = {
            let state = &mut self.admission.state();
            Waiting::new(&self.admission, state, &self.owner, true)
        };
        // One that is free now goes to the first who waits, which may be another.
        self.admission.hand_on();
        waits
    }

    /// The run goes on at once: for a while one more runs than there are places.
    pub fn go_on(self) -> Place {
        metrics::execution_waited(Duration::ZERO);
        let admission = Arc::clone(&self.admission);
        Place::new(admission, self.owner.clone(), Instant::now(), false)
    }
}

impl Drop for Away {
    fn drop(&mut self) {
        let Admission {
            away_runs,
            away_bytes,
            ..
        } = &*self.admission;
        metrics::executions_away_changed(-1);
        away_runs.fetch_sub(1, Ordering::Relaxed);
        away_bytes.fetch_sub(self.own_bytes, Ordering::Relaxed);
    }
}
