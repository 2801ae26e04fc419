//! The warm processes of heaps that belong to no session.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::idle_index::ProcessKey;
use super::{WarmPool, WarmProcess};
use crate::HeapId;

/// Maximum number of idle processes of a reused heap. Each serves one run at a time.
const REUSED_HEAP_PROCESSES_MAX: usize = 16;

/// The idle processes that belong to no session, by their heap and the logical time of their last use.
pub(super) type Branches = BTreeMap<(HeapId, u64), WarmProcess>;

fn branch_keys(heap: HeapId) -> RangeInclusive<(HeapId, u64)> {
    (heap, 0)..=(heap, u64::MAX)
}

impl WarmPool {
    /// Returns the heaps that have a warm process outside any session.
    pub fn branch_heaps(&self) -> Vec<HeapId> {
        let mut heaps: Vec<_> = self.branches().keys().map(|(heap, _)| *heap).collect();
        heaps.dedup();
        heaps
    }

    /// Takes the most recently used process of a heap that belongs to no session, so that surplus ones age out.
    pub fn take_branch(&self, heap: &HeapId) -> Option<WarmProcess> {
        let mut branches = self.branches();
        let (&newest, _) = branches.range(branch_keys(*heap)).next_back()?;
        let mut process = branches.remove(&newest)?;
        process.mark_busy();
        Some(process)
    }

    /// Stores the warm process of a heap that belongs to no session.
    pub fn put_branch(&self, heap: HeapId, mut process: WarmProcess) {
        let processes_max = if self.reuse.is_reused(heap) {
            REUSED_HEAP_PROCESSES_MAX
        } else {
            1
        };
        let mut branches = self.branches();
        let used = self.now();
        self.mark_idle(&mut process, ProcessKey::Branch(heap), used);
        branches.insert((heap, used), process);
        if let Some((&surplus, _)) = branches.range(branch_keys(heap)).nth_back(processes_max) {
            branches.remove(&surplus);
        }
    }
}
