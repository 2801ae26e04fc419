//! Runs a durable program slice by slice, committing a step after each slice.
//!
//! * `inbox_watch`: passes inbox messages to the running slice.
//! * `checkpoint`: commits a step after a slice that paused; `end`: finishes the program after its last slice.

mod checkpoint;
mod end;
mod inbox_watch;

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use common::config::WhileWaiting;
use common::util::clock::now_ms;
use egress::{CallContext, CallFactory};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sessions::{Error, HeapId, RunOutcome, SessionLock, Sessions, StatefulRun};
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use supervisor::Outcome;
use worker_protocol::Language;
use worker_protocol::SliceSettings;

use super::delivery::Delivery;
use super::history::load_step;
use super::inbox::TaskInbox;
use super::pending_calls::PendingCalls;
use super::recover::Recovery;
use super::recover_connections;
use super::recover_connections::ConnectionVerdict;
use super::slice::SliceHost;
use super::step::ProgramStart;
use crate::client_tools::RunClient;
use crate::run::connections::RunConnections;
use crate::run::context::CallMode;
use crate::run::drive::FinishGuard;
use crate::run::limits::Limits;
use crate::run::record::ExecutionEnd;
use crate::run::reply::{RunInputs, StoredReply, outcome};
use crate::run::transcript::output::Output;
use crate::run::types::Status;

/// The run of a durable program has no idempotency key, so no earlier run can answer for it.
const UNEXPECTED_REPLAY: BrokenInvariant =
    BrokenInvariant("a slice of a durable program was answered by an earlier run");

/// How long a slice runs on before the node first asks it to pause, if it has only calls that await approval. The worker
/// takes these for calls in flight, so it would never pause by itself.
const APPROVAL_PAUSE_DELAY: Duration = Duration::from_millis(50);

/// A program waits for its client for `park_ms` divided by this before it parks. Waiting occupies a task slot, but is
/// faster than resuming if the function returns soon.
const CLIENT_PAUSE_DIVISOR: u64 = 10;

/// A durable program on this node, from its start or resumption until it finishes or leaves the node.
struct Program<'a> {
    guard: &'a FinishGuard,
    sessions: Sessions,
    inbox: TaskInbox,
    pending_calls: PendingCalls,
    connections: &'a RunConnections,
    delivery: Delivery,
    call_context: CallContext,
    run: StatefulRun,
    inputs: RunInputs,
    limits: Limits,
    settings: SliceSettings,
    /// The number of steps that the task has taken.
    steps: u64,
    /// The latest step with output or calls.
    last_output_step: Option<HeapId>,
    /// The inbox's change counter at the last delivery. A step reports it, so that a later change wakes the program.
    inbox_version: AtomicU64,
    cpu: Duration,
    /// The current value of [`APPROVAL_PAUSE_DELAY`]. It doubles while short timers keep the program from parking.
    approval_pause_delay: Duration,
    /// The same for client calls.
    client_pause_delay: Duration,
    /// Whether this slice has waited for its client for so long that the program should park.
    is_client_slow: AtomicBool,
    /// See [`ProgramStart::holds_session`].
    holds_session: bool,
    /// When the current hold on the session ends.
    hold_until_ms: Option<u64>,
}

