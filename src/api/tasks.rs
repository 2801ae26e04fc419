//! Routes that create, inspect, cancel, delete and transfer tasks.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use common::audit::AuditNote;
use common::caller::{Caller, Role};
use common::error_code::ErrorCode;
use serde::Deserialize;
use service::Services;
use tasks::{CreatedTask, MalformedTaskId, TaskFilter, TaskId, TaskStatus};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{HandOverBody, NewTaskBody, OutputBody, TaskBody, TaskListBody};

use super::executions::{PageQuery, WaitQuery};
use super::id_path::IdPath;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::prefer::Prefer;
use super::reply::Json;
use super::{Problem, exec};

problems! {
    CreateProblems: InvalidRequest InvalidJson LimitTooLarge BodyTooLarge CodeTooLarge IdempotencyConflict TemplateNotFound
        PythonOff PythonUnavailable
        TooManyTasks QuotaExceeded OlderMember HeapNotFound SessionsOff NotDurable NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
    ReadProblems: InvalidRequest TaskNotFound NotDurable NotMember NoLeader Lagging;
    WriteProblems: InvalidRequest InvalidJson BodyTooLarge TaskNotFound TaskState OlderMember NotMember NoLeader Lagging Overloaded DiskFull
        OutcomeUnknown;
    LogProblems: InvalidRequest TaskNotFound ExecutionNotFound ExecutionLost NodeUnreachable NotMember NoLeader
        Lagging;
}

/// The routes under `/api/tasks`, including those for durable programs.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(create, list))
        .routes(routes!(get, delete))
        .routes(routes!(log))
        .routes(routes!(cancel))
        .routes(routes!(chown))
        .merge(super::programs::routes())
        .merge(super::task_controls::routes())
        .merge(super::approvals::routes())
}

const LIST_LIMIT: usize = 100;
const SEARCH_CHARS_MAX: usize = 256;

/// Query parameters for listing tasks.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Return only tasks with this status.
    status: Option<TaskStatus>,
    /// Return only tasks in this session.
    session: Option<String>,
    /// Return only tasks with these labels, given as comma-separated `name=value` pairs or as a JSON object.
    labels: Option<String>,
    /// Return only tasks created by the `cron` task with this id.
    parent: Option<String>,
    /// Return only tasks that have an open question for a person.
    #[serde(default)]
    has_question: bool,
    /// Return only tasks that wait for a timer, a signal or an approval (`true`), or only the others (`false`).
    waiting: Option<bool>,
    /// Return only tasks in whose name, code, session or labels each of these words occurs, ignoring case. A word also
    /// matches the start of an id. Of code that is long or has files, only the first line is searched.
    #[param(max_length = 256)]
    search: Option<String>,
    /// Omit the tasks that schedules created, and return each schedule with its `runs`.
    #[serde(default)]
    group_schedules: bool,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of tasks to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Parses a task id from a request. A malformed id is reported as not found.
pub(super) fn task_id(text: &str) -> Result<TaskId, Problem> {
    text.parse().map_err(|error: MalformedTaskId| {
        let detail = format!("{text:?} is not a valid task id: {error}");
        Problem::new(ErrorCode::TaskNotFound, detail)
    })
}

pub(super) fn labels(text: &str) -> Result<BTreeMap<String, String>, Problem> {
    if let Ok(labels) = serde_json::from_str(text) {
        return Ok(labels);
    }
    let label = |part: &str| {
        let (name, value) = part.split_once('=')?;
        (!name.is_empty()).then(|| (name.to_owned(), value.to_owned()))
    };
    let labels: Option<_> = text.split(',').map(label).collect();
    labels.ok_or_else(|| {
        Problem::invalid(
            "labels",
            "labels must have the form `name=value,name=value`, or be a JSON object of strings",
        )
    })
}

