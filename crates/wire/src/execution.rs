//! JSON bodies for an execution, its error and its console events.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use agents::code_tool::ModelReply;
use common::error_code::ErrorCode;
use common::hint::{Hint, HintName};
use common::util::raw_json;
use egress::CallRecord;
use runs::run::{ConsoleLevel, Execution, ExecutionError, KeptProcess, Status};
use runs::workspace::{FileContents, Picture};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::phases::Phases;
use utoipa::ToSchema;

use super::{ChangedFileBody, rfc3339};

with_shared_fields! {
    /// An execution's status and, once it has finished, its outcome.
    ///
    /// If the script failed, `status` is not `completed` and `error` has the reason.
    #[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
    #[schema(example = json!({
        "execution_id": "e1-19a2b3c4d5e-00112233445566778899",
        "status": "completed",
        "result": {"sum": 3},
        "result_text": "{ sum: 3 }",
        "result_truncated": false,
        "output": "hello\n[WARN] careful\n",
        "output_bytes": 21,
        "truncated": false,
        "created_at": "2026-01-02T03:04:05.678Z",
        "started_at": "2026-01-02T03:04:05.678Z",
        "finished_at": "2026-01-02T03:04:05.679Z",
        "duration_ms": 0.431
    }))]
    pub struct ExecutionBody {
        {
            /// The execution id.
            pub execution_id: String,
            /// The status. All but `queued` and `running` are final.
            pub status: Status,
        }
        ..result
        {
            /// Whether the `result_bytes` limit dropped `result` or truncated `result_text`.
            pub result_truncated: bool,
            /// What the code wrote, in order and with a final newline. `[INFO] `, `[WARN] ` or `[ERROR] ` precedes text of
            /// those levels. Above the
            /// `output_bytes` limit, the middle is replaced by a line stating how much was omitted.
            pub output: String,
            /// The total size of the console output, in bytes.
            pub output_bytes: u64,
            /// Whether the result or output is truncated.
            pub truncated: bool,
        }
        ..command_output
        {
            /// Why the execution failed.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub error: Option<ErrorBody>,
            /// Warnings that did not fail the execution.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            pub warnings: Vec<String>,
        }
        ..calls_and_files
        {
            /// The result, if it is image data.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub picture: Option<Picture>,
            /// The result rendered as PNG, if it is an SVG image, as bytes or as a string.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub picture_png: Option<Picture>,
        }
        ..pictures_and_changes
        ..times
        {
            /// Milliseconds spent in each phase.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(with = "serde_json::Value")]
            pub phases: Option<Phases>,
            /// The owner. Absent for `admin`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub belongs_to: Option<String>,
            /// The session it ran in.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub session: Option<String>,
            /// The resulting heap, which later runs can start from. If the run was not committed, the session's unchanged heap.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub heap: Option<String>,
            /// The starting heap. Absent for a first run or an uncommitted run.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub parent: Option<String>,
            /// Whether the run read a clock or random numbers. Only present for a replay with `replies_of`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(skip)]
            pub read_clock_or_random: Option<bool>,
            /// The outcome for a language model. Present once it has finished, if the request has `Prefer: model-reply`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(skip)]
            pub model_reply: Option<ModelReply>,
        }
    }
}

/// Why an execution did not complete.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "code": "script_error",
    "name": "TypeError",
    "message": "x is not a function",
    "stack": "TypeError: x is not a function\n    at <script>:2:1",
    "line": 2,
    "column": 1
}))]
pub struct ErrorBody {
    /// A stable error code.
    pub code: ErrorCode,
    /// The name of the thrown or server-generated error.
    pub name: String,
    /// The error message.
    pub message: String,
    /// The stack trace, with positions in the submitted code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
    /// The line, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// The column, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<u32>,
    /// How to fix the error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub hint: Option<Cow<'static, str>>,
    /// The name by which the command line finds its own wording of the hint. Names may change between releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    #[schemars(skip)]
    pub hint_name: Option<HintName>,
}

/// A console call, the lines that a write has completed, or one state of a progress bar.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({"seq": 1, "level": "info", "text": "hello"}))]
pub struct LineBody {
    /// The sequence number, from 1.
    pub seq: u64,
    /// The log level.
    pub level: LineLevel,
    /// The text, without prefix or trailing newline.
    pub text: String,
    /// What to append to the output so far, if that is not `text` and a newline: `partial` events have sent the start of
    /// the text, or no newline follows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rest: Option<String>,
}

