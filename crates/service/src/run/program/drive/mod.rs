//! Runs a durable program slice by slice, committing a step after each slice.

mod end;
mod inbox_watch;

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cluster::state::APPROVALS;
use common::util::clock::now_ms;
use egress::{CallContext, CallFactory};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use worker_protocol::{Paused, SliceSettings};

use super::delivery::Delivery;
use super::history::load_step;
use super::inbox::TaskInbox;
use super::pending_calls::PendingCalls;
use super::recover::Recovery;
use super::slice::SliceHost;
use super::step::{ProgramStart, Step};
use crate::run;
use crate::run::context::CallMode;
use crate::run::drive::FinishGuard;
use crate::run::limits::Limits;
use crate::run::output::Output;
use crate::run::record::ExecutionEnd;
use crate::run::{RunInputs, Status, StoredReply, outcome};
use crate::sessions::{
    Attempt, Error, HeapId, Reply, RunOutcome, SessionLock, Sessions, StatefulRun,
};
use crate::workspace::Workspace;
use supervisor::Outcome;

/// How long before its timer a program is woken; it waits out the remainder in its process. This is roughly the time
/// that waking takes on a busy node.
const WAKE_AHEAD_MS: u64 = 30;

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
    delivery: Delivery,
    call_context: CallContext,
    run: StatefulRun,
    given: RunInputs,
    limits: Limits,
    terms: SliceSettings,
    /// The number of steps that the task has taken. `told_before` is the latest step with output or calls.
    steps: u64,
    told_before: Option<HeapId>,
    news_seen: AtomicU64,
    cpu: Duration,
    /// The current value of [`APPROVAL_PAUSE_DELAY`]. It doubles while short timers keep the program from parking.
    approval_pause_delay: Duration,
    /// The same for client calls.
    client_pause_delay: Duration,
    /// Whether this slice has waited for its client for so long that the program should park.
    is_client_slow: AtomicBool,
}

