//! Finds out whether a principal has contributed code or a message to a task.
//!
//! The state machine makes the same check, but reads only a few commits. This one reads a whole history from before
//! level 10, whose commits name only their own principals.

use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::proto::{Contributors, TaskRecord};
use cluster::state::{StateReader, StoreError};
use lru::LruCache;

const CACHED_HEAPS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("the number is not 0");

pub(super) struct ContributorLookup {
    state: StateReader,
    /// Contributors by heap. The console polls the list of approvals, and an old history can be long.
    cache: Mutex<LruCache<Vec<u8>, Contributors>>,
}

impl ContributorLookup {
    pub fn new(state: StateReader) -> Self {
        let cache = Mutex::new(LruCache::new(CACHED_HEAPS_MAX));
        Self { state, cache }
    }

    pub async fn includes(&self, task: &TaskRecord, principal: &str) -> Result<bool, StoreError> {
        if principal.is_empty() {
            return Ok(false);
        }
        let recorded = Contributors::of_task(task);
        // A cut from before level 10 has no link to the heap in which the task started.
        Ok(recorded.contains(principal)
            || self
                .of_heap(&recorded.earlier_heap)
                .await?
                .contains(principal)
            || self.of_heap(&task.parent_heap).await?.contains(principal))
    }

    async fn of_heap(&self, heap: &[u8]) -> Result<Contributors, StoreError> {
        let cached = self.cache().get(heap).cloned();
        if let Some(contributors) = cached {
            return Ok(contributors);
        }
        let mut contributors = Contributors {
            earlier_heap: heap.to_vec(),
            ..Contributors::default()
        };
        while !contributors.earlier_heap.is_empty() {
            let commit = self.state.commit(&contributors.earlier_heap).await?;
            contributors.include_earlier(commit);
        }
        self.cache().put(heap.to_vec(), contributors.clone());
        Ok(contributors)
    }

    fn cache(&self) -> MutexGuard<'_, LruCache<Vec<u8>, Contributors>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
