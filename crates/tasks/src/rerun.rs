//! Runs a finished task again, as a new task.

use base::erased::boxed;
use cluster::proto::Contributors;
use common::caller::{Caller, Owner};

use super::{CreatedTask, Error, NewTask, StateConflict, TaskId, Tasks, record};

impl Tasks {
    /// Creates a task with the request of a finished one. It has the same owner, and no more rights than either the
    /// caller or the original.
    ///
    /// # Errors
    /// Fails if the task is unknown or cannot be repeated, if it may have had side effects and `force` is not set, or
    /// if [`Tasks::create`] fails.
    #[boxed]
    pub async fn rerun(
        &self,
        caller: &Caller,
        id: &TaskId,
        force: bool,
        key: Option<String>,
    ) -> Result<CreatedTask, Error> {
        let original = self.require_visible(caller, id).await?;
        let conflicts = [
            (!original.agent.is_empty(), StateConflict::OfAgent),
            (!original.cron.is_empty(), StateConflict::RerunSchedule),
            (
                !record::status(&original)?.is_final(),
                StateConflict::RerunUnfinished,
            ),
            (
                record::continues_another_task(&original),
                StateConflict::RerunContinuation,
            ),
            (
                original.called_out && !force,
                StateConflict::RerunSideEffects,
            ),
        ];
        for (applies, conflict) in conflicts {
            if applies {
                return Err(Error::WrongState(conflict));
            }
        }
        let long = if original.request_blob.is_empty() {
            None
        } else {
            Some(self.inner.long_request(&original).await?)
        };
        let mut request = record::request(&original, long)?;
        request.role = Some(request.role().min(caller.role));
        request.principal = caller.principal.clone();
        request.idempotency_key = key;
        request.task = None;
        let mut creator = caller.clone();
        creator.owner = Owner::of_record(&original.owner);
        // The code's author must not become able to approve its calls.
        let mut authors = original.contributors.clone().unwrap_or_default();
        if original.principal != caller.writer().principal {
            authors.add(&original.principal);
        }
        let authors: Option<Contributors> = (!authors.is_empty()).then_some(authors);
        let new = NewTask {
            name: record::name(&original),
            retries: original.failures_max.saturating_sub(1),
            backoff_ms: original.backoff_ms,
            backoff_ms_max: original.backoff_ms_max,
            deadline_ms: original.deadline_ms,
            labels: original.labels,
            ..NewTask::once(request)
        };
        self.create_with_contributors(&creator, new, authors).await
    }
}
