//! Implements the extension `io.modelcontextprotocol/tasks` (SEP-2663) with cluster tasks. A task id is valid on every
//! node and outlives the node that issued it.
//!
//! If a client declares the extension, each `run_js` call becomes a task before it runs. A task that finishes within
//! [`INLINE_RESULT_WAIT`] gets a normal tool result. Otherwise the client receives the task and polls for the result.

use std::collections::BTreeMap;
use std::time::Duration;

use common::caller::Caller;
use common::config::McpReplies;
use common::error_code::ErrorCode;
use rmcp::ErrorData;
use rmcp::model::{
    CallToolResponse, CreateTaskResult, DetailedTask, GetTaskResult, InputRequest, InputResponses,
    JsonObject, Task as McpTask, TaskPayload, TaskStatus as McpStatus,
};
use serde_json::Value;
use service::Services;
use tasks::{Error, NewTask, Signal, Task, TaskId, TaskStatus, Tasks};
use wire::rfc3339;

use super::error::{ToolError, error_data};
use super::revocation::unless_revoked;
use super::tools::task_reply;
use super::{approvals, questions, replies};

/// How long a call waits by default for its task to finish before it returns the task instead.
pub(super) const INLINE_RESULT_WAIT: Duration = Duration::from_secs(2);
/// Minimum polling interval suggested to clients, in milliseconds.
const POLL_MS: u64 = 500;

/// Creates a task and waits up to `wait` for it to finish.
pub(super) async fn begin(
    services: &Services,
    caller: &Caller,
    new: NewTask,
    wait: Duration,
) -> Result<CallToolResponse, ToolError> {
    let tasks = &services.tasks;
    let created = tasks.create(caller, new).await?;
    let later = unless_revoked(Box::pin(tasks.get(caller, &created.task.id, wait))).await;
    let task = match later {
        Ok(task) => task?,
        Err(_) => created.task,
    };
    if !task.status.is_final() {
        let needs_input = !input_requests(services, caller, &task).is_empty();
        return Ok(CallToolResponse::Task(CreateTaskResult::new(
            task_metadata(tasks, &task, needs_input),
        )));
    }
    Ok(task_reply::of_run(&task).into())
}

/// Returns a task's status and outcome.
pub(super) async fn get(
    services: &Services,
    caller: &Caller,
    id: &str,
    form: McpReplies,
) -> Result<GetTaskResult, ErrorData> {
    let task = services
        .tasks
        .get(caller, &task_id(id)?, Duration::ZERO)
        .await;
    let task = task.map_err(|error| error_data(&error))?;
    Ok(GetTaskResult::new(detailed(services, caller, &task, form)))
}

/// Converts a task and its outcome to the form used in polls and notifications.
pub(super) fn detailed(
    services: &Services,
    caller: &Caller,
    task: &Task,
    form: McpReplies,
) -> DetailedTask {
    let requests = input_requests(services, caller, task);
    DetailedTask::new(
        task_metadata(&services.tasks, task, !requests.is_empty()),
        payload(task, requests, form),
    )
}

/// The forms for a task's questions, and for the approvals that the caller may decide in its client.
fn input_requests(
    services: &Services,
    caller: &Caller,
    task: &Task,
) -> BTreeMap<String, InputRequest> {
    let questions = task.progress.questions();
    let mut requests = approvals::forms(services, caller, task);
    requests.extend(questions.map(|(id, ask)| (id.to_string(), questions::request(ask))));
    requests
}

/// Delivers a client's answers to a task. Answers to questions that are not open are ignored, as SEP-2663 specifies.
pub(super) async fn update(
    services: &Services,
    caller: &Caller,
    id: &str,
    responses: &InputResponses,
) -> Result<(), ErrorData> {
    let tasks = &services.tasks;
    let task = tasks.get(caller, &task_id(id)?, Duration::ZERO).await;
    let task = task.map_err(|error| error_data(&error))?;
    let decided = approvals::decide(services, caller, &task, responses).await;
    decided.map_err(|error| error_data(&error))?;
    for (question, ask) in task.progress.questions().collect::<Vec<_>>() {
        let response = responses.get(&question.to_string());
        let Some(value) = response.and_then(|it| questions::answer(ask, it)) else {
            continue;
        };
        let signal = Signal {
            name: ask.name.clone(),
            question: Some(question),
            value,
            key: None,
        };
        let sent = Box::pin(tasks.signal(caller, &task.id, signal)).await;
        sent.map_err(|error| error_data(&error))?;
    }
    Ok(())
}

