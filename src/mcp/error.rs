//! Converts service errors into tool errors and JSON-RPC errors.

use common::audit::{AuditNote, Outcome};
use common::error_code::{CallerError, ErrorCode};
use common::hint::Reader;
use common::util::shorten::error_message;
use rmcp::ErrorData;
use rmcp::model::{CallToolResult, ContentBlock, ErrorCode as RpcCode, RequestId};

use super::client_view;

/// A failed tool call. It is returned as a tool result so that the model can read it and correct the call.
#[derive(Debug)]
pub(super) struct ToolError {
    /// The error code, message, hint and retry delay, worded for a model.
    pub text: String,
    code: ErrorCode,
}

impl<E: CallerError> From<E> for ToolError {
    fn from(error: E) -> Self {
        let mut text = error_message(format!("{}: {error}", error.code()));
        if let Some(hint) = error.hint().as_ref().and_then(client_view::usable_hint) {
            text.push_str(&format!("\nHint: {hint}"));
        }
        // The message may also name a remedy.
        let mut text = Reader::Model.text(&text);
        if let Some(retry_after_ms) = error.retry_after_ms() {
            text.push_str(&format!("\nTry again in {retry_after_ms} ms."));
        }
        Self {
            text,
            code: error.code(),
        }
    }
}

/// The result has no structured content, because an error does not match the tool's output schema.
impl From<ToolError> for CallToolResult {
    fn from(error: ToolError) -> Self {
        record_outcome(error.code);
        Self::error(vec![ContentBlock::text(error.text)])
    }
}

/// Builds the JSON-RPC error for a request that has no tool result to carry the error.
pub(super) fn error_data(error: &impl CallerError) -> ErrorData {
    let code = error.code();
    record_outcome(code);
    let rpc = i32::try_from(code.json_rpc_code()).unwrap_or(-32603);
    let hint = error.hint().as_ref().and_then(client_view::usable_hint);
    let mut data = serde_json::json!({ "code": code, "hint": hint });
    if let Some(retry_after_ms) = error.retry_after_ms() {
        data["retry_after_ms"] = retry_after_ms.into();
    }
    ErrorData::new(RpcCode(rpc), error_message(error.to_string()), Some(data))
}

/// The JSON-RPC response for a tool call whose own response is lost.
pub(super) fn outcome_unknown_response(id: &RequestId, is_modern: bool) -> String {
    let text = format!(
        "{}: the server process exited or lost the response, so this call may or may not have taken effect. Check \
         its effects before you retry. A retry with the same `idempotency_key` returns \
         a committed result, or run_interrupted if the lost run may have had side effects.",
        ErrorCode::OutcomeUnknown
    );
    let mut result = CallToolResult::error(vec![ContentBlock::text(text)]);
    if !is_modern {
        result.result_type = None;
    }
    serde_json::json!({ "jsonrpc": "2.0", "id": id, "result": result }).to_string()
}

/// Passes the code to the audit log, because a rendered tool error has only text.
fn record_outcome(code: ErrorCode) {
    AuditNote::update_current(|entry| entry.outcome = Outcome::of_error(code));
}
