//! Calls into `js/time/ticks.js`, `js/run/lifetime.js`, `js/run/disposal.js` and `js/run/waits.js`. Flags in the shared
//! words spare these calls in runs that do not need them.

use super::shared::LoopFlag;
use super::{Prelude, host};
use crate::run_state::State;

impl Prelude {
    /// Runs `process.nextTick` callbacks and microtasks until both queues are empty.
    pub fn run_ticks_and_microtasks(&self, scope: &mut v8::PinScope<'_, '_>) {
        if !self.shared.has_flag(LoopFlag::Ticks) {
            scope.perform_microtask_checkpoint();
        }
        if self.shared.has_flag(LoopFlag::Ticks) && !State::current().has_exited() {
            Self::is_true(scope, "checkpoint");
        }
    }

    /// Discards the ticks and microtasks of a run that has exited.
    pub fn discard_ticks_and_microtasks(scope: &mut v8::PinScope<'_, '_>) {
        let set_terminating = |isolate: &v8::Isolate, is_terminating: bool| match is_terminating {
            true => isolate.terminate_execution(),
            false => isolate.cancel_terminate_execution(),
        };
        set_terminating(scope, false);
        Self::is_true(scope, "discardTicks");
        // V8 has no other way to empty its queue than to be terminated in a microtask.
        set_terminating(scope, true);
        scope.perform_microtask_checkpoint();
        set_terminating(scope, false);
    }

    /// Whether this run has registered a hook or changed its exit state.
    pub fn has_run_hooks(&self) -> bool {
        self.shared.has_flag(LoopFlag::RunHooks)
    }

    /// Whether `process` may have a listener for `exit` or `beforeExit`.
    pub fn has_exit_listeners(&self) -> bool {
        self.shared.has_flag(LoopFlag::ExitListeners)
    }

    /// Runs the hooks for a run that is about to complete. Returns whether there were any.
    pub fn run_before_end_hooks(&self, scope: &mut v8::PinScope<'_, '_>) -> bool {
        self.has_run_hooks() && Self::is_true(scope, "runBeforeEndHooks")
    }

    /// Whether the value of a top-level `using` declaration awaits its disposal.
    pub fn has_resources(&self, scope: &mut v8::PinScope<'_, '_>) -> bool {
        self.has_run_hooks() && Self::is_true(scope, "hasResources")
    }

    /// Starts disposing of the most recent resource, and returns a promise for that.
    pub fn dispose_last_resource<'s>(scope: &mut v8::PinScope<'s, '_>) -> v8::Local<'s, v8::Value> {
        host::call_internal_caught(scope, "disposeLastResource", &[])
            .unwrap_or_else(|| v8::undefined(scope).into())
    }

    /// Creates a `SuppressedError`.
    pub fn suppress_error<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        error: v8::Local<'s, v8::Value>,
        suppressed: v8::Local<'s, v8::Value>,
    ) -> v8::Local<'s, v8::Value> {
        host::call_internal_caught(scope, "suppressError", &[error, suppressed]).unwrap_or(error)
    }

    /// Tells the modules that hold the run that nothing is left to wait for.
    pub fn report_stall(scope: &mut v8::PinScope<'_, '_>) {
        Self::is_true(scope, "reportStall");
    }

    /// Emits `beforeExit`.
    pub fn emit_before_exit(scope: &mut v8::PinScope<'_, '_>) {
        Self::is_true(scope, "emitBeforeExit");
    }

    /// Passes an exception of the top-level code to `process`. Returns whether a listener handled it.
    pub fn dispatch_top_level_error(
        scope: &mut v8::PinScope<'_, '_>,
        error: v8::Local<'_, v8::Value>,
    ) -> bool {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let error = v8::Local::new(scope, error);
        host::call_internal(scope, "dispatchTopLevelError", &[error]).is_some_and(|it| it.is_true())
    }

    /// Emits `exit` if `is_last_run`, and reports a non-zero `process.exitCode` as an uncaught error. `failure_code` is
    /// the exit code of a run that has already failed, or 0.
    pub fn settle_exit_code(
        scope: &mut v8::PinScope<'_, '_>,
        is_last_run: bool,
        failure_code: i32,
    ) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let is_last_run = v8::Boolean::new(scope, is_last_run).into();
        let failure_code = v8::Integer::new(scope, failure_code).into();
        host::call_internal(scope, "settleExitCode", &[is_last_run, failure_code]);
    }

    /// Runs the cleanup hooks and resets the state of the run.
    pub fn run_cleanup_hooks(scope: &mut v8::PinScope<'_, '_>) {
        Self::is_true(scope, "runCleanupHooks");
    }

    /// Describes what the event loop is waiting for.
    pub fn describe_waits(scope: &mut v8::PinScope<'_, '_>) -> String {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        host::call_internal(scope, "describeWaits", &[])
            .map_or_else(String::new, |text| text.to_rust_string_lossy(scope))
    }
}