/// Runs a program that holds its session lock and a run slot. The future is boxed because it is large and most
/// executions are not durable programs.
pub(in crate::run) fn drive(
    guard: &FinishGuard,
    lock: SessionLock,
    run: StatefulRun,
    inputs: RunInputs,
    limits: Limits,
    start: ProgramStart,
) -> BoxFuture<'_, Result<ExecutionEnd, Error>> {
    Box::pin(async move {
        let FinishGuard { inner, record, .. } = guard;
        let (Some(cluster), Some(task), CallMode::Open(egress, call_context)) =
            (&inner.cluster, &run.task, &record.context.calls)
        else {
            return Err(
                BrokenInvariant("a durable program lacks a cluster, a task or egress").into(),
            );
        };
        let connections = record.context.parts.find::<RunConnections>();
        let connections = connections.ok_or(BrokenInvariant(
            "a durable program lacks a table of connections",
        ))?;
        let sessions = lock.sessions().clone();
        let config = inner.config.programs;
        let inbox = TaskInbox {
            cluster: cluster.clone(),
            blobs: sessions.blobs().clone(),
            owner: record.owner.clone(),
            task: task.clone(),
        };
        let settings = SliceSettings {
            park_ms: if start.stays {
                u64::MAX
            } else {
                config.park_ms
            },
            request_bytes_max: config.request_bytes_max as u32,
            has_turn: lock.is_of_session() && start.step.is_none(),
            is_end_kept: start.is_end_kept,
            ..SliceSettings::default()
        };
        // A migration can use the call journal only if the program finishes while it holds the session lock.
        let call_context = CallContext {
            before_calls: None,
            journal: call_context.journal.clone().filter(|_| settings.has_turn),
            ..call_context.clone()
        };
        let mut program = Program {
            pending_calls: PendingCalls::new(
                inbox.clone(),
                CallFactory::new(egress.clone(), call_context.clone()),
                config,
                Arc::clone(&connections.table),
            ),
            connections,
            delivery: Delivery::new(limits.language == Language::Python),
            guard,
            sessions,
            inbox,
            call_context,
            run,
            inputs,
            limits,
            settings,
            steps: 0,
            last_output_step: None,
            inbox_version: AtomicU64::new(0),
            cpu: Duration::ZERO,
            approval_pause_delay: APPROVAL_PAUSE_DELAY,
            client_pause_delay: Duration::from_millis(config.park_ms / CLIENT_PAUSE_DIVISOR),
            is_client_slow: AtomicBool::new(false),
            holds_session: start.holds_session || config.while_waiting == WhileWaiting::Refuse,
            hold_until_ms: None,
        };
        if let Some(client) = record.context.parts.find::<RunClient>() {
            program.pending_calls.table().client_validator = Some(Arc::clone(&client.validator));
        }
        if let Some(step) = start.step {
            match record
                .cancel
                .run_until_cancelled(program.restore_step(step).boxed())
                .await
                .transpose()?
            {
                Some(ControlFlow::Continue(())) => {}
                Some(ControlFlow::Break(end)) => return Ok(end),
                None => return Ok(outcome::cancelled().into()),
            }
        }
        let mut lock = lock;
        loop {
            match program.run_slice(lock).boxed().await? {
                ControlFlow::Continue(next) => lock = next,
                ControlFlow::Break(end) => return Ok(end),
            }
        }
    })
}

/// The result of an execution whose program is now suspended and no longer on any node.
fn suspended_end() -> ExecutionEnd {
    let warnings = vec!["the task is waiting and will resume in another execution".to_owned()];
    StoredReply {
        warnings,
        ..StoredReply::new(Status::Completed)
    }
    .into()
}

