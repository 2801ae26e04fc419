//! Counts this process's refusals for overload. They are only reported, and decide nothing.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long after a refusal the node is reported as overloaded.
const REPORTED_FOR: Duration = Duration::from_secs(10);

static COUNTS: [AtomicU64; Queue::ALL.len()] = [const { AtomicU64::new(0) }; Queue::ALL.len()];
static LAST: Mutex<Option<Instant>> = Mutex::new(None);

/// What a refused request would have waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    /// A run slot, a session lock or a CPU.
    Runs,
    /// The cluster's log.
    Writes,
    /// Other uploads, diffs or reads of sessions.
    Files,
    /// Memory or a thread for its body.
    Requests,
}

impl Queue {
    /// Every queue.
    pub const ALL: [Self; 4] = [Self::Runs, Self::Writes, Self::Files, Self::Requests];

    /// The metric label.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Runs => "runs",
            Self::Writes => "writes",
            Self::Files => "files",
            Self::Requests => "requests",
        }
    }
}

/// Records that a request was refused because the node has too much work.
pub fn count_refusal(queue: Queue) {
    COUNTS[queue as usize].fetch_add(1, Ordering::Relaxed);
    *LAST.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
}

/// The number of refusals since the process started.
pub fn refusals(queue: Queue) -> u64 {
    COUNTS[queue as usize].load(Ordering::Relaxed)
}

/// The time since the last refusal, if there was one.
pub fn since_last_refusal() -> Option<Duration> {
    let last = *LAST.lock().unwrap_or_else(PoisonError::into_inner);
    last.map(|at| at.elapsed())
}

/// Whether a request was refused in the last ten seconds.
pub fn is_overloaded() -> bool {
    since_last_refusal().is_some_and(|elapsed| elapsed < REPORTED_FOR)
}
