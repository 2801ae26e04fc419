//! The in-memory record of one execution: its status, its transcript and its run slot.
//!
//! * `host`: serves its worker; `views`: reads it; `end`: finishes it.

mod end;
mod host;
mod views;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use common::caller::Owner;
use common::util::clock::now_ms;
use sessions::HeapId;
use stored_data::quotas::{MeteredRun, QuotaError};
use supervisor::RunHost as _;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use worker_protocol::ConsoleLevel;

pub(super) use self::end::ExecutionEnd;
use super::context::{CallMode, RunContext};
use super::error::Error;
use super::execution::{Execution, RequestSummary};
use super::id::ExecutionId;
use super::key::Key;
use super::reply::StoredReply;
use super::slot_holder::SlotHolder;
use super::transcript::Transcript;
use super::transcript::output::Output;
use super::types::Status;

/// One execution on this node, from acceptance until it is evicted from the registry.
pub(super) struct ExecutionRecord {
    pub id: ExecutionId,
    /// The execution's owner.
    pub owner: Owner,
    /// Sequence number among all executions of this node incarnation.
    pub order: u64,
    pub retention: Retention,
    /// The idempotency key and its scope.
    pub key: Option<Key>,
    /// Triggered when a caller cancels the execution, a quota runs out or the node shuts down.
    pub cancel: CancellationToken,
    /// Holds the execution's run slot.
    pub slot_holder: SlotHolder,
    /// The execution's limits, network access and files.
    pub context: RunContext,
    /// Charges the execution to its owner's quotas.
    meter: Arc<MeteredRun>,
    /// The exceeded quota, if that is why the execution was cancelled.
    pub over_quota: OnceLock<QuotaError>,
    /// Whether the cluster stores the reply, so that any node can answer a retry.
    pub is_committed: AtomicBool,
    /// Whether node shutdown cancelled the execution.
    cut_off: AtomicBool,
    /// Whether the code has made a host call, or used a part.
    has_used_host: AtomicBool,
    state: Mutex<State>,
    printed: Notify,
    finished: Notify,
}

/// Decides which finished executions are evicted first when the registry is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retention {
    /// The caller waited for the reply and already has it.
    Answered,
    /// The caller is expected to fetch the reply later.
    Awaited,
}

struct State {
    /// Everything except the console output.
    execution: Execution,
    transcript: Transcript,
    not_run: Option<Error>,
}

impl ExecutionRecord {
    pub fn new(
        id: ExecutionId,
        request: RequestSummary,
        order: u64,
        mut context: RunContext,
        meter: Arc<MeteredRun>,
        retention: Retention,
        key: Option<Key>,
    ) -> Self {
        context.charge_calls_to(&meter);
        let cancel = CancellationToken::new();
        if let (Some(marker), CallMode::Open(_, calls)) = (&context.marker, &mut context.calls) {
            calls.before_calls = Some(Arc::clone(marker).before_calls(cancel.clone()));
        }
        let transcript = Transcript::new(
            context.limits.output_bytes_max,
            context.separates_console_output,
            context.warnings.clone(),
        );
        Self {
            id,
            owner: request.owner.clone(),
            order,
            retention,
            key,
            cancel,
            slot_holder: SlotHolder::default(),
            context,
            meter,
            over_quota: OnceLock::new(),
            is_committed: AtomicBool::new(false),
            cut_off: AtomicBool::new(false),
            has_used_host: AtomicBool::new(false),
            state: Mutex::new(State {
                execution: Execution {
                    id,
                    request,
                    created_at_ms: now_ms(),
                    started_at_ms: None,
                    finished_at_ms: None,
                    duration_ms: None,
                    phases: None,
                    superseded_by: None,
                    position: None,
                    reply: StoredReply::new(Status::Queued),
                    is_replayed: false,
                },
                transcript,
                not_run: None,
            }),
            printed: Notify::new(),
            finished: Notify::new(),
        }
    }

    /// Adds the warnings so far to a reply that is about to be committed. Otherwise, [`Self::finish`] does that.
    pub fn attach_warnings(&self, reply: &mut StoredReply) {
        self.state()
            .transcript
            .warnings()
            .append_to(&mut reply.warnings);
    }

