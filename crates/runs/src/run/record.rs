//! The in-memory record of one execution: status, console output, run slot and egress.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use common::caller::Owner;
use common::util::clock::now_ms;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sessions::{HeapId, Position};
use stored_data::quotas::{MeteredRun, QuotaError};
use supervisor::memory_budget::MemoryClaim;
use supervisor::{
    BlockingResult, CallHandler, RestartCause, RunHost, SchedulingClass, WorkerSender,
};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use worker_protocol::{BlockingCall, ConsoleLevel, ConsoleLine, Topic};

use super::context::{CallMode, RunContext};
use super::error::Error;
use super::execution::{Execution, RequestSummary};
use super::id::ExecutionId;
use super::key::Key;
use super::outcome;
use super::output::{Cursor, Output, OutputPage, OutputQuery};
use super::part::CallScope;
use super::reply::StoredReply;
use super::slot_holder::SlotHolder;
use super::transcript::Transcript;
use super::types::{Event, Status};

/// A queue wait of at least this long adds a warning to the reply.
const QUEUE_WAIT_WARNING_MS: u64 = 1000;
/// How long a follower waits for the end of a line before it takes a part. This bounds the rate of such events.
const PARTIAL_DELAY: Duration = Duration::from_millis(20);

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

/// How an execution ended.
pub(super) struct ExecutionEnd {
    /// The reply for the caller. It includes console output only if it is replayed from an earlier run.
    pub reply: StoredReply,
    /// Time spent in the worker.
    pub duration: Option<Duration>,
    /// The position of the session or heap after the run.
    pub position: Option<Position>,
    /// Whether the reply is replayed from an earlier request in the same session.
    pub is_replayed: bool,
    /// Why the execution has no reply of its own: the code did not run, or the run was not committed. A retry may run
    /// it again.
    pub not_run: Option<Error>,
}

impl From<StoredReply> for ExecutionEnd {
    fn from(reply: StoredReply) -> Self {
        Self {
            reply,
            duration: None,
            position: None,
            is_replayed: false,
            not_run: None,
        }
    }
}

impl From<Error> for ExecutionEnd {
    fn from(error: Error) -> Self {
        // The code has run, so its caller needs its output and calls.
        if let Error::FileConflict { .. } = error {
            let mut reply = outcome::not_run(&error);
            reply.status = Status::Failed;
            return reply.into();
        }
        Self {
            not_run: Some(error.clone()),
            ..outcome::not_run(&error).into()
        }
    }
}

impl RunHost for ExecutionRecord {
    fn report_cpu_time(&self, cpu: Duration) -> SchedulingClass {
        self.record_cpu(cpu);
        if let Err(error) = self.meter.check_cpu_quota() {
            // Reported in the reply when the execution finishes.
            let _ = self.over_quota.set(error);
            self.cancel.cancel();
        }
        // The worker reports a wait only once, and what prevented the release then may have ended.
        self.try_release_slot();
        self.slot_holder.share()
    }

    fn is_idle(&self) -> bool {
        self.slot_holder.is_released() && !self.context.parts.is_working()
    }

    fn print(&self, line: ConsoleLine) {
        self.state().transcript.print(&line);
        self.printed.notify_waiters();
    }

    fn end_output(&self) {
        // Followers are woken when the execution finishes.
        self.state().transcript.output_mut().end_line();
    }

    fn called_out(&self) -> bool {
        self.context.call_log.called_out()
    }

    fn memory(&self) -> Option<&MemoryClaim> {
        Some(&self.context.memory)
    }

    fn may_repeat(&self, _: RestartCause) -> bool {
        !self.has_used_host.load(Ordering::Relaxed) && !self.called_out()
    }

    fn restart(&self, cause: RestartCause, waited: Duration) {
        self.state().transcript.restart(cause, waited);
        self.printed.notify_waiters();
    }

    fn calls(&self, to_code: WorkerSender) -> Box<dyn CallHandler> {
        self.has_used_host.store(true, Ordering::Relaxed);
        self.slot_holder.calls_out();
        let calls = match &self.context.calls {
            CallMode::Open(egress, call_context) => {
                egress.calls(call_context.clone(), to_code.clone())
            }
            CallMode::Repeated(journal) => Box::new(journal.replayer(to_code.clone())),
        };
        self.context.parts.wrap_calls(&to_code, calls)
    }

