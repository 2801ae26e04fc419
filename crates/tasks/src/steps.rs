//! Lists a task's steps, reads their output, and forks or resumes from them.

use std::time::Duration;

use base::erased::boxed;
use cluster::proto::{TaskProgram, TaskRecord, TaskState};
use common::caller::Caller;
use runs::run::program::{CommittedStep, ProgramStart, load_step, output_page};
use runs::run::{
    Allowlists, ExecutionId, ExecutionRequest, Language, OutputPage, OutputQuery, Status,
};
use sessions::{HeapId, SessionInfo, SessionOptions, Target};
use stored_data::internal_error::RecordKey;
use tokio::time::{Instant, timeout_at};

use super::{CreatedTask, Error, NewTask, TaskId, Tasks, record};

/// Maximum number of steps per page. `PAGE_BYTES_MAX` limits the size of their output and pending calls.
const PAGE_MAX: usize = 1000;
const PAGE_BYTES_MAX: usize = 8 << 20;
/// Maximum number of commits searched backwards for the step that a session was forked from.
const RUNS_SINCE_MAX: usize = 10_000;
/// How long a read of the log waits for the result of a finished execution to be committed.
const RESULT_WAIT_MAX: Duration = Duration::from_secs(1);

/// A page of a task's console output.
pub struct TaskLog {
    /// The task's latest execution.
    pub execution: ExecutionId,
    /// The status, which shows whether more output may follow.
    pub status: Status,
    /// The text.
    pub page: OutputPage,
    /// Bytes at the end of the whole output that are not in any step yet. They are lost if the node fails.
    pub provisional_bytes: u64,
    /// Whether the earliest output is left out. Offsets then shift as the task takes more steps.
    pub is_cut: bool,
}

/// Returns the heap of a task's latest step.
pub(super) fn last_step(task: &TaskRecord) -> Option<HeapId> {
    HeapId::from_bytes(&task.program.as_ref()?.heap_id)
}

