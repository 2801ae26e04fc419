//! Serves the worker of an execution: its output, its calls and its run slot.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use supervisor::memory_budget::MemoryClaim;
use supervisor::{
    BlockingResult, CallHandler, RestartCause, RunHost, SchedulingClass, WorkerSender,
};
use worker_protocol::{BlockingCall, ConsoleLine, Topic};

use super::ExecutionRecord;
use crate::run::context::CallMode;
use crate::run::feature::part::CallScope;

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
            return self
                .slot_holder
                .while_blocked(part.answer(call, scope))
                .boxed();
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
}
