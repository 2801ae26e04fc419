//! Disposes of a run's top-level resources, and reports clean-up code that could not run.

use worker_protocol::{ErrorKind, Run};

use super::drain::DrainOutcome;
use super::ending::Outcome;
use super::errors::{Failure, Thrown};
use super::run::{Evaluator, Settled};
use crate::prelude::{Prelude, ProgramEvent};
use crate::run_state::SavedOutcome;

const ABANDONED_WAIT_WARNING: &str = "the cancellation could not reject a wait for a timer or a plain promise, so any \
    `finally` block or block-scoped `using` around that wait was skipped; wait with `sleep` instead";
const LATE_RESOURCE_WARNING: &str = "the code reached a top-level `using` after the run had ended, so this run did not \
    dispose of its value";

impl<'s> Evaluator<'_, 's, '_> {
    /// Runs the event loop for the code, and then once for each resource. A disposal can therefore wait and pause, and
    /// the next one runs however it ends.
    pub(super) fn drain_and_dispose(
        &mut self,
        mut settled: Option<Settled<'s>>,
        run: &Run,
        warnings: &mut Vec<String>,
    ) -> Result<DrainOutcome<'s>, Failure<'s>> {
        loop {
            let mut outcome = match self.drain(settled, run, warnings) {
                Ok(DrainOutcome::Ended(value)) => Ok(value),
                Ok(paused) => return Ok(paused),
                Err(failure) => Err(failure),
            };
            if self.state.has_exited() {
                self.checkpoint();
                return outcome.map(DrainOutcome::Ended);
            }
            if self.awaits_other_cleanup() {
                if let Err(Failure::Thrown(thrown)) = outcome {
                    self.cleanup.deferred_error = Some(v8::Global::new(self.scope, thrown.value));
                    self.rest = None;
                    // The run now also waits for the functions that the top level no longer awaits.
                    self.is_top_level_async = false;
                    settled = Some(Ok(v8::undefined(self.scope).into()));
                    continue;
                }
                if let Some(error) = self.cleanup.deferred_error.take() {
                    outcome = Err(Thrown::new(v8::Local::new(self.scope, error)).into());
                }
            }
            let has_disposed = self.is_disposing();
            if let Some(saved) = self.cleanup.outcome.take() {
                outcome = self.combine(saved, outcome.err());
            }
            let awaited = if self.prelude.has_resources(self.scope) {
                self.save(outcome);
                self.rest = None;
                Prelude::dispose_last_resource(self.scope)
            } else if has_disposed {
                // The disposals may have scheduled more work.
                outcome?
            } else {
                return outcome.map(DrainOutcome::Ended);
            };
            settled = Some(Ok(awaited));
        }
    }

    pub(super) fn is_disposing(&self) -> bool {
        self.cleanup.outcome.is_some()
    }

    /// Whether an error must not end the run yet. A cancellation rejects all waits at once, so the first function that
    /// fails would cut off the `finally` blocks of the others. Python waits for its tasks by itself.
    pub(super) fn awaits_other_cleanup(&self) -> bool {
        (self.cleanup.is_cancelled || self.cleanup.is_cancel_postponed)
            && !self.is_disposing()
            && !self.state.is_python_run.get()
    }

    /// Records an uncaught error without interrupting the clean-up. As in any run, only the first one counts.
    pub(super) fn defer_uncaught(&mut self, error: v8::Local<'s, v8::Value>) {
        if !self.is_disposing() {
            if self.cleanup.deferred_error.is_none() {
                self.cleanup.deferred_error = Some(v8::Global::new(self.scope, error));
            }
        } else if matches!(self.cleanup.outcome, Some(SavedOutcome::Value(_))) {
            self.save(Err(Thrown::new(error).into()));
        }
    }

    fn save(&mut self, outcome: Outcome<'s>) {
        self.cleanup.outcome = Some(match outcome {
            Ok(value) => SavedOutcome::Value(v8::Global::new(self.scope, value)),
            Err(Failure::Thrown(thrown)) => {
                SavedOutcome::Thrown(v8::Global::new(self.scope, thrown.value))
            }
            Err(Failure::Ours(error)) => SavedOutcome::Failed(error),
        });
    }

    /// The outcome after a disposal, which may have failed too.
    fn combine(&mut self, saved: SavedOutcome, failure: Option<Failure<'s>>) -> Outcome<'s> {
        let earlier: Outcome<'s> = match saved {
            SavedOutcome::Value(value) => Ok(v8::Local::new(self.scope, value)),
            SavedOutcome::Thrown(value) => {
                Err(Thrown::new(v8::Local::new(self.scope, value)).into())
            }
            SavedOutcome::Failed(error) => Err(Failure::Ours(error)),
        };
        match (earlier, failure) {
            (earlier, None) => earlier,
            (Ok(_), Some(failure)) => Err(failure),
            (Err(earlier), Some(failure)) => {
                let suppressed = self.exception_for(earlier);
                let error = self.exception_for(failure);
                Err(Thrown::new(Prelude::suppress_error(self.scope, error, suppressed)).into())
            }
        }
    }

    fn exception_for(&self, failure: Failure<'s>) -> v8::Local<'s, v8::Value> {
        match failure {
            Failure::Thrown(thrown) => thrown.value,
            Failure::Ours(error) => {
                let message = v8::String::new(self.scope, &error.message).expect("a short message");
                v8::Exception::error(self.scope, message)
            }
        }
    }

    /// Rejects what a durable program waits for, and drops its timers. The response for which the node has delayed the
    /// cancellation may have led into a `finally` block, whose calls must not be aborted.
    pub(super) fn cancel_program(&mut self) {
        Prelude::notify_program(self.scope, ProgramEvent::WillBeCancelled);
        self.cleanup.is_cancel_postponed = Prelude::has_cleanup_call(self.scope);
        if self.cleanup.is_cancel_postponed {
            return;
        }
        self.cleanup.is_cancelled = true;
        Prelude::notify_program(self.scope, ProgramEvent::IsCancelled);
    }

    /// The failure of a run that awaits a promise that nothing can settle.
    pub(super) fn stall_failure(&mut self) -> Failure<'s> {
        if self.cleanup.is_cancelled {
            self.cleanup.has_abandoned_wait = true;
            return Failure::from_worker(
                ErrorKind::Thrown,
                "AbortError",
                "The task is cancelled".to_owned(),
            );
        }
        let subject = if self.is_disposing() {
            "the disposal of a top-level `await using`"
        } else {
            "the result"
        };
        let message = format!(
            "{subject} is a promise that can never settle: no timer, waiter or microtask is pending"
        );
        Failure::from_worker(ErrorKind::NeverSettles, "NeverSettles", message)
    }

    pub(super) fn warn_of_skipped_cleanup(&mut self, warnings: &mut Vec<String>) {
        let awaits_timer = self.cleanup.is_cancelled && Prelude::awaits_dropped_timer(self.scope);
        if self.cleanup.has_abandoned_wait || awaits_timer {
            warnings.push(ABANDONED_WAIT_WARNING.to_owned());
        }
        if self.prelude.has_resources(self.scope) {
            warnings.push(LATE_RESOURCE_WARNING.to_owned());
        }
    }
}
