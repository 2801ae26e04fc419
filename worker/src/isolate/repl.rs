//! REPL semantics: the last expression is the result, top-level `await` works, and declarations persist and can be
//! repeated.
//!
//! V8 offers these only through its inspector. This module calls the functions behind the inspector (`v8::debug` in
//! `src/debug/debug-interface.h`) directly, because the inspector protocol would dirty twenty more pages per run.

use core::ffi::{c_int, c_void};
use core::ptr::NonNull;

use super::cpp_vector::CppVector;
use super::errors::Thrown;
use super::run::{Evaluator, Settled};
use crate::positions::{ErrorPosition, SCRIPT_NAME};
use crate::source::top_level_return;

/// `EvaluateGlobalMode::kDefault`.
const DEFAULT_MODE: c_int = 0;

/// The property in which V8 returns the value of a REPL script.
const RESULT: &str = ".repl_result";

// In the C++ ABI, `v8::Local` and `v8::MaybeLocal` are passed and returned as the single pointer that they wrap.
unsafe extern "C" {
    /// `v8::debug::EvaluateGlobal`
    #[link_name = "_ZN2v85debug14EvaluateGlobalEPNS_7IsolateENS_5LocalINS_6StringEEENS0_18EvaluateGlobalModeEb"]
    fn evaluate_global(
        isolate: *mut c_void,
        source: *const v8::String,
        mode: c_int,
        is_repl: bool,
    ) -> *const v8::Value;

    /// `v8::debug::GlobalLexicalScopeNames`; the elements are `v8::Global<v8::String>`.
    #[link_name = "_ZN2v85debug23GlobalLexicalScopeNamesENS_5LocalINS_7ContextEEEPNSt4__Cr6vectorINS_6GlobalINS_6StringEEENS4_9allocatorIS8_EEEE"]
    fn global_lexical_scope_names(
        context: *const v8::Context,
        names: *mut CppVector<NonNull<v8::String>>,
    );
}

/// An evaluation whose outcome has not been consumed yet.
pub enum Evaluation<'s> {
    /// The script is running or has finished. V8 runs it as an `async` function.
    Begun(v8::Local<'s, v8::Promise>),
    /// The script could not start.
    Refused {
        /// The exception.
        thrown: v8::Local<'s, v8::Value>,
        /// The position, for a syntax error.
        place: Option<ErrorPosition>,
        /// The script redeclares a name with a different kind of declaration.
        is_taken: bool,
    },
}

/// The suffix of V8's error message for a conflicting redeclaration.
const REDECLARATION_SUFFIX: &str = "has already been declared";

impl<'s> Evaluator<'_, 's, '_> {
    /// Starts evaluating `code` in REPL mode. [`Self::take_settled`] returns the outcome.
    pub(super) fn begin(&mut self, code: &str) {
        v8::tc_scope!(let scope, self.scope);
        // Name the script in a trailing comment, which leaves source positions unchanged.
        let source = v8::String::new(
            scope,
            &format!("{code}\n//# sourceURL={}", self.script_name),
        )
        .expect("V8 has longer strings than a frame");
        // SAFETY: the isolate and its context are entered, and the source lives in the enclosing scope.
        let result = unsafe {
            let isolate: *mut c_void = core::mem::transmute(scope.as_raw_isolate_ptr());
            evaluate_global(isolate, &raw const *source, DEFAULT_MODE, true)
        };
        // SAFETY: the pointer is null or a handle in the enclosing scope, which matches `Option<Local>`.
        let result: Option<v8::Local<'s, v8::Value>> = unsafe { core::mem::transmute(result) };
        let promise = result.and_then(|result| v8::Local::<v8::Promise>::try_from(result).ok());
        self.is_top_level_async = promise.is_some_and(|it| it.state() == v8::PromiseState::Pending);
        self.evaluation = Some(match promise {
            Some(promise) => {
                // `take_settled` handles this promise, so it must not count as unhandled in this run or a later one.
                promise.mark_as_handled();
                self.state.rejections.borrow_mut().remove(promise);
                Evaluation::Begun(promise)
            }
            None => {
                let place = scope.message().and_then(|message| {
                    // If there are JavaScript frames, the error's own stack has the more accurate position.
                    let frames = message.get_stack_trace(scope);
                    let has_run = frames.is_some_and(|frames| frames.get_frame_count() > 0);
                    (!has_run).then(|| ErrorPosition {
                        line: message.get_line_number(scope).unwrap_or(0) as u32,
                        column: message.get_start_column() as u32 + 1,
                    })
                });
                let said = scope.message().map(|message| message.get(scope));
                let is_taken = said.is_some_and(|said| {
                    said.to_rust_string_lossy(scope)
                        .ends_with(REDECLARATION_SUFFIX)
                });
                let thrown = scope.exception();
                let thrown = thrown.unwrap_or_else(|| v8::undefined(scope).into());
                Evaluation::Refused {
                    thrown,
                    place,
                    is_taken,
                }
            }
        });
    }

