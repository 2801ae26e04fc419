//! The time limit of an admin command, which starts again whenever the cluster shows progress.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cluster::proto::OperationProgress;

/// Minimum time before the first line of progress, and between two lines.
const PRINT_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks the last sign of progress.
pub(super) struct Patience {
    timeout: Duration,
    last: Mutex<LastProgress>,
}

struct LastProgress {
    description: String,
    seen: Instant,
    printed: Instant,
}

impl Patience {
    pub fn new(timeout: Duration) -> Self {
        let now = Instant::now();
        let last = LastProgress {
            description: String::new(),
            seen: now,
            printed: now,
        };
        Self {
            timeout,
            last: Mutex::new(last),
        }
    }

    fn lock(&self) -> MutexGuard<'_, LastProgress> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn deadline(&self) -> Instant {
        self.lock().seen + self.timeout
    }

    /// Extends the deadline if the description has changed, and occasionally prints it. An empty one is ignored.
    pub fn observe(&self, description: String) {
        let mut last = self.lock();
        if description.is_empty() || description == last.description {
            return;
        }
        last.seen = Instant::now();
        if last.printed.elapsed() >= PRINT_INTERVAL {
            last.printed = last.seen;
            eprintln!("mcp-v8: {description}");
        }
        last.description = description;
    }
}

/// Describes a node's long operations in one line, which is empty if it has none.
pub(super) fn describe(operations: &[OperationProgress]) -> String {
    let descriptions: Vec<_> = operations.iter().map(ToString::to_string).collect();
    descriptions.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_extends_the_deadline() {
        let patience = Patience::new(Duration::from_secs(60));
        let first = patience.deadline();
        while Instant::now() + patience.timeout == first {}
        patience.observe(String::new());
        assert_eq!(patience.deadline(), first);
        patience.observe("3 runs remain".to_owned());
        let second = patience.deadline();
        assert!(second > first);
        patience.observe("3 runs remain".to_owned());
        assert_eq!(patience.deadline(), second);
    }
}
