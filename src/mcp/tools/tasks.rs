//! Tasks as plain tools, for clients that don't know the extension, and for later and repeated runs.

use std::collections::BTreeMap;
use std::time::Duration;

use rmcp::model::{CallToolResult, Tool};
use serde_json::{Value, json};

use super::{
    ToolError,
    arguments::{Arguments, kind},
    definitions::{
        Definition, WAIT_MS_MAX, adds, input, next_page, only_reads, same_properties, takes_away,
        tool, wait_for_the_end, whole,
    },
    reply, run, task_reply,
};
use crate::{
    config::RunConfig,
    service::tasks::{Signal, TaskFilter, TaskStatus, Tasks},
    wire::{NewTaskBody, TaskBody, TaskListBody},
};

const LIST_DEFAULT: u64 = 20;
const LIST_MAX: u64 = 100;

/// What a task promises where the node keeps things.
const DURABLE: &str = "also when the server that took it has ended";
/// And where it does not.
const IN_MEMORY: &str = "for as long as this server runs";

/// Takes back what a tool promises on a node that keeps nothing.
pub(super) fn in_memory(tool: &mut Tool) {
    if let Some(description) = &mut tool.description {
        *description = description.replace(DURABLE, IN_MEMORY).into();
    }
}

/// The tools, in an order that never changes.
pub(super) fn definitions(config: &RunConfig, has_sessions: bool) -> Vec<Definition> {
    let id = || json!({ "type": "string" });
    vec![
        tool::<TaskBody>(
            "task_create",
            "Make a task",
            format!(
                "Has code run in the background: at once, later (`delay_ms`, `run_at`) or again and again (`cron`), \
                 {DURABLE}. Returns a task_id for task_get. Code, limits and the other arguments are those of run_js. \
                 The code may wait for days: `await sleep(\"3d\")`, `await signal(name, {{question, schema, timeout}})`."
            ),
            input(properties(config, has_sessions), &["code"]),
            adds(),
        ),
        tool::<TaskBody>(
            "task_get",
            "Look at a task",
            "Where a task stands; when it has ended, its result, error and console output.",
            input(
                json!({ "task_id": id(), "wait_ms": wait_for_the_end() }),
                &["task_id"],
            ),
            only_reads(),
        ),
        tool::<TaskListBody>(
            "task_list",
            "List tasks",
            "Tasks, newest first, with the first line of their code.",
            input(
                json!({
                    "status": { "type": "string", "enum": TaskStatus::ALL.map(TaskStatus::as_str) },
                    "labels": labels_property(),
                    "limit": whole(LIST_DEFAULT, LIST_MAX),
                    "cursor": next_page("next_cursor"),
                }),
                &[],
            ),
            only_reads(),
        ),
        tool::<TaskBody>(
            "task_cancel",
            "Cancel a task",
            "Stops a task for good; one with `cron` makes no more.",
            input(json!({ "task_id": id() }), &["task_id"]),
            takes_away(),
        ),
        tool::<TaskBody>(
            "task_signal",
            "Send a signal to a task",
            "The task's `await signal(name)` resolves with `value`. `question` is the id that task_get tells.",
            input(
                json!({ "task_id": id(), "name": id(), "value": {}, "question": id() }),
                &["task_id", "name"],
            ),
            adds(),
        ),
    ]
}

fn labels_property() -> Value {
    json!({ "type": "object", "additionalProperties": { "type": "string" } })
}

fn properties(config: &RunConfig, has_sessions: bool) -> Value {
    let mut properties = same_properties(config, has_sessions);
    let own = json!({
        "delay_ms": { "type": "integer" },
        "deadline": { "type": "string", "description": "For all of it, such as 30d" },
        "run_at": { "type": "string", "description": "Such as 2026-01-02T03:04:05Z" },
        "cron": {
            "type": "string",
            "description": "Minute, hour, day of month, month, day of week; with six fields, seconds first",
        },
        "time_zone": { "type": "string", "description": "Of `cron`, such as Europe/Berlin; default UTC" },
        "retries": { "type": "integer", "maximum": 100, "description": "After errors of the code; default 0" },
        "labels": labels_property(),
    });
    if let (Some(all), Value::Object(own)) = (properties.as_object_mut(), own) {
        all.extend(own);
    }
    properties
}

