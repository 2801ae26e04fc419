//! Runs the tasks assigned to this node and reports their results to the cluster.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::TrackerExt as _;
use cluster::leader::Load;
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::{FinishTask, TaskRecord, TaskState};
use cluster::state::REPLY_BYTES_MAX;
use common::caller::{Caller, Owner, Principal};
use common::error_code::{CallerError as _, ErrorCode};
use common::util::clock::now_ms;
use runs::run::program::ProgramStart;
use runs::run::{Execution, ExecutionId, ExecutionRequest, Status, task_failure};
use stored_data::proposal::Proposal;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::end::{
    finish_command, lacks_capability, lost_attempt, never_started, not_run, overdue,
    stopped_failure,
};
use super::metrics::AttemptResult;
use super::{AgentLoopHandler, Error, Inner, Tasks, record};

/// How often the runner polls. Polling is needed because losing the lease does not trigger a task change.
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// Timeout of one long poll for the end of an execution.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout of one attempt to report a result.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before another attempt to report a result.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Delay before resubmitting a run to a node whose queue is full.
const QUEUE_FULL_DELAY: Duration = Duration::from_millis(250);
/// How long a task that could not start stays on this node before it is released. Each reassignment costs two log
/// entries.
const NOT_STARTED_DELAY: Duration = Duration::from_secs(1);
/// The same for a task whose next attempt is further away. Such tasks keep their queue positions, so a few of them
/// would otherwise occupy all task slots in turn.
const POSTPONED_DELAY: Duration = Duration::from_millis(50);
/// Maximum time to wait for a cancelled run to stop.
const CANCEL_MAX: Duration = Duration::from_secs(5);

/// The loop that runs this node's tasks, until it is closed.
pub struct Runner {
    stop: CancellationToken,
    tracker: TaskTracker,
}

/// The id and fence of a task that is assigned to this node.
type Assignment = (Arc<str>, u64);

impl Runner {
    /// Spawns the loop.
    pub fn start(tasks: &Tasks, agents: Arc<dyn AgentLoopHandler>) -> Self {
        let runner = Self {
            stop: CancellationToken::new(),
            tracker: TaskTracker::new(),
        };
        let run = run_loop(
            Arc::clone(&tasks.inner),
            agents,
            runner.stop.clone(),
            runner.tracker.clone(),
        );
        let jobs = tasks.inner.cluster.jobs();
        jobs.spawn("task runner", runner.tracker.track_future(run));
        runner
    }

    /// Stops taking tasks, cancels the running ones and releases them to other nodes.
    pub async fn close(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

async fn run_loop(
    inner: Arc<Inner>,
    agents: Arc<dyn AgentLoopHandler>,
    stop: CancellationToken,
    tracker: TaskTracker,
) {
    let model_capabilities = agents.capabilities();
    let mut changed = inner.cluster.state().watch_scheduling();
    let mut beat = tokio::time::interval(POLL_PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut running: HashMap<Assignment, CancellationToken> = HashMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            _ = beat.tick() => {}
            changed = changed.changed() => if changed.is_err() { break },
        }
        inner.report_load(&model_capabilities);
        // Without the lease, the tasks may already have been reassigned.
        let given = match inner.cluster.holds_lease() {
            true => inner.assignments(),
            false => HashSet::new(),
        };
        running.retain(|task, stop| {
            let keeps = given.contains(task);
            if !keeps {
                stop.cancel();
            }
            keeps
        });
        for given in given {
            if running.contains_key(&given) {
                continue;
            }
            let task = match inner.cluster.state().task(&given.0).await {
                Ok(Some(task)) if is_assigned(&task, given.1) => task,
                // The task has finished or been reassigned in the meantime.
                Ok(_) => continue,
                Err(error) => {
                    tracing::warn!(%error, "cannot read a task assigned to this node");
                    continue;
                }
            };
            let stop = stop.child_token();
            let span = tracing::debug_span!("task", task_id = task.id, attempt = task.attempts);
            let (principal, owner) = (&task.principal, &task.owner);
            let (principal, owner) = (Principal::of_record(principal), Owner::of_record(owner));
            let caller = Caller::on_behalf_of(principal, owner, &task.id);
            if task.is_agent_loop() {
                let run = super::agent::run_loop(
                    Arc::clone(&inner),
                    Arc::clone(&agents),
                    task,
                    stop.clone(),
                );
                tracker.spawn_boxed(caller.run_in_trace(span, run));
            } else {
                let run = run_one(Arc::clone(&inner), caller.clone(), task, stop.clone());
                tracker.spawn_boxed(caller.run_in_trace(span, run));
            }
            running.insert(given, stop);
        }
    }
    inner.cluster.set_load(Load::default());
}

impl Inner {
    fn report_load(&self, model_capabilities: &[String]) {
        let mut capabilities = self.executions.runs().capabilities();
        capabilities.extend_from_slice(model_capabilities);
        capabilities.push(runs::capability::CLIENT_ACCESS.to_owned());
        if self.executions.runs().has_approval_rules() {
            capabilities.push(super::requirements::APPROVAL_RULES.to_owned());
        }
        let stats = self.executions.runs().stats();
        let slots = match self.config.running_max {
            0 => 0,
            _ if stats.draining => 0,
            // A task that waits for a session lock does not occupy a task slot.
            running_max => running_max + stats.tasks_waiting_for_session,
        };
        self.cluster.set_load(Load {
            task_slots: u32::try_from(slots).unwrap_or(u32::MAX),
            runs: u32::try_from(stats.running + stats.queued).unwrap_or(u32::MAX),
            secrets: self.executions.runs().secret_names().into(),
            capabilities: capabilities.into(),
            ..Load::default()
        });
    }

