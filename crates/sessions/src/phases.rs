//! Measures where a run spends its time.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The time that a run has spent in each phase, in milliseconds. The phases do not overlap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(example = json!({
    "routing_ms": 0.02, "session_lock_ms": 0.01, "queue_ms": 0.01, "restore_ms": 4.2, "run_ms": 0.9, "marker_ms": 0.0,
    "commit_ms": 2.1
}))]
pub struct Phases {
    /// Finding or claiming the session's node, including the wait for a draining node. It precedes `created_at`.
    pub routing_ms: f64,
    /// Waiting for the session's earlier runs.
    pub session_lock_ms: f64,
    /// Waiting for a run slot.
    pub queue_ms: f64,
    /// Preparing a process that holds the session, heap or template.
    pub restore_ms: f64,
    /// Running the code, capturing its changes and building the response.
    pub run_ms: f64,
    /// Recording the idempotency key before the first call with side effects.
    pub marker_ms: f64,
    /// Storing the run's changes in the cluster.
    pub commit_ms: f64,
}

/// A field of [`Phases`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`Phases` describes them")]
pub enum Phase {
    Routing,
    SessionLock,
    Queue,
    Restore,
    Run,
    Marker,
    Commit,
}

/// Attributes the time of one execution to its current phase.
pub struct PhaseTimer(Mutex<Totals>);

struct Totals {
    elapsed: [Duration; Phase::Commit as usize + 1],
    /// `None` once the execution has finished.
    current: Option<Phase>,
    since: Instant,
}

impl PhaseTimer {
    /// Starts in the phase `first`, after `routing` has already been spent.
    pub fn start(first: Phase, routing: Duration) -> Self {
        let mut totals = Totals {
            elapsed: Default::default(),
            current: Some(first),
            since: Instant::now(),
        };
        totals.elapsed[Phase::Routing as usize] = routing;
        Self(Mutex::new(totals))
    }

    /// Starts a phase, unless the timer has stopped.
    pub fn enter(&self, phase: Phase) {
        if let Some(current) = &mut self.updated().current {
            *current = phase;
        }
    }

    /// Starts `next` only if the execution is still in `expected`.
    pub fn switch(&self, expected: Phase, next: Phase) {
        let mut totals = self.updated();
        if totals.current == Some(expected) {
            totals.current = Some(next);
        }
    }

    /// Ends the current phase. Later phases are ignored.
    pub fn stop(&self) {
        self.updated().current = None;
    }

    /// The times so far, including the current phase.
    pub fn read(&self) -> Phases {
        let elapsed = self.updated().elapsed;
        let ms = |phase: Phase| elapsed[phase as usize].as_micros() as f64 / 1e3;
        Phases {
            routing_ms: ms(Phase::Routing),
            session_lock_ms: ms(Phase::SessionLock),
            queue_ms: ms(Phase::Queue),
            restore_ms: ms(Phase::Restore),
            run_ms: ms(Phase::Run),
            marker_ms: ms(Phase::Marker),
            commit_ms: ms(Phase::Commit),
        }
    }

    fn updated(&self) -> MutexGuard<'_, Totals> {
        let mut totals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(current) = totals.current {
            let now = Instant::now();
            let since = std::mem::replace(&mut totals.since, now);
            totals.elapsed[current as usize] += now - since;
        }
        totals
    }
}
