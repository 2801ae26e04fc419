//! Cancels tasks, at a caller's request, when their engine is retired, or when a schedule's session is deleted.

use std::collections::BTreeMap;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{CancelTask, TaskRecord};
use cluster::state::PAGE_ROWS_MAX;
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::util::hex;
use runs::run::StoredReply;
use stored_data::proposal::Proposal;

use super::{Error, Inner, StateConflict, Task, TaskId, Tasks, record};

/// How long a cancel request waits for the task to finish. Most programs have nothing to clean up, so the caller
/// usually sees the final state.
const CLEAN_UP_WAIT: Duration = Duration::from_secs(3);

impl Tasks {
    /// Cancels a task permanently and discards its current run. A task that has taken a step may clean up first, unless
    /// `force` is set.
    ///
    /// # Errors
    /// Fails if the task is unknown or already finished, or if the cluster cannot commit.
    #[boxed]
    pub async fn cancel(&self, caller: &Caller, id: &TaskId, force: bool) -> Result<Task, Error> {
        let grace_ms = match force {
            true => 0,
            false => self.inner.executions.runs().config().programs.cancel_ms,
        };
        let kind = Kind::CancelTask(CancelTask {
            id: id.to_string(),
            grace_ms,
            report: Vec::new(),
        });
        self.change(caller, id, kind, StateConflict::CancelFinished)
            .await?;
        let task = self.get(caller, id, CLEAN_UP_WAIT).await;
        task.map_err(Error::after_commit)
    }

    /// Returns the unfinished durable programs, grouped by engine id in hex.
    ///
    /// # Errors
    /// Fails if the replicated state cannot be read.
    pub async fn by_engine(&self) -> Result<BTreeMap<String, Vec<TaskId>>, Error> {
        let state = self
            .inner
            .cluster
            .linearizable(Caller::anonymous_admin().deadline())
            .await?;
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for engine in state.known_engines().all() {
            let mut after = None;
            loop {
                let page = state
                    .engine_programs(&engine.id, after.as_deref(), PAGE_ROWS_MAX)
                    .await?;
                for task in page.rows {
                    let ids = found.entry(hex::encode(&engine.id)).or_default();
                    ids.push(TaskId::of_record(&task.id));
                    after = Some(task.id);
                }
                if !page.more {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Cancels the durable programs of a retired engine. Their steps are retained.
    ///
    /// # Errors
    /// Fails if the state cannot be read or the cluster does not confirm a cancellation.
    pub async fn end_in_engine(&self, engine: &str) -> Result<(), Error> {
        let why = format!(
            "an operator has retired engine {engine}, which the task needs in order to resume"
        );
        let report = StoredReply::not_run(ErrorCode::EngineUnavailable, why).encode();
        for id in self.by_engine().await?.remove(engine).unwrap_or_default() {
            let kind = Kind::CancelTask(CancelTask {
                id: id.to_string(),
                grace_ms: 0,
                report: report.clone(),
            });
            match self
                .change(
                    &Caller::anonymous_admin(),
                    &id,
                    kind,
                    StateConflict::CancelFinished,
                )
                .await
            {
                Ok(()) | Err(Error::WrongState(_) | Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Inner {
    /// Fails the schedule of `occurrence` if it is bound to a deleted session, because no session gets that id again.
    #[boxed]
    pub(super) async fn end_schedule_without_session(
        &self,
        occurrence: &TaskRecord,
    ) -> Result<(), Error> {
        let Some(session_id) = record::session_id(occurrence) else {
            return Ok(());
        };
        let deadline = Caller::anonymous_admin().deadline();
        let state = self.cluster.linearizable(deadline).await?;
        let is_schedule = |parent: TaskRecord| !parent.cron.is_empty();
        if state.session(&session_id).await?.is_some()
            || !state
                .task(&occurrence.parent)
                .await?
                .is_some_and(is_schedule)
        {
            return Ok(());
        }
        let why = "the session to which the schedule is bound was deleted, or has expired; create the session again, \
                   and then the schedule";
        let kind = Kind::CancelTask(CancelTask {
            id: occurrence.parent.clone(),
            grace_ms: 0,
            report: StoredReply::not_run(ErrorCode::SessionNotFound, why.to_owned()).encode(),
        });
        // A refusal means that the schedule has already ended.
        let proposal = Proposal::internal(&self.cluster, kind, deadline);
        Ok(proposal.send().await.map(drop)?)
    }
}
