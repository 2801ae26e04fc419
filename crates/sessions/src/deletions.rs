//! Stops the warm processes of deleted sessions, whichever node or command deleted them.

use std::sync::Weak;
use std::time::Duration;

use base::erased::TrackerExt as _;
use tokio::sync::broadcast::{self, error::RecvError};

use super::warm::WarmProcess;
use super::{Error, HeapId, Inner};

/// The interval between attempts while a run holds the lock of a deleted session.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Each pass looks up every warm session. It is followed by this pause for each, so that frequent deletions share passes.
const PAUSE_PER_SESSION: Duration = Duration::from_millis(1);

pub(super) async fn run(sessions: Weak<Inner>, mut deletions: broadcast::Receiver<Vec<u8>>) {
    let mut is_complete = true;
    loop {
        let mut heads = Vec::new();
        tokio::select! {
            received = deletions.recv() => match received {
                Ok(head) => heads.push(head),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
            () = tokio::time::sleep(RETRY_DELAY), if !is_complete => {}
        }
        heads.extend(std::iter::from_fn(|| deletions.try_recv().ok()));
        let Some(inner) = sessions.upgrade() else {
            return;
        };
        is_complete = inner.stop_deleted(&heads).await.unwrap_or(false);
        inner.evict_excess(0);
        let pause = PAUSE_PER_SESSION * inner.warm.count() as u32;
        drop(inner);
        tokio::time::sleep(pause).await;
    }
}

impl Inner {
    /// Returns false if a run still uses a deleted session. `heads` are the last heaps of the deleted sessions.
    async fn stop_deleted(&self, heads: &[Vec<u8>]) -> Result<bool, Error> {
        let state = self.cluster.state();
        let mut is_complete = true;
        for (id, slot) in self.warm.occupied_slots() {
            if state.session(&id.0).await?.is_some() {
                continue;
            }
            match slot.state.try_lock() {
                Ok(mut locked) => self.stop_process(locked.process.take()),
                Err(_) => is_complete = false,
            }
        }
        // Reading a session's files or variables leaves a process of that heap on any node.
        for heap in self.warm.branch_heaps() {
            if self.is_of_deleted_session(heap, heads).await? {
                while let Some(process) = self.warm.take_branch(&heap) {
                    self.stop_process(Some(process));
                }
            }
        }
        Ok(is_complete)
    }

    async fn is_of_deleted_session(&self, heap: HeapId, heads: &[Vec<u8>]) -> Result<bool, Error> {
        let state = self.cluster.state();
        Ok(match state.commit(&heap.0).await? {
            None => true,
            Some(commit) if commit.own_template_bytes().is_some() => false,
            Some(commit) if commit.session_id.is_empty() => heads.contains(&commit.heap_id),
            Some(commit) => state.session(&commit.session_id).await?.is_none(),
        })
    }

    fn stop_process(&self, process: Option<WarmProcess>) {
        if let Some(process) = process {
            self.tasks.spawn_boxed(process.into_session().close());
        }
    }
}