/// Create a task.
///
/// A task is code that runs even if nodes fail. It is stored on a majority of the nodes before the response is sent. A
/// node with free capacity runs it, immediately or at its scheduled time. If that node dies, another one takes over.
/// The result is recorded exactly once. Before a long wait or a call that may have side effects, the task saves a step
/// (a checkpoint), and it later resumes from its last step.
#[utoipa::path(
    post,
    path = "/api/tasks",
    operation_id = "createTask",
    tag = "tasks",
    params(("Idempotency-Key" = Option<String>, Header, description =
        "Makes retries safe: repeating a request with the same key returns the same task")),
    request_body = NewTaskBody,
    responses(
        (status = 201, description = "The new task", body = TaskBody,
            headers(("Location" = String, description = "The URL of the task"))),
        (status = 200, description = "The task that an earlier request with the same key created", body = TaskBody),
        CreateProblems,
    )
)]
pub async fn create(
    State(state): State<Services>,
    caller: Caller,
    note: Option<Extension<AuditNote>>,
    turn: Option<Extension<super::ParsingTurn>>,
    headers: HeaderMap,
    JsonBody(mut wanted): JsonBody<NewTaskBody>,
) -> Result<Response, Problem> {
    if let Some(Extension(turn)) = turn {
        turn.end();
    }
    exec::merge_idempotency_key(&headers, &mut wanted.idempotency_key)?;
    state.complete(&caller, &mut [&mut wanted.heap]).await?;
    if let Some(note) = note {
        AuditNote::record_allowlists(wanted.allow_net.as_deref(), wanted.allow_tools.as_deref());
        note.record_run(
            &wanted.code,
            wanted.session.as_deref(),
            wanted.heap.as_deref(),
        );
    }
    let created = state
        .tasks
        .create(&caller, wanted.into_task(&caller)?)
        .await?;
    Ok(created_response(created))
}

/// Builds the response to a create request: 201 for a new task, or 200 for an idempotent replay.
pub(super) fn created_response(created: CreatedTask) -> Response {
    AuditNote::update_current(|entry| {
        entry
            .target
            .task
            .get_or_insert_with(|| created.task.id.to_string());
    });
    let location = format!("/api/tasks/{}", created.task.id);
    let location = HeaderValue::try_from(location).expect("a task id is ASCII");
    let status = match created.replayed {
        true => StatusCode::OK,
        false => StatusCode::CREATED,
    };
    let body = Json(TaskBody::from(created.task));
    (status, [(header::LOCATION, location)], body).into_response()
}

