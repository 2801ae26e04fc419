//! Reads an execution and its output, for callers that poll, page or follow.

use std::sync::MutexGuard;
use std::time::Duration;

use supervisor::RunHost as _;
use tokio::time::{Instant, timeout_at};

use super::{ExecutionRecord, State};
use crate::run::execution::Execution;
use crate::run::transcript::output::{Cursor, OutputPage, OutputQuery};
use crate::run::types::{Event, Status};

/// How long a follower waits for the end of a line before it takes a part. This bounds the rate of such events.
const PARTIAL_DELAY: Duration = Duration::from_millis(20);

impl ExecutionRecord {
    /// Locks the state for a reader of the output, whose positions must stay valid from then on.
    fn read_output(&self) -> MutexGuard<'_, State> {
        let mut state = self.state();
        state.transcript.mark_read();
        state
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
