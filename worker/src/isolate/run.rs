//! Executes one run, from the `Run` frame to the `Done` frame.

use std::borrow::Cow;

use worker_protocol::{Done, ErrorKind, Language, Run, RunAction};

use super::drain::DrainOutcome;
use super::errors::{Failure, Thrown};
use super::repl::Evaluation;
use super::{
    Isolate, deadline, limits, old_generation, shadowing, wasm_stacks, wasm_traps, young_generation,
};
use crate::address_space::{clock, fresh_pages};
use crate::nondeterminism;
use crate::positions::SCRIPT_NAME;
use crate::prelude::Prelude;
use crate::run_state::{Cleanup, State};

/// Ends the code that `mcp-v8 repl` sends.
const REPL_DIRECTIVE: &str = "\n//# mcp-v8:repl";
const UNCALLED_FUNCTION_WARNING: &str = "the result is a function, which was not called; to run it, send its body as the \
    code (top-level `await` works), or call it: `await (async () => { … })()`";

/// The state of one run. It uses local handles in a scope that ends with the run, because global handles live on
/// separate pages, which would add to a session's delta on every run.
pub(super) struct Evaluator<'r, 's, 'i> {
    pub scope: &'r mut v8::PinScope<'s, 'i>,
    pub state: &'r State,
    pub prelude: &'r Prelude,
    /// The evaluation in progress.
    pub evaluation: Option<Evaluation<'s>>,
    /// The code to evaluate once its imports have been loaded.
    pub rest: Option<String>,
    /// The name of this run's scripts.
    pub script_name: Cow<'static, str>,
    /// The progress of disposal and cancellation.
    pub cleanup: Cleanup,
    /// When the run began, in nanoseconds of monotonic time.
    pub begun_ns: i64,
    /// The node is holding back a call until the program has paused.
    pub is_pause_wanted: bool,
    /// The code has awaited at its top level, or has evaluated to a promise. Its imports do not count.
    pub is_top_level_async: bool,
    /// No later run continues from this process, so the end of the run is the end of the process.
    pub is_last_run: bool,
}

/// The outcome of an evaluation.
pub(super) type Settled<'s> = Result<v8::Local<'s, v8::Value>, Thrown<'s>>;

impl Isolate<'_, '_, '_> {
    /// Evaluates the frame's code, runs the event loop to completion and renders the result. `is_stateless` is whether
    /// the process exits after its reply.
    pub fn run(&mut self, run: &Run, is_stateless: bool) -> Done {
        let _handler = deadline::SignalHandler::install();
        if let Some(time_ms) = run.corrected_time_ms {
            clock::set_realtime_ms(time_ms);
        }
        clock::resume(run.virtual_clock);
        self.state.idle_time.begin_run();
        if run.ask() == RunAction::RenderSvg {
            return crate::svg::render_run(run);
        }
        if self.state.started_ns.get() == 0 {
            self.state.started_ns.set(clock::monotonic_ns());
            if run.python_source.is_some() && !self.state.has_compiled_wasm.get() {
                // SAFETY: this is the heap's first run, and the base image contains no WebAssembly.
                unsafe { wasm_traps::set_enabled(true) };
            }
        }
        if let Some(bounds) = &run.limits {
            limits::apply(self.scope, bounds);
            young_generation::begin(bounds.young_bytes as usize);
            old_generation::begin();
        }
        fresh_pages::begin_run();
        self.state.console.borrow_mut().begin_run();
        let hides_input = self.prelude.start_run(self.scope, run);
        self.prelude.set_secret_names(self.scope, &run.secret_names);
        self.prelude.set_features(self.scope, &run.features_json);
        shadowing::set_features(&run.features_json);
        // Reads before this point are the worker's own.
        nondeterminism::take();
        let random_state = self.prelude.random_state();
        let had_python = self.state.has_python.get();
        let mut done = self.evaluator(|evaluator| {
            if matches!(run.ask(), RunAction::Globals | RunAction::HashedGlobals) {
                return evaluator.globals(run.ask() == RunAction::HashedGlobals);
            }
            if hides_input {
                evaluator.uncover_input();
            }
            let is_discarded = run.program.as_ref().is_some_and(|it| !it.is_end_kept);
            evaluator.is_last_run = is_stateless || is_discarded;
            evaluator.evaluate_and_drain(run, run.language())
        });
        self.state.is_python_run.set(false);
        if self.state.has_exited() {
            self.state.exit.take();
        }
        done.supports_python = true;
        done.warnings.extend(self.state.warnings.take());
        done.has_loaded_python = self.state.has_python.get() && !had_python;
        done.python_glue_revision = self.state.python_glue_revision.get();
        let has_read = nondeterminism::take() || self.prelude.random_state() != random_state;
        done.read_clock_or_random = Some(has_read);
        self.state.console.borrow_mut().flush();
        if run.program.is_some() {
            done.wait_trace = crate::wait_trace::take();
        }
        if !is_stateless {
            self.state.idle_time.end_run();
            // SAFETY: the run's code has returned.
            unsafe { wasm_stacks::release_deep_stacks() };
        }
        done
    }

    pub(super) fn evaluator<T>(&mut self, body: impl FnOnce(&mut Evaluator<'_, '_, '_>) -> T) -> T {
        v8::scope!(let scope, self.scope);
        body(&mut Evaluator {
            scope,
            state: &self.state,
            prelude: &self.prelude,
            evaluation: None,
            rest: None,
            script_name: Cow::Borrowed(SCRIPT_NAME),
            cleanup: Cleanup::default(),
            begun_ns: clock::monotonic_ns(),
            is_pause_wanted: false,
            is_top_level_async: false,
            is_last_run: false,
        })
    }
}