/// List tasks.
///
/// Returns tasks newest first, without their reports. Each request scans at most 10,000 tasks, so a filtered page may
/// hold fewer tasks than `limit`. Use `next_cursor` to continue.
#[utoipa::path(
    get,
    path = "/api/tasks",
    operation_id = "listTasks",
    tag = "tasks",
    params(ListQuery),
    responses((status = 200, description = "A page of tasks", body = TaskListBody), ReadProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<TaskListBody>, Problem> {
    let mut query: ListQuery = input::query(&uri)?;
    if let Some(parent) = query.parent.take() {
        query.parent = Some(super::id_path::full_task_id(&state, &caller, &parent).await?);
    }
    if query
        .search
        .as_ref()
        .is_some_and(|text| text.chars().count() > SEARCH_CHARS_MAX)
    {
        let detail = format!("search can have at most {SEARCH_CHARS_MAX} characters");
        return Err(Problem::invalid("search", detail));
    }
    let filter = TaskFilter {
        status: query.status,
        session: query.session,
        labels: query
            .labels
            .as_deref()
            .map_or(Ok(BTreeMap::new()), labels)?,
        parent: query.parent.as_deref().map(task_id).transpose()?,
        has_question: query.has_question,
        is_waiting: query.waiting,
        search: query.search,
        groups_schedules: query.group_schedules,
    };
    let after = query.cursor.as_deref().map(str::parse).transpose();
    let after = after.map_err(|error: tasks::MalformedTaskCursor| {
        Problem::invalid("cursor", error.to_string())
    })?;
    let limit = query.limit.unwrap_or(LIST_LIMIT);
    let page = state.tasks.list(&caller, &filter, after, limit).await?;
    Ok(Json(page.into()))
}

/// Get a task.
///
/// With `wait`, the response is delayed until the task finishes or the time runs out.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}",
    operation_id = "getTask",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
        ("Prefer" = Option<String>, Header, description = "`model-reply`"),
        WaitQuery,
    ),
    responses((status = 200, description = "The task", body = TaskBody), ReadProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Json<TaskBody>, Problem> {
    let id = task_id(&id)?;
    let query: WaitQuery = input::query(&uri)?;
    let task = state.tasks.get(&caller, &id, query.wait()?).await?;
    Ok(Json(Prefer::of(&headers).task_body(task)))
}

/// Read a task's console output.
///
/// Returns the output of all the task's steps and of the running attempt. If no attempt is running, the last attempt's
/// output is available while the node that ran it retains it. The task's report also contains the full output of a
/// finished attempt.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}/log",
    operation_id = "taskLog",
    tag = "tasks",
    params(("id" = String, Path, description = "The task id"), PageQuery),
    responses((status = 200, description = "A page of output", body = OutputBody), LogProblems)
)]
pub async fn log(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<OutputBody>, Problem> {
    let id = task_id(&id)?;
    let part = input::query::<PageQuery>(&uri)?.part()?;
    let log = state.tasks.log(&caller, &id, part).await?;
    let log = log.ok_or_else(|| {
        Problem::new(
            ErrorCode::ExecutionNotFound,
            "no node has started the task yet",
        )
        .hint("GET /api/tasks/{id} shows its status")
    })?;
    Ok(Json(OutputBody {
        provisional_bytes: Some(log.provisional_bytes),
        ..OutputBody::new(&log.execution, log.page, log.status)
    }))
}

/// Query parameters for cancelling a task.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct CancelQuery {
    /// End the task immediately, without letting it run cleanup code.
    #[serde(default)]
    force: bool,
}

/// Cancel a task.
///
/// The task stops, and any work in progress is discarded. A `cron` task creates no further tasks, but the tasks that
/// it has already created are not affected.
///
/// If the task has saved a step, whatever it is awaiting is rejected with an `AbortError`, so that it can clean up.
/// Only `finally`, `using` and `with` can then have side effects.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/cancel",
    operation_id = "cancelTask",
    tag = "tasks",
    params(("id" = String, Path, description = "The task id"), CancelQuery),
    responses((status = 200, description = "The task", body = TaskBody), WriteProblems)
)]
pub async fn cancel(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<TaskBody>, Problem> {
    let query: CancelQuery = input::query(&uri)?;
    let task = state
        .tasks
        .cancel(&caller, &task_id(&id)?, query.force)
        .await?;
    Ok(Json(task.into()))
}

/// Delete a finished task.
#[utoipa::path(
    delete,
    path = "/api/tasks/{id}",
    operation_id = "deleteTask",
    tag = "tasks",
    params(("id" = String, Path, description = "The task id")),
    responses((status = 204, description = "The task was deleted"), WriteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<StatusCode, Problem> {
    state.tasks.delete(&caller, &task_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Transfer a task to another owner.
///
/// A task cannot be transferred while it is running. Requires the admin role.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/chown",
    operation_id = "handOverTask",
    tag = "tasks",
    params(("id" = String, Path, description = "The task id")),
    request_body = HandOverBody,
    responses((status = 200, description = "The task", body = TaskBody), WriteProblems)
)]
pub async fn chown(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    JsonBody(to): JsonBody<HandOverBody>,
) -> Result<Json<TaskBody>, Problem> {
    caller.require(Role::Admin)?;
    let (id, to) = (task_id(&id)?, to.owner()?);
    let handed = state.tasks.hand_over(&caller, &id, &to);
    Ok(Json(handed.await?.into()))
}
