//! The two forms of a tool result. Some clients show a model only `structuredContent` if there is any, and others only
//! the text, so each form must be complete.

use axum::extract::{Query, Request};
use axum::http::{StatusCode, Uri};
use axum::middleware::Next;
use axum::response::Response;
use common::config::McpReplies;
use rmcp::ErrorData;
use rmcp::model::{CallToolResult, ContentBlock};
use runs::workspace::Picture;
use serde::Deserialize;
use serde_json::{Value, json};

use super::transport::error_reply;

/// The key in `_meta` that has the error code of a failed run in a text reply.
pub(super) const ERROR_CODE_KEY: &str = "mcp-v8/errorCode";
/// The field of `structuredContent` that has the advice in the text.
pub(super) const NOTES_FIELD: &str = "notes";

#[derive(Deserialize)]
struct RepliesQuery {
    replies: Option<McpReplies>,
}

/// The form that a URL asks for.
pub(super) fn of_uri(uri: &Uri) -> Option<McpReplies> {
    Query::<RepliesQuery>::try_from_uri(uri).ok()?.replies
}

/// Rejects a URL with an invalid `replies`, which would otherwise silently select the default.
pub(super) async fn check_uri(request: Request, next: Next) -> Response {
    if Query::<RepliesQuery>::try_from_uri(request.uri()).is_ok() {
        return next.run(request).await;
    }
    let error = ErrorData::invalid_request(
        "the URL's `replies` must be `text` or `structured`, and appear only once",
        None,
    );
    error_reply(StatusCode::BAD_REQUEST, None, error)
}

/// Adds advice from a result's text to its structured content, if it has any.
pub(super) fn add_notes(result: &mut CallToolResult, notes: impl IntoIterator<Item: Into<Value>>) {
    for note in notes {
        if let Some(Value::Object(body)) = &mut result.structured_content
            && let Value::Array(all) = body.entry(NOTES_FIELD).or_insert_with(|| json!([]))
        {
            all.push(note.into());
        }
    }
}

/// Adds the list of links to the notes.
pub(super) fn add_link_note(result: &mut CallToolResult) {
    add_notes(result, link_list(result));
}

/// The text that lists a result's links, which is the last of several blocks.
fn link_list(result: &CallToolResult) -> Option<String> {
    match &result.content[..] {
        [_, .., ContentBlock::Text(links)] => Some(links.text.clone()),
        _ => None,
    }
}

/// Adds a paragraph to a result's text.
pub(super) fn append_text(result: &mut CallToolResult, paragraph: &str) {
    if let Some(ContentBlock::Text(block)) = result.content.first_mut() {
        block.text.extend(["\n\n", paragraph]);
    }
}

/// Converts a result to the form that the client has chosen.
pub(super) fn in_form(mut result: CallToolResult, form: McpReplies) -> CallToolResult {
    let Some(body) = result
        .structured_content
        .take_if(|_| form == McpReplies::Text)
    else {
        return result;
    };
    // Code controls the start of the text, so a program must not read the error code there.
    if result.is_error == Some(true) {
        result
            .meta
            .get_or_insert_default()
            .0
            .insert(ERROR_CODE_KEY.to_owned(), body["error"]["code"].clone());
    }
    // Without a session, nothing else leads to the state that a run has left.
    let is_run = body.get("execution_id").or(body.get("task_id")).is_some();
    if let Some(heap) = body["heap"]
        .as_str()
        .filter(|_| is_run && body["session"].is_null())
    {
        append_text(&mut result, &format!("Heap: {heap}"));
    }
    // Codex keeps both ends of a long text, but drops the text blocks after it.
    if let Some(links) = link_list(&result) {
        result.content.pop();
        append_text(&mut result, &links);
    }
    // Model APIs reject SVG, and the reply also has the image as PNG.
    result.content.retain(
        |block| !matches!(block, ContentBlock::Image(image) if image.mime_type == Picture::SVG),
    );
    result
}
