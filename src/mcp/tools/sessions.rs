//! The session tools: list, inspect, compare, fork, reset, rename and delete sessions.

use agents::code_tool::result_text;
use common::caller::Caller;
use common::offload;
use common::util::shorten::one_line;
use rmcp::model::{CallToolResult, JsonObject};
use serde_json::{Value, json};
use sessions::{Point, Sessions};
use wire::{
    CommitBody, CommitListBody, CreateSessionBody, ResetSessionBody, SessionBody, SessionDiffBody,
    SessionListBody,
};

use super::arguments::{ArgumentError, Arguments};
use super::definitions::{Definition, cursor_schema, input, integer_schema, tool};
use super::{ToolError, reply};
use crate::mcp::client_view;

const LIST_DEFAULT: u64 = 20;
const LIST_MAX: u64 = 1000;
const LOG_DEFAULT: u64 = 10;
const LOG_MAX: u64 = 100;
/// Maximum bytes each of a run's code, output and result in the text of session_log.
const PART_BYTES_MAX: usize = 200;
/// Minimum number of digits of a heap id in the text of session_log. All tools accept abbreviated ids.
const HEAP_DIGITS: usize = 12;

/// Returns the session tools in a fixed order.
pub(super) fn definitions() -> Vec<Definition> {
    let text = || json!({ "type": "string" });
    let string_schema = |description: &str| json!({ "type": "string", "description": description });
    let number = || json!({ "type": "integer" });
    vec![
        tool::<SessionListBody>(
            "session_list",
            "List sessions",
            "Lists sessions.",
            input(
                json!({
                    "prefix": text(),
                    "cursor": cursor_schema(),
                    "limit": integer_schema(LIST_DEFAULT, LIST_MAX),
                }),
                &[],
            ),
        ),
        tool::<SessionBody>(
            "session_info",
            "Get a session",
            "Returns a session's heap id and run count.",
            input(json!({ "session": text() }), &["session"]),
        ),
        tool::<CommitListBody>(
            "session_log",
            "Read a session's history",
            "Lists a session's runs, newest first: number, heap id, code and result.",
            input(
                json!({
                    "session": text(),
                    "from": string_schema("A heap id or run number"),
                    "limit": integer_schema(LOG_DEFAULT, LOG_MAX),
                }),
                &["session"],
            ),
        ),
        tool::<SessionDiffBody>(
            "session_diff",
            "Compare two states of a session",
            "Shows the variables and files that differ between two states. `from` and `to` are `head`, a heap id, a run \
             number or another session's name. Without `from`, shows what run `to` changed, \
             or how the session `to` differs.",
            input(
                json!({
                    "session": text(),
                    "from": text(),
                    "to": { "type": "string", "default": "head" },
                    "path": text(),
                    "patch": { "type": "boolean", "description": "Include file diffs" },
                }),
                &["session"],
            ),
        ),
        tool::<SessionBody>(
            "session_fork",
            "Fork a session",
            "Copies `session` to `name`, as of now, run number `commit` or `heap`.",
            input(
                json!({ "session": text(), "name": text(), "commit": number(), "heap": text() }),
                &["session", "name"],
            ),
        ),
        tool::<SessionBody>(
            "session_reset",
            "Roll back a session",
            "Rolls a session back to run number `commit` (0: its start; -1: undo the \
             last run), or to `heap`.",
            input(
                json!({ "session": text(), "commit": number(), "heap": text() }),
                &["session"],
            ),
        ),
        tool::<SessionBody>(
            "session_rename",
            "Rename a session",
            "Renames `session` to `name`.",
            input(
                json!({ "session": text(), "name": text() }),
                &["session", "name"],
            ),
        ),
        tool::<SessionBody>(
            "session_delete",
            "Delete a session",
            "Deletes a session, but not its forks.",
            input(json!({ "session": text() }), &["session"]),
        ),
    ]
}

/// Whether `name` is a session tool.
pub(super) fn is_session_tool(name: &str) -> bool {
    name.starts_with("session_")
}

