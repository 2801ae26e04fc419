//! Collects garbage in the pause between two runs, in the process that waits for the next one.
//!
//! The collection is the first part of that run: its changes are in the run's delta, and are discarded with the run.
//! The session's state therefore never depends on whether the collection happens.

use base::erased::{self, boxed};
use process_image::layout::PAGE;
use tokio_util::sync::CancellationToken;
use worker_protocol::{Collect, ToWorker, to_worker};

use super::{COLLECTION_TIMEOUT, Session};
use crate::process::memory;
use crate::run::Collection;
use crate::{NullHost, Outcome, RunLimits};

/// A collection that the worker has asked for at the end of a run.
pub(super) struct DueCollection {
    order: Collect,
    limits: RunLimits,
}

impl DueCollection {
    /// Returns the collection that is due if a run with this frame, these limits and this outcome is committed.
    pub fn after(frame: &ToWorker, limits: RunLimits, outcome: &Outcome) -> Option<Box<Self>> {
        let (Some(to_worker::Frame::Run(run)), Outcome::Done(done)) = (&frame.frame, outcome)
        else {
            return None;
        };
        (done.is_collection_due && done.paused.is_none()).then(|| {
            Box::new(Self {
                order: Collect {
                    virtual_clock: run.virtual_clock,
                },
                limits: RunLimits {
                    timeout: COLLECTION_TIMEOUT,
                    ..limits
                },
            })
        })
    }
}

impl Session {
    /// Whether the session should [collect its garbage](Self::collect_garbage) if it pauses.
    pub fn is_collection_due(&self) -> bool {
        self.due_collection.is_some() && !self.has_collection_failed
    }

    /// Runs the collection that is due, within the last run's memory limit, and returns whether it has succeeded.
    /// Otherwise the next run gets a new fork.
    #[boxed]
    pub async fn collect_garbage(&mut self) -> bool {
        let Some(due) = self.due_collection.take() else {
            return false;
        };
        let Ok(mut ready) = self.take_ready().await else {
            return false;
        };
        let frame = ToWorker {
            frame: Some(to_worker::Frame::Collect(due.order)),
        };
        let mut collection = Collection {
            has_begun: true,
            ..Collection::default()
        };
        let cancel = CancellationToken::new();
        let (ended, _) = self
            .execute(
                &mut ready,
                &frame,
                &due.limits,
                &mut collection,
                &NullHost,
                &cancel,
            )
            .await;
        let dirty_bytes = memory::private_memory(ready.child.process().pid()).dirty_bytes;
        // A run that has made an external call cannot be repeated, so the collection must leave room in its delta.
        let bytes_max = due.limits.memory_bytes_max.min(self.limits.delta_bytes_max);
        if !matches!(ended.outcome, Outcome::Done(_)) || dirty_bytes > bytes_max {
            drop(ready);
            self.has_collection_failed = true;
            self.replace_fork(&frame, &ended.outcome).await;
            return false;
        }
        self.collected_bytes = dirty_bytes;
        ready.pages_apart += dirty_bytes / PAGE as u64;
        self.next = Some(erased::spawn(async { Ok(ready) }));
        true
    }
}