/// Cancels a task. A finished task is left unchanged.
pub(super) async fn cancel(tasks: &Tasks, caller: &Caller, id: &str) -> Result<(), ErrorData> {
    match tasks.cancel(caller, &task_id(id)?, false).await {
        Ok(_) | Err(Error::WrongState(_)) => Ok(()),
        Err(error) => Err(error_data(&error)),
    }
}

fn task_id(text: &str) -> Result<TaskId, ErrorData> {
    text.parse().map_err(|error| {
        let message = format!("{text:?} is not a valid task id: {error}");
        ErrorData::invalid_params(message, None)
    })
}

fn task_metadata(tasks: &Tasks, task: &Task, needs_input: bool) -> McpTask {
    let status = match task.status {
        _ if needs_input => McpStatus::InputRequired,
        TaskStatus::Scheduled | TaskStatus::Queued | TaskStatus::Running => McpStatus::Working,
        TaskStatus::Cancelled => McpStatus::Cancelled,
        TaskStatus::Succeeded => McpStatus::Completed,
        TaskStatus::Failed if has_run(task) => McpStatus::Completed,
        TaskStatus::Failed | TaskStatus::Dead => McpStatus::Failed,
    };
    let (created, changed) = (rfc3339(task.created_ms), rfc3339(task.changed_ms));
    // The TTL counts from the task's creation, and a durable program may wait longer than the retention period.
    let age_ms = task
        .progress
        .until_ms
        .unwrap_or(task.changed_ms)
        .saturating_sub(task.created_ms);
    let head = McpTask::new(task.id.as_str(), status, created, changed)
        .with_ttl_ms(
            tasks
                .retention_ms()
                .saturating_add(age_ms * task.progress.steps.min(1)),
        )
        .with_poll_interval_ms(POLL_MS);
    match (status, task.progress.approvals.first()) {
        (McpStatus::Failed, _) => head.with_status_message(failure(task).1),
        (_, Some(approval)) => head.with_status_message(format!(
            "waiting for approval {} to call {}",
            approval.id, approval.tool
        )),
        _ => head,
    }
}

/// Whether the script ran. A script error is a tool result in MCP, while a failure to run at all is a failed task.
fn has_run(task: &Task) -> bool {
    task.report
        .as_ref()
        .is_some_and(|report| !report.is_not_run())
}

fn payload(
    task: &Task,
    input_requests: BTreeMap<String, InputRequest>,
    form: McpReplies,
) -> TaskPayload {
    match task.status {
        _ if !input_requests.is_empty() => TaskPayload::InputRequired { input_requests },
        TaskStatus::Scheduled | TaskStatus::Queued | TaskStatus::Running => TaskPayload::Working,
        TaskStatus::Cancelled => TaskPayload::Cancelled,
        TaskStatus::Succeeded => completed(task, form),
        TaskStatus::Failed if has_run(task) => completed(task, form),
        TaskStatus::Failed | TaskStatus::Dead => {
            let (code, message) = failure(task);
            let mut object = JsonObject::new();
            object.insert("code".to_owned(), code.json_rpc_code().into());
            object.insert("message".to_owned(), message.into());
            object.insert("data".to_owned(), serde_json::json!({ "code": code }));
            TaskPayload::Failed { error: object }
        }
    }
}

/// Returns the error code and message of a task that produced no result.
fn failure(task: &Task) -> (ErrorCode, String) {
    let report = task.report.as_ref();
    let error = report.and_then(|report| report.error.as_ref());
    let code = match (error, task.status) {
        (Some(error), TaskStatus::Failed) => error.code,
        _ => ErrorCode::Internal,
    };
    let message = error.map_or("the task could not run", |error| &error.message);
    (code, message.to_owned())
}

fn completed(task: &Task, form: McpReplies) -> TaskPayload {
    let mut result = task_reply::of_run(task);
    replies::add_link_note(&mut result);
    let result = serde_json::to_value(replies::in_form(result, form));
    match result.expect("a reply is serializable") {
        Value::Object(result) => TaskPayload::Completed { result },
        _ => unreachable!("a tool's result is an object"),
    }
}
