//! Detects the language and form of submitted code, and starts evaluating it.

use std::collections::BTreeSet;

use worker_protocol::{ErrorKind, Language, ScriptError};

use super::errors::{Failure, Thrown};
use super::names;
use super::run::{Evaluator, Settled};
use crate::positions::{ErrorPosition, generated_script_name};
use crate::prelude::map_stack_traces;
use crate::source::declarations;
use crate::source::declarations::{Mode, Redeclaration};
use crate::source::deep_source::with_overflow_guard;
use crate::source::hoisted_builtins::HoistedBuiltins;
use crate::source::import_syntax;
use crate::source::import_syntax::Syntax;
use crate::source::top_level_return;
use crate::source::top_level_using;
use crate::source::typescript;
use crate::source::typescript::Stripped;

impl<'s> Evaluator<'_, 's, '_> {
    /// Starts evaluating a run's code. Returns the outcome if it settled immediately.
    pub(super) fn start(
        &mut self,
        code: &str,
        language: Language,
    ) -> Result<Option<Settled<'s>>, Failure<'s>> {
        if is_common_js(code) {
            self.prelude.begin_common_js(self.scope);
        }
        self.start_source(code, language)
    }

    fn start_source(
        &mut self,
        code: &str,
        language: Language,
    ) -> Result<Option<Settled<'s>>, Failure<'s>> {
        // Like a browser console, treat `{a: 1}` as an object literal rather than a block.
        if let Some(object) = self.as_object(code) {
            self.evaluate(&object);
            return Ok(self.take_settled());
        }
        let stripped = if language != Language::TypeScript {
            self.evaluate(code);
            let settled = self.take_settled();
            // A syntax error is reported immediately, before any code runs, so it is safe to try other syntaxes.
            let Some(Err(thrown @ Thrown { has_run: false, .. })) = settled else {
                return Ok(settled);
            };
            // Code that is nested too deeply for V8's parser would also overflow the TypeScript parser.
            if self.is_stack_overflow(thrown.value) {
                return Ok(settled);
            }
            if let Some(rewritten) = rewrite_returns(code, language)? {
                return self.start_source(&rewritten, language);
            }
            let syntax = with_overflow_guard(|| import_syntax::read(code));
            let has_decorators = || with_overflow_guard(|| typescript::has_decorators(code));
            match syntax {
                Syntax::Script if !has_decorators() => return Ok(settled),
                Syntax::Module(module) if !has_decorators() => {
                    self.begin_module(module, None)?;
                    return Ok(self.take_settled());
                }
                _ if self.start_object(code) => return Ok(self.take_settled()),
                Syntax::Unknown => self.try_typescript(code, language, thrown)?,
                Syntax::Script | Syntax::Module(_) => strip(code)?,
            }
        } else {
            match strip(code) {
                Ok(javascript) => javascript,
                Err(_) if self.start_object(code) => return Ok(self.take_settled()),
                Err(failure) => {
                    let rewritten = rewrite_returns(code, language)?.ok_or(failure)?;
                    return self.start_source(&rewritten, language);
                }
            }
        };
        self.begin_stripped(&stripped)?;
        Ok(self.take_settled())
    }

