//! Decides whether a request can be retried after its node exited while handling it.

use common::error_code::ErrorCode;
use common::util::json_text;
use memchr::memmem;
use rmcp::model::{JsonObject, RequestId};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::mcp::error::outcome_unknown_response;
use crate::mcp::replies::ERROR_CODE_KEY;
use crate::mcp::tools;

#[derive(Deserialize)]
struct Request {
    method: String,
    #[serde(default)]
    params: Option<Params>,
}

#[derive(Deserialize)]
struct Params {
    #[serde(default)]
    name: String,
    #[serde(default)]
    arguments: Arguments,
}

/// Models often send `null` for an optional argument, which the tools treat as absent.
#[derive(Default, Deserialize)]
struct Arguments {
    session: Option<IgnoredAny>,
    idempotency_key: Option<IgnoredAny>,
}

/// Whether a request with an unknown outcome can be sent again. Code is retried only once, because it may be what
/// crashes the nodes. A node of an older release commits no marker, so a key may not protect external calls.
pub(super) fn is_safe(line: &[u8], is_repeated: bool, may_have_called_out: bool) -> bool {
    let Ok(request) = json_text::parse::<Request>(&String::from_utf8_lossy(line)) else {
        return false;
    };
    if request.method != "tools/call" {
        // All other methods only read or cancel.
        return true;
    }
    let Some(Params { name, arguments }) = request.params else {
        return false;
    };
    let has_key = arguments.idempotency_key.is_some();
    match name.as_str() {
        // A run without a session changes no stored state.
        "run_js" | "run_python" | "bash" | "execution_start" => {
            !is_repeated && !may_have_called_out && (has_key || arguments.session.is_none())
        }
        "task_create" | "agent_start" | "agent_send" => has_key,
        name => tools::is_read_only(name),
    }
}

/// The `outcome_unknown` response for a request that is not safe to repeat.
pub(super) fn outcome_unknown_reply(id: &RequestId, is_modern: bool) -> Vec<u8> {
    (outcome_unknown_response(id, is_modern) + "\n").into_bytes()
}

/// The reason why a node did not complete a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The node is stopping and aborted the run.
    CutOff,
    /// The node accepts no new work, because it is stopping or an operator drained it.
    Refused,
}

/// Detects a reply which says that the request committed nothing because the node is stopping or drained.
pub(super) fn interruption(line: &[u8]) -> Option<Interruption> {
    // Few replies contain either code, so a substring search avoids parsing the rest.
    let has = |code: ErrorCode| memmem::find(line, code.as_str().as_bytes()).is_some();
    if !has(ErrorCode::NodeStopped) && !has(ErrorCode::Draining) {
        return None;
    }
    match error_code(line)? {
        ErrorCode::NodeStopped => Some(Interruption::CutOff),
        ErrorCode::Draining => Some(Interruption::Refused),
        _ => None,
    }
}

/// Whether `reply` tells the client that the keyed write `request` did nothing.
pub(super) fn refuses_keyed_write(request: &[u8], reply: &[u8]) -> bool {
    let request = json_text::parse::<Request>(&String::from_utf8_lossy(request)).ok();
    let params = request.and_then(|request| request.params);
    params.is_some_and(|params| params.arguments.idempotency_key.is_some())
        && error_code(reply).is_some_and(|code| code.retryable() || code == ErrorCode::DiskFull)
}

/// The error code of a failed tool call.
fn error_code(line: &[u8]) -> Option<ErrorCode> {
    #[derive(Deserialize)]
    struct Reply {
        result: ToolResult,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct ToolResult {
        is_error: bool,
        content: Vec<Block>,
        structured_content: Option<Execution>,
        #[serde(default, rename = "_meta")]
        meta: JsonObject,
    }
    #[derive(Deserialize)]
    struct Block {
        #[serde(default)]
        text: String,
    }
    #[derive(Deserialize)]
    struct Execution {
        error: Option<Error>,
    }
    #[derive(Deserialize)]
    struct Error {
        code: ErrorCode,
    }
    let Reply { result } = serde_json::from_slice(line).ok()?;
    match result.structured_content {
        _ if !result.is_error => None,
        Some(execution) => Some(execution.error?.code),
        None => ErrorCode::from_text(match result.meta.get(ERROR_CODE_KEY) {
            Some(code) => code.as_str()?,
            None => result.content.first()?.text.split(':').next()?,
        }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn call(tool: &str, arguments: Value) -> Vec<u8> {
        let params = json!({ "name": tool, "arguments": arguments });
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        call.to_string().into_bytes()
    }

    #[test]
    fn only_safe_requests_are_repeated() {
        for (tool, arguments, safe) in [
            ("run_js", json!({"code": "1"}), true),
            ("run_js", json!({"code": "1", "session": "a"}), false),
            (
                "run_js",
                json!({"code": "1", "session": "a", "idempotency_key": "k"}),
                true,
            ),
            ("run_python", json!({"code": "1"}), true),
            ("run_python", json!({"code": "1", "session": "a"}), false),
            ("task_create", json!({"code": "1"}), false),
            ("run_js", json!({"code": "1", "session": null}), true),
            (
                "run_js",
                json!({"code": "1", "session": "a", "idempotency_key": null}),
                false,
            ),
            (
                "task_create",
                json!({"code": "1", "idempotency_key": null}),
                false,
            ),
            ("session_log", json!({"session": "a"}), true),
            ("session_delete", json!({"session": "a"}), false),
            ("tag_put", json!({"name": "a"}), false),
            ("tag_get", json!({"name": "a"}), true),
            ("not_known_here", json!({}), false),
        ] {
            assert_eq!(
                is_safe(&call(tool, arguments), false, false),
                safe,
                "{tool}"
            );
        }
        assert!(!is_safe(&call("run_js", json!({"code": "1"})), true, false));
        let keyed = json!({"code": "1", "idempotency_key": "k"});
        assert!(!is_safe(&call("run_js", keyed.clone()), false, true));
        assert!(is_safe(&call("task_create", keyed), false, true));
        assert!(is_safe(
            br#"{"jsonrpc":"2.0","id":1,"method":"tools/list"}"#,
            true,
            true
        ));
        assert!(!is_safe(b"{", false, false));
    }

    #[test]
    fn detects_interruptions_by_code_not_by_text() {
        let reply = |is_error: bool, text: &str, body: Option<Value>| {
            let content = json!([{ "type": "text", "text": text }]);
            let mut result = json!({ "content": content, "isError": is_error });
            if let Some(body) = body {
                result["structuredContent"] = body;
            }
            let reply = json!({ "jsonrpc": "2.0", "id": 1, "result": result });
            interruption(reply.to_string().as_bytes())
        };
        let cut_off = json!({ "status": "cancelled", "error": { "code": "node_stopped" } });
        let seen = reply(true, "", Some(cut_off.clone()));
        assert_eq!(seen, Some(Interruption::CutOff));
        assert_eq!(
            reply(false, "", Some(cut_off)),
            None,
            "a successful lookup of an aborted run is not itself aborted"
        );
        let thrown = json!({ "error": { "code": "script_error", "message": "node_stopped" } });
        assert_eq!(reply(true, "", Some(thrown)), None);
        let refused = reply(true, "draining: this node takes none", None);
        assert_eq!(refused, Some(Interruption::Refused));
        assert_eq!(reply(true, "invalid_request: draining", None), None);
        assert_eq!(reply(false, "Result:\ndraining", Some(json!({}))), None);
    }
}