    /// Compiles `code` as a module and returns the syntax error, if any. When it is compiled as a script, V8 reports
    /// only the `import` statement.
    pub(super) fn module_syntax_error(&mut self, code: &str) -> Option<Thrown<'s>> {
        let origin = {
            let scope = &*self.scope;
            let name = v8::String::new(scope, SCRIPT_NAME)?;
            v8::ScriptOrigin::new(
                scope,
                name.into(),
                0,
                0,
                false,
                -1,
                None,
                false,
                false,
                true,
                None,
            )
        };
        v8::tc_scope!(let scope, self.scope);
        let source = v8::String::new(scope, code)?;
        let mut source = v8::script_compiler::Source::new(source, Some(&origin));
        if v8::script_compiler::compile_module(scope, &mut source).is_some() {
            return None;
        }
        let message = scope.message()?;
        Some(Thrown {
            value: scope.exception()?,
            place: Some(ErrorPosition {
                line: message.get_line_number(scope)? as u32,
                column: message.get_start_column() as u32 + 1,
            }),
            has_run: false,
        })
    }

    /// Whether the code was rejected because it redeclares a name.
    pub(super) fn has_redeclaration_error(&self) -> bool {
        matches!(
            self.evaluation,
            Some(Evaluation::Refused { is_taken: true, .. })
        )
    }

    /// Takes the evaluation's outcome if it has settled. Each outcome is returned only once.
    pub fn take_settled(&mut self) -> Option<Settled<'s>> {
        let promise = match self.evaluation.take()? {
            Evaluation::Begun(promise) => promise,
            Evaluation::Refused { thrown, place, .. } => {
                return Some(Err(Thrown {
                    value: thrown,
                    has_run: place.is_none(),
                    place,
                }));
            }
        };
        let scope = &mut *self.scope;
        match promise.state() {
            v8::PromiseState::Pending => {
                self.evaluation = Some(Evaluation::Begun(promise));
                None
            }
            v8::PromiseState::Fulfilled => {
                let value = || {
                    let result = v8::Local::<v8::Object>::try_from(promise.result(scope)).ok()?;
                    let key = v8::String::new(scope, RESULT)?;
                    result.get(scope, key.into())
                };
                let value = value().unwrap_or_else(|| v8::undefined(scope).into());
                Some(Ok(value))
            }
            v8::PromiseState::Rejected => {
                let thrown = promise.result(scope);
                let returned = || {
                    let array = v8::Local::<v8::Array>::try_from(thrown).ok()?;
                    let index = array.length().checked_sub(2)?;
                    let marker = v8::String::new(scope, top_level_return::MARKER)?;
                    if !array
                        .get_index(scope, index + 1)?
                        .strict_equals(marker.into())
                    {
                        return None;
                    }
                    array.get_index(scope, index)
                };
                Some(returned().ok_or_else(|| Thrown::new(thrown)))
            }
        }
    }

    /// The global names declared with `let`, `const` and `class`. JavaScript itself cannot enumerate them.
    pub fn declared_names(&mut self) -> Vec<String> {
        let scope = &mut *self.scope;
        let context = scope.get_current_context();
        let mut handles = CppVector::empty();
        // SAFETY: V8 only appends to the vector.
        unsafe { global_lexical_scope_names(&raw const *context, &mut handles) };
        let mut names = Vec::new();
        for handle in handles.as_slice() {
            // SAFETY: we own each handle, and take it once.
            let name = unsafe { v8::Global::from_raw(scope, *handle) };
            names.push(v8::Local::new(scope, name).to_rust_string_lossy(scope));
        }
        names
    }
}
