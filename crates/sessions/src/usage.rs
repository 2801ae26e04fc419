//! Shared counters for the combined resource usage of session processes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A shared running total. Cheap to clone.
#[derive(Clone, Default)]
pub struct Total(Arc<AtomicU64>);

/// A contribution to a [`Total`] that is subtracted again on drop.
pub struct UsageGuard {
    total: Total,
    part: u64,
}

impl Total {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn count(&self, part: u64) -> UsageGuard {
        self.0.fetch_add(part, Ordering::Relaxed);
        let total = self.clone();
        UsageGuard { total, part }
    }
}

impl UsageGuard {
    pub fn get(&self) -> u64 {
        self.part
    }

    pub fn set(&mut self, part: u64) {
        self.total.0.fetch_add(part, Ordering::Relaxed);
        self.total.0.fetch_sub(self.part, Ordering::Relaxed);
        self.part = part;
    }
}

impl Drop for UsageGuard {
    fn drop(&mut self) {
        self.set(0);
    }
}
