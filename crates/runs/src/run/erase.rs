//! Cancels and removes the executions of an erased owner, session or task.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use cluster::proto::ErasureTarget;
use cluster::state::{StateReader, StoreError};
use common::caller::Owner;
use sessions::{HeapId, Scope};

use super::record::ExecutionRecord;
use super::runs::Runs;

/// The origin of a run that starts without a heap, such as a template's setup. It never has a row.
const BASE_IMAGE: HeapId = HeapId([0; 32]);
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between checks for the end of the cancelled executions.
const POLL_PERIOD: Duration = Duration::from_millis(20);

impl Runs {
    /// Cancels the executions of `target`, waits until they can no longer commit, and removes their results, output and
    /// idempotency keys. The caller bounds the wait.
    pub async fn erase(&self, target: &ErasureTarget) -> Result<(), sessions::Error> {
        let registry = &self.inner.registry;
        let mut erased = registry.all();
        let others: Vec<_> = erased
            .iter()
            .filter(|record| !is_covered(record, target))
            .cloned()
            .collect();
        let mut spared: HashSet<_> = others.iter().map(|record| record.id).collect();
        // The target does not list all its sessions, tasks and heaps, so the rest is recognised by missing rows.
        if !others.is_empty()
            && let Some(cluster) = &self.inner.cluster
        {
            // After this read, a missing row is deleted, and not merely still unknown to this node.
            cluster.linearizable(Instant::now() + READ_TIMEOUT).await?;
            let mut restorable = None;
            for record in others {
                let is_erased = if is_remaining_program(&record, cluster.state()).await? {
                    false
                } else if is_in_listed_session(&record, target) {
                    true
                } else if is_task_deleted(&record, cluster.state()).await? {
                    // A running task cannot be transferred, so another owner's run in progress is not the target's.
                    record.owner.record() == target.owner || !record.context.is_driven()
                } else if record.owner.record() == target.owner {
                    is_orphan(&record, cluster.state()).await?
                } else {
                    is_purged(&record, cluster.state(), &mut restorable).await?
                };
                if is_erased {
                    spared.remove(&record.id);
                }
            }
        }
        erased.retain(|record| !spared.contains(&record.id));
        // Newest first, so that no queued run starts when the one before it is cancelled.
        for record in erased.iter().rev() {
            self.inner.cancel(record);
        }
        let ids: HashSet<_> = erased.iter().map(|record| record.id).collect();
        while erased.iter().any(|record| record.context.is_driven()) || !registry.remove(&ids) {
            tokio::time::sleep(POLL_PERIOD).await;
        }
        if target.covers_owner(&target.owner) {
            self.redirects()
                .remove_owner(&Owner::of_record(&target.owner));
        }
        Ok(())
    }
}

fn is_covered(record: &ExecutionRecord, target: &ErasureTarget) -> bool {
    target.covers_owner(record.owner.record())
        || record.task_id().is_some_and(|id| target.covers_task(&id))
}

fn is_in_listed_session(record: &ExecutionRecord, target: &ErasureTarget) -> bool {
    matches!(record.context.origin, Some(Scope::Session(id)) if target.covers_session_id(&id.0))
}

/// Whether the execution belongs to a durable program that was not erased. A program outlives its session.
async fn is_remaining_program(
    record: &ExecutionRecord,
    state: &StateReader,
) -> Result<bool, StoreError> {
    let Some(id) = record.task_id() else {
        return Ok(false);
    };
    Ok(state
        .task(&id)
        .await?
        .is_some_and(|task| task.program.is_some()))
}

/// Whether the execution's task no longer exists. The owner is ignored, because a transfer does not update executions.
async fn is_task_deleted(
    record: &ExecutionRecord,
    state: &StateReader,
) -> Result<bool, StoreError> {
    let Some(id) = record.task_id() else {
        return Ok(false);
    };
    Ok(state.task(&id).await?.is_none())
}

/// Whether the execution's session is deleted beyond undo. This finds the runs of an erased session's former owners.
///
/// `restorable` caches [`StateReader::restorable_sessions`], which is slow and rarely needed.
async fn is_purged(
    record: &ExecutionRecord,
    state: &StateReader,
    restorable: &mut Option<HashSet<Vec<u8>>>,
) -> Result<bool, StoreError> {
    let Some(Scope::Session(id)) = record.context.origin else {
        return Ok(false);
    };
    if state.session(&id.0).await?.is_some() {
        return Ok(false);
    }
    if let Some(heap) = record.final_heap() {
        return Ok(state.commit(&heap.0).await?.is_none());
    }
    // Another owner's run in progress must not be cancelled.
    if record.context.is_driven() {
        return Ok(false);
    }
    // A run that failed or was cancelled has no heap to look for.
    if restorable.is_none() {
        *restorable = Some(state.restorable_sessions().await?);
    }
    Ok(restorable
        .as_ref()
        .is_some_and(|ids| !ids.contains(id.0.as_slice())))
}

/// Whether the execution's session or starting heap no longer exists.
async fn is_orphan(record: &ExecutionRecord, state: &StateReader) -> Result<bool, StoreError> {
    Ok(match record.context.origin {
        Some(Scope::Session(id)) => state.session(&id.0).await?.is_none(),
        // A running program may have truncated the history that it started from.
        Some(Scope::Heap(heap)) if record.task_id().is_none() && heap != BASE_IMAGE => {
            state.commit(&heap.0).await?.is_none()
        }
        _ => false,
    })
}