    fn answer(&self, question: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        Box::pin(async move {
            let Some(workspace) = self.context.workspace.upgrade() else {
                return BlockingResult::unavailable();
            };
            let scope = CallScope {
                workspace: &workspace,
                calls: match &self.context.calls {
                    CallMode::Open(_, call_context) => Some(call_context),
                    CallMode::Repeated(_) => None,
                },
                has_used_part: &self.has_used_host,
            };
            self.answer_in(question, scope).await
        })
    }

    fn note_abandoned(&self, call_id: u32) {
        self.context.call_log.repeats.note_abandoned(call_id);
    }

    fn note_idle(&self) {
        self.context.call_log.repeats.note_idle();
    }

    fn release_slot(&self, own_bytes: u64) {
        self.slot_holder.start_waiting(own_bytes);
        self.try_release_slot();
    }

    fn resume_without_slot(&self) {
        self.slot_holder.resume_without_slot();
    }

    fn reacquire_slot(&self) -> BoxFuture<'_, ()> {
        self.slot_holder.reacquire().boxed()
    }
}

impl ExecutionRecord {
    /// Answers a blocking call of the run, or of one of its slices.
    pub fn answer_in<'a>(
        &'a self,
        call: BlockingCall,
        scope: CallScope<'a>,
    ) -> BoxFuture<'a, BlockingResult> {
        if let Some(part) = self.context.parts.of_topic(call.topic()) {
            scope.has_used_part.store(true, Ordering::Relaxed);
            self.slot_holder.calls_out();
            return part.answer(call, scope);
        }
        match call.topic() {
            Topic::Secret => self.context.secrets.answer(call),
            _ => scope.workspace.answer(call, scope.calls).boxed(),
        }
    }

    fn try_release_slot(&self) {
        // A command uses the slot while the code waits for it.
        if !self.context.parts.is_working() {
            self.slot_holder.try_release();
        }
    }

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

    /// Locks the state for a reader of the output, whose positions must stay valid from then on.
    fn read_output(&self) -> MutexGuard<'_, State> {
        let mut state = self.state();
        state.transcript.mark_read();
        state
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

    /// Finishes the execution and returns the bytes of memory that its record retains. Returns `None` and changes
    /// nothing if it had already finished.
    pub fn finish(&self, mut end: ExecutionEnd) -> Option<u64> {
        self.context.call_log.repeats.end(&self.context.warnings);
        for part in self.context.parts.iter() {
            part.end(&mut end.reply);
        }
        let retained_bytes = {
            let mut state = self.state();
            if state.execution.reply.status.is_final() {
                return None;
            }
            if let Some(Error::Superseded { by }) = end.not_run {
                state.execution.superseded_by = Some(by);
            }
            self.context.phases.stop();
            let has_run = state.execution.started_at_ms.is_some()
                && end.not_run.is_none()
                && !end.is_replayed;
            state
                .transcript
                .warnings()
                .append_to(&mut end.reply.warnings);
            if has_run {
                state.transcript.attach_streams(&mut end.reply);
            }
            let replayed = end
                .is_replayed
                .then(|| std::mem::take(&mut end.reply.output));
            let output_bytes = state.transcript.finish(replayed);
            if has_run
                && self.context.cleanup.is_skipped_by(end.reply.status)
                && !end.reply.is_thrown_cancellation()
            {
                end.reply
                    .warnings
                    .push(super::cleanup::SKIPPED_CLEANUP_WARNING.to_owned());
            }
            state.not_run = end.not_run;
            let execution = &mut state.execution;
            let waited_ms = execution
                .started_at_ms
                .map_or(0, |at| at.saturating_sub(execution.created_at_ms));
            if waited_ms >= QUEUE_WAIT_WARNING_MS {
                end.reply.warnings.push(format!(
                    "the execution waited {:.1} s in the queue; this time does not count towards `timeout_ms`",
                    waited_ms as f64 / 1000.0
                ));
            }
            execution.finished_at_ms = Some(now_ms());
            execution.duration_ms = end.duration.map(|duration| duration.as_secs_f64() * 1e3);
            execution.position = end.position;
            (execution.reply, execution.is_replayed) = (end.reply, end.is_replayed);
            execution.reply.retained_bytes() + output_bytes
        };
        self.slot_holder.leave();
        self.meter.end();
        self.finished.notify_waiters();
        self.printed.notify_waiters();
        Some(retained_bytes)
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

    /// Returns the events of the output after the cursor, waiting for more if needed. Returns `None` after the last.
    pub async fn next_events(&self, cursor: &mut Cursor) -> Option<Vec<Event>> {
        let mut partial_due = None;
        loop {
            let notified = self.printed.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            {
                let state = self.read_output();
                let output = state.transcript.followed_output();
                let events = output.next(cursor);
                if !events.is_empty() {
                    return Some(events);
                }
                if state.execution.reply.status.is_final() {
                    return None;
                }
                if output.has_partial(cursor) {
                    let now = Instant::now();
                    if now >= *partial_due.get_or_insert(now + PARTIAL_DELAY) {
                        return Some(vec![output.next_partial(cursor)]);
                    }
                } else {
                    partial_due = None;
                }
            }
            match partial_due {
                Some(due) => timeout_at(due, notified).await.unwrap_or_default(),
                None => notified.await,
            }
        }
    }

    /// The level of the output's unfinished line.
    pub fn line_level(&self) -> Option<ConsoleLevel> {
        self.state().transcript.output().line_level()
    }

    /// Continues the line that a resumed program began in an earlier execution.
    pub fn continue_line(&self, level: Option<ConsoleLevel>) {
        self.state().transcript.output_mut().continue_line(level);
    }

    pub fn cursor_after(&self, seq: u64) -> Cursor {
        self.read_output()
            .transcript
            .followed_output()
            .cursor_after(seq)
    }

    pub fn page(&self, query: OutputQuery) -> (OutputPage, Status) {
        let state = self.read_output();
        (
            state.transcript.output().page(query),
            state.execution.reply.status,
        )
    }

    pub fn output_bytes_total(&self) -> u64 {
        self.read_output().transcript.output().bytes_total()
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

    /// A full snapshot of the execution, including its output and calls.
    pub fn view(&self) -> Execution {
        let state = self.read_output();
        let mut view = state.snapshot();
        view.phases = Some(Box::new(self.context.phases.read()));
        view.reply.output = state.transcript.output().render();
        if self.context.call_log.count() > 0 {
            view.reply.called_out |= self.called_out();
            view.reply.calls = self.context.call_log.records();
        }
        view
    }

    /// A snapshot without the result, output, calls or files.
    pub fn summary(&self) -> Execution {
        let mut summary = self.state().snapshot();
        (summary.reply.result, summary.reply.result_text) = (None, None);
        summary.reply.calls = Vec::new();
        summary.reply.delivered = None;
        summary.reply.timeline = None;
        summary
    }

    /// Whether the execution has finished, in the session of an Open WebUI chat.
    pub fn is_finished_in_chat(&self) -> bool {
        let state = self.state();
        let session = state.execution.request.session.as_deref();
        state.execution.finished_at_ms.is_some()
            && session.and_then(base::chat_names::person_of).is_some()
    }
}

impl State {
    fn snapshot(&self) -> Execution {
        let mut execution = self.execution.clone();
        if !execution.is_replayed {
            execution.reply.output_bytes = self.transcript.output().bytes_total();
            execution.reply.output_truncated = Some(self.transcript.output().bytes_dropped() > 0);
        }
        execution
    }
}

impl StoredReply {
    fn retained_bytes(&self) -> u64 {
        /// Approximate size of a record, excluding its strings.
        const RECORD_BYTES: usize = 1024;
        let result = self.result.as_ref().map_or(0, |result| result.get().len());
        let text = self.result_text.as_ref().map_or(0, |text| text.len());
        let error = self.error.as_ref().map_or(0, |error| {
            error.message.len() + error.stack.as_ref().map_or(0, String::len)
        });
        let warnings = self.warnings.iter().map(String::len).sum::<usize>();
        let files = self
            .delivered
            .as_ref()
            .map_or(0, |attachments| attachments.bytes());
        let timeline = self.timeline.as_ref().map_or(0, |segment| segment.bytes());
        (RECORD_BYTES + result + text + error + warnings + files + timeline) as u64
    }
}
