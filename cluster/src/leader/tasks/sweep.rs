//! Reaches the tasks behind those that cannot be assigned.
//!
//! A scheduling pass reads only the front of a queue. Those tasks may all wait for a busy node, while later ones could
//! run on an idle node. Each pass then also reads one batch from a position that moves through the whole queue.

use std::time::{Duration, Instant};

/// Minimum interval between two starts at the front.
const RESTART_PERIOD_MIN: Duration = Duration::from_secs(1);
/// The interval is at least this long for each visited task, which bounds the load that a long queue causes.
const RESTART_PERIOD_PER_TASK: Duration = Duration::from_millis(1);

/// The progress through one queue, whose positions have the type `P`.
pub(super) struct Sweep<P> {
    /// `None` while nothing blocks the queue.
    started: Option<Instant>,
    after: Option<P>,
    visited: u32,
    batch: Option<Batch<P>>,
}

/// What the current pass has read.
struct Batch<P> {
    last: P,
    count: usize,
    is_full: bool,
}

impl<P> Default for Sweep<P> {
    fn default() -> Self {
        Self {
            started: None,
            after: None,
            visited: 0,
            batch: None,
        }
    }
}

impl<P: Clone> Sweep<P> {
    /// Whether a pass should read a batch.
    pub fn is_active(&self) -> bool {
        self.started.is_some()
    }

    /// The position after which the batch starts, or `None` for the front.
    pub fn after(&self) -> Option<P> {
        self.after.clone()
    }

    /// Records that this pass has read `count` of at most `limit` tasks, up to `last`.
    pub fn record_batch(&mut self, last: Option<P>, count: usize, limit: usize) {
        self.batch = last.map(|last| Batch {
            last,
            count,
            is_full: count >= limit,
        });
    }

    /// Ends a pass that has tried all its tasks. `is_blocked` means that it had to skip one. Returns whether another
    /// batch is waiting.
    pub fn advance(&mut self, is_blocked: bool) -> bool {
        if !is_blocked {
            *self = Self::default();
            return false;
        }
        let started = *self.started.get_or_insert_with(Instant::now);
        if let Some(batch) = self.batch.take() {
            self.after = Some(batch.last);
            self.visited = self.visited.saturating_add(batch.count as u32);
            if batch.is_full {
                return true;
            }
        }
        // Until the restart, the position stays at the end, where new tasks arrive.
        if started.elapsed() >= RESTART_PERIOD_MIN.max(RESTART_PERIOD_PER_TASK * self.visited) {
            *self = Self {
                started: Some(Instant::now()),
                ..Self::default()
            };
        }
        false
    }
}