    /// The tasks assigned to this node incarnation.
    fn assignments(&self) -> HashSet<Assignment> {
        let Some(node) = self.cluster.node() else {
            return HashSet::new();
        };
        let state = self.cluster.state();
        let given = state.assigned_tasks(node, self.cluster.incarnation());
        given.into_iter().collect()
    }

    /// Whether the task is still running under the same fence, according to this node's state.
    async fn is_assigned(&self, task: &TaskRecord) -> bool {
        match self.cluster.state().task(&task.id).await {
            Ok(now) => now.is_some_and(|now| is_assigned(&now, task.fence)),
            Err(_) => true,
        }
    }

    /// Whether the owner's storage limit is a configured quota, and not the temporary share of nearly low disks.
    fn is_bound_by_own_quota(&self, owner: &Owner) -> bool {
        let configured_mb = self.executions.runs().quotas().of(owner).stored_mb;
        configured_mb.is_some_and(|mb| self.blobs.quota_bytes(owner) == Some(mb << 20))
    }

    /// Rereads a task's record, which changes as a running program takes steps.
    async fn latest(&self, task: &TaskRecord) -> Option<TaskRecord> {
        self.cluster.state().task(&task.id).await.ok()?
    }

    /// Waits until the task's deadline passes. Cancelling a durable program also sets a deadline.
    async fn overdue(&self, task: &TaskRecord) -> FinishTask {
        loop {
            tokio::time::sleep(POLL_PERIOD).await;
            if let Some(now) = self
                .latest(task)
                .await
                .filter(|it| it.fence == task.fence && is_overdue(it))
            {
                return overdue(&now);
            }
        }
    }

