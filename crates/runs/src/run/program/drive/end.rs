//! Ends a durable program after its last slice.

use std::sync::Arc;

use common::caller::Caller;
use sessions::{Attempt, AttemptOutcome, Error, Scope};

use super::{Program, UNEXPECTED_REPLAY, set_output};
use crate::run::commit::Commit;
use crate::run::program::history::collect_output;
use crate::run::program::step::{Step, is_state_discarded};
use crate::run::record::ExecutionEnd;
use crate::run::reply::{RunInputs, StoredReply, outcome};
use crate::workspace::Workspace;

impl Program<'_> {
    /// Builds the final result of the whole program, and commits it together with the heap if that is retained.
    pub(super) async fn end(
        &self,
        attempt: Option<Box<Attempt>>,
        mut reply: StoredReply,
        workspace: &Arc<Workspace>,
    ) -> Result<ExecutionEnd, Error> {
        let record = &self.guard.record;
        reply.warnings.extend(self.delivery.discarded().warnings());
        self.pending_calls
            .table()
            .repeats
            .warn(&record.context.warnings);
        record.attach_warnings(&mut reply);
        reply
            .warnings
            .extend(self.pending_calls.table().cancellation_guard.warning());
        reply.timeline = self.pending_calls.table().timeline.take_last(self.steps);
        if self.last_output_step.is_some() {
            let last = (
                std::mem::take(&mut reply.output),
                std::mem::take(&mut reply.calls),
            );
            let (output, calls, _) = collect_output(
                &self.sessions,
                self.last_output_step,
                last,
                self.limits.output_bytes_max,
                None,
            )
            .await?;
            set_output(&mut reply, &output);
            reply.calls = calls;
            record.set_final_output(output);
        }
        let Some(attempt) = attempt else {
            return Ok(reply.into());
        };
        if let Some(Scope::Session(session)) = record.context.origin {
            let overtaken = self
                .sessions
                .overtaken_by(session, &self.inbox.task.id)
                .await?;
            reply.warnings.extend(overtaken.warning());
        }
        let commit = Commit::begin(self.guard, workspace).await?;
        let last = Step {
            task: self.inbox.task.id.clone(),
            is_last: true,
            ..Step::default()
        };
        let stored = StoredReply {
            inputs: RunInputs {
                journal: self
                    .call_context
                    .journal
                    .as_ref()
                    .and_then(|journal| journal.encode()),
                files: workspace.file_inputs(),
                ..self.inputs.clone()
            },
            step: self.settings.resumes.then(|| Arc::new(last)),
            ..reply.clone()
        };
        match commit.end(attempt, &stored, Some(&self.inbox.task)).await? {
            AttemptOutcome::Committed(position) => {
                if reply.error.is_some()
                    && let Some(is_kept) = self.is_state_kept().await
                {
                    reply = outcome::with_commit_hint(reply, is_kept);
                }
                Ok(ExecutionEnd {
                    position: Some(position),
                    ..reply.into()
                })
            }
            AttemptOutcome::Replayed(_) => Err(UNEXPECTED_REPLAY.into()),
        }
    }

    /// Whether the committed final state is kept, if that can be known. After its first step, a program works on a copy
    /// of its session, and only the commit decides whether the session adopts that copy.
    async fn is_state_kept(&self) -> Option<bool> {
        let origin = self.guard.record.context.origin;
        if !self.settings.resumes || !matches!(origin, Some(Scope::Session(_))) {
            return Some(true);
        }
        let deadline = Caller::anonymous_admin().deadline();
        let state = self.inbox.cluster.linearizable(deadline).await.ok()?;
        let task = state.task(&self.inbox.task.id).await.ok()??;
        // A task that will be retried has no program any more.
        task.program.is_some().then(|| !is_state_discarded(&task))
    }
}
