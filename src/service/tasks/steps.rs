//! The steps of a task: to read, to fork, and to go on from.

use cluster::proto::{TaskProgram, TaskRecord, TaskState};

use super::{Created, Error, NewTask, TaskId, Tasks, record};
use crate::caller::Caller;
use crate::service::run::program::{Begins, Taken, log_of, taken_at};
use crate::service::run::{ExecutionId, ExecutionRequest, OutputPage, OutputQuery, Status};
use crate::service::sessions::{HeapId, SessionInfo, Target};

/// So many steps are on a page at most, or so many bytes of their output.
const PAGE_MAX: usize = 1000;
const PAGE_BYTES_MAX: usize = 8 << 20;
/// A session may have had so many runs since it was forked from a step.
const RUNS_SINCE_MAX: usize = 10_000;

/// A page of what a task has printed.
pub struct TaskLog {
    /// Its last execution.
    pub execution: ExecutionId,
    /// Whether more may come.
    pub status: Status,
    /// The text.
    pub page: OutputPage,
    /// So many bytes at the end of all are in no step: the loss of the node takes them back.
    pub provisional_bytes: u64,
}

/// The last step of a task.
pub(super) fn last_step(task: &TaskRecord) -> Option<HeapId> {
    HeapId::from_bytes(&task.program.as_ref()?.heap_id)
}

impl Tasks {
    /// The last steps of a task, or the last before one; the oldest first.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn steps(
        &self,
        caller: &Caller,
        id: &TaskId,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<Taken>, Error> {
        if !(1..=PAGE_MAX).contains(&limit) {
            let reason = format!("limit is {limit}; a page has 1 to {PAGE_MAX} steps");
            return Err(Error::Field {
                field: "limit",
                reason,
            });
        }
        let task = self.require_seen(caller, id).await?;
        let (count, dropped) = task
            .program
            .as_ref()
            .map_or((0, 0), |it| (it.steps, it.steps_dropped));
        let last = count.min(before.map_or(count, |it| it.saturating_sub(1)));
        let (mut steps, mut bytes) = (Vec::<Taken>::new(), 0);
        for number in (dropped + 1..=last).rev().take(limit) {
            if bytes >= PAGE_BYTES_MAX {
                break;
            }
            // A step has no parent where they were cut.
            let heap = match steps.last().and_then(|later| later.parent) {
                Some(heap) => heap,
                None => self.heap_of(&task, number).await?,
            };
            let taken = taken_at(self.inner.executions.sessions()?, heap).await?;
            bytes +=
                taken.reply.output.len() + taken.reply.step.as_ref().map_or(0, |it| it.bytes());
            steps.push(taken);
        }
        steps.reverse();
        Ok(steps)
    }

    async fn heap_of(&self, task: &TaskRecord, step: u64) -> Result<HeapId, Error> {
        let none = TaskProgram::default();
        let program = task.program.as_deref().unwrap_or(&none);
        let (first, count) = (program.steps_dropped + 1, program.steps);
        if !(first..=count).contains(&step) {
            let reason = format!(
                "there is no step {step}: the task has taken {count}, and the first that is kept is {first}"
            );
            return Err(Error::Field {
                field: "step",
                reason,
            });
        }
        let (later, heap) = match step <= program.earlier_steps {
            true => (program.earlier_steps, &program.earlier_heap),
            false => (count, &program.heap_id),
        };
        let mut heap = HeapId::from_bytes(heap).ok_or(Error::Record)?;
        for _ in step..later {
            let commit = self.inner.executions.sessions()?.commit_at(heap).await?;
            heap = HeapId::from_bytes(&commit.parent).ok_or(Error::Record)?;
        }
        Ok(heap)
    }

