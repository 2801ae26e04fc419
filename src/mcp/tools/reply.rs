//! Renders executions as tool results, truncated to a size that suits a model.

use std::borrow::Cow;

use agents::code_tool::{ERROR_BYTES_MAX, ReplyText};
use common::util::json_text;
use common::util::shorten::head_and_tail;
use rmcp::model::{CallToolResult, ContentBlock};
use runs::run::{Execution, Status};
use runs::workspace::{FileContents, RunAttachments};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use wire::{ChangedFileBody, ExecutionBody};

use super::attachments;
use crate::mcp::raw_json::{Skipped, TREE_BYTES_MAX};
use crate::mcp::{client_view, raw_json, replies, resources};

/// Maximum size of a result or output in the structured content. Many clients give the model the structured content
/// instead of the text, so it needs a limit too.
const STRUCTURED_BYTES_MAX: usize = 32 << 10;

/// Builds the reply to a call that ran code. It is an error if the run finished with any status but `completed`.
pub(super) fn of_run(execution: Execution) -> CallToolResult {
    let failed = execution.reply.status.is_final() && execution.reply.status != Status::Completed;
    let mut result = of_execution(execution);
    result.is_error = Some(failed);
    result
}

/// Builds the reply to a call that fetched an execution. It is a success even if the execution failed.
pub(super) fn of_execution(mut execution: Execution) -> CallToolResult {
    let id = execution.id;
    client_view::adapt_advice(&mut execution.reply);
    let mut text = ReplyText::of(&execution.reply);
    let pending = (!execution.reply.status.is_final()).then(|| {
        let source = if client_view::offers("execution_get") {
            "execution_get (pass wait_ms to wait for it)".to_owned()
        } else {
            format!("resources/read {}", resources::execution_uri(&id))
        };
        let stop = if client_view::offers("execution_cancel") {
            ", or stop it with execution_cancel"
        } else {
            ""
        };
        let status = execution.reply.status.as_str();
        format!("Execution {id} is {status}. Get the result with {source}{stop}.")
    });
    if let Some(pending) = &pending {
        format!("{pending}\n\n{}", text.text)
            .trim_end()
            .clone_into(&mut text.text);
    }
    // The images and files become content blocks, so the structured content gets only the small files.
    let delivered = execution.reply.delivered.take();
    let delivered = delivered.as_deref();
    let discarded = delivered.and_then(attachments::discarded_warning);
    execution.reply.warnings.extend(discarded);
    let position = execution.position.clone();
    let output_link = text
        .output_is_cut
        .then(|| resources::output_link(&execution));
    let execution_link = resources::execution_link(&execution);
    let (body, result_is_cut) = structured(execution, delivered);
    let execution_link = (text.result_is_cut || result_is_cut).then_some(execution_link);
    let links = output_link.into_iter().chain(execution_link).collect();
    let mut content = vec![ContentBlock::text(text.text)];
    content.extend(attachments::blocks(
        delivered,
        &id,
        position.as_ref(),
        links,
    ));
    let mut result = CallToolResult::success(content);
    result.structured_content = Some(body);
    replies::add_notes(&mut result, pending.into_iter().chain(text.notes));
    result
}

/// Returns the HTTP API's body with oversized parts truncated and marked, and whether the result was truncated.
fn structured(execution: Execution, delivered: Option<&RunAttachments>) -> (Value, bool) {
    let execution_uri = resources::execution_uri(&execution.id);
    let output_uri = resources::output_uri(&execution.id);
    let mut body = ExecutionBody::from(execution);
    if let Some(delivered) = delivered {
        body.files = attachments::files_within(delivered, STRUCTURED_BYTES_MAX);
        body.truncated |= body.files.len() < delivered.files.len();
        (body.changed_files, body.changed_files_omitted) =
            ChangedFileBody::list(&delivered.written, body.session.as_deref());
        let streams = &delivered.streams;
        let if_small = |stream: &Option<FileContents>| {
            stream
                .as_ref()
                .filter(|stream| stream.as_bytes().len() <= STRUCTURED_BYTES_MAX)
                .cloned()
        };
        body.stdout = if_small(&streams.stdout);
        body.stderr = if_small(&streams.stderr);
        body.streams_truncated =
            streams.is_truncated || body.stdout != streams.stdout || body.stderr != streams.stderr;
    }
    let mut result_is_cut = false;
    if body.result.as_ref().is_some_and(|result| !fits(result)) {
        body.result = None;
        result_is_cut = true;
    }
    if let Some(text) = &body.result_text {
        let whole = || format!("get the full text with resources/read {execution_uri}");
        if let Cow::Owned(short) = head_and_tail(text, STRUCTURED_BYTES_MAX, whole) {
            body.result_text = Some(short.into());
            result_is_cut = true;
        }
    }
    body.result_truncated |= result_is_cut;
    body.truncated |= result_is_cut;
    let whole = || format!("get the full text with resources/read {output_uri}");
    if let Cow::Owned(short) = head_and_tail(&body.output, STRUCTURED_BYTES_MAX, whole) {
        body.output = short;
        body.truncated = true;
    }
    if let Some(error) = &mut body.error {
        for text in [Some(&mut error.message), error.stack.as_mut()]
            .into_iter()
            .flatten()
        {
            let whole = || format!("get the full text with resources/read {execution_uri}");
            if let Cow::Owned(short) = head_and_tail(text, ERROR_BYTES_MAX, whole) {
                *text = short;
            }
        }
    }
    (json_of(&body), result_is_cut)
}

