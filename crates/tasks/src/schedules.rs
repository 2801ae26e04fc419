//! Schedules: tasks that create other tasks at the times of a cron expression.

use std::collections::BTreeSet;
use std::time::Instant;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{PauseSchedule, Reason, Refused, TaskRecord, TriggerSchedule};
use cluster::schedule::{MalformedSchedule, Schedule};
use common::caller::{Caller, Owner, Role};
use runs::run::StoredReply;
use stored_data::internal_error::BrokenInvariant;
use stored_data::proposal::{Proposal, admit_write};

use super::{
    CreatedTask, Error, Inner, NewTask, StateConflict, Task, TaskFilter, TaskId, Tasks, When,
    now_ms, record,
};

/// Maximum number of recent tasks reported for a schedule.
const RECENT_TASKS_MAX: usize = 5;
/// Maximum number of past due times searched for those tasks.
const TIMES_MAX: usize = 20;

/// Returns a schedule's first due time after `now_ms`.
pub(super) fn first_time(
    cron: &str,
    time_zone: &str,
    now_ms: u64,
) -> Result<u64, MalformedSchedule> {
    let schedule = Schedule::parse(cron, time_zone)?;
    schedule
        .next_ms(now_ms)
        .ok_or_else(|| MalformedSchedule::Never {
            cron: cron.to_owned(),
        })
}

impl Inner {
    /// Rejects a schedule whose code does not parse, because every run would fail.
    pub(super) async fn require_valid_syntax(&self, new: &NewTask) -> Result<(), Error> {
        if !matches!(new.when, When::Cron { .. }) {
            return Ok(());
        }
        let told = self.executions.syntax_error(&new.request);
        let Some(error) = told.await else {
            return Ok(());
        };
        let at = match (error.line, error.column) {
            (Some(line), Some(column)) => format!(" (line {line}, column {column})"),
            _ => String::new(),
        };
        Err(Error::Field {
            field: "code",
            reason: format!(
                "the code would fail on every run: {}: {}{at}",
                error.name, error.message
            ),
        })
    }

    /// Returns the latest tasks that a schedule created, newest first. Their ids are derived from their due times.
    pub(super) async fn recent_tasks_of(&self, schedule: &TaskRecord) -> Result<Vec<Task>, Error> {
        let mut times_ms: BTreeSet<u64> = schedule.recent_runs_ms.iter().copied().collect();
        if let Ok(cron) = Schedule::parse(&schedule.cron, &schedule.time_zone) {
            // The next due time has not created a task yet, and neither has any time in a pause.
            let mut until_ms = match schedule.run_at_ms {
                u64::MAX => schedule.changed_ms,
                next_ms => next_ms.saturating_sub(1),
            };
            for _ in 0..TIMES_MAX {
                let Some(time_ms) = cron
                    .last_ms(until_ms)
                    .filter(|time_ms| *time_ms > schedule.created_ms)
                else {
                    break;
                };
                times_ms.insert(time_ms);
                until_ms = time_ms - 1;
            }
        }
        // This task may have made the schedule skip any number of occurrences.
        times_ms.extend(TaskId::of_record(&schedule.last_made).due_ms());
        let nodes = self.cluster.state().known_nodes();
        let mut recent = Vec::new();
        while recent.len() < RECENT_TASKS_MAX
            && let Some(time_ms) = times_ms.pop_last()
        {
            let id = format!("{}.{time_ms}", schedule.id);
            // A transfer does not give the schedule's new owner the results of its earlier tasks.
            if let Some(stored) = self.cluster.state().task(&id).await?
                && stored.owner == schedule.owner
            {
                // A report that is stored as a blob is left out.
                let report = StoredReply::decode(&stored.report).ok();
                recent.push(Task {
                    report,
                    ..record::task(stored, &nodes)?
                });
            }
        }
        Ok(recent)
    }
}

impl Tasks {
    /// Renders a task for a list.
    pub(super) async fn list_row(
        &self,
        stored: TaskRecord,
        filter: &TaskFilter,
    ) -> Result<Task, Error> {
        let mut runs = Vec::new();
        if filter.groups_schedules && !stored.cron.is_empty() {
            runs = Box::pin(self.inner.recent_tasks_of(&stored)).await?;
        }
        Ok(Task {
            runs,
            ..self.render(stored)?
        })
    }

