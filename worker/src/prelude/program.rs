//! Calls into `js/run/program.js` and `js/run/signals.js`.

use super::{Prelude, host};

/// A lifecycle event of a durable program.
#[derive(Clone, Copy)]
pub enum ProgramEvent {
    /// The program's timers and calls are set aside, so that other runs in its heap neither wait for nor cancel them.
    Pauses,
    /// The program's timers and calls are restored.
    Resumes,
    /// Fires the timers that were due at least this many milliseconds ago.
    CatchesUp(f64),
    /// The task is cancelled, so calls must say whether they are clean-up.
    WillBeCancelled,
    /// Everything that the program is waiting for is rejected.
    IsCancelled,
}

impl Prelude {
    /// Notifies the prelude of a program event.
    pub fn notify_program(scope: &mut v8::PinScope<'_, '_>, event: ProgramEvent) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let (function, late_ms) = match event {
            ProgramEvent::Pauses => ("pauseProgram", 0.0),
            ProgramEvent::Resumes => ("resumeProgram", 0.0),
            ProgramEvent::CatchesUp(late_ms) => ("runTimers", late_ms),
            ProgramEvent::WillBeCancelled => ("watchCleanup", 0.0),
            ProgramEvent::IsCancelled => ("cancelProgram", 0.0),
        };
        let late_ms = v8::Number::new(scope, late_ms).into();
        // The callback can throw only when the stack or memory is exhausted, which ends the run anyway.
        host::call_internal(scope, function, &[late_ms]);
    }

    /// Withdraws the waits for signals that have lost a race and renews those that are awaited again. Returns whether a
    /// signal was delivered, so that microtasks are due.
    pub fn review_signals(scope: &mut v8::PinScope<'_, '_>) -> bool {
        Self::is_true(scope, "reviewSignals")
    }

    /// Whether a suspended async function depends on a `sleep` or a `signal`.
    pub fn has_awaited_wait(scope: &mut v8::PinScope<'_, '_>) -> bool {
        Self::is_true(scope, "hasAwaitedWait")
    }

    /// Whether a suspended async function depends on a timer that the cancellation has dropped.
    pub fn awaits_dropped_timer(scope: &mut v8::PinScope<'_, '_>) -> bool {
        Self::is_true(scope, "awaitsDroppedTimer")
    }

    /// Whether clean-up waits for a call.
    pub fn has_cleanup_call(scope: &mut v8::PinScope<'_, '_>) -> bool {
        Self::is_true(scope, "hasCleanupCall")
    }

    /// The ids of the open signal calls whose waits have been withdrawn.
    pub fn withdrawn_signals(scope: &mut v8::PinScope<'_, '_>) -> Vec<u32> {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let Some(ids) = host::call_internal(scope, "withdrawnSignals", &[]) else {
            return Vec::new();
        };
        let count = v8::Local::<v8::Array>::try_from(ids).map_or(0, |ids| ids.length());
        (0..count)
            .filter_map(|index| super::element(scope, ids, index)?.uint32_value(scope))
            .collect()
    }

    pub(super) fn is_true(scope: &mut v8::PinScope<'_, '_>, function: &str) -> bool {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        host::call_internal(scope, function, &[]).is_some_and(|answer| answer.is_true())
    }
}
