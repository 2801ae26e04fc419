//! Finds a step by its number. Each commit names only its parent, so that takes a walk back from a later step.

use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::node::Cluster;
use lru::LruCache;
use sessions::HeapId;
use stored_data::internal_error::RecordKey;

use super::Error;

/// The number of steps that one shortcut spans.
const STRIDE: u64 = 64;
/// Enough for a million steps.
const SHORTCUTS_MAX: NonZeroUsize = NonZeroUsize::new(16_384).expect("not zero");

/// Caches shortcuts from a heap to its ancestor `STRIDE` commits earlier. A heap's ancestors never change.
pub(super) struct StepIndex(Mutex<LruCache<HeapId, HeapId>>);

impl StepIndex {
    pub fn new() -> Self {
        Self(Mutex::new(LruCache::new(SHORTCUTS_MAX)))
    }

    /// Returns the heap of step `wanted`, given the number and heap of that step or a later one.
    pub async fn find(
        &self,
        cluster: &Cluster,
        (mut step, mut heap): (u64, HeapId),
        wanted: u64,
    ) -> Result<HeapId, Error> {
        while step > wanted {
            // Stopping at multiples of the stride lets walks from different steps share their shortcuts.
            let stop = ((step - 1) / STRIDE * STRIDE).max(wanted);
            let is_full_stride = step - stop == STRIDE;
            let cached = self.shortcuts().get(&heap).copied();
            let earlier = match cached.filter(|_| is_full_stride) {
                Some(earlier) => earlier,
                None => ancestor(cluster, heap, (step - stop) as usize).await?,
            };
            if is_full_stride {
                self.shortcuts().put(heap, earlier);
            }
            (step, heap) = (stop, earlier);
        }
        Ok(heap)
    }

    fn shortcuts(&self) -> MutexGuard<'_, LruCache<HeapId, HeapId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the heap that is `distance` commits before `heap`.
async fn ancestor(
    cluster: &Cluster,
    mut heap: HeapId,
    mut distance: usize,
) -> Result<HeapId, Error> {
    let state = cluster.state();
    while distance > 0 {
        let commits = state.commits_since_image(&heap.0, distance).await?;
        let oldest = commits
            .last()
            .ok_or(sessions::Error::HeapNotFound { heap })?;
        heap = HeapId(RecordKey::Commit(&oldest.heap_id).id("parent", &oldest.parent)?);
        distance -= commits.len();
    }
    Ok(heap)
}
