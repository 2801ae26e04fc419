//! What `js/run/program.js` is told of a program.

use super::{Prelude, host};

/// Something that happens to a program.
#[derive(Clone, Copy)]
pub enum ProgramEvent {
    /// Its timers and calls are put aside, so that other runs in its heap neither wait for them nor end them.
    Pauses,
    /// They are there again.
    Resumes,
    /// The timers fire that were due so many milliseconds ago.
    CatchesUp(f64),
    /// What it waits for is rejected.
    IsCancelled,
}

impl Prelude {
    /// Tells of it.
    pub fn tell_program(scope: &mut v8::PinScope<'_, '_>, event: ProgramEvent) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let (function, late_ms) = match event {
            ProgramEvent::Pauses => ("pauseProgram", 0.0),
            ProgramEvent::Resumes => ("resumeProgram", 0.0),
            ProgramEvent::CatchesUp(late_ms) => ("runTimers", late_ms),
            ProgramEvent::IsCancelled => ("cancelProgram", 0.0),
        };
        let late_ms = v8::Number::new(scope, late_ms).into();
        // Only a shortage of stack or memory could make it throw, and that ends the run by itself.
        host::call_internal(scope, function, &[late_ms]);
    }
}