/// Whether a result is small enough for the structured content and not nested too deeply for JSON parsers.
pub(super) fn fits(result: &RawValue) -> bool {
    let json = result.get();
    json.len() <= STRUCTURED_BYTES_MAX && is_parsable(result)
}

/// Whether JSON parsers accept a value inside the levels that a reply adds around it.
pub(super) fn is_parsable(value: &RawValue) -> bool {
    json_text::parse::<Skipped>(&format!("[[[[[[{}]]]]]]", value.get())).is_ok()
}

/// Builds a reply from a text and its structured content.
pub(super) fn of_body(text: String, body: &impl Serialize) -> CallToolResult {
    let mut result = CallToolResult::success(vec![ContentBlock::text(text)]);
    result.structured_content = Some(shallow_json_of(body));
    result
}

/// Like [`of_body`], for a text with advice that the body lacks.
pub(super) fn with_notes(
    text: String,
    body: &impl Serialize,
    notes: impl IntoIterator<Item = String>,
) -> CallToolResult {
    let mut result = of_body(text, body);
    replies::add_notes(&mut result, notes);
    result
}

/// Like [`json_of`], for a body of any size. The long members of a large one stay raw JSON.
fn shallow_json_of(body: &impl Serialize) -> Value {
    let json = serde_json::to_string(body).expect("a reply is serializable");
    if json.len() <= STRUCTURED_BYTES_MAX {
        return tree_of(&json, body);
    }
    let mut members = Map::new();
    raw_json::for_each_member(&json_text::for_serde(&json), &mut |name, json| {
        let tree = (json.len() <= TREE_BYTES_MAX).then(|| serde_json::from_str(json).ok());
        let raw = || raw_json::wrap(raw_json::compact(json).into_owned());
        members.insert(name.to_owned(), tree.flatten().unwrap_or_else(raw));
    });
    Value::Object(members)
}

fn json_of(body: &impl Serialize) -> Value {
    let json = serde_json::to_string(body).expect("a reply is serializable");
    tree_of(&json, body)
}

