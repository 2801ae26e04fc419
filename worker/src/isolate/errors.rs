//! Describes script errors, with positions in the user's original source.

use worker_protocol::{ErrorKind, ScriptError};

use super::run::Evaluator;
use crate::positions::{
    ErrorPosition, error_position, first_position, source_position, with_source_positions,
};
use crate::prelude::{self, Prelude};
use crate::run_state::array_buffers;

/// An uncaught exception.
#[derive(Clone, Copy)]
pub struct Thrown<'s> {
    pub value: v8::Local<'s, v8::Value>,
    /// Set for syntax errors. For other errors, the position is obtained from V8.
    pub place: Option<ErrorPosition>,
    /// False when the code did not parse.
    pub has_run: bool,
}

/// The reason why a run has no result.
pub enum Failure<'s> {
    Thrown(Thrown<'s>),
    Ours(ScriptError),
}

impl<'s> Thrown<'s> {
    /// Wraps a value that was thrown at run time.
    pub fn new(value: v8::Local<'s, v8::Value>) -> Self {
        Self {
            value,
            place: None,
            has_run: true,
        }
    }
}

impl<'s> From<Thrown<'s>> for Failure<'s> {
    fn from(thrown: Thrown<'s>) -> Self {
        Self::Thrown(thrown)
    }
}

impl Failure<'_> {
    /// An error raised by the worker rather than thrown by the script.
    pub fn from_worker(kind: ErrorKind, name: &str, message: String) -> Self {
        Self::Ours(ScriptError {
            kind: kind as i32,
            name: name.to_owned(),
            message,
            ..ScriptError::default()
        })
    }
}

impl<'s> Evaluator<'_, 's, '_> {
    /// Describes a thrown value.
    pub fn script_error(&mut self, thrown: Thrown<'s>) -> ScriptError {
        let scope = &mut *self.scope;
        let value = thrown.value;
        let in_source = |position| source_position(&self.script_name, position);
        let place = thrown.place.map(in_source);
        let place = place.or_else(|| error_position(scope, value));
        let place = place.unwrap_or_else(|| {
            let message = v8::Exception::create_message(scope, value);
            // Evaluated code has no resource name, only a `sourceURL` comment. Prelude scripts and file modules
            // do have one.
            let ours = message
                .get_script_resource_name(scope)
                .is_none_or(|name| !prelude::is_other_script(&name.to_rust_string_lossy(scope)));
            if !ours {
                return ErrorPosition::default();
            }
            in_source(ErrorPosition {
                line: message.get_line_number(scope).unwrap_or(0) as u32,
                column: message.get_start_column() as u32 + 1,
            })
        });
        let described = self.prelude.describe_error(scope, value);
        // V8 bypasses the callback that maps positions if it formats a trace at the stack's limit.
        let stack = with_source_positions(&described.stack);
        // Once an error's `stack` has been read, its position is available only from that text.
        let ErrorPosition { line, column } = if place.line > 0 {
            place
        } else {
            first_position(&stack)
        };
        let kind = if described.is_stack_overflow {
            ErrorKind::StackOverflow
        } else if described.is_array_buffer_limit && array_buffers::was_refused() {
            ErrorKind::ArrayBufferLimit
        } else if !thrown.has_run {
            ErrorKind::Syntax
        } else {
            ErrorKind::Thrown
        };
        ScriptError {
            kind: kind as i32,
            name: described.name,
            message: described.message,
            hint: Prelude::package_hint(scope, value, &stack),
            stack,
            line,
            column,
        }
    }
}