impl<'s> Evaluator<'_, 's, '_> {
    pub(super) fn evaluate_and_drain(&mut self, run: &Run, language: Language) -> Done {
        let mut done = Done {
            supports_top_level_using: true,
            ..Done::default()
        };
        let files = run.files.as_ref();
        if !self.prelude.begin_files(self.scope, run, &mut done) {
            return done;
        }
        if let Some(script) = &run.shell_script {
            Prelude::run_shell_script(self.scope, script, &mut done);
            self.prelude.end_files(self.scope, files, &mut done);
            return done;
        }
        if !run.program.as_ref().is_some_and(|terms| terms.resumes) {
            self.resume_connections();
        }
        let settled = match (run.program.as_deref(), &run.python_source) {
            (Some(terms), _) if terms.resumes => self.resume(terms),
            (_, Some(source)) => Ok(Some(self.start_python(source, run))),
            _ => self.start(&run.code, language),
        };
        let outcome = match settled
            .and_then(|settled| self.drain_and_dispose(settled, run, &mut done.warnings))
        {
            Ok(DrainOutcome::Ended(value)) => Ok(value),
            Ok(DrainOutcome::Pauses(mut paused, result)) => {
                let settled = result.filter(|_| paused.has_result);
                paused.has_result =
                    settled.is_some_and(|it| self.render(it, run, &mut done).is_ok());
                let has_handled_all = self.pause(result);
                paused.is_idle &= has_handled_all;
                paused.has_local_work |= !has_handled_all;
                done.paused = Some(Box::new(paused));
                self.prelude.end_files(self.scope, files, &mut done);
                return done;
            }
            Err(failure) => Err(failure),
        };
        let outcome = self.run_end_hooks(outcome);
        self.prelude.leave_connections(self.scope, true);
        self.end_calls(&mut done.warnings);
        self.warn_of_skipped_cleanup(&mut done.warnings);
        let outcome = self.exit_outcome().unwrap_or(outcome);
        if outcome
            .as_ref()
            .is_ok_and(|value| self.is_uncalled_program(*value, &run.code))
        {
            done.warnings.push(UNCALLED_FUNCTION_WARNING.to_owned());
        }
        if let Ok(value) = &outcome
            && run.code.ends_with(REPL_DIRECTIVE)
        {
            self.prelude.set_last_result(self.scope, *value);
        }
        let outcome = outcome.and_then(|value| self.render(value, run, &mut done));
        // Rendering runs `toJSON` methods and getters.
        let outcome = match self.exit_outcome() {
            Some(exit) if outcome.is_err() => {
                self.checkpoint();
                exit.and_then(|value| self.render(value, run, &mut done))
            }
            _ => outcome,
        };
        if let Err(failure) = outcome {
            done.error = Some(match failure {
                Failure::Ours(error) => error,
                Failure::Thrown(thrown) if self.state.is_python_run.get() => {
                    Prelude::describe_python_error(self.scope, thrown.value, &mut done)
                        .unwrap_or_else(|| self.script_error(thrown))
                }
                Failure::Thrown(thrown) => self.script_error(thrown),
            });
        }
        self.reject_partial_load(&done);
        self.prelude.end_files(self.scope, files, &mut done);
        self.state.uncaught.replace(None);
        self.state.rejections.take();
        self.state.handled_late.borrow_mut().clear();
        done
    }

    /// Whether the result is a function literal that nothing can call later. Other services expect code in that form.
    fn is_uncalled_program(&self, value: v8::Local<'s, v8::Value>, code: &str) -> bool {
        if !value.is_function() {
            return false;
        }
        let mut lines = code.lines().map(str::trim_start);
        let first_line = lines.find(|line| !line.is_empty() && !line.starts_with(['/', '*']));
        let is_literal =
            first_line.is_some_and(|line| line.starts_with("async") || line.starts_with('('));
        let has_entry_point = code
            .lines()
            .any(|line| line.starts_with("async (") || line.starts_with("export default "));
        is_literal || has_entry_point || (self.is_last_run && value.is_async_function())
    }

    fn render(
        &mut self,
        value: v8::Local<'s, v8::Value>,
        run: &Run,
        done: &mut Done,
    ) -> Result<(), Failure<'s>> {
        if self.state.is_python_run.get() {
            Prelude::render_python(self.scope, value, done);
            return Ok(());
        }
        let bytes_max = run
            .limits
            .as_ref()
            .map_or(1 << 20, |limits| limits.result_bytes);
        match self.prelude.render(self.scope, value, bytes_max) {
            Ok(rendered) => {
                done.result_json = rendered.json;
                done.result_text_bytes = rendered.text_bytes;
                done.result_text = rendered.text;
                done.result_truncated = rendered.truncated;
                Prelude::attach_result(self.scope, value, rendered.is_plain_data, bytes_max, done);
                let has_images = done
                    .handed
                    .as_ref()
                    .is_some_and(|handed| !handed.nested_pictures.is_empty());
                // Encoding an image that is returned anyway would be bad advice.
                if !has_images || done.result_json.is_some() {
                    done.warnings.extend(rendered.warning);
                }
                Ok(())
            }
            Err(thrown) => {
                let thrown = Thrown::new(v8::Local::new(self.scope, thrown));
                let mut error = self.script_error(thrown);
                error.kind = ErrorKind::ResultUnrenderable as i32;
                Err(Failure::Ours(error))
            }
        }
    }
}