    /// Whether the run's commit has already finished the task, in which case the report is stored too.
    async fn has_committed(&self, task: &TaskRecord) -> bool {
        if task.session.is_empty() && task.parent_heap.is_empty() {
            return false;
        }
        let news = self
            .cluster
            .linearizable(Instant::now() + REPORT_TIMEOUT)
            .await;
        news.is_ok() && !self.is_assigned(task).await
    }
}

fn is_assigned(task: &TaskRecord, fence: u64) -> bool {
    task.state() == TaskState::Running && task.fence == fence
}

fn is_overdue(task: &TaskRecord) -> bool {
    (1..=now_ms().max(task.changed_ms)).contains(&task.ends_ms)
}

async fn run_one(inner: Arc<Inner>, caller: Caller, task: TaskRecord, stop: CancellationToken) {
    let ended = attempt(&inner, &caller, &task, &stop).await;
    let has_committed = ended.is_ok() && inner.has_committed(&task).await;
    let program = inner.latest(&task).await.and_then(|it| it.program);
    if program
        .as_ref()
        .is_some_and(|it| it.parked_fence >= task.fence)
    {
        return;
    }
    let is_cancelled = program.as_ref().is_some_and(|it| it.cancelling);
    let task = TaskRecord { program, ..task };
    let _references = inner.blobs.reference_guard();
    let end = match ended {
        Ok((execution, begins)) => {
            if has_committed {
                return inner.metrics.count_attempt(match execution.reply.status {
                    _ if is_cancelled => AttemptResult::Cancelled,
                    Status::Completed => AttemptResult::Succeeded,
                    _ => AttemptResult::Failed,
                });
            }
            let called_out = execution.reply.called_out;
            let kept = store_large_report(
                &inner,
                &caller.owner,
                finish_command(
                    &task,
                    &execution,
                    begins.as_deref(),
                    inner.is_bound_by_own_quota(&caller.owner),
                ),
            )
            .await;
            kept.unwrap_or_else(|error| {
                let failure = task_failure(error.code(), &error.to_string());
                lost_attempt(&task, failure, called_out)
            })
        }
        Err(end) => *end,
    };
    if end.last
        && !task.parent.is_empty()
        && let Err(error) = inner.end_schedule_without_session(&task).await
    {
        // The next occurrence tries again.
        tracing::debug!(task = task.id, %error, "cannot check the session of a schedule");
    }
    if never_started(&end) {
        let until_retry = Duration::from_millis(end.retry_at_ms.saturating_sub(now_ms()));
        let delay = if until_retry > NOT_STARTED_DELAY {
            POSTPONED_DELAY
        } else {
            NOT_STARTED_DELAY
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = tokio::time::sleep(delay) => {}
        }
    }
    inner
        .metrics
        .count_attempt(match (end.succeeded, end.lost) {
            (_, false) if is_cancelled => AttemptResult::Cancelled,
            (true, _) => AttemptResult::Succeeded,
            (_, true) => AttemptResult::Lost,
            _ => AttemptResult::Failed,
        });
    report_result(&inner, &task, end).await;
}

/// Runs one attempt. Returns the finished execution and, for a durable program, its starting point.
///
/// # Errors
/// Returns the command to report if the attempt could not start or did not run to completion.
async fn attempt(
    inner: &Inner,
    caller: &Caller,
    task: &TaskRecord,
    stop: &CancellationToken,
) -> Result<(Box<Execution>, Option<Box<ProgramStart>>), Box<FinishTask>> {
    if is_overdue(task) {
        return Err(Box::new(overdue(task)));
    }
    if let Some(capability) = inner.missing_capability(task) {
        return Err(Box::new(lacks_capability(task, capability)));
    }
    let park = |reason: String| {
        Box::new(inner.park(task, task_failure(ErrorCode::EngineSuspended, &reason)))
    };
    // This precedes a program's recovery, which may send calls.
    if let Some(reason) = inner.suspension_of(task).await {
        return Err(park(reason));
    }
    let refused = |error: Error| match error.code() {
        ErrorCode::EngineSuspended => park(error.to_string()),
        _ => Box::new(not_run(task, &error)),
    };
    let lost = |failure, called_out| Box::new(lost_attempt(task, failure, called_out));
    let long = match task.request_blob.is_empty() {
        true => Ok(None),
        false => inner.long_request(task).await.map(Some),
    };
    if let Err(error @ Error::Blobs(cause)) = &long
        && !cause.is_loss()
    {
        return Err(Box::new(not_run(task, error)));
    }
    let request = long.and_then(|long| record::request(task, long));
    let may_take_steps = inner.executions.has_sessions();
    let request = request.and_then(|request| record::as_program(task, request, may_take_steps));
    let mut request =
        request.map_err(|error| lost(task_failure(error.code(), &error.to_string()), false))?;
    let access = inner
        .executions
        .runs()
        .access_of_task(task, request.access.take());
    request.access = access.map_err(|error| refused(error.into()))?;
    let claimed = inner.claim_session_for(task, &request).await;
    claimed.map_err(refused)?;
    let begins = request.program.clone();
    let taken = tokio::select! {
        () = stop.cancelled() => return Err(lost(stopped_failure(false), false)),
        taken = submit_run(inner, request) => taken,
    };
    let id = taken.map_err(refused)?;
    loop {
        let execution = tokio::select! {
            () = stop.cancelled() => {
                cancel(inner, caller, &id).await;
                let execution = inner.executions.get(caller, &id, Duration::ZERO).await;
                match execution {
                    // A shutdown stops the tasks as soon as the last run has ended, so that run's result may be unread.
                    Ok(execution) if has_ended_by_itself(execution.reply.status) => Ok(execution),
                    Ok(execution) => {
                        let failure = stopped_failure(execution.started_at_ms.is_some());
                        return Err(lost(failure, execution.reply.called_out));
                    }
                    Err(_) => return Err(lost(stopped_failure(false), false)),
                }
            }
            end = inner.overdue(task) => {
                cancel(inner, caller, &id).await;
                return Err(Box::new(end));
            }
            execution = inner.executions.get(caller, &id, LONG_POLL_TIMEOUT) => execution,
        };
        // The code may have run, but the node that holds the execution can no longer be queried.
        let execution = execution
            .map_err(|error| lost(task_failure(error.code(), &error.to_string()), false))?;
        if execution.reply.status.is_final() {
            if let Some(end) = Box::pin(inner.park_if_stopped(task, &execution)).await {
                return Err(Box::new(end));
            }
            return Ok((Box::new(execution), begins));
        }
    }
}

fn has_ended_by_itself(status: Status) -> bool {
    status.is_final() && status != Status::Cancelled
}

/// Submits the run to the node that should run it, retrying while that node's queue is full.
async fn submit_run(inner: &Inner, request: ExecutionRequest) -> Result<ExecutionId, Error> {
    loop {
        let run = inner.executions.run(request.clone(), Some(Duration::ZERO));
        match run.await {
            Err(error) if error.code() == ErrorCode::QueueFull => {
                tokio::time::sleep(QUEUE_FULL_DELAY).await;
            }
            taken => return Ok(taken?.id),
        }
    }
}

async fn cancel(inner: &Inner, caller: &Caller, id: &ExecutionId) {
    let cancelled = inner.executions.cancel(caller, id, CANCEL_MAX);
    if let Ok(Err(error)) = tokio::time::timeout(CANCEL_MAX, cancelled).await {
        tracing::debug!(execution_id = %id, %error, "cannot cancel a task's execution");
    }
}

/// Moves the report to a blob if it is too large for the command.
async fn store_large_report(
    inner: &Inner,
    owner: &Owner,
    mut end: FinishTask,
) -> Result<FinishTask, Error> {
    if end.report.len() > REPLY_BYTES_MAX {
        let deadline = Instant::now() + REPORT_TIMEOUT * 3;
        let report = std::mem::take(&mut end.report);
        let put = inner.blobs.put_result_for(owner, report.into(), deadline);
        end.report_blob = put.await?.0.to_vec();
    }
    Ok(end)
}

/// Proposes the result until the cluster accepts or refuses it, or this node loses the task or its lease.
pub(super) async fn report_result(inner: &Inner, task: &TaskRecord, end: FinishTask) {
    // A task that was cancelled or reassigned needs no result.
    while inner.is_assigned(task).await {
        if let Some(failure) = end.failure.as_ref().filter(|_| end.lost) {
            let (code, reason) = (&failure.code, &failure.message);
            tracing::info!(
                task = task.id,
                code,
                reason,
                "task attempt did not run to completion"
            );
        }
        let kind = Kind::FinishTask(end.clone());
        let proposed =
            Proposal::internal(&inner.cluster, kind, Instant::now() + REPORT_TIMEOUT).send();
        match proposed.await {
            // A refusal means that the task has a newer fence or has already finished.
            Ok(committed) => {
                tracing::debug!(task = task.id, outcome = ?committed.result, "task result reported");
                return;
            }
            Err(ProposeError::NotMember) => return,
            Err(error) if !inner.cluster.holds_lease() => {
                tracing::debug!(task = task.id, %error, "cannot report a task's result");
                return;
            }
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}