    /// Makes a session in which a program stands still as it stood at a step. It may reach no more than the task.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn fork(
        &self,
        caller: &Caller,
        (id, step): (&TaskId, u64),
        name: String,
        allow_net: Option<Vec<String>>,
    ) -> Result<SessionInfo, Error> {
        let task = self.require_seen(caller, id).await?;
        let heap = self.heap_of(&task, step).await?;
        let mut lists = record::allow_net(&task)?;
        lists.extend(allow_net);
        Ok(self
            .inner
            .executions
            .sessions()?
            .create_from_heap(caller, name, heap, lists)
            .await?)
    }

    /// Makes a task that goes on from a step of another.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn resume_step(
        &self,
        caller: &Caller,
        (id, step): (&TaskId, u64),
        key: Option<String>,
    ) -> Result<Created, Error> {
        let task = self.require_seen(caller, id).await?;
        let heap = self.heap_of(&task, step).await?;
        let taken = taken_at(self.inner.executions.sessions()?, heap).await?;
        self.resume(
            caller,
            Target::Heap(heap),
            taken,
            record::allow_net(&task)?,
            key,
        )
        .await
    }

    /// Makes a task that goes on with the program which stands still in a session.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn resume_session(
        &self,
        caller: &Caller,
        name: &str,
        key: Option<String>,
    ) -> Result<Created, Error> {
        let sessions = self.inner.executions.sessions()?;
        let mut next = Box::pin(sessions.info(caller, name)).await?.heap;
        for _ in 0..RUNS_SINCE_MAX {
            let Some(heap) = next else { break };
            let taken = taken_at(sessions, heap).await?;
            match &taken.reply.step {
                None => next = taken.parent,
                Some(step) if step.is_last => break,
                Some(_) => {
                    return self
                        .resume(
                            caller,
                            Target::Session(caller.name(name)),
                            taken,
                            Vec::new(),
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
        taken: Taken,
        allow_net: Vec<Vec<String>>,
        key: Option<String>,
    ) -> Result<Created, Error> {
        let (step, given) = (taken.reply.step.ok_or(Error::Record)?, taken.reply.given);
        let request = ExecutionRequest {
            // A text that does nothing, for who reads a list.
            code: serde_json::json!(format!("goes on from {}@{}", step.task, step.number))
                .to_string(),
            target: Some(target),
            limits: given.limits.unwrap_or_default(),
            idempotency_key: key,
            principal: caller.principal.clone(),
            owner: caller.owner.clone(),
            program: Some(Box::new(Begins {
                step: Some(taken.heap),
                is_end_kept: true,
                stays: false,
                allow_net,
            })),
            ..ExecutionRequest::default()
        };
        Box::pin(self.create(caller, NewTask::once(request))).await
    }

    /// What a task has printed: in its steps, and in the execution that runs. None before any has begun.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn log(
        &self,
        caller: &Caller,
        id: &TaskId,
        query: OutputQuery,
    ) -> Result<Option<TaskLog>, Error> {
        let executions = &self.inner.executions;
        let Some(execution) = Box::pin(self.execution(caller, id)).await? else {
            return Ok(None);
        };
        let task = self.seen(caller, id).await?.unwrap_or_default();
        let Some(heap) = last_step(&task) else {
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
            }));
        };
        let sessions = executions.sessions()?;
        let (mut status, mut until, mut after) = (Status::Running, Some(heap), String::new());
        if record::status(&task)?.is_final() {
            let report = self.known(id).await?.report;
            status = report.as_ref().map_or(Status::Cancelled, |it| it.status);
            // A report that has any output has all.
            after = report.map(|it| it.output).unwrap_or_default();
            until = until.filter(|_| after.is_empty());
        } else if task.state() == TaskState::Running {
            let step = taken_at(sessions, heap).await?.reply.step;
            let offset = step
                .filter(|it| it.fence == task.fence)
                .map_or(0, |it| it.printed_bytes);
            let since = OutputQuery::Bytes {
                offset,
                limit: PAGE_BYTES_MAX as u64,
            };
            // Its node may be gone, and with it what was provisional.
            after = executions
                .output(caller, &execution, since)
                .await
                .map(|(page, _)| page.data)
                .unwrap_or_default();
        }
        let provisional_bytes = if status.is_final() {
            0
        } else {
            after.len() as u64
        };
        let page = log_of(sessions, until, after, query).await?;
        Ok(Some(TaskLog {
            execution,
            status,
            page,
            provisional_bytes,
        }))
    }
}
