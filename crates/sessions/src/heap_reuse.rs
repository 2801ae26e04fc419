//! Predicts whether the next run will start from the same heap as this one, or from the heap that this one produces.
//! A process can hold only one of the two, and the other needs a restore.

use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};

use lru::LruCache;

use super::HeapId;

/// Maximum number of heaps that are tracked.
const HEAPS_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");
/// The runs from a heap before it counts as reused. A second run may be just a retry.
const RUNS_BEFORE_REUSE: u32 = 2;
/// The same after a caller continued from one of the heap's results, which suggests that others will too.
const RUNS_AFTER_CONTINUATION: u32 = 32;

/// The recent runs from heaps on this node.
pub struct HeapReuse(Mutex<LruCache<HeapId, HeapUsage>>);

struct HeapUsage {
    runs_until_reuse: u32,
    /// The heap that this one was produced from, until the first run from this one.
    parent: Option<HeapId>,
}

impl HeapUsage {
    fn new(parent: Option<HeapId>) -> Self {
        Self {
            runs_until_reuse: RUNS_BEFORE_REUSE,
            parent,
        }
    }
}

impl Default for HeapReuse {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(HEAPS_MAX)))
    }
}

impl HeapReuse {
    /// Records a run from `heap`, and returns whether its process should stay at that heap.
    pub fn record_start(&self, heap: HeapId) -> bool {
        let mut heaps = self.lock();
        let usage = heaps.get_or_insert_mut(heap, || HeapUsage::new(None));
        let is_reused = usage.runs_until_reuse == 0;
        usage.runs_until_reuse = usage.runs_until_reuse.saturating_sub(1);
        if let Some(parent) = usage.parent.take()
            && let Some(usage) = heaps.peek_mut(&parent)
        {
            usage.runs_until_reuse = RUNS_AFTER_CONTINUATION;
        }
        is_reused
    }

    /// Records that a run from `parent` produced `heap`.
    pub fn record_result(&self, parent: HeapId, heap: HeapId) {
        self.lock()
            .get_or_insert(heap, || HeapUsage::new(Some(parent)));
    }

    /// Returns whether the process of the next run from `heap` would stay there.
    pub fn is_reused(&self, heap: HeapId) -> bool {
        self.lock()
            .peek(&heap)
            .is_some_and(|usage| usage.runs_until_reuse == 0)
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<HeapId, HeapUsage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