/// Calls one of the tools in [`definitions`], except session_diff.
pub(super) async fn call(
    sessions: &Sessions,
    name: &str,
    arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    match name {
        "session_list" => list(sessions, arguments).await,
        "session_info" => info(sessions, arguments).await,
        "session_log" => log(sessions, arguments).await,
        "session_fork" => fork(sessions, arguments).await,
        "session_reset" => reset(sessions, arguments).await,
        "session_rename" => rename(sessions, arguments).await,
        _ => delete(sessions, arguments).await,
    }
}

async fn list(sessions: &Sessions, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let prefix = arguments.text("prefix")?.unwrap_or_default();
    let after = arguments.text("cursor")?;
    let limit = arguments.number_up_to("limit", LIST_MAX)?;
    arguments.finish()?;
    let limit = usize::try_from(limit.unwrap_or(LIST_DEFAULT)).unwrap_or(usize::MAX);
    let page = sessions.list(&arguments.caller, &prefix, after.as_deref(), limit);
    let body = SessionListBody::from(page.await?);
    let mut lines: Vec<_> = body
        .sessions
        .iter()
        .map(|session| format!("{}: {}", session.name, session.runs()))
        .collect();
    if lines.is_empty() {
        lines.push("no sessions".to_owned());
    }
    if let Some(next) = &body.next_cursor {
        lines.push(format!("[more: cursor {next}]"));
    }
    Ok(reply::of_body(lines.join("\n"), &body))
}

async fn info(sessions: &Sessions, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    arguments.finish()?;
    let info = sessions.info(&arguments.caller, &session).await?;
    session_reply("has", SessionBody::from(info))
}

async fn log(sessions: &Sessions, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let cursor: Option<Point> = arguments.parsed("cursor")?;
    let from = arguments.parsed("from")?.or(cursor).unwrap_or(Point::Head);
    let limit = arguments.number_up_to("limit", LOG_MAX)?;
    arguments.finish()?;
    let limit = usize::try_from(limit.unwrap_or(LOG_DEFAULT)).unwrap_or(usize::MAX);
    let page = sessions.log(&arguments.caller, &session, from, limit);
    let page = page.await?;
    let commits = page.commits.iter();
    let bytes = commits
        .map(|commit| commit.code.len() + commit.reply.len())
        .sum();
    let render = move || CommitListBody::try_from(page).map(log_reply);
    Ok(offload::run(&arguments.caller.owner, bytes, render).await?)
}

fn log_reply(mut body: CommitListBody) -> CallToolResult {
    let mut lines: Vec<_> = body.commits.iter().map(commit_text).collect();
    for commit in &mut body.commits {
        // Large or deeply nested values are only available through the HTTP API.
        commit.result.take_if(|result| !reply::fits(result));
        commit.input.take_if(|input| !reply::fits(input));
    }
    if lines.is_empty() {
        lines.push("The session has no runs yet.".to_owned());
    }
    if let Some(next) = &body.next_cursor {
        lines.push(format!("[more: from {next}]"));
    }
    reply::of_body(lines.join("\n"), &body)
}

fn commit_text(commit: &CommitBody) -> String {
    let outcome = match (&commit.result_text, &commit.error) {
        (Some(text), _) => result_text::compact(commit.result.as_deref(), text),
        (None, Some(error)) => format!("{}: {}", error.name, error.message).into(),
        (None, None) => "".into(),
    };
    let code = one_line(&commit.code, PART_BYTES_MAX);
    let mut text = format!(
        "{} {}\n  {code}\n",
        commit.number,
        abbreviated(&commit.heap)
    );
    if !commit.output.is_empty() {
        text.push_str(&format!(
            "  printed: {}\n",
            one_line(&commit.output, PART_BYTES_MAX)
        ));
    }
    text + "  → " + &one_line(&outcome, PART_BYTES_MAX)
}

/// Abbreviates a heap id. The result contains a letter, because digits alone would be taken for a run number.
fn abbreviated(heap: &str) -> &str {
    let letter = heap.find(|it: char| !it.is_ascii_digit());
    let digits = letter.map_or(heap.len(), |at| HEAP_DIGITS.max(at + 1));
    heap.get(..digits).unwrap_or(heap)
}