impl Tasks {
    /// Returns a task's latest steps, or the latest ones before step `before`, oldest first.
    ///
    /// # Errors
    /// Fails if `limit` is out of range, the task does not exist for this caller, or a step cannot be read.
    #[boxed]
    pub async fn steps(
        &self,
        caller: &Caller,
        id: &TaskId,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<CommittedStep>, Error> {
        if !(1..=PAGE_MAX).contains(&limit) {
            let reason = format!("limit is {limit}, but must be 1 to {PAGE_MAX}");
            return Err(Error::Field {
                field: "limit",
                reason,
            });
        }
        let task = self.require_visible(caller, id).await?;
        let (count, dropped) = task
            .program
            .as_ref()
            .map_or((0, 0), |it| (it.steps, it.steps_dropped));
        let last = count.min(before.map_or(count, |it| it.saturating_sub(1)));
        let (mut steps, mut bytes) = (Vec::<CommittedStep>::new(), 0);
        for number in (dropped + 1..=last).rev().take(limit) {
            if bytes >= PAGE_BYTES_MAX {
                break;
            }
            // A step has no parent where the history was cut, so look up its predecessor by number.
            let heap = match steps.last().and_then(|later| later.parent) {
                Some(heap) => heap,
                None => self.heap_of(&task, number).await?,
            };
            let taken = load_step(self.inner.executions.sessions()?, heap).await?;
            bytes +=
                taken.reply.output.len() + taken.reply.step.as_ref().map_or(0, |it| it.bytes());
            steps.push(taken);
        }
        steps.reverse();
        Ok(steps)
    }

    /// Adds the last step's warnings to a task that was stopped without a report of its own.
    #[boxed]
    pub(super) async fn add_step_warnings(&self, task: &mut super::Task, last_step: HeapId) {
        if task
            .report
            .as_ref()
            .is_none_or(|report| report.timeline.is_none())
            && let Ok(sessions) = self.inner.executions.sessions()
            && let Ok(committed) = load_step(sessions, last_step).await
            && let Some(step) = committed.reply.step
        {
            let mut warnings = step.all_warnings();
            if let Some(report) = &task.report {
                warnings.retain(|warning| !report.warnings.contains(warning));
            }
            task.progress.warnings.extend(warnings);
        }
    }

    pub(super) async fn heap_of(&self, task: &TaskRecord, step: u64) -> Result<HeapId, Error> {
        if task.is_agent_loop() {
            return Err(Error::WrongState(super::StateConflict::OfAgent));
        }
        let none = TaskProgram::default();
        let program = task.program.as_deref().unwrap_or(&none);
        let (first, count) = (program.steps_dropped + 1, program.steps);
        if !(first..=count).contains(&step) {
            let reason = if task.trimmed.is_some() {
                format!("there is no step {step}: the history limit has removed the task's steps")
            } else {
                format!(
                    "there is no step {step}: the task has taken {count} steps, and the oldest one kept is {first}"
                )
            };
            return Err(Error::Field {
                field: "step",
                reason,
            });
        }
        let (later, heap) = match step <= program.earlier_steps {
            true => (program.earlier_steps, &program.earlier_heap),
            false => (count, &program.heap_id),
        };
        let heap = HeapId(RecordKey::Task(&task.id).id("program", heap)?);
        let index = &self.inner.step_index;
        index.find(&self.inner.cluster, (later, heap), step).await
    }

    /// Creates a session that holds the program suspended at a step. The session inherits the task's allowlists.
    ///
    /// # Errors
    /// Fails if the task or step does not exist, or if the session cannot be created.
    pub async fn fork(
        &self,
        caller: &Caller,
        (id, step): (&TaskId, u64),
        name: String,
        options: Option<SessionOptions>,
    ) -> Result<SessionInfo, Error> {
        let task = self.require_visible(caller, id).await?;
        let heap = self.heap_of(&task, step).await?;
        let mut options = options.unwrap_or_default();
        options.allowlists = record::allowlists(&task)?.and(options.allowlists);
        Ok(self
            .inner
            .executions
            .sessions()?
            .create_from_heap(caller, name, heap, Some(options))
            .await?)
    }

    /// Creates a task that resumes from a step of another task.
    ///
    /// # Errors
    /// Fails if the task or step does not exist or cannot be read, or if [`Tasks::create`] fails.
    #[boxed]
    pub async fn resume_step(
        &self,
        caller: &Caller,
        (id, step): (&TaskId, u64),
        key: Option<String>,
    ) -> Result<CreatedTask, Error> {
        let task = self.require_visible(caller, id).await?;
        let heap = self.heap_of(&task, step).await?;
        let taken = load_step(self.inner.executions.sessions()?, heap).await?;
        self.resume(
            caller,
            Target::Heap(heap),
            taken,
            record::allowlists(&task)?,
            key,
        )
        .await
    }

    /// Creates a task that resumes the program suspended in a session.
    ///
    /// # Errors
    /// Fails if the session does not exist or has no suspended program, or if [`Tasks::create`] fails.
    #[boxed]
    pub async fn resume_session(
        &self,
        caller: &Caller,
        name: &str,
        key: Option<String>,
    ) -> Result<CreatedTask, Error> {
        let sessions = self.inner.executions.sessions()?;
        let mut next = Box::pin(sessions.info(caller, name)).await?.heap;
        for _ in 0..RUNS_SINCE_MAX {
            let Some(heap) = next else { break };
            let taken = load_step(sessions, heap).await?;
            match &taken.reply.step {
                None => next = taken.parent,
                Some(step) if step.is_last => break,
                Some(_) => {
                    return self
                        .resume(
                            caller,
                            Target::Session(caller.name(name)),
                            taken,
                            Allowlists::default(),
                            key,
                        )
                        .await;
                }
            }
        }
        Err(Error::NoProgram {
            session: name.to_owned(),
        })
    }

    async fn resume(
        &self,
        caller: &Caller,
        target: Target,
        taken: CommittedStep,
        allowlists: Allowlists,
        key: Option<String>,
    ) -> Result<CreatedTask, Error> {
        let step = taken
            .reply
            .step
            .ok_or_else(|| RecordKey::Commit(&taken.heap.0).missing("step"))?;
        let inputs = taken.reply.inputs;
        let client_tools = if inputs.client_tools.is_some() {
            self.client_tools_of(caller, &TaskId::of_record(&step.task))
                .await?
        } else {
            None
        };
        // The language decides the program's limits, and the nodes that may run it.
        let language = if self
            .inner
            .executions
            .sessions()?
            .is_python_heap(taken.heap)
            .await?
        {
            Language::Python
        } else {
            Language::Auto
        };
        let request = ExecutionRequest {
            language,
            // The code is just a string literal that describes the task in lists.
            code: serde_json::json!(format!("goes on from {}@{}", step.task, step.number))
                .to_string(),
            session_id: target
                .session()
                .and_then(|name| caller.expected_session_id(name))
                .map(str::to_owned),
            target: Some(target),
            client_tools,
            options: inputs.limits.unwrap_or_default().into(),
            idempotency_key: key,
            program: Some(Box::new(ProgramStart {
                step: Some(taken.heap),
                is_end_kept: true,
                stays: false,
                holds_session: false,
                session_id: None,
                session_name: None,
                allow_net: allowlists.net,
                allow_tools: allowlists.tools,
            })),
            ..ExecutionRequest::new(caller)
        };
        Box::pin(self.create(caller, NewTask::once(request))).await
    }

    /// Returns a page of a task's output, from its steps and its running execution. Returns `None` if no attempt has
    /// started.
    ///
    /// # Errors
    /// Fails if the task does not exist for this caller, or if its steps or its execution cannot be read.
    #[boxed]
    pub async fn log(
        &self,
        caller: &Caller,
        id: &TaskId,
        query: OutputQuery,
    ) -> Result<Option<TaskLog>, Error> {
        self.recent_log(caller, id, query, None).await
    }

    /// Like [`Self::log`], but reads at most the latest `steps_max` steps that have output or calls.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Self::log`].
    pub async fn recent_log(
        &self,
        caller: &Caller,
        id: &TaskId,
        query: OutputQuery,
        steps_max: Option<usize>,
    ) -> Result<Option<TaskLog>, Error> {
        let executions = &self.inner.executions;
        let mut task = self.require_visible(caller, id).await?;
        let Some(execution) = Box::pin(self.execution_of(caller, &task)).await? else {
            return Ok(None);
        };
        let heap = last_step(&task);
        if heap.is_none() && task.trimmed.is_none() {
            let (page, status) = executions.output(caller, &execution, query).await?;
            let provisional_bytes = if status.is_final() {
                0
            } else {
                page.total_bytes
            };
            return Ok(Some(TaskLog {
                execution,
                status,
                page,
                provisional_bytes,
                is_cut: false,
            }));
        }
        let sessions = executions.sessions()?;
        let (mut status, mut until, mut after) = (Status::Running, heap, String::new());
        if let Some(heap) = heap.filter(|_| task.state() == TaskState::Running) {
            let step = load_step(sessions, heap).await?.reply.step;
            let offset = step
                .filter(|it| it.fence == task.fence)
                .map_or(0, |it| it.printed_bytes);
            let since = OutputQuery::Bytes {
                offset,
                limit: PAGE_BYTES_MAX as u64,
            };
            match executions.output(caller, &execution, since).await {
                // A finished execution may report the whole program's output, to which the offset does not apply.
                Ok((_, status)) if status.is_final() => {
                    task = Box::pin(self.record_after_execution(caller, id, task.fence)).await?;
                    until = last_step(&task);
                }
                Ok((page, _)) => after = page.data,
                // The node may be gone, together with the uncommitted output.
                Err(_) => {}
            }
        }
        if record::status(&task)?.is_final() {
            let report = self.load_local(id).await?.report;
            status = report.as_ref().map_or(Status::Cancelled, |it| it.status);
            // If the report has any output, it has the output of all steps.
            after = report.map(|it| it.output).unwrap_or_default();
            until = until.filter(|_| after.is_empty());
        }
        let provisional_bytes = if status.is_final() {
            0
        } else {
            after.len() as u64
        };
        let (page, is_cut) =
            output_page(sessions, until, after, status.is_final(), query, steps_max).await?;
        Ok(Some(TaskLog {
            execution,
            status,
            page,
            provisional_bytes,
            is_cut,
        }))
    }

    /// Returns a task's record once it no longer runs under `fence`, or after [`RESULT_WAIT_MAX`].
    async fn record_after_execution(
        &self,
        caller: &Caller,
        id: &TaskId,
        fence: u64,
    ) -> Result<TaskRecord, Error> {
        let deadline = Instant::now() + RESULT_WAIT_MAX;
        let mut changes = self.inner.cluster.state().watch_task(id.as_str());
        loop {
            changes.borrow_and_update();
            let task = self.visible_record(caller, id).await?;
            let task = task.ok_or_else(|| Error::NotFound { id: id.clone() })?;
            if task.state() != TaskState::Running
                || task.fence != fence
                || Instant::now() >= deadline
                || !matches!(timeout_at(deadline, changes.changed()).await, Ok(Ok(())))
            {
                return Ok(task);
            }
        }
    }
}
