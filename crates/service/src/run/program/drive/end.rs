//! Ends a durable program after its last slice.

use std::sync::Arc;

use cluster::node::ProposeError;
use futures::FutureExt as _;

use super::{Program, set_output};
use crate::run;
use crate::run::drive::FinishGuard;
use crate::run::program::history::collect_output;
use crate::run::program::step::Step;
use crate::run::record::ExecutionEnd;
use crate::run::{RunInputs, StoredReply, outcome};
use crate::sessions::{Attempt, AttemptOutcome, Error, Reply};
use crate::workspace::Workspace;

impl Program<'_> {
    /// Builds the final result of the whole program, and commits it together with the heap if that is retained.
    pub(super) async fn end(
        &self,
        attempt: Option<Box<Attempt>>,
        mut reply: StoredReply,
        workspace: &Arc<Workspace>,
    ) -> Result<ExecutionEnd, Error> {
        let FinishGuard { inner, record, .. } = self.guard;
        reply.warnings.extend(self.delivery.discarded().warnings());
        reply.timeline = self.pending_calls.table().timeline.take_last(self.steps);
        if self.told_before.is_some() {
            let last = (
                std::mem::take(&mut reply.output),
                std::mem::take(&mut reply.calls),
            );
            let (output, calls, _) = collect_output(
                &self.sessions,
                self.told_before,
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
        let (packs, _references) = workspace.store_packs().await?;
        let last = Step {
            task: self.inbox.task.id.clone(),
            is_last: true,
            ..Step::default()
        };
        let kept = StoredReply {
            given: RunInputs {
                journal: self
                    .call_context
                    .journal
                    .as_ref()
                    .and_then(|it| it.encode()),
                brought: workspace.file_inputs(),
                ..self.given.clone()
            },
            step: self.terms.resumes.then(|| Arc::new(last)),
            ..reply.clone()
        };
        let kept = Reply {
            bytes: kept.encode(),
            end_of_task: kept.to_finish_task(),
            packs,
            step: None,
        };
        let mut unknown = || {
            inner.finish(
                record,
                run::Error::from(Error::Propose(ProposeError::Unknown)),
            )
        };
        match attempt.commit(kept, &mut unknown).boxed().await? {
            AttemptOutcome::Now(position) => Ok(ExecutionEnd {
                position: Some(position),
                ..outcome::with_commit_hint(reply, true).into()
            }),
            AttemptOutcome::Before(_) => Err(Error::Record),
        }
    }
}
