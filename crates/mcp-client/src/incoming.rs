//! Rewrites a server's messages before rmcp parses them, because rmcp builds trees, rounds long numbers and rejects a
//! whole message for one malformed part. A tool's result, a tool list and an error's `data` pass through rmcp as strings
//! of their JSON.

use common::util::bounded::Extent;
use common::util::json_document::{Document, Node};
use common::util::reserved_key;
use rmcp::model::{ErrorCode, ErrorData, RequestId, ServerJsonRpcMessage};
use serde_json::{Value, json};

use crate::listing;
use crate::server::Server;

/// Maximum number of values in a part of a message that rmcp gets as a tree.
const TREE_VALUES_MAX: usize = 16_384;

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
    let rewritten = envelope(&Document::parse(text.trim_start_matches('\u{feff}')).ok()?)?;
    let json = rewritten.to_string();
    Some(match reserved_key::check(&json) {
        Ok(()) => json,
        Err(_) => reserved_key::replace(&json).into_owned(),
    })
}

fn envelope(document: &Document) -> Option<Value> {
    let message = document.root();
    let mut envelope = json!({"jsonrpc": tree(message.get("jsonrpc")?)?});
    if let Some(id) = message.get("id") {
        envelope["id"] = tree(id)?;
    }
    if let Some(error) = present(message, "error") {
        envelope["error"] = rewrite_error(error);
    } else if let Some(result) = message.get("result") {
        match rewrite_result(result) {
            Some(result) => envelope["result"] = result,
            None => {
                let reason = format!(
                    "its reply has more than {TREE_VALUES_MAX} values outside a tool's result"
                );
                envelope["error"] = json!({"code": ErrorCode::INTERNAL_ERROR.0, "message": reason});
            }
        }
    } else {
        envelope["method"] = tree(message.get("method")?)?;
        // The node acts on no parameters that are this large.
        if let Some(params) = message.get("params").and_then(tree) {
            envelope["params"] = params;
        }
    }
    Some(envelope)
}

/// Returns `None` if the tree would be too large.
fn tree(node: Node<'_>) -> Option<Value> {
    (Extent::of(node.text().as_bytes()).values <= TREE_VALUES_MAX).then(|| node.approximate())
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
    if code == Some(ErrorCode::UNSUPPORTED_PROTOCOL_VERSION.0)
        && let Some(whole) = tree(error)
    {
        return whole;
    }
    json!({
        "code": code.unwrap_or(ErrorCode::INTERNAL_ERROR.0),
        "message": serde_json::from_str::<String>(message).unwrap_or_else(|_| message.to_owned()),
        "data": present(error, "data").map(Node::text),
    })
}

fn rewrite_result(result: Node<'_>) -> Option<Value> {
    let is_complete =
        present(result, "resultType").is_none_or(|kind| kind.text() == "\"complete\"");
    let is_of_call = result.children().any(|member| {
        matches!(
            member.key_text(),
            "\"content\"" | "\"structuredContent\"" | "\"isError\""
        )
    });
    if is_complete && is_of_call {
        let mut wrapped = json!({"resultType": "complete", "content": []});
        wrapped["structuredContent"] = call_result(result).into();
        return Some(wrapped);
    }
    match result.get("tools").filter(|tools| tools.is_array()) {
        Some(tools) => Some(listing::wrap(result, tools)),
        None => tree(result),
    }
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
    let mut json = String::with_capacity(result.text().len() + 16);
    json.push_str("{\"content\":[");
    for (index, item) in items.enumerate() {
        json.push_str(if index == 0 { "" } else { "," });
        push_without_nulls(&mut json, item, &["resource", "annotations"]);
    }
    json.push(']');
    for member in result.children() {
        let key = member.key();
        if key == "structuredContent" || (key != "content" && !member.is_null()) {
            json.extend([",", member.key_text(), ":", member.text()]);
        }
    }
    Some(json + "}")
}

/// Appends a value without the null members of an object, and of its members that are named in `nested`.
fn push_without_nulls(json: &mut String, object: Node<'_>, nested: &[&str]) {
    if !object.is_object() {
        return json.push_str(object.text());
    }
    json.push('{');
    let members = object.children().filter(|member| !member.is_null());
    for (index, member) in members.enumerate() {
        json.extend([if index == 0 { "" } else { "," }, member.key_text(), ":"]);
        if nested.contains(&&*member.key()) {
            push_without_nulls(json, member, &[]);
        } else {
            json.push_str(member.text());
        }
    }
    json.push('}');
}
