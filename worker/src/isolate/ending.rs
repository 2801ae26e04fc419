//! The end of a run: the events of `process`, its exit code, and the cleanup hooks of the built-in modules.

use worker_protocol::ErrorKind;

use super::errors::{Failure, Thrown};
use super::run::Evaluator;
use crate::prelude::Prelude;
use crate::run_state::Exit;

/// Node's exit code after an uncaught error.
const UNCAUGHT_EXIT_CODE: i32 = 1;
/// Node's exit code for a top-level `await` that never settles.
const UNSETTLED_EXIT_CODE: i32 = 13;

pub(super) type Outcome<'s> = Result<v8::Local<'s, v8::Value>, Failure<'s>>;

impl<'s> Evaluator<'_, 's, '_> {
    /// Offers an exception of the top-level code to the `uncaughtException` listeners. Returns whether one handled it.
    pub(super) fn is_caught_by_listener(&mut self, thrown: Thrown<'s>) -> bool {
        self.prelude.has_run_hooks() && Prelude::dispatch_top_level_error(self.scope, thrown.value)
    }

    /// Takes the exception that a listener of `process` has thrown.
    pub(super) fn take_listener_error(&mut self) -> Option<Thrown<'s>> {
        let error = self.state.uncaught.take()?;
        Some(Thrown::new(v8::Local::new(self.scope, error)))
    }

    /// The outcome of a run that has called `process.exit()`.
    pub(super) fn exit_outcome(&mut self) -> Option<Outcome<'s>> {
        let exit = self.state.exit.borrow();
        Some(match exit.as_ref()? {
            Exit::Success => Ok(v8::undefined(self.scope).into()),
            Exit::Failure(error) => Err(Thrown::new(v8::Local::new(self.scope, error)).into()),
        })
    }

    /// Emits `beforeExit` if the process ends with this run, unless `has_emitted` says that the loop has done nothing
    /// since the last time. Returns whether it did, in which case the listeners may have scheduled more work.
    pub(super) fn emit_before_exit(&mut self, has_emitted: &mut bool) -> bool {
        if *has_emitted || !self.emits_exit_events() {
            return false;
        }
        *has_emitted = true;
        Prelude::emit_before_exit(self.scope);
        true
    }

    /// Emits `exit`, applies `process.exitCode` and runs the cleanup hooks. The first two can fail a successful run.
    pub(super) fn run_end_hooks(&mut self, outcome: Outcome<'s>) -> Outcome<'s> {
        if !self.prelude.has_run_hooks() && !self.emits_exit_events() {
            return outcome;
        }
        let failure_code = match &outcome {
            Ok(_) => 0,
            Err(Failure::Ours(error)) if error.kind() == ErrorKind::NeverSettles => {
                UNSETTLED_EXIT_CODE
            }
            Err(_) => UNCAUGHT_EXIT_CODE,
        };
        Prelude::settle_exit_code(self.scope, self.is_last_run, failure_code);
        let error = self.take_listener_error();
        Prelude::run_cleanup_hooks(self.scope);
        self.checkpoint();
        match error {
            Some(thrown) if outcome.is_ok() => Err(thrown.into()),
            _ => outcome,
        }
    }

    fn emits_exit_events(&self) -> bool {
        self.is_last_run && self.prelude.has_exit_listeners()
    }
}
