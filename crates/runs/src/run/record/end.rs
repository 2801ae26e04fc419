//! Finishes an execution. Every execution ends here, whatever its outcome.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use common::util::clock::now_ms;
use sessions::Position;
use tracing::Span;

use super::ExecutionRecord;
use crate::metrics;
use crate::run::error::Error;
use crate::run::reply::cleanup::SKIPPED_CLEANUP_WARNING;
use crate::run::reply::{StoredReply, outcome};
use crate::run::runs::Inner;
use crate::run::types::Status;

/// A queue wait of at least this long adds a warning to the reply.
const QUEUE_WAIT_WARNING_MS: u64 = 1000;

/// How an execution ended.
pub(in crate::run) struct ExecutionEnd {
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

impl Inner {
    pub(in crate::run) fn cancel(&self, record: &Arc<ExecutionRecord>) {
        record.cancel.cancel();
        if record.status() == Status::Queued {
            self.finish(record, outcome::cancelled());
        }
    }

    /// Finishes the execution, unless it has already finished.
    pub(in crate::run) fn finish(
        &self,
        record: &Arc<ExecutionRecord>,
        end: impl Into<ExecutionEnd>,
    ) {
        let mut end = end.into();
        let duration = end.duration;
        if end.reply.status == Status::Cancelled && record.is_stopped_by_shutdown() {
            end = ExecutionEnd {
                duration,
                ..outcome::node_stopped().into()
            };
        }
        if end.reply.status == Status::Cancelled
            && let Some(error) = record.over_quota.get()
        {
            end = ExecutionEnd {
                duration,
                ..outcome::over_quota(error).into()
            };
        }
        if !record.is_committed.load(Ordering::Relaxed)
            && let Some(error) = record.marker_error()
        {
            end = error.into();
        } else if record
            .context
            .marker
            .as_ref()
            .is_some_and(|marker| marker.is_pending())
        {
            let warning = "a call was not sent, because the run ended before the cluster had recorded its idempotency key";
            end.reply.warnings.push(warning.to_owned());
        }
        let status = end.reply.status;
        let Some(retained_bytes) = record.finish(end) else {
            return;
        };
        Span::current().record("status", status.as_str());
        tracing::debug!(execution_id = %record.id, status = status.as_str(), "execution finished");
        metrics::execution_finished(status.as_str(), duration, record.output_bytes_total());
        self.registry.finished(record, retained_bytes);
        if self.draining.load(Ordering::SeqCst) && self.registry.unfinished_count() == 0 {
            self.idle.notify_waiters();
        }
    }
}

impl ExecutionRecord {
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
                end.reply.warnings.push(SKIPPED_CLEANUP_WARNING.to_owned());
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
        self.slot_holder.set_backlog_entry(None);
        self.meter.end();
        self.finished.notify_waiters();
        self.printed.notify_waiters();
        Some(retained_bytes)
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