fn tree_of(json: &str, body: &impl Serialize) -> Value {
    // `to_value` rounds large integers in raw JSON and rejects its lone surrogates, but allows deeper nesting.
    let value = json_text::parse(json).or_else(|_| serde_json::to_value(body));
    value.expect("callers remove raw JSON that cannot be parsed")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use agents::code_tool::TEXT_BYTES_MAX;
    use common::error_code::ErrorCode;
    use runs::run::{ExecutionError, ExecutionId, RequestSummary, StoredReply};
    use serde_json::json;
    use serde_json::value::to_raw_value;

    use super::*;

    fn completed(result: Value, output: &str) -> Execution {
        Execution {
            id: ExecutionId::new(1, 1),
            request: RequestSummary::default(),
            created_at_ms: 1,
            started_at_ms: Some(2),
            finished_at_ms: Some(3),
            duration_ms: Some(1.0),
            phases: None,
            superseded_by: None,
            position: None,
            is_replayed: false,
            reply: StoredReply {
                result_text: Some(result.to_string().into()),
                result: Some(Arc::from(to_raw_value(&result).unwrap())),
                output: output.to_owned(),
                output_bytes: output.len() as u64,
                ..StoredReply::new(Status::Completed)
            },
        }
    }

    fn text_of(result: &CallToolResult) -> &str {
        &result.content[0].as_text().unwrap().text
    }

    #[test]
    fn small_result_matches_http_body() {
        let execution = completed(json!({"b": 1, "a": [2]}), "hello\n");
        let body = json_of(&ExecutionBody::from(execution.clone()));
        let result = of_run(execution);
        assert_eq!(result.is_error, Some(false));
        let structured = result.structured_content.as_ref().unwrap();
        assert_eq!(structured, &body);
        // The script's key order is preserved.
        assert!(structured.to_string().contains(r#"{"b":1,"a":[2]}"#));
        assert_eq!(
            text_of(&result),
            "Result:\n{\"b\":1,\"a\":[2]}\n\nConsole:\nhello"
        );
        assert_eq!(result.content.len(), 1);
    }

    #[test]
    fn failure_has_name_line_and_hint() {
        let mut execution = completed(json!(null), "before\n");
        execution.reply.status = Status::Failed;
        execution.reply.result = None;
        execution.reply.result_text = None;
        execution.reply.error = Some(ExecutionError {
            code: ErrorCode::ScriptError,
            name: "TypeError".into(),
            message: "x is not a function".into(),
            stack: Some("TypeError: x is not a function\n    at f (3:7)".into()),
            line: Some(3),
            column: Some(7),
            hint: Some("call something else".into()),
        });
        let result = of_run(execution.clone());
        assert_eq!(result.is_error, Some(true));
        assert_eq!(
            text_of(&result),
            "TypeError: x is not a function\n    at f (3:7)\n(failed, script_error, line 3, column \
             7)\nHint: call something else\n\nConsole:\nbefore"
        );
        assert_eq!(
            result.structured_content.unwrap()["error"]["code"],
            "script_error"
        );
        // Fetching a failed execution is not a tool error.
        assert_eq!(of_execution(execution).is_error, Some(false));
    }

    #[test]
    fn truncates_and_links_long_output() {
        let output = "0123456789abcdef\n".repeat(10_000);
        let result = of_run(completed(json!(1), &output));
        let text = text_of(&result);
        assert!(text.len() < TEXT_BYTES_MAX + 512, "{}", text.len());
        assert!(text.contains("of 170000 bytes omitted"));
        let link = serde_json::to_value(&result.content[1]).unwrap();
        assert_eq!(link["type"], "resource_link");
        assert!(link["uri"].as_str().unwrap().ends_with("/output"), "{link}");
        assert_eq!(link["size"], 170_000);
        let structured = result.structured_content.unwrap();
        assert_eq!(structured["truncated"], true);
        assert!(structured["output"].as_str().unwrap().len() < STRUCTURED_BYTES_MAX + 512);
        assert_eq!(structured["result"], 1);
    }

    #[test]
    fn omits_and_links_long_result() {
        let result = of_run(completed(json!("x".repeat(100_000)), "a\n"));
        assert!(text_of(&result).len() < TEXT_BYTES_MAX);
        assert!(text_of(&result).ends_with("Console:\na"));
        let structured = result.structured_content.unwrap();
        assert_eq!(structured.get("result"), None);
        assert_eq!(structured["truncated"], true);
        assert_eq!(structured["result_truncated"], true);
        let link = serde_json::to_value(&result.content[1]).unwrap();
        assert!(
            link["uri"].as_str().unwrap().starts_with("exec://e1-"),
            "{link}"
        );
    }

    #[test]
    fn omits_deeply_nested_result() {
        let mut execution = completed(json!(1), "");
        let deep = format!("{}{}", "[".repeat(500), "]".repeat(500));
        execution.reply.result = Some(Arc::from(RawValue::from_string(deep).unwrap()));
        execution.reply.result_text = Some("[[[…]]]".into());
        let result = of_run(execution);
        assert_eq!(
            result.content.len(),
            3,
            "the reply links to the full result"
        );
        let structured = result.structured_content.unwrap();
        assert_eq!(structured.get("result"), None);
        assert_eq!(structured["result_truncated"], true);
    }

    #[test]
    fn the_long_members_of_a_large_body_stay_raw() {
        let rows = RawValue::from_string(format!("[{}\n0]", "0, ".repeat(20_000))).unwrap();
        let body =
            std::collections::BTreeMap::from([("a", to_raw_value(&[1]).unwrap()), ("b", rows)]);
        let structured = of_body(String::new(), &body).structured_content.unwrap();
        assert_eq!(structured["a"], json!([1]));
        let compact = json!(vec![0; 20_001]).to_string();
        assert!(raw_json::text(&structured["b"]) == Some(compact.as_str()));
    }

    #[test]
    fn truncates_long_error_message() {
        let mut execution = completed(json!(null), "");
        execution.reply.status = Status::Failed;
        execution.reply.error = Some(ExecutionError {
            code: ErrorCode::ScriptError,
            name: "Error".into(),
            message: "m".repeat(1_000_000),
            stack: None,
            line: None,
            column: None,
            hint: None,
        });
        let result = of_run(execution);
        assert!(text_of(&result).len() < TEXT_BYTES_MAX);
        assert!(result.structured_content.unwrap().to_string().len() < 2 * ERROR_BYTES_MAX);
    }
}