impl Program<'_> {
    /// Prepares to resume from a step. Breaks with the end of the execution if the program must not resume.
    async fn restore_step(&mut self, heap: HeapId) -> Result<ControlFlow<ExecutionEnd>, Error> {
        self.guard.record.slot_holder.leave();
        let committed = load_step(&self.sessions, heap).await?;
        let step = committed
            .reply
            .step
            .as_deref()
            .ok_or_else(|| RecordKey::Commit(&heap.0).missing("step"))?;
        self.prepare_resume();
        self.pending_calls.table().load(step);
        if step.task == self.inbox.task.id {
            self.steps = step.number;
            self.hold_until_ms = step.hold_until_ms;
            self.last_output_step = committed.last_with_output();
            let line_level = step.line_level.and_then(|level| level.try_into().ok());
            self.guard.record.continue_line(line_level);
            let warnings = &self.guard.record.context.warnings;
            warnings.extend(step.warnings.iter().cloned());
            self.delivery.restore(step.discarded_signals.clone());
            let task = self.inbox.record().await?;
            self.settings.woken_ms = task.run_at_ms.min(task.changed_ms);
            let program = task
                .program
                .as_deref()
                .ok_or_else(|| RecordKey::Task(&task.id).missing("program"))?;
            self.pending_calls.table().secrets = program.secrets.iter().cloned().collect();
            self.pending_calls
                .table()
                .timeline
                .restore(&committed, program);
            self.pending_calls.table().restore_doubts(program);
            let recovery = Recovery {
                pending_calls: &self.pending_calls,
                inbox: &self.inbox,
                program,
                reply_bytes_max: self.guard.inner.config.programs.reply_bytes_max,
                timeout: self.limits.run.timeout,
                time_ms: now_ms().max(self.settings.woken_ms),
            };
            if !recovery.settle().await? {
                return Ok(ControlFlow::Break(suspended_end()));
            }
            let policy = &self.call_context.policy;
            let resumed = self
                .connections
                .resume_program(step.task.clone(), step.fence);
            let is_intact = resumed.await;
            match recover_connections::settle(
                &self.pending_calls,
                &self.inbox,
                policy,
                is_intact,
                warnings,
            )
            .await?
            {
                ConnectionVerdict::Resume => {}
                ConnectionVerdict::Wait => return Ok(ControlFlow::Break(suspended_end())),
                ConnectionVerdict::End(message) => {
                    return Ok(ControlFlow::Break(outcome::write_in_doubt(message).into()));
                }
            }
            self.poll_inbox().await?;
        }
        self.pending_calls.table().resume();
        Ok(ControlFlow::Continue(()))
    }

    /// Makes the next slice a resumption: it evaluates no code, and the byte counters of its calls are reset.
    fn prepare_resume(&mut self) {
        self.settings.resumes = true;
        self.settings.has_turn = false;
        self.run.request.code = format!("// task {} goes on", self.inbox.task.id);
        self.run.request.input_json = None;
        self.inputs.input = None;
        self.call_context.journal = None;
        self.pending_calls.table().call_factory =
            CallFactory::new(self.guard.inner.egress.clone(), self.call_context.clone());
    }

    /// Runs the program until it pauses or ends. Returns the lock for the next slice, or the end of the execution.
    async fn run_slice(
        &mut self,
        lock: SessionLock,
    ) -> Result<ControlFlow<ExecutionEnd, SessionLock>, Error> {
        let FinishGuard { inner, record, .. } = self.guard;
        if self.settings.resumes {
            let run_slot = match inner.admission.admit(&record.owner, true) {
                Ok(admitted) => self.guard.acquire_slot(admitted).await,
                Err(error) => return Ok(ControlFlow::Break(error.into())),
            };
            record.slot_holder.take(run_slot.ok_or(Error::TaskOver)?);
        }
        let mut output = Output::new(self.limits.output_bytes_max);
        output.continue_line(record.line_level());
        let slice = SliceHost {
            record,
            pending_calls: &self.pending_calls,
            workspace: self.guard.workspace.for_slice(self.settings.resumes),
            call_context: CallContext {
                call_log: Arc::default(),
                before_calls: inner.before_calls(Some(&self.inbox.task)),
                ..self.call_context.clone()
            },
            output: Mutex::new(output),
            cpu_before: self.cpu,
            has_called: AtomicBool::new(false),
            has_used_part: AtomicBool::new(false),
        };
        let mut run = self.run.clone();
        let mut files = slice.workspace.file_settings(true).await;
        files.is_temporary = !self.settings.is_end_kept;
        run.request.files = Some(files);
        let mail = self.pending_calls.table().take_queued_frames();
        run.request.program = Some(Box::new(SliceSettings {
            mail,
            ..self.settings.clone()
        }));
        let start_heap = &slice.workspace.start_heap;
        let run_outcome = tokio::select! {
            run_outcome = lock.run(run, &slice, start_heap, record.cancel.clone()).boxed() => run_outcome,
            error = self.watch().boxed() => Err(error),
        };
        record.slot_holder.leave();
        self.pending_calls.table().connect(None);
        if matches!(run_outcome, Err(Error::EngineSuspended { .. })) {
            self.await_responses().boxed().await;
        }

        let (ended, attempt) = match run_outcome? {
            RunOutcome::Ended(attempt) => (attempt.ended().clone(), Ok(attempt)),
            RunOutcome::Refused { end, .. } => (end.0, Err(end.1)),
            RunOutcome::Replayed(_) => return Err(UNEXPECTED_REPLAY.into()),
        };
        self.cpu += ended.cpu;
        record.record_cpu(self.cpu);
        self.pending_calls
            .table()
            .timeline
            .add_slice(&ended.outcome, &slice.call_context.call_log);
        let paused = match (&ended.outcome, &attempt) {
            (Outcome::Done(done), Ok(_)) => done.paused.as_deref().cloned(),
            _ => None,
        };
        let mut reply = match &attempt {
            Err(refused) if refused.code().is_some() => outcome::not_committed(refused, false),
            _ => match self
                .guard
                .reply_with(&slice.workspace, ended.outcome, self.cpu, &self.limits)
                .await
            {
                Ok(reply) => reply,
                Err(error) => {
                    if let Ok(attempt) = attempt {
                        attempt.discard();
                    }
                    return Ok(ControlFlow::Break(error.into()));
                }
            },
        };
        let SliceHost {
            workspace,
            call_context,
            output,
            ..
        } = slice;
        let mut output = output.into_inner().unwrap_or_else(PoisonError::into_inner);
        if paused.is_some() {
            output.close_entry();
        } else {
            output.end_line();
            supervisor::RunHost::end_output(&**record);
        }
        set_output(&mut reply, &output);
        reply.calls = [
            call_context.call_log.records(),
            self.pending_calls.table().take_records(paused.is_none()),
        ]
        .concat();
        reply.called_out = call_context.call_log.called_out();

        match (attempt, paused) {
            (Ok(attempt), Some(paused)) => {
                self.step(attempt, reply, paused, &workspace).boxed().await
            }
            (attempt, _) => {
                let mut end = self.end(attempt.ok(), reply, &workspace).boxed().await?;
                if self.pending_calls.table().is_cancelling() {
                    end.reply.report_cancellation();
                }
                Ok(ControlFlow::Break(ExecutionEnd {
                    duration: Some(ended.duration),
                    ..end
                }))
            }
        }
    }
}

fn set_output(reply: &mut StoredReply, output: &Output) {
    reply.output = output.render();
    reply.output_bytes = output.bytes_total();
    reply.output_truncated = Some(output.bytes_dropped() > 0);
}