async fn fork(sessions: &Sessions, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let commit = arguments.signed_number("commit")?;
    let name = arguments.required_text("name")?;
    let wanted = CreateSessionBody {
        commit,
        heap: arguments.text("heap")?,
        allow_net: arguments.texts("allow_net")?,
        allow_tools: arguments.texts("allow_tools")?,
        persist_tmp: arguments.collection("persist_tmp")?,
        labels: arguments.collection("labels")?,
        idle_secs: arguments.number("idle_secs")?,
        ..CreateSessionBody::default()
    };
    arguments.finish()?;
    let point = wanted.point()?.unwrap_or(Point::Head);
    let from = Some((&session[..], point));
    let options = Some(wanted.options());
    let _permit = sessions.admit_write(&arguments.caller).await?;
    let made = sessions.create(&arguments.caller, name, from, options);
    session_reply("was created with", SessionBody::from(made.await?))
}

async fn reset(sessions: &Sessions, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let heap = arguments.text("heap")?;
    let commit = arguments.signed_number("commit")?;
    arguments.finish()?;
    let wanted = ResetSessionBody {
        heap,
        commit,
        if_heap: None,
    };
    let (point, _) = wanted.points()?;
    let point = point.ok_or(ArgumentError::Missing { name: "commit" })?;
    let info = sessions.reset(&arguments.caller, &session, point, None);
    session_reply("was reset and now has", SessionBody::from(info.await?))
}

async fn rename(
    sessions: &Sessions,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    let name = arguments.required_text("name")?;
    arguments.finish()?;
    let info = sessions.rename(&arguments.caller, &session, name, false);
    session_reply("was renamed; it has", SessionBody::from(info.await?))
}

async fn delete(
    sessions: &Sessions,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let session = arguments.required_text("session")?;
    arguments.finish()?;
    let info = sessions.info(&arguments.caller, &session).await?;
    let left = sessions.delete(&arguments.caller, &session).await?;
    let mut body = SessionBody::from(info);
    body.left = left.map(|heap| heap.to_string());
    session_reply("was deleted; it had", body)
}

fn session_reply(verb: &str, body: SessionBody) -> Result<CallToolResult, ToolError> {
    let mut text = format!("Session {} {verb} {}", body.name, body.runs());
    if let Some(heap) = &body.heap {
        text.push_str(&format!(", heap {heap}"));
    }
    let advice = body.left.as_ref().map(|left| {
        match client_view::any_offered(&["session_fork", "session_reset"]) {
            Some(tools) => {
                format!("Its previous heap was {left}; pass it to {tools} to restore that state.")
            }
            None => format!("Its previous heap was {left}."),
        }
    });
    if let Some(advice) = &advice {
        text.extend(["\n", advice]);
    }
    for warning in &body.warnings {
        text.extend(["\nWarning: ", warning]);
    }
    Ok(reply::with_notes(text, &body, advice))
}

/// Expands heap ids that are abbreviated to their first hex digits.
pub(super) async fn expand_heap_ids(
    sessions: &Sessions,
    caller: &Caller,
    arguments: &mut JsonObject,
) -> Result<(), ToolError> {
    if let Some(Value::String(heap)) = arguments.get_mut("heap") {
        sessions.complete(caller, heap).await?;
    }
    if let Some(Value::String(point)) = arguments.get_mut("from") {
        sessions.complete_point(caller, point).await?;
    }
    Ok(())
}

/// Applies the client's default session to the arguments of a run, unless they name a session or a heap.
pub(super) fn with_default_run_session(
    arguments: Option<JsonObject>,
    session: Option<&str>,
) -> Option<JsonObject> {
    match &arguments {
        Some(arguments) if arguments.contains_key("heap") => {}
        _ => return with_default_session(arguments, session),
    }
    arguments
}

/// Applies the client's default session to the arguments, unless they name a session.
pub(super) fn with_default_session(
    arguments: Option<JsonObject>,
    session: Option<&str>,
) -> Option<JsonObject> {
    let Some(session) = session else {
        return arguments;
    };
    let mut arguments = arguments.unwrap_or_default();
    arguments.entry("session").or_insert_with(|| session.into());
    Some(arguments)
}
