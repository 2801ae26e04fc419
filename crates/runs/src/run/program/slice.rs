//! Connects the worker to the node for one slice of a durable program.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use common::util::clock::now_ms;
use egress::CallContext;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::json;
use supervisor::memory_budget::MemoryClaim;
use supervisor::{
    BlockingResult, CallHandler, RestartCause, RunHost, SchedulingClass, WorkerSender,
};
use worker_protocol::{BlockingCall, ConsoleLine, Topic};

use super::pending_calls::PendingCalls;
use crate::run::feature::part::CallScope;
use crate::run::record::ExecutionRecord;
use crate::run::transcript::output::Output;
use crate::workspace::Workspace;

/// The host interface of a program for one slice, that is, from one step to the next.
pub(super) struct SliceHost<'a> {
    pub record: &'a ExecutionRecord,
    pub pending_calls: &'a PendingCalls,
    pub workspace: Arc<Workspace>,
    /// The call context for writes to mounts, which cannot wait for a step.
    pub call_context: CallContext,
    /// The output of this slice only. The record also holds the output of earlier slices.
    pub output: Mutex<Output>,
    /// The CPU time of the earlier slices.
    pub cpu_before: Duration,
    /// Whether this slice has been connected to the pending calls.
    pub has_called: AtomicBool,
    /// Whether this slice has made a blocking call to a part.
    pub has_used_part: AtomicBool,
}

impl SliceHost<'_> {
    /// The reply to a blocking call that the task's cancellation forbids.
    fn cancellation_refusal(&self, question: &BlockingCall) -> Option<BlockingResult> {
        if !self.pending_calls.table().is_cancelling() {
            return None;
        }
        let what = match question.topic() {
            Topic::Mount => self.workspace.mount_effect_of(question),
            topic => self
                .record
                .context
                .parts
                .of_topic(topic)?
                .effect_of(question),
        }?;
        let mut table = self.pending_calls.table();
        let error = table.blocking_refusal(&what, question.origin())?;
        Some(BlockingResult {
            reply: json!({ "error": error }).to_string(),
            bytes: Bytes::new(),
        })
    }
}

impl RunHost for SliceHost<'_> {
    fn report_cpu_time(&self, cpu: Duration) -> SchedulingClass {
        self.record.report_cpu_time(self.cpu_before + cpu)
    }

    fn is_idle(&self) -> bool {
        self.record.is_idle()
    }

    fn print(&self, line: ConsoleLine) {
        self.output
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(&line);
        self.record.print(line);
    }

    fn called_out(&self) -> bool {
        self.has_called.load(Ordering::Acquire) || self.call_context.call_log.called_out()
    }

    fn memory(&self) -> Option<&MemoryClaim> {
        self.record.memory()
    }

    fn may_repeat(&self, _: RestartCause) -> bool {
        !self.has_used_part.load(Ordering::Relaxed) && !self.called_out()
    }

    fn restart(&self, cause: RestartCause, waited: Duration) {
        self.output
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
        self.record.restart(cause, waited);
    }

    fn calls(&self, to_code: WorkerSender) -> Box<dyn CallHandler> {
        self.has_called.store(true, Ordering::Release);
        self.pending_calls.table().connect(Some(to_code.clone()));
        let calls = Box::new(self.pending_calls.clone());
        self.record.context.parts.wrap_calls(&to_code, calls)
    }

    fn answer(&self, question: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        if let Some(refusal) = self.cancellation_refusal(&question) {
            return std::future::ready(refusal).boxed();
        }
        if question.topic() != Topic::Pause {
            let scope = CallScope {
                workspace: &self.workspace,
                calls: Some(&self.call_context),
                has_used_part: &self.has_used_part,
            };
            return self.record.answer_in(question, scope);
        }
        self.pending_calls.table().connect(None);
        self.pending_calls.table().repeats.note_pause(now_ms());
        std::future::ready(BlockingResult {
            reply: "{}".to_owned(),
            bytes: Bytes::new(),
        })
        .boxed()
    }

    fn note_abandoned(&self, call_id: u32) {
        self.pending_calls.table().repeats.note_abandoned(call_id);
    }

    fn note_idle(&self) {
        self.pending_calls.table().repeats.note_idle();
    }

    fn release_slot(&self, own_bytes: u64) {
        self.record.release_slot(own_bytes);
    }

    fn resume_without_slot(&self) {
        self.record.resume_without_slot();
    }

    fn reacquire_slot(&self) -> BoxFuture<'_, ()> {
        self.record.reacquire_slot()
    }
}
