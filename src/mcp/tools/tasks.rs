//! The task tools, for delayed and recurring runs and for clients without the MCP tasks extension.

use std::collections::BTreeMap;
use std::time::Duration;

use agents::code_tool::Features;
use common::config::RunConfig;
use rmcp::model::CallToolResult;
use serde_json::{Value, json};
use tasks::{Signal, TaskFilter, TaskStatus, Tasks};
use wire::{NewTaskBody, TaskBody, TaskListBody};

use super::arguments::{Arguments, wrong_type};
use super::definitions::{
    Definition, WAIT_MS_MAX, brief_run_properties, cursor_schema, input, integer_schema, tool,
    wait_ms_schema,
};
use super::{ToolError, reply, run, task_reply};

const LIST_DEFAULT: u64 = 20;
const LIST_MAX: u64 = 100;

/// Returns the task tools in a fixed order.
pub(super) fn definitions(config: &RunConfig, features: Features<'_>) -> Vec<Definition> {
    let durability = match features.is_persistent {
        true => "Tasks survive server restarts",
        false => "Tasks last only as long as this server runs",
    };
    let other_arguments = if features.offers("run_js") {
        " Other arguments are as for run_js."
    } else {
        ""
    };
    let question_source = if features.offers("task_get") {
        " from task_get"
    } else {
        ""
    };
    let id = || json!({ "type": "string" });
    vec![
        tool::<TaskBody>(
            "task_create",
            "Create a task",
            format!(
                "Runs code as a background task: now, later (`delay_ms`, `run_at`) or on a schedule (`cron`). \
                 {durability}.{other_arguments} The \
                 code can wait for days: `await sleep(\"3d\")`, `await signal(name, {{question, schema, timeout}})`."
            ),
            input(properties(config, features.has_sessions), &["code"]),
        ),
        tool::<TaskBody>(
            "task_get",
            "Get a task",
            "Returns a task's status, questions, result and output.",
            input(
                json!({ "task_id": id(), "wait_ms": wait_ms_schema() }),
                &["task_id"],
            ),
        ),
        tool::<TaskListBody>(
            "task_list",
            "List tasks",
            "Lists tasks, newest first.",
            input(
                json!({
                    "status": { "type": "string", "enum": TaskStatus::ALL.map(TaskStatus::as_str) },
                    "labels": labels_property(),
                    "limit": integer_schema(LIST_DEFAULT, LIST_MAX),
                    "cursor": cursor_schema(),
                }),
                &[],
            ),
        ),
        tool::<TaskBody>(
            "task_cancel",
            "Cancel a task",
            "Cancels a task or schedule permanently.",
            input(json!({ "task_id": id() }), &["task_id"]),
        ),
        tool::<TaskBody>(
            "task_signal",
            "Send a signal to a task",
            format!(
                "Resolves the task's `await signal(name)` with `value`. `question` is a question id{question_source}."
            ),
            input(
                json!({ "task_id": id(), "name": id(), "value": {}, "question": id() }),
                &["task_id", "name"],
            ),
        ),
    ]
}

fn labels_property() -> Value {
    json!({ "type": "object", "additionalProperties": { "type": "string" } })
}

fn properties(config: &RunConfig, has_sessions: bool) -> Value {
    let mut properties = brief_run_properties(config, has_sessions);
    let own = json!({
        "name": { "type": "string" },
        "delay_ms": { "type": "integer" },
        "deadline": { "type": "string", "description": "Total time limit, such as 30d" },
        "run_at": { "type": "string", "description": "RFC 3339" },
        "cron": {
            "type": "string",
            "description": "Five fields, or six with seconds first",
        },
        "time_zone": { "type": "string", "description": "IANA name; default UTC" },
        "retries": { "type": "integer", "maximum": 100 },
        "labels": labels_property(),
    });
    if let (Some(all), Value::Object(own)) = (properties.as_object_mut(), own) {
        all.extend(own);
    }
    properties
}

/// Whether `name` is a task tool.
pub(super) fn is_task_tool(name: &str) -> bool {
    name.starts_with("task_")
}

/// Calls one of the tools in [`definitions`].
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
    // Take the task-specific arguments first. The rest are parsed as for run_js.
    let own = NewTaskBody {
        name: arguments.text("name")?,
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
    task.request = run::request_with_files(&mut arguments).await?;
    let created = tasks.create(&arguments.caller, task).await?;
    Ok(task_reply::of_task(created.task))
}

async fn get(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let id = arguments.required("task_id")?;
    let wait_ms = arguments.number_up_to("wait_ms", WAIT_MS_MAX)?;
    arguments.finish()?;
    let wait = Duration::from_millis(wait_ms.unwrap_or(0));
    let task = tasks.get_or_question(&arguments.caller, &id, wait).await?;
    Ok(task_reply::of_task(task))
}

async fn list(tasks: &Tasks, mut arguments: Arguments) -> Result<CallToolResult, ToolError> {
    let status = match arguments.text("status")? {
        None => None,
        Some(text) => {
            let known = TaskStatus::ALL.into_iter().find(|it| it.as_str() == text);
            let status =
                known.ok_or_else(|| wrong_type("status", "a task status", &text.into()))?;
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
            let title = task.name.as_ref().unwrap_or(&task.summary);
            format!("{}: {status}{session}: {title}", task.task_id)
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
        value: Some(arguments.tree("value", Signal::BYTES_MAX).await?),
        key: None,
    };
    arguments.finish()?;
    let before = tasks.get(&arguments.caller, &id, Duration::ZERO).await?;
    let is_awaited = before.progress.asks.iter().any(|it| it.name == signal.name);
    let warning = format!(
        "the task was not waiting for a signal named {:?}; the signal is stored until the code waits for that name",
        signal.name
    );
    let mut task = tasks.signal(&arguments.caller, &id, signal).await?;
    task.progress
        .warnings
        .extend((!is_awaited).then_some(warning));
    Ok(task_reply::of_task(task))
}

fn labels(arguments: &mut Arguments) -> Result<BTreeMap<String, String>, ToolError> {
    let labels = arguments.typed("labels", "an object with string values")?;
    Ok(labels.unwrap_or_default())
}