/// Whether one of these tools is meant.
pub(super) fn is_one(name: &str) -> bool {
    name.starts_with("task_")
}

/// Calls one of those that [`definitions`] lists.
pub(super) async fn call(
    tasks: &Tasks,
    name: &str,
    arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    match name {
        "task_create" => create(tasks, arguments).await,
        "task_get" => get(tasks, arguments).await,
        "task_list" => list(tasks, arguments).await,
        "task_signal" => Box::pin(signal(tasks, arguments)).await,
        _ => cancel(tasks, arguments).await,
    }
}

async fn create(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    // What only tasks have; the rest is a run's.
    let own = NewTaskBody {
        run_at: arguments.text("run_at")?,
        delay_ms: arguments.number("delay_ms")?,
        cron: arguments.text("cron")?,
        deadline: arguments.text("deadline")?,
        time_zone: arguments.text("time_zone")?,
        retries: arguments
            .number("retries")?
            .map(|retries| u32::try_from(retries).unwrap_or(u32::MAX)),
        labels: labels(&mut arguments)?,
        ..NewTaskBody::default()
    };
    let mut task = own.into_task(&arguments.caller)?;
    task.request = run::request(&mut arguments)?;
    let created = tasks.create(&arguments.caller, task).await?;
    Ok(task_reply::of_task(created.task))
}

async fn get(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let id = arguments.required("task_id")?;
    let wait_ms = arguments.number_up_to("wait_ms", WAIT_MS_MAX)?;
    arguments.finish()?;
    let wait = Duration::from_millis(wait_ms.unwrap_or(0));
    let task = tasks.get(&arguments.caller, &id, wait).await?;
    Ok(task_reply::of_task(task))
}

async fn list(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let status = match arguments.text("status")? {
        None => None,
        Some(text) => {
            let known = TaskStatus::ALL.into_iter().find(|it| it.as_str() == text);
            let status = known.ok_or_else(|| kind("status", "a status", &text.into()))?;
            Some(status)
        }
    };
    let filter = TaskFilter {
        status,
        labels: labels(&mut arguments)?,
        ..TaskFilter::default()
    };
    let after = arguments.parsed("cursor")?;
    let limit = arguments.number_up_to("limit", LIST_MAX)?;
    arguments.finish()?;
    let limit = usize::try_from(limit.unwrap_or(LIST_DEFAULT)).unwrap_or(usize::MAX);
    let page = tasks.list(&arguments.caller, &filter, after, limit).await?;
    let body = TaskListBody::from(page);
    let mut lines: Vec<_> = body
        .tasks
        .iter()
        .map(|task| {
            let session = task.session.as_deref();
            let session = session.map_or(String::new(), |name| format!(" in session {name:?}"));
            let status = task.status.as_str();
            format!("{}: {status}{session}: {}", task.task_id, task.summary)
        })
        .collect();
    if lines.is_empty() {
        lines.push("no tasks".to_owned());
    }
    if let Some(next) = &body.next_cursor {
        lines.push(format!("[more: cursor {next}]"));
    }
    Ok(reply::of_body(lines.join("\n"), &body))
}

async fn cancel(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let id = arguments.required("task_id")?;
    arguments.finish()?;
    let task = tasks.cancel(&arguments.caller, &id, false).await?;
    Ok(task_reply::of_task(task))
}

async fn signal(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let id = arguments.required("task_id")?;
    let signal = Signal {
        name: arguments.required_text("name")?,
        question: arguments.parsed("question")?,
        value: Some(arguments.any("value").unwrap_or_default()),
        key: None,
    };
    arguments.finish()?;
    Ok(task_reply::of_task(
        tasks.signal(&arguments.caller, &id, signal).await?,
    ))
}

fn labels(arguments: &mut Arguments) -> Result<BTreeMap<String, String>, ToolError> {
    let Some(value) = arguments.any("labels") else {
        return Ok(BTreeMap::new());
    };
    let labels = serde_json::from_value(value.clone());
    Ok(labels.map_err(|_| kind("labels", "an object with strings", &value))?)
}
