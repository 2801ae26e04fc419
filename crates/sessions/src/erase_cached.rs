//! Removes this node's processes and cached heaps of erased sessions, tasks and templates.
//!
//! They are recognised by their missing rows, so a heap that another owner's fork still needs keeps its processes.

use std::time::Duration;

use cluster::state::StoreError;

use super::{HeapId, Inner, Sessions};

/// The interval between checks for the end of a write to the heap cache.
const POLL_PERIOD: Duration = Duration::from_millis(50);

impl Sessions {
    /// Call this after the erased executions have ended. The caller bounds the wait.
    pub async fn erase_cached(&self) -> Result<(), StoreError> {
        let inner = &self.inner;
        inner.stop_unnamed_templates();
        inner.erase_processes().await?;
        inner.erase_cached_heaps().await?;
        for (name, id) in inner.warm.cached_ids() {
            if inner.cluster.state().session(&id.0).await?.is_none() {
                inner.warm.forget_id(&name);
            }
        }
        inner.history_packs.clear();
        inner.metrics.warm(inner.warm.count(), inner.warm.bytes());
        Ok(())
    }
}

impl Inner {
    pub(super) async fn is_heap_deleted(&self, heap: HeapId) -> Result<bool, StoreError> {
        Ok(self.cluster.state().commit(&heap.0).await?.is_none())
    }

    async fn erase_processes(&self) -> Result<(), StoreError> {
        for (id, slot) in self.warm.occupied_slots() {
            // A session that still has a run was deleted by another owner. `deletions` stops it after that run.
            if !slot.is_idle() || self.cluster.state().session(&id.0).await?.is_some() {
                continue;
            }
            let process = slot.state.lock().await.process.take();
            if let Some(process) = process {
                process.into_session().close().await;
            }
        }
        for heap in self.warm.branch_heaps() {
            if self.is_heap_deleted(heap).await? {
                while let Some(process) = self.warm.take_branch(&heap) {
                    process.into_session().close().await;
                }
            }
        }
        Ok(())
    }

    async fn erase_cached_heaps(&self) -> Result<(), StoreError> {
        for heap in self.heap_cache.heaps() {
            if self.is_heap_deleted(heap).await? {
                while !self.heap_cache.remove(heap) {
                    tokio::time::sleep(POLL_PERIOD).await;
                }
            }
        }
        Ok(())
    }
}
