//! The progress of operations whose duration grows with the stored data. Whoever waits for one watches this, and gives
//! up only when it stops changing.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::proto::OperationProgress;

/// The operations that are in progress on a node.
#[derive(Debug, Default)]
pub(super) struct Operations(Mutex<Vec<Weak<Counter>>>);

#[derive(Debug)]
struct Counter {
    name: &'static str,
    unit: &'static str,
    total: u64,
    done: AtomicU64,
}

/// An operation, which is listed until this is dropped.
#[derive(Debug)]
pub struct Operation(Arc<Counter>);

impl Operation {
    /// Counts finished units.
    pub fn advance(&self, units: u64) {
        self.0.done.fetch_add(units, Ordering::Relaxed);
    }
}

impl Operations {
    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Counter>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists an operation. `name` is a phrase such as "writing a snapshot", and `total` is 0 if it is unknown.
    pub fn start(&self, name: &'static str, total: u64, unit: &'static str) -> Operation {
        let counter = Arc::new(Counter {
            name,
            unit,
            total,
            done: AtomicU64::new(0),
        });
        let mut counters = self.lock();
        counters.retain(|counter| counter.strong_count() > 0);
        counters.push(Arc::downgrade(&counter));
        Operation(counter)
    }

    /// Returns the operations, oldest first.
    pub fn list(&self) -> Vec<OperationProgress> {
        let counters = self.lock();
        let running = counters.iter().filter_map(Weak::upgrade);
        running
            .map(|counter| OperationProgress {
                name: counter.name.to_owned(),
                done: counter.done.load(Ordering::Relaxed),
                total: counter.total,
                unit: counter.unit.to_owned(),
            })
            .collect()
    }
}

impl std::fmt::Display for OperationProgress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.name, self.done)?;
        if self.total > 0 {
            // Rows may be added while an operation runs.
            write!(f, " of {}", self.total.max(self.done))?;
        }
        write!(f, " {}", self.unit)
    }
}