/// Runs a program that holds its session lock and a run slot. The future is boxed because it is large and most
/// executions are not durable programs.
pub(in crate::run) fn drive(
    guard: &FinishGuard,
    lock: SessionLock,
    run: StatefulRun,
    given: RunInputs,
    limits: Limits,
    begins: ProgramStart,
) -> BoxFuture<'_, Result<ExecutionEnd, Error>> {
    Box::pin(async move {
        let FinishGuard { inner, record, .. } = guard;
        let (Some(cluster), Some(task), CallMode::Open(egress, call_context)) =
            (&inner.cluster, &run.task, &record.context.calls)
        else {
            return Err(Error::Record);
        };
        let (sessions, config) = (lock.sessions().clone(), inner.config.programs);
        let inbox = TaskInbox {
            cluster: cluster.clone(),
            blobs: sessions.blobs().clone(),
            task: task.clone(),
        };
        let terms = SliceSettings {
            park_ms: if begins.stays {
                u64::MAX
            } else {
                config.park_ms
            },
            request_bytes_max: config.request_bytes_max as u32,
            has_turn: lock.is_of_session() && begins.step.is_none(),
            is_end_kept: begins.is_end_kept,
            ..SliceSettings::default()
        };
        // A migration can use the call journal only if the program finishes while it holds the session lock.
        let call_context = CallContext {
            before_calls: None,
            journal: call_context.journal.clone().filter(|_| terms.has_turn),
            ..call_context.clone()
        };
        let mut program = Program {
            pending_calls: PendingCalls::new(
                inbox.clone(),
                CallFactory::new(egress.clone(), call_context.clone()),
                config,
            ),
            delivery: Delivery::default(),
            guard,
            sessions,
            inbox,
            call_context,
            run,
            given,
            limits,
            terms,
            steps: 0,
            told_before: None,
            news_seen: AtomicU64::new(0),
            cpu: Duration::ZERO,
            approval_pause_delay: APPROVAL_PAUSE_DELAY,
            client_pause_delay: Duration::from_millis(config.park_ms / CLIENT_PAUSE_DIVISOR),
            is_client_slow: AtomicBool::new(false),
        };
        if let Some(client) = &record.context.client {
            program.pending_calls.table().client_validator = Some(Arc::clone(&client.validator));
        }
        if let Some(step) = begins.step {
            match record
                .cancel
                .run_until_cancelled(program.restore_step(step).boxed())
                .await
                .transpose()?
            {
                Some(true) => {}
                Some(false) => return Ok(suspended_end()),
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
    /// Prepares to resume from a step. Returns false if the program has to keep waiting.
    async fn restore_step(&mut self, heap: HeapId) -> Result<bool, Error> {
        self.guard.record.slot_holder.leave();
        let taken = load_step(&self.sessions, heap).await?;
        let step = taken.reply.step.as_deref().ok_or(Error::Record)?;
        self.prepare_resume();
        self.pending_calls.table().load(step);
        if step.task == self.inbox.task.id {
            (self.steps, self.told_before) = (step.number, taken.last_with_output());
            self.delivery.restore(step.discarded_signals.clone());
            let task = self.inbox.record().await?;
            self.terms.woken_ms = task.run_at_ms.min(task.changed_ms);
            let program = task.program.as_deref().ok_or(Error::Record)?;
            self.pending_calls.table().secrets = program.secrets.iter().cloned().collect();
            self.pending_calls.table().timeline.restore(&taken, program);
            let recovery = Recovery {
                pending_calls: &self.pending_calls,
                inbox: &self.inbox,
                program,
                reply_bytes_max: self.guard.inner.config.programs.reply_bytes_max,
                timeout: self.limits.run.timeout,
                time_ms: now_ms().max(self.terms.woken_ms),
            };
            if !recovery.settle().await? {
                return Ok(false);
            }
            self.poll_inbox().await?;
        }
        self.pending_calls.table().resume();
        Ok(true)
    }

    /// Makes the next slice a resumption: it evaluates no code, and the byte counters of its calls are reset.
    fn prepare_resume(&mut self) {
        (self.terms.resumes, self.terms.has_turn) = (true, false);
        self.run.request.code = format!("// task {} goes on", self.inbox.task.id);
        (
            self.run.request.input_json,
            self.given.input,
            self.call_context.journal,
        ) = (None, None, None);
        self.pending_calls.table().call_factory =
            CallFactory::new(self.guard.inner.egress.clone(), self.call_context.clone());
    }

    async fn run_slice(
        &mut self,
        lock: SessionLock,
    ) -> Result<ControlFlow<ExecutionEnd, SessionLock>, Error> {
        let FinishGuard { inner, record, .. } = self.guard;
        if self.terms.resumes {
            let run_slot = match inner.admission.admit(&record.owner, true) {
                Ok(admitted) => self.guard.acquire_slot(admitted).await,
                Err(error) => return Ok(ControlFlow::Break(error.into())),
            };
            record.slot_holder.take(run_slot.ok_or(Error::TaskOver)?);
        }
        let slice = SliceHost {
            record,
            pending_calls: &self.pending_calls,
            workspace: self.guard.workspace.for_slice(self.terms.resumes),
            call_context: CallContext {
                call_log: Arc::default(),
                before_calls: inner.before_calls(Some(&self.inbox.task)),
                ..self.call_context.clone()
            },
            output: Mutex::new(Output::new(self.limits.output_bytes_max)),
            cpu_before: self.cpu,
            has_called: AtomicBool::new(false),
        };
        let mut run = self.run.clone();
        let mut files = slice.workspace.terms(true).await;
        files.is_temporary = !self.terms.is_end_kept;
        run.request.files = Some(files);
        let mail = self.pending_calls.table().take_queued_frames();
        run.request.program = Some(Box::new(SliceSettings {
            mail,
            ..self.terms.clone()
        }));
        let ran = tokio::select! {
            ran = lock.run(run, &slice, record.cancel.clone()).boxed() => ran,
            error = self.watch().boxed() => Err(error),
        };
        record.slot_holder.leave();
        self.pending_calls.table().connect(None);
        let (ended, attempt) = match ran? {
            RunOutcome::Ended(attempt) => (attempt.ended().clone(), Ok(attempt)),
            RunOutcome::Refused { end, .. } => (end.0, Err(end.1)),
            RunOutcome::Before(_) => return Err(Error::Record),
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
        set_output(
            &mut reply,
            &output.into_inner().unwrap_or_else(PoisonError::into_inner),
        );
        reply.calls = [
            call_context.call_log.records(),
            self.pending_calls.table().take_records(paused.is_none()),
        ]
        .concat();
        reply.called_out = call_context.call_log.called_out();
        match (attempt, paused) {
            (Ok(attempt), Some(paused)) => {
                self.step(*attempt, reply, paused, &workspace).boxed().await
            }
            (attempt, _) => {
                let end = self.end(attempt.ok(), reply, &workspace).boxed().await?;
                Ok(ControlFlow::Break(ExecutionEnd {
                    duration: Some(ended.duration),
                    ..end
                }))
            }
        }
    }

    /// Commits a step, then sends the calls that were waiting for it.
    async fn step(
        &mut self,
        attempt: Attempt,
        mut reply: StoredReply,
        paused: Paused,
        workspace: &Arc<Workspace>,
    ) -> Result<ControlFlow<ExecutionEnd, SessionLock>, Error> {
        let FinishGuard { inner, record, .. } = self.guard;
        let (packs, _references) = workspace.store_packs().await?;
        self.pending_calls
            .admit_client_calls(self.call_context.may_call.clone())
            .boxed()
            .await;
        let vacated = self.delivery.take_vacated(&self.pending_calls);
        let (released, saved, waits) = {
            let mut table = self.pending_calls.table();
            // A node that is shutting down sends no new calls, because it might miss their responses.
            let moves = table.should_leave_node(inner.draining());
            let released = if moves { Vec::new() } else { table.release() };
            table.offer_client_calls();
            let mut waits = table.to_task_step(self.news_seen.load(Ordering::Relaxed));
            // A withdrawn call stays unread: a signal that reached it before this step is still delivered.
            let withdrawn = &paused.withdrawn_signals;
            waits.asks.retain(|it| !withdrawn.contains(&it.call));
            waits.unread.retain(|call| !vacated.contains(call));
            let time_outs = waits.asks.iter().map(|it| it.until_ms).filter(|ms| *ms > 0);
            let is_timer_far = paused
                .timer_ms
                .is_none_or(|ms| ms.saturating_sub(now_ms()) >= self.terms.park_ms);
            let is_client_slow = self.is_client_slow.swap(false, Ordering::Relaxed);
            self.client_pause_delay = if is_client_slow {
                self.client_pause_delay.saturating_mul(2)
            } else {
                Duration::from_millis(inner.config.programs.park_ms / CLIENT_PAUSE_DIVISOR)
            };
            let may_park = table.awaits_approval() || (is_client_slow && table.awaits_client());
            let is_idle = paused.is_idle || (may_park && is_timer_far && !paused.has_local_work);
            if !table.called_servers.is_empty()
                && self.inbox.cluster.state().all_members_support(APPROVALS)
            {
                waits.requires = run::Runs {
                    inner: Arc::clone(inner),
                }
                .capabilities();
                waits
                    .requires
                    .retain(|it| table.called_servers.contains(it));
            }
            self.approval_pause_delay = match table.awaits_approval() && table.is_idle() {
                true => (self.approval_pause_delay * 2).min(self.limits.run.timeout / 4),
                false => APPROVAL_PAUSE_DELAY,
            };
            waits.wake_ms = match is_idle && table.is_idle() {
                true => Some(time_outs.chain(paused.timer_ms).min().unwrap_or(u64::MAX)),
                false => moves.then(now_ms),
            };
            // Do not wake early while a signal wait is open: the log must decide whether signal or timer came first.
            if waits.asks.is_empty()
                && waits.approvals.is_empty()
                && waits.client_calls.is_empty()
                && paused.timer_ms.is_some()
                && waits.wake_ms == paused.timer_ms
            {
                waits.ahead_ms = WAKE_AHEAD_MS.min(inner.config.programs.park_ms / 4) as u32;
            }
            waits.calls_out = !released.is_empty();
            let timer_ms = waits.wake_ms.and(paused.timer_ms).filter(|_| !moves);
            table.timeline.end_approvals(&waits.approvals);
            let segment = table
                .timeline
                .take_step(self.steps + 1, &released, timer_ms);
            reply.timeline = Some(Arc::new(segment));
            (released, table.to_step(), waits)
        };
        self.steps += 1;
        if !paused.has_result {
            reply.result_text = None;
        }
        (reply.status, reply.given) = (Status::Running, self.given.clone());
        reply.step = Some(Arc::new(Step {
            number: self.steps,
            timer_ms: paused.timer_ms,
            printed_bytes: record.output_bytes_total(),
            told_before: self.told_before,
            withdrawn_signals: (saved.open.iter().map(|it| it.id))
                .filter(|id| paused.withdrawn_signals.contains(id))
                .collect(),
            discarded_signals: self.delivery.discarded(),
            ..saved
        }));
        let leaves = waits.wake_ms.is_some();
        let kept = Reply {
            bytes: reply.encode(),
            end_of_task: Default::default(),
            packs,
            step: Some(Box::new(waits)),
        };
        // If the final heap is retained, it needs its full history, like any session.
        let steps_kept = inner.config.programs.steps_kept;
        let is_cut = !self.terms.is_end_kept
            && self.steps > 1
            && (self.steps - 1).is_multiple_of(steps_kept);
        let lock = attempt.step(kept, is_cut).boxed().await?;
        if leaves {
            lock.close();
            return Ok(ControlFlow::Break(suspended_end()));
        }
        // The commit may have taken so long that the task was reassigned to another node.
        let task = self.inbox.record().await?;
        if record.cancel.is_cancelled() || !self.inbox.cluster.holds_lease() {
            return Ok(ControlFlow::Break(outcome::cancelled().into()));
        }
        self.prepare_resume();
        self.pending_calls.table().send(&released);
        if !reply.output.is_empty() || !reply.calls.is_empty() {
            self.told_before = task
                .program
                .as_ref()
                .and_then(|it| HeapId::from_bytes(&it.heap_id));
        }
        self.deliver_inbox(&task).await?;
        Ok(ControlFlow::Continue(lock))
    }
}

fn set_output(reply: &mut StoredReply, output: &Output) {
    (reply.output, reply.output_bytes) = (output.render(), output.bytes_total());
    reply.output_truncated = Some(output.bytes_dropped() > 0);
}
