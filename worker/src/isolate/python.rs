//! Starts and ends Python runs. The event loop treats one like a script whose result is a promise.

use worker_protocol::{Done, FatalKind, Run};

use super::run::{Evaluator, Settled};
use super::{flag_patches, wasm_stacks};
use crate::prelude::Prelude;
use crate::run_state::exit_fatally;

impl<'s> Evaluator<'_, 's, '_> {
    pub(super) fn start_python(&mut self, source: &str, run: &Run) -> Settled<'s> {
        self.state.is_python_run.set(true);
        self.state.is_template_setup.set(run.compile_eagerly);
        wasm_stacks::use_large_stacks();
        if !self.state.has_compiled_wasm.get() {
            // SAFETY: these flags only affect WebAssembly modules, and there are none yet.
            unsafe { flag_patches::NO_FEEDBACK.apply() };
        }
        let Some(promise) = Prelude::start_python(self.scope, source, run, self.is_last_run) else {
            let message = "the run could not start within its stack and memory limits";
            exit_fatally(FatalKind::Interpreter, message.to_owned());
        };
        // The event loop inspects this promise, so it must not count as unhandled in this run or a later one.
        promise.mark_as_handled();
        Ok(promise.into())
    }

    /// Exits if a Python run has ended while the interpreter was loading, because no later run could finish that.
    pub(super) fn reject_partial_load(&self, done: &Done) {
        if self.state.is_python_run.get() && !self.state.has_python.get() {
            let cause = done
                .error
                .as_ref()
                .map_or("the run ended", |error| &error.message);
            let message = format!("the interpreter did not finish loading: {cause}");
            exit_fatally(FatalKind::Interpreter, message);
        }
    }
}