    /// Starts evaluating JavaScript that was generated from TypeScript.
    fn begin_stripped(&mut self, stripped: &Stripped) -> Result<(), Failure<'s>> {
        self.script_name = generated_script_name(&stripped.positions).into();
        map_stack_traces(self.scope);
        let code = &stripped.code;
        // Most code contains neither keyword and does not need to be parsed again.
        let may_import = code.contains("import") || code.contains("export");
        if may_import
            && let Syntax::Module(module) = with_overflow_guard(|| import_syntax::read(code))
        {
            return self.begin_module(module, Some(stripped));
        }
        self.evaluate(code);
        Ok(())
    }

    /// Evaluates pasted JSON with a trailing semicolon as an object literal. Returns whether the code had that form.
    fn start_object(&mut self, code: &str) -> bool {
        let object = code.trim_end_matches(|last: char| last == ';' || last.is_whitespace());
        let object = self.as_object(object);
        if let Some(object) = &object {
            self.evaluate(object);
        }
        object.is_some()
    }

    fn as_object(&mut self, code: &str) -> Option<String> {
        let trimmed = code.trim();
        if !trimmed.starts_with('{') || !trimmed.ends_with('}') {
            return None;
        }
        let object = format!("({code}\n)");
        v8::scope!(let scope, self.scope);
        v8::tc_scope!(let scope, scope);
        let source = v8::String::new(scope, &object)?;
        v8::Script::compile(scope, source, None).map(|_| object)
    }

    fn is_stack_overflow(&mut self, thrown: v8::Local<'s, v8::Value>) -> bool {
        let described = self.prelude.describe_error(self.scope, thrown);
        described.is_stack_overflow
    }

    /// Starts evaluating `code`, allowing it to redeclare any name from earlier runs.
    pub(super) fn evaluate(&mut self, code: &str) {
        let rewritten = top_level_using::rewrite(code);
        let code = rewritten.as_deref().unwrap_or(code);
        let hoisted = self.declare_hoisted_builtins(code);
        let code = hoisted.as_ref().map_or(code, |hoisted| &hoisted.rest);
        self.begin(code);
        if self.has_redeclaration_error()
            && let Some(again) = self.declare_again(code, hoisted.as_ref())
        {
            for script in again.scripts {
                self.begin(&script);
            }
        }
    }

    /// Makes the request's `input` override the session's own declaration of `input`, even if that is a `const`.
    pub(super) fn uncover_input(&mut self) {
        names::allow_redeclaration(self.scope, "input", Mode::Let);
        self.begin("let input;");
        self.evaluation = None;
        self.prelude.set_hidden_input(self.scope);
    }

    /// Makes V8 accept the redeclarations in `code`. Changes nothing if the code is invalid on its own.
    fn declare_again(
        &mut self,
        code: &str,
        hoisted: Option<&HoistedBuiltins>,
    ) -> Option<Redeclaration> {
        let mut declared: BTreeSet<String> = self.declared_names().into_iter().collect();
        declared.retain(|name| hoisted.is_none_or(|hoisted| !hoisted.names.contains(name)));
        let again = with_overflow_guard(|| {
            declarations::rewrite_redeclarations(code, |name| declared.contains(name))
        })?;
        let assigned = again.assigned.iter().map(|name| (name, Mode::Let));
        let lexical = again.lexical.iter().map(|(name, mode)| (name, *mode));
        for (name, mode) in lexical.chain(assigned) {
            names::make_configurable(self.scope, name);
            if declared.contains(name) {
                names::allow_redeclaration(self.scope, name, mode);
            }
        }
        Some(again)
    }

    /// Tries code that is not valid JavaScript as TypeScript. `refused` is V8's syntax error.
    fn try_typescript(
        &mut self,
        code: &str,
        language: Language,
        refused: Thrown<'s>,
    ) -> Result<Stripped, Failure<'s>> {
        let error = match language {
            Language::Auto => match with_overflow_guard(|| typescript::strip(code)) {
                Ok(stripped) => return Ok(stripped),
                // V8 would point to the first type annotation instead of the real error.
                Err(error)
                    if with_overflow_guard(|| typescript::has_types_before(code, &error)) =>
                {
                    return Err(syntax_error(error));
                }
                Err(_) => refused,
            },
            _ => refused,
        };
        // V8 would point to an `import`, which usually precedes the real error, so also compile the code as a module.
        let place = |thrown: &Thrown<'_>| thrown.place.map(|place| (place.line, place.column));
        let as_module = self.module_syntax_error(code);
        let error = as_module
            .filter(|as_module| place(as_module) > place(&error))
            .unwrap_or(error);
        Err(Failure::Thrown(Thrown {
            place: error.place.map(|place| clamp_position(code, place)),
            ..error
        }))
    }
}

/// Whether the code assumes that it is a CommonJS module. Code that tests for a module system is a UMD-style library,
/// which should keep defining a global variable.
fn is_common_js(code: &str) -> bool {
    let has = |word: &str| code.contains(word);
    let is_one =
        (has("exports") && (has("module.exports") || has("exports."))) || has("require.main");
    is_one && !has("typeof module") && !has("typeof exports") && !has("typeof define")
}

fn rewrite_returns<'s>(code: &str, language: Language) -> Result<Option<String>, Failure<'s>> {
    with_overflow_guard(|| top_level_return::rewrite(code, language)).map_err(syntax_error)
}

fn strip<'s>(code: &str) -> Result<Stripped, Failure<'s>> {
    with_overflow_guard(|| typescript::strip(code)).map_err(syntax_error)
}

fn syntax_error<'s>(error: typescript::SyntaxError) -> Failure<'s> {
    Failure::Ours(ScriptError {
        kind: ErrorKind::Syntax as i32,
        name: "SyntaxError".to_owned(),
        message: error.message,
        line: error.line,
        column: error.column,
        ..ScriptError::default()
    })
}

/// Maps a position in the appended `sourceURL` comment to the end of the user's code.
fn clamp_position(code: &str, place: ErrorPosition) -> ErrorPosition {
    let lines = code.split('\n').count() as u32;
    if place.line <= lines {
        return place;
    }
    let last = code.rsplit('\n').next().unwrap_or("");
    ErrorPosition {
        line: lines,
        column: last.encode_utf16().count() as u32 + 1,
    }
}
