//! Rewrites a server's messages before rmcp parses them, because rmcp rounds long numbers and rejects a whole message
//! for one malformed part. A tool's result and an error's `data` pass through rmcp as strings of their JSON.

use common::util::reserved_key;
use rmcp::model::{ErrorCode, ErrorData, RequestId, ServerJsonRpcMessage};
use serde_json::{Value, json};

use crate::json::{Document, Node};
use crate::server::Server;

/// The code of the error that takes the place of an oversized reply. It is outside JSON-RPC's reserved range.
pub(crate) const OVERSIZED_REPLY: ErrorCode = ErrorCode(-38_413);

/// The error that takes the place of an oversized reply.
pub(crate) fn oversized_reply(id: RequestId) -> ServerJsonRpcMessage {
    let error = ErrorData::new(OVERSIZED_REPLY, "the reply exceeds the size limit", None);
    ServerJsonRpcMessage::error(error, Some(id))
}

/// Parses a message. Returns `None` if it is not JSON-RPC.
pub(crate) fn parse(server: &Server, bytes: &[u8]) -> Option<ServerJsonRpcMessage> {
    serde_json::from_str(&rewrite(server, bytes)?).ok()
}

/// Returns the text for rmcp to parse, or `None` if the message is not JSON-RPC.
pub(crate) fn rewrite(server: &Server, bytes: &[u8]) -> Option<String> {
    // rmcp can log whole messages.
    let redacted = server.tokens.redact(bytes);
    let text = String::from_utf8_lossy(redacted.as_deref().unwrap_or(bytes));
    let document = Document::parse(text.trim_start_matches('\u{feff}')).ok()?;
    let message = document.root();
    let version = message.get("jsonrpc")?.approximate();
    let id = message.get("id").map(Node::approximate);
    let rewritten = if let Some(error) = present(message, "error") {
        json!({"jsonrpc": version, "id": id, "error": rewrite_error(error)})
    } else if let Some(result) = message.get("result") {
        json!({"jsonrpc": version, "id": id, "result": rewrite_result(server, result)})
    } else {
        message.approximate()
    };
    Some(reserved_key::replace(&rewritten.to_string()).into_owned())
}

/// Many servers write `null` for an absent member.
fn present<'a>(object: Node<'a>, name: &str) -> Option<Node<'a>> {
    object.get(name).filter(|member| !member.is_null())
}

fn rewrite_error(error: Node<'_>) -> Value {
    let code = error
        .get("code")
        .and_then(|code| code.text().parse::<i32>().ok());
    let message = error.get("message").unwrap_or(error).text();
    // rmcp reads this error's data during the handshake.
    if code == Some(ErrorCode::UNSUPPORTED_PROTOCOL_VERSION.0) {
        return error.approximate();
    }
    json!({
        "code": code.unwrap_or(ErrorCode::INTERNAL_ERROR.0),
        "message": serde_json::from_str::<String>(message).unwrap_or_else(|_| message.to_owned()),
        "data": present(error, "data").map(Node::text),
    })
}

fn rewrite_result(server: &Server, result: Node<'_>) -> Value {
    let is_complete =
        present(result, "resultType").is_none_or(|kind| kind.text() == "\"complete\"");
    let is_of_call = ["content", "structuredContent", "isError"]
        .iter()
        .any(|name| result.get(name).is_some());
    if is_complete && is_of_call {
        return json!({"resultType": "complete", "content": [], "structuredContent": call_result(result)});
    }
    let mut result = result.approximate();
    if let Some(Value::Array(tools)) = result.get_mut("tools") {
        *tools = tools
            .iter()
            .filter_map(|tool| usable_tool(server, tool))
            .collect();
    }
    result
}

/// The JSON of a `CallToolResult` that always has `content`, or `None` if the result is invalid.
fn call_result(result: Node<'_>) -> Option<String> {
    let content = present(result, "content");
    let is_valid = content.is_none_or(Node::is_array)
        && present(result, "isError").is_none_or(|flag| matches!(flag.text(), "true" | "false"));
    if !is_valid {
        return None;
    }
    let items = content
        .into_iter()
        .flat_map(Node::children)
        .filter(|item| !item.is_null());
    let items: Vec<_> = items
        .map(|item| without_nulls(item, &["resource", "annotations"]))
        .collect();
    let mut json = format!("{{\"content\":[{}]", items.join(","));
    for member in result.children() {
        let key = member.key();
        if key == "structuredContent" || (key != "content" && !member.is_null()) {
            json.extend([",", member.key_text(), ":", member.text()]);
        }
    }
    Some(json + "}")
}

/// Removes the null members of an object, and those of its members that are named in `nested`.
fn without_nulls(object: Node<'_>, nested: &[&str]) -> String {
    if !object.is_object() {
        return object.text().to_owned();
    }
    let members = object
        .children()
        .filter(|member| !member.is_null())
        .map(|member| {
            if nested.contains(&member.key().as_str()) {
                format!("{}:{}", member.key_text(), without_nulls(member, &[]))
            } else {
                format!("{}:{}", member.key_text(), member.text())
            }
        });
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

/// Keeps the well-formed fields of a listed tool. Without a schema, the server alone checks the arguments.
fn usable_tool(server: &Server, tool: &Value) -> Option<Value> {
    let Some(name) = tool["name"].as_str().filter(|name| !name.is_empty()) else {
        server.record_output(
            format!("(tools/list) skipped a tool without a name: {tool}").as_bytes(),
        );
        return None;
    };
    if tool["execution"]["taskSupport"] == "required" {
        server.record_output(
            format!("(tools/list) skipped {name}, which can only be called as an MCP task")
                .as_bytes(),
        );
        return None;
    }
    let any_object = json!({"type": "object", "additionalProperties": true});
    Some(json!({
        "name": name,
        "title": tool["title"].as_str(),
        "description": tool["description"].as_str(),
        "inputSchema": tool["inputSchema"].as_object().or(any_object.as_object()),
        "outputSchema": tool["outputSchema"].as_object(),
        "annotations": {"readOnlyHint": tool["annotations"]["readOnlyHint"].as_bool()},
    }))
}
