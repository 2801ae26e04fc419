//! The one sequence that commits a session's run, a step and the end of a durable program.
//!
//! It stores the packs, prepares each part, commits, and confirms the parts. The reply is built between the first two,
//! because a step must be planned as late as possible.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cluster::node::ProposeError;
use cluster::proto::{FinishTask, TaskStep};
use futures::FutureExt as _;
use sessions::{Attempt, AttemptOutcome, Error, Reply, SessionLock, TaskFence};
use storage::BlobId;
use stored_data::blobs::ReferenceGuard;
use supervisor::RunHost as _;

use super::drive::FinishGuard;
use super::error::Error as RunError;
use super::feature::part::{CommitKind, Confirmation};
use super::reply::StoredReply;
use crate::workspace::Workspace;

/// A commit whose packs are stored.
pub(super) struct Commit<'a> {
    guard: &'a FinishGuard,
    packs: Vec<BlobId>,
    /// Protects the packs from garbage collection until the commit refers to them.
    _references: Option<ReferenceGuard>,
}

impl<'a> Commit<'a> {
    /// Stores the packs of the files that the run or slice has added.
    pub async fn begin(guard: &'a FinishGuard, workspace: &Arc<Workspace>) -> Result<Self, Error> {
        let (packs, _references) = workspace.store_packs(&guard.record.owner).await?;
        Ok(Self {
            guard,
            packs,
            _references,
        })
    }

    /// Commits the end of a run, or of the durable program of a task. If the outcome stays unknown for a long time, the
    /// execution finishes with an error, and this keeps retrying.
    pub async fn end(
        mut self,
        attempt: Box<Attempt>,
        reply: &StoredReply,
        program: Option<&TaskFence>,
    ) -> Result<AttemptOutcome, Error> {
        let FinishGuard { inner, record, .. } = self.guard;
        let packs = std::mem::take(&mut self.packs);
        let reply = reply.to_commit(&record.owner, packs).await;
        let mut on_unknown = || {
            let error = Error::Propose(ProposeError::Unknown);
            inner.finish(
                record,
                RunError::not_committed(record.id, error, record.called_out()),
            );
        };
        let prepared = self
            .prepare(program.map_or(CommitKind::Run, CommitKind::ProgramEnd))
            .await;
        let outcome = Box::pin(attempt.commit(reply, &mut on_unknown)).await?;
        record.is_committed.store(true, Ordering::Relaxed);
        if matches!(outcome, AttemptOutcome::Committed(_)) {
            confirm(prepared).await;
        }
        Ok(outcome)
    }

    /// Commits a step of a task, which then `waits`. Returns the lock for the next slice.
    pub async fn step(
        mut self,
        attempt: Box<Attempt>,
        reply: &StoredReply,
        task: &TaskFence,
        waits: TaskStep,
        is_cut: bool,
    ) -> Result<SessionLock, Error> {
        let kind = match waits.wake_ms {
            Some(_) => CommitKind::Parking(task),
            None => CommitKind::Step,
        };
        let reply = Reply {
            bytes: reply.encode(),
            end_of_task: FinishTask::default(),
            packs: std::mem::take(&mut self.packs),
            step: Some(Box::new(waits)),
        };
        let prepared = self.prepare(kind).await;
        let lock = attempt.step(reply, is_cut).boxed().await?;
        confirm(prepared).await;
        Ok(lock)
    }

    async fn prepare(&self, kind: CommitKind<'_>) -> Vec<Confirmation> {
        let mut prepared = Vec::new();
        for part in self.guard.record.context.parts.iter() {
            if let Some(preparation) = part.prepare_commit(kind) {
                prepared.push(preparation.await);
            }
        }
        prepared
    }
}

async fn confirm(prepared: Vec<Confirmation>) {
    for Confirmation(work) in prepared {
        work.await;
    }
}
