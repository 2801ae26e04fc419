//! Converts the outcomes of tool calls into what the code receives.

use egress::{Failure, FailureCode};
use mcp_client::{Error, ErrorKind};
use serde_json::{Value, json};

/// Converts a server's failure.
pub(super) fn failure(error: Error) -> Failure {
    let code = match error.kind {
        ErrorKind::UnknownServer | ErrorKind::UnknownTool { .. } => FailureCode::ToolNotFound,
        ErrorKind::Forbidden => FailureCode::ToolDenied,
        ErrorKind::ConnectionsLimit { .. } => FailureCode::CallsLimit,
        ErrorKind::Timeout { .. } => FailureCode::CallTimeout,
        ErrorKind::Disconnected { .. } => FailureCode::ConnectionLost,
        ErrorKind::TooLarge { .. } => FailureCode::BytesReceivedLimit,
        _ => FailureCode::ToolServerFailed,
    };
    let mut failure = Failure::new(code, error.to_string());
    failure.is_outcome_unknown = matches!(error.kind, ErrorKind::InvalidReply { .. });
    if let ErrorKind::Rejected { data, .. } = error.kind {
        failure.data = data;
    }
    failure
}

/// Builds a `CallToolResult` from the `{status, body}` that a person supplied for a call whose result was lost.
pub(super) fn supplied_result(outcome: &Value) -> Option<Vec<u8>> {
    let is_error = outcome["status"].as_u64()? >= 400;
    let content = match &outcome["body"] {
        Value::Null => json!([]),
        Value::String(text) => json!([{"type": "text", "text": text}]),
        other => json!([{"type": "text", "text": other.to_string()}]),
    };
    Some(
        json!({"content": content, "isError": is_error})
            .to_string()
            .into(),
    )
}
