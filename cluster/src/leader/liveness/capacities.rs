//! The run capacity of every node. Each report carries its node's capacity, and the leader's reply carries all of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::proto::RunCapacity;

/// How long an entry stays valid. Nodes report at least once a second.
const ENTRY_TTL: Duration = Duration::from_secs(5);

/// The latest known capacity of each node, including this one. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct CapacityTable(Arc<Mutex<BTreeMap<u64, (Instant, RunCapacity)>>>);

impl CapacityTable {
    /// Replaces a node's entry.
    pub fn record(&self, capacity: RunCapacity, now: Instant) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.insert(capacity.node, (now, capacity));
    }

    /// Removes the expired entries and returns the others.
    pub fn current(&self, now: Instant) -> Vec<RunCapacity> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|_, (at, _)| now.saturating_duration_since(*at) < ENTRY_TTL);
        entries.values().map(|(_, capacity)| *capacity).collect()
    }
}
