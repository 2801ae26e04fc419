//! Reads one task in full, at once or when it has finished.

use std::time::{Duration, Instant};

use base::erased::boxed;
use common::caller::Caller;

use super::follow::WatchedState;
use super::{Error, Task, TaskId, TaskStatus, Tasks, parking, progress, record, steps};

/// Maximum size of an approval's arguments in a task. The list of approvals has longer ones.
const APPROVAL_ARGUMENTS_BYTES_MAX: usize = 16 << 10;

impl Tasks {
    /// Returns a task with the report of its last attempt, after waiting up to `wait` for the task to finish.
    ///
    /// # Errors
    /// Fails if the task does not exist for this caller, or if the state or one of the task's blobs cannot be read.
    #[boxed]
    pub async fn get(&self, caller: &Caller, id: &TaskId, wait: Duration) -> Result<Task, Error> {
        self.wait_for(caller, id, wait, |_, _| false).await
    }

    /// Like [`Self::get`], but also stops waiting while the task has an open question, or when it requests an approval.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::get`].
    #[boxed]
    pub async fn get_or_question(
        &self,
        caller: &Caller,
        id: &TaskId,
        wait: Duration,
    ) -> Result<Task, Error> {
        let stops = |first: &WatchedState, now: &WatchedState| {
            !now.questions.is_empty()
                || now.approvals.iter().any(|it| !first.approvals.contains(it))
        };
        self.wait_for(caller, id, wait, stops).await
    }

    /// Like [`Self::get`], but also stops waiting while the task has an open question or approval.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::get`].
    pub async fn get_or_input(
        &self,
        caller: &Caller,
        id: &TaskId,
        wait: Duration,
    ) -> Result<Task, Error> {
        let stops = |_: &WatchedState, now: &WatchedState| {
            !now.questions.is_empty() || !now.approvals.is_empty()
        };
        self.wait_for(caller, id, wait, stops).await
    }

    /// Waits until the task finishes or `stops` holds for its first and its current state.
    async fn wait_for(
        &self,
        caller: &Caller,
        id: &TaskId,
        wait: Duration,
        stops: fn(&WatchedState, &WatchedState) -> bool,
    ) -> Result<Task, Error> {
        self.require_visible(caller, id).await?;
        let until = Instant::now() + wait;
        let mut changed = self.inner.cluster.state().watch_task(id.as_str());
        let mut first = None;
        loop {
            changed.borrow_and_update();
            let is_open = self.watched_state(id).await?.is_some_and(|now| {
                !now.status.is_final() && !stops(first.get_or_insert_with(|| now.clone()), &now)
            });
            let changed = tokio::time::timeout_at(until.into(), changed.changed());
            if !is_open || Instant::now() >= until || !matches!(changed.await, Ok(Ok(()))) {
                return self.load_local(id).await;
            }
        }
    }

    /// Loads a task in full from this node's applied state.
    pub(super) async fn load_local(&self, id: &TaskId) -> Result<Task, Error> {
        let record = self.inner.cluster.state().task(id.as_str()).await?;
        let record = record.ok_or_else(|| Error::NotFound { id: id.clone() })?;
        let report = self.inner.report_of(&record).await?;
        let engine_warning = self.inner.engine_warning(&record).await?;
        let has_own_code = !record::continues_another_task(&record);
        let long = match record.request_blob.is_empty() {
            true => None,
            false => Some(self.inner.long_request(&record).await?),
        };
        let code = record::request(&record, long)?.code;
        let runs = match record.cron.is_empty() {
            true => Vec::new(),
            false => self.inner.recent_tasks_of(&record).await?,
        };
        let step = steps::last_step(&record);
        let overtaking = self.inner.overtaking_warning(&record).await?;
        let session_warning = overtaking.or_else(|| self.inner.fork_advice(&record));
        let is_held = self.inner.is_held(&record).await?;
        let mut task = self.render(record)?;
        if is_held {
            task.progress.hindrance = Some(parking::HELD_REASON.to_owned());
        }
        task.code = Some(code);
        task.runs = runs;
        task.progress.warnings.extend(engine_warning);
        task.is_kept = self.inner.is_kept;
        task.report = match report {
            Some(report) => Some(report),
            None if task.status == TaskStatus::Dead => Some(task.dead_report()),
            None => None,
        };
        progress::warn_of_skipped_cleanup(&mut task);
        progress::report_cancellation(&mut task);
        // A durable program may already have its result while it still waits for a timer or a call.
        if let Some(step) = step.filter(|_| !task.status.is_final())
            && let Ok(sessions) = self.inner.executions.sessions()
        {
            let taken = Box::pin(runs::run::program::load_step(sessions, step))
                .await
                .ok();
            if let Some(step) = taken.as_ref().and_then(|it| it.reply.step.as_ref()) {
                let warnings = &mut task.progress.warnings;
                warnings.extend(step.all_warnings());
                warnings.extend(session_warning.map(str::to_owned));
                for approval in &mut task.progress.approvals {
                    approval.warning = overtaking;
                    approval.load_arguments(step, APPROVAL_ARGUMENTS_BYTES_MAX);
                }
            }
            let segment = taken.as_ref().and_then(|step| step.reply.timeline.as_ref());
            task.progress.line = segment
                .and_then(|segment| segment.waiting_line())
                .filter(|_| has_own_code);
            task.report = taken
                .map(|it| it.reply)
                .filter(|it| it.result_text.is_some());
        } else if let Some(step) = step.filter(|_| task.status != TaskStatus::Succeeded) {
            self.add_step_warnings(&mut task, step).await;
        }
        Ok(task)
    }
}