    /// The warnings so far, for a step of a durable program.
    pub fn stored_warnings(&self) -> Vec<String> {
        self.state().transcript.warnings().to_stored()
    }

    /// The encoded call journal, to be stored with the run's commit.
    pub fn encoded_journal(&self) -> Option<String> {
        match &self.context.calls {
            CallMode::Open(_, call_context) => call_context.journal.as_ref()?.encode(),
            CallMode::Repeated(journal) => (!journal.is_empty()).then(|| journal.encode()),
        }
    }

    /// Sets the output that the last execution of a durable program reports: that of the whole program. It takes effect
    /// together with the final status, because a task's log appends a running execution's output to that of the steps.
    pub fn set_final_output(&self, output: Output) {
        self.state().transcript.set_final_output(output);
    }

    /// Moves the separate streams of the console into a reply that is about to be committed. Otherwise,
    /// [`Self::finish`] does that.
    pub fn attach_console_streams(&self, reply: &mut StoredReply) {
        self.state().transcript.attach_streams(reply);
    }

    /// Reports the run's total CPU time so far to the owner's quotas.
    pub fn record_cpu(&self, cpu: Duration) {
        let of_parts: Duration = self.context.parts.iter().map(|part| part.cpu_time()).sum();
        self.meter.report_cpu_time(cpu + of_parts);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn status(&self) -> Status {
        self.state().execution.reply.status
    }

    pub fn final_heap(&self) -> Option<HeapId> {
        self.state().execution.position.as_ref()?.heap
    }

    pub fn task_id(&self) -> Option<String> {
        self.state().execution.request.task_id.clone()
    }

    /// Marks the execution as running. Returns false if it was already cancelled.
    pub fn begin(&self) -> bool {
        let mut state = self.state();
        let execution = &mut state.execution;
        if execution.reply.status != Status::Queued {
            return false;
        }
        execution.reply.status = Status::Running;
        execution.started_at_ms = Some(now_ms());
        true
    }

    /// Marks the execution as stopped by node shutdown, unless it was already cancelled.
    pub fn mark_shutdown(&self) {
        if !self.cancel.is_cancelled() {
            self.cut_off.store(true, Ordering::Release);
        }
    }

    /// Whether [`ExecutionRecord::mark_shutdown`] marked the execution.
    pub fn is_stopped_by_shutdown(&self) -> bool {
        self.cut_off.load(Ordering::Acquire)
    }

    /// Waits until the execution finishes. Returns false if the deadline passes first.
    pub async fn wait_finished(&self, deadline: Option<Instant>) -> bool {
        let notified = self.finished.notified();
        tokio::pin!(notified);
        notified.as_mut().enable();
        if self.status().is_final() {
            return true;
        }
        match deadline {
            None => notified.await,
            Some(deadline) => return timeout_at(deadline, notified).await.is_ok(),
        }
        true
    }

    /// The level of the output's unfinished line.
    pub fn line_level(&self) -> Option<ConsoleLevel> {
        self.state().transcript.output().line_level()
    }

    /// Continues the line that a resumed program began in an earlier execution.
    pub fn continue_line(&self, level: Option<ConsoleLevel>) {
        self.state().transcript.output_mut().continue_line(level);
    }

    pub fn not_run(&self) -> Option<Error> {
        self.state().not_run.clone()
    }

    /// Whether a retry with the same idempotency key may run the code again.
    pub fn may_run_again(&self) -> bool {
        self.state().not_run.is_some() && !self.called_out()
    }

    /// Why the run must be discarded, if it could not commit its marker.
    pub fn marker_error(&self) -> Option<Error> {
        self.context.marker.as_ref()?.outcome()?.err()
    }

    /// Whether the run committed its marker, and then ended without a result.
    pub fn is_interrupted(&self) -> bool {
        let outcome = self
            .context
            .marker
            .as_ref()
            .and_then(|marker| marker.outcome());
        outcome == Some(Ok(())) && self.state().execution.reply.is_lost()
    }

    /// Whether the execution has finished, in the session of an Open WebUI chat.
    pub fn is_finished_in_chat(&self) -> bool {
        let state = self.state();
        let session = state.execution.request.session.as_deref();
        state.execution.finished_at_ms.is_some()
            && session.and_then(base::chat_names::person_of).is_some()
    }
}