/// Output that is not a line yet. A client that only wants lines can ignore it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({"level": "log", "text": "Loading"}))]
pub struct PartialBody {
    /// The log level.
    pub level: LineLevel,
    /// What to append to the output so far.
    pub text: String,
}

/// Console calls that were dropped before the client read them.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({"seq": 9000, "dropped": 1200, "dropped_bytes": 81920}))]
pub struct GapBody {
    /// The last dropped call's `seq`.
    pub seq: u64,
    /// The number of dropped calls.
    pub dropped: u64,
    /// An upper bound on their size in bytes.
    pub dropped_bytes: u64,
}

/// The level of a console call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "lowercase")]
#[expect(
    missing_docs,
    reason = "the variants are named after the console methods"
)]
pub enum LineLevel {
    Log,
    Debug,
    Info,
    Warn,
    Error,
}

impl From<ConsoleLevel> for LineLevel {
    fn from(level: ConsoleLevel) -> Self {
        match level {
            ConsoleLevel::Log => Self::Log,
            ConsoleLevel::Debug => Self::Debug,
            ConsoleLevel::Info => Self::Info,
            ConsoleLevel::Warn => Self::Warn,
            ConsoleLevel::Error => Self::Error,
        }
    }
}

impl From<Execution> for ExecutionBody {
    fn from(execution: Execution) -> Self {
        let position = execution.position.unwrap_or_default();
        let mut reply = execution.reply;
        let delivered = reply
            .delivered
            .take()
            .map(Arc::unwrap_or_clone)
            .unwrap_or_default();
        let (changed_files, changed_files_omitted) =
            ChangedFileBody::list(&delivered.written, position.session.as_deref());
        // A task that has taken a step works on a copy of its session, so its position names none.
        let is_of_task = execution.request.task_id.is_some();
        let session_of_task = execution.request.session.filter(|_| is_of_task);
        Self {
            changed_files,
            changed_files_omitted,
            pictures: delivered.separate_pictures(),
            files: delivered.files,
            picture: delivered.picture,
            picture_png: delivered.picture_png,
            belongs_to: execution.request.owner.non_admin_name(),
            session: position.session.or(session_of_task),
            heap: position.heap.map(|heap| heap.to_string()),
            parent: position.parent.map(|heap| heap.to_string()),
            execution_id: execution.id.to_string(),
            status: reply.status,
            truncated: reply.is_truncated(),
            result: reply.result,
            result_text: reply.result_text,
            exit_code: reply.exit_code,
            stdout: delivered.streams.stdout,
            stderr: delivered.streams.stderr,
            streams_truncated: delivered.streams.is_truncated,
            processes: delivered.processes,
            result_truncated: reply.result_truncated,
            output: reply.output,
            output_bytes: reply.output_bytes,
            error: reply.error.map(ErrorBody::from),
            warnings: reply.warnings,
            calls: reply.calls,
            created_at: rfc3339(execution.created_at_ms),
            started_at: execution.started_at_ms.map(rfc3339),
            finished_at: execution.finished_at_ms.map(rfc3339),
            duration_ms: execution.duration_ms.map(round_to_microseconds),
            phases: execution.phases.map(|phases| *phases),
            read_clock_or_random: reply.read_clock_or_random,
            model_reply: None,
        }
    }
}

impl From<ExecutionError> for ErrorBody {
    fn from(error: ExecutionError) -> Self {
        Self {
            code: error.code,
            name: error.name,
            message: error.message,
            stack: error.stack,
            line: error.line,
            column: error.column,
            hint_name: error.hint.as_ref().and_then(Hint::name),
            hint: error.hint.map(Hint::into_text),
        }
    }
}

/// Rounds a duration in milliseconds to microsecond precision.
pub(super) fn round_to_microseconds(ms: f64) -> f64 {
    (ms * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(json: &str) -> ExecutionBody {
        let text = format!(
            "{{\"execution_id\":\"e\",\"status\":\"completed\",{json}\"result_truncated\":false,\
             \"output\":\"\",\"output_bytes\":0,\"truncated\":false,\"created_at\":\"\"}}"
        );
        let body: ExecutionBody = serde_json::from_str(&text).expect("well formed");
        assert_eq!(serde_json::to_string(&body).expect("serializable"), text);
        body
    }

    #[test]
    fn distinguishes_null_from_missing_result() {
        assert_eq!(
            body("\"result\":null,").result.expect("a value").get(),
            "null"
        );
        assert!(body("").result.is_none());
        let raw = "\"result\":{\"b\": 1.50, \"a\":[1e400]},";
        assert_eq!(
            body(raw).result.expect("a value").get(),
            "{\"b\": 1.50, \"a\":[1e400]}"
        );
    }
}