    /// Reads a schedule. Its tasks have its creator's role, so only an admin may start those of an admin.
    async fn require_schedule(
        &self,
        caller: &Caller,
        id: &TaskId,
        starts_tasks: bool,
    ) -> Result<TaskRecord, Error> {
        let schedule = self.require_visible(caller, id).await?;
        if schedule.cron.is_empty() {
            return Err(Error::WrongState(StateConflict::NotSchedule));
        }
        if starts_tasks && !schedule.transferred && record::may_run_as_admin(&schedule)? {
            caller.require(Role::Admin)?;
        }
        Ok(schedule)
    }

    /// Pauses or resumes a schedule. The occurrences during a pause are skipped.
    ///
    /// # Errors
    /// Fails if the task is unknown or is not an active schedule, or if the cluster cannot commit.
    #[boxed]
    pub async fn set_paused(
        &self,
        caller: &Caller,
        id: &TaskId,
        is_paused: bool,
    ) -> Result<Task, Error> {
        let schedule = self.require_schedule(caller, id, !is_paused).await?;
        let recent = self.inner.recent_tasks_of(&schedule).await?;
        let recent_runs_ms: Vec<u64> = recent.iter().filter_map(|task| task.id.due_ms()).collect();
        let mut resume_at_ms = 0;
        if !is_paused {
            // This node's clock may be behind that of the leader, which has already fired an occurrence.
            let now_ms = now_ms();
            let latest_ms = recent_runs_ms.first().copied().unwrap_or(0);
            let after_ms = latest_ms.clamp(now_ms, now_ms + base::clock::OFFSET_MS_MAX);
            resume_at_ms = first_time(&schedule.cron, &schedule.time_zone, after_ms)?;
        }
        let kind = Kind::PauseSchedule(PauseSchedule {
            id: id.to_string(),
            resume_at_ms,
            recent_runs_ms,
        });
        self.change(caller, id, kind, StateConflict::NotSchedule)
            .await?;
        self.load_local(id).await.map_err(Error::after_commit)
    }

    /// Creates one of a schedule's tasks now.
    ///
    /// # Errors
    /// Fails like [`Tasks::set_paused`], if a limit is reached, or if the schedule forbids the overlap.
    #[boxed]
    pub async fn trigger(
        &self,
        caller: &Caller,
        id: &TaskId,
        key: Option<String>,
    ) -> Result<CreatedTask, Error> {
        let inner = &*self.inner;
        super::create::check_key(key.as_deref())?;
        let _permit = admit_write(&inner.cluster, caller, super::create::TASK_COST_BYTES).await?;
        let schedule = self.require_schedule(caller, id, true).await?;
        if !inner.pace.take(&caller.owner, Instant::now()) {
            return Err(Error::TooFast {
                per_second: inner.config.per_second_max,
            });
        }
        let kind = Kind::TriggerSchedule(TriggerSchedule {
            id: id.to_string(),
            idempotency_key: key.unwrap_or_default(),
            live_max: inner.config.live_max,
            waiting_max: inner.config.waiting_max,
        });
        let to_error = |refused: &Refused| match refused.reason() {
            Reason::WrongState => Error::WrongState(StateConflict::NotSchedule),
            Reason::Conflict => Error::WrongState(StateConflict::TriggerOverlap),
            _ => self.refused(refused, id),
        };
        // The task counts against the quota of the schedule's owner.
        let mut creator = caller.clone();
        creator.owner = Owner::of_record(&schedule.owner);
        let proposal = Proposal::by(&inner.cluster, kind, &creator);
        let Outcome::TaskCreated(created) = proposal.applied_locally().commit(to_error).await?
        else {
            return Err(BrokenInvariant("triggering a schedule had an unexpected outcome").into());
        };
        let created_id = TaskId::of_record(&created.id);
        Ok(CreatedTask {
            task: self
                .load_local(&created_id)
                .await
                .map_err(Error::after_commit)?,
            replayed: created.replayed,
        })
    }
}
