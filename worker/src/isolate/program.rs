//! Pauses and resumes durable programs.

use worker_protocol::{
    BlockingCall, Close, ErrorKind, Paused, Run, SliceSettings, Topic, from_worker, to_worker,
};

use super::errors::Failure;
use super::repl::Evaluation;
use super::run::{Evaluator, Settled};
use crate::address_space::clock;
use crate::prelude::{PendingWork, Prelude, ProgramEvent};
use crate::run_state::PausedProgram;
use crate::{blocking_calls, channel};

const MILLISECOND_NS: i64 = 1_000_000;

impl<'s> Evaluator<'_, 's, '_> {
    /// Decides whether the run pauses now. `next_ms` is the time until the next timer, or negative if there is none.
    pub(super) fn pauses(&mut self, run: &Run, left: &PendingWork, next_ms: f64) -> Option<Paused> {
        let terms = run.program.as_deref()?;
        let has_other_wait = left.sleeps || left.signals || left.timeouts || left.calls;
        let next_ms = self
            .prelude
            .next_wake_ms(self.scope, next_ms, has_other_wait);
        let only_waits = !left.calls && !left.waiters && next_ms != 0.0;
        let is_long = next_ms < 0.0 || next_ms >= terms.park_ms as f64;
        let is_idle = only_waits && is_long && !left.connections && !left.deliverable_signal;
        // Short waits add up and could exceed the slice's timeout. A task that uses only plain timers is still subject
        // to that timeout, like any other run.
        let timeout_ms = run.limits.as_ref().map_or(0, |it| it.timeout_ms) as i64;
        let is_late = (clock::monotonic_ns() - self.begun_ns) / MILLISECOND_NS > timeout_ms / 2;
        let is_durable = left.sleeps || left.signals || terms.resumes;
        let pauses = match terms.has_turn {
            _ if self.is_pause_wanted || left.asks => true,
            true => only_waits && left.sleeps,
            false => is_idle || (only_waits && is_durable && is_late),
        };
        let now_ms = clock::realtime_ns() as f64 / MILLISECOND_NS as f64;
        pauses.then(|| Paused {
            is_idle,
            timer_ms: (next_ms >= 0.0).then(|| (now_ms + next_ms).ceil() as u64),
            has_result: false,
            withdrawn_signals: Vec::new(),
            has_local_work: left.waiters || left.deliverable_signal,
        })
    }

    /// Saves the program's state for a pause. Returns whether all frames from the node have been handled.
    pub(super) fn pause(&mut self, result: Option<v8::Local<'s, v8::Value>>) -> bool {
        self.prelude.leave_connections(self.scope, false);
        blocking_calls::ask(BlockingCall {
            topic: Topic::Pause.into(),
            ..BlockingCall::default()
        });
        let mut words = blocking_calls::take_deferred_frames();
        words.retain(|word| !matches!(word, to_worker::Frame::Pause(_)));
        let has_heard_all = words.is_empty();
        Prelude::notify_program(self.scope, ProgramEvent::Pauses);
        let evaluation = match self.evaluation.take() {
            Some(Evaluation::Begun(promise)) => Some(v8::Global::new(self.scope, promise)),
            _ => None,
        };
        self.state.program.replace(Some(Box::new(PausedProgram {
            evaluation,
            result: result.map(|result| v8::Global::new(self.scope, result)),
            rest: self.rest.take(),
            is_top_level_async: self.is_top_level_async,
            is_python: self.state.is_python_run.get(),
            script_name: std::mem::take(&mut self.script_name),
            cleanup: std::mem::take(&mut self.cleanup),
            words,
            monotonic_ns: clock::monotonic_ns(),
            realtime_ns: clock::realtime_ns(),
        })));
        has_heard_all
    }

    /// Resumes the paused program. Returns its result if it already had one before the pause.
    pub(super) fn resume(
        &mut self,
        terms: &SliceSettings,
    ) -> Result<Option<Settled<'s>>, Failure<'s>> {
        let Some(paused) = self.state.program.take() else {
            let message = "no program has paused in this heap".to_owned();
            return Err(Failure::from_worker(ErrorKind::Thrown, "Error", message));
        };
        let nanoseconds = |ms: u64| {
            i64::try_from(ms)
                .unwrap_or(0)
                .saturating_mul(MILLISECOND_NS)
        };
        let now_ns = clock::realtime_ns().max(nanoseconds(terms.woken_ms));
        clock::advance_to(
            paused
                .monotonic_ns
                .saturating_add(now_ns - paused.realtime_ns),
        );
        self.begun_ns = clock::monotonic_ns();
        let evaluation = paused.evaluation.map(|it| v8::Local::new(self.scope, it));
        self.evaluation = evaluation.map(Evaluation::Begun);
        self.rest = paused.rest;
        self.state.is_python_run.set(paused.is_python);
        self.script_name = paused.script_name;
        self.cleanup = paused.cleanup;
        self.is_top_level_async = paused.is_top_level_async;
        if paused.is_python {
            Prelude::set_last_python_run(self.scope, self.is_last_run);
        }
        Prelude::notify_program(self.scope, ProgramEvent::Resumes);
        // The node sends call frames only to a worker that has sent one. No call has id 0, so this closes nothing.
        channel::send(from_worker::Frame::Close(Close::default()));
        self.resume_connections();
        let words = paused.words.into_iter().map(|word| (0, Some(word)));
        let mail = terms
            .mail
            .iter()
            .map(|it| (nanoseconds(it.time_ms), it.word.frame.clone()));
        for (time_ns, word) in words.chain(mail) {
            let late_ns = now_ns - time_ns + clock::monotonic_ns() - self.begun_ns;
            let late_ms = late_ns.max(0) as f64 / MILLISECOND_NS as f64;
            Prelude::notify_program(self.scope, ProgramEvent::CatchesUp(late_ms));
            self.handle_frame(word);
            self.checkpoint();
        }
        Ok(paused.result.map(|it| Ok(v8::Local::new(self.scope, it))))
    }
}
