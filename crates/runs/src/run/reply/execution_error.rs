//! The error of an execution that did not complete, and its serialized form.

use std::borrow::Cow;

use cluster::proto::TaskFailure;
use common::error_code::ErrorCode;
use common::hint::{Hint, NamedSpan};
use serde::{Deserialize, Serialize};

/// Why an execution did not complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "ExecutionErrorWire", into = "ExecutionErrorWire")]
pub struct ExecutionError {
    /// The stable error code.
    pub code: ErrorCode,
    /// The name of the thrown error, or a name that the node assigns, such as `TimeoutError`.
    pub name: String,
    /// The error message.
    pub message: String,
    /// The stack trace, with positions in the user's source.
    pub stack: Option<String>,
    /// The 1-based line number.
    pub line: Option<u32>,
    /// The 1-based column number.
    pub column: Option<u32>,
    /// A suggested remedy, if there is one.
    pub hint: Option<Hint>,
}

/// Suffix of the error message of a run that is not retried because it made an external call. Tasks match on this
/// text, also in errors from other nodes, so it must not change.
pub const NOT_REPEATED: &str =
    "the code has called outside of its sandbox, so it is not run again by itself";

impl ExecutionError {
    /// Creates an error without a stack trace, source position or hint.
    pub fn new(code: ErrorCode, name: &str, message: String) -> Self {
        Self {
            code,
            name: name.to_owned(),
            message,
            stack: None,
            line: None,
            column: None,
            hint: None,
        }
    }

    /// Whether this is the exception with which a cancellation has ended a durable program. The code has then run to its
    /// end, unlike that of an execution that the node has stopped.
    pub fn is_thrown_cancellation(&self) -> bool {
        self.code == ErrorCode::Cancelled && self.has_cancellation_name()
    }

    pub(in crate::run) fn has_cancellation_name(&self) -> bool {
        matches!(self.name.as_str(), "AbortError" | "CancelledError")
    }

    /// The short form that a task's record stores for a failed attempt.
    pub fn task_failure(&self) -> TaskFailure {
        task_failure(self.code, &format!("{}: {}", self.name, self.message))
    }
}

/// Builds a [`TaskFailure`], truncating the message to 256 bytes.
pub fn task_failure(code: ErrorCode, message: &str) -> TaskFailure {
    const BYTES_MAX: usize = 256;
    TaskFailure {
        code: code.as_str().to_owned(),
        message: message[..message.floor_char_boundary(BYTES_MAX)].to_owned(),
        unbegun: false,
    }
}

/// The form that is sent between nodes and stored in commits.
#[derive(Serialize, Deserialize)]
struct ExecutionErrorWire {
    code: ErrorCode,
    name: String,
    message: String,
    stack: Option<String>,
    line: Option<u32>,
    column: Option<u32>,
    hint: Option<Cow<'static, str>>,
    /// Overrides `code`, if this node knows it. Releases up to 0.7.0 stored their newer codes here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exact_code: Option<Cow<'static, str>>,
    /// The named parts of `hint`. Replies of 0.7.0 and earlier have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hint_names: Vec<NamedSpan>,
    /// Marks a thrown cancellation. Its `code` is `script_error`, because 0.7.0 retries a task after `cancelled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_cancellation: bool,
}

impl From<ExecutionError> for ExecutionErrorWire {
    fn from(error: ExecutionError) -> Self {
        let is_cancellation = error.is_thrown_cancellation();
        let (hint, hint_names) = error.hint.map(Hint::into_stored).unzip();
        Self {
            code: match is_cancellation {
                true => ErrorCode::ScriptError,
                false => error.code,
            },
            is_cancellation,
            name: error.name,
            message: error.message,
            stack: error.stack,
            line: error.line,
            column: error.column,
            hint,
            hint_names: hint_names.unwrap_or_default(),
            exact_code: None,
        }
    }
}

impl From<ExecutionErrorWire> for ExecutionError {
    fn from(wire: ExecutionErrorWire) -> Self {
        let exact = wire.exact_code.as_deref().and_then(ErrorCode::from_text);
        Self {
            code: match wire.is_cancellation {
                true => ErrorCode::Cancelled,
                false => exact.unwrap_or(wire.code),
            },
            name: wire.name,
            message: wire.message,
            stack: wire.stack,
            line: wire.line,
            column: wire.column,
            hint: wire
                .hint
                .map(|text| Hint::from_stored(text, wire.hint_names)),
        }
    }
}
