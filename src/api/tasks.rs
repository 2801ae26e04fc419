use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::executions::{PageQuery, WaitQuery};
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::{Problem, exec};
use crate::caller::{Caller, Role};
use crate::error_code::ErrorCode;
use crate::service::Services;
use crate::service::tasks::{Created, MalformedTaskId, TaskFilter, TaskId, TaskStatus};
use crate::wire::{HandOverBody, NewTaskBody, OutputBody, TaskBody, TaskListBody};

problems! {
    CreateProblems: InvalidRequest InvalidJson LimitTooLarge BodyTooLarge CodeTooLarge IdempotencyConflict
        TooManyTasks QuotaExceeded OlderMember HeapNotFound SessionsOff NotDurable NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
    ReadProblems: InvalidRequest TaskNotFound NotDurable NotMember NoLeader Lagging;
    WriteProblems: InvalidRequest InvalidJson BodyTooLarge TaskNotFound TaskState OlderMember NotMember NoLeader Lagging Overloaded DiskFull
        OutcomeUnknown;
    LogProblems: InvalidRequest TaskNotFound ExecutionNotFound ExecutionLost NodeUnreachable NotMember NoLeader
        Lagging;
}

/// Its routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(create, list))
        .routes(routes!(get, delete))
        .routes(routes!(log))
        .routes(routes!(cancel))
        .routes(routes!(chown))
        .merge(super::programs::routes())
}

const LIST_LIMIT: usize = 100;

/// Which tasks.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Only those that stand so.
    status: Option<TaskStatus>,
    /// Only those of this session.
    session: Option<String>,
    /// Only those with these labels: `name=value`, several with commas between them.
    labels: Option<String>,
    /// Only those that this task with `cron` made.
    parent: Option<String>,
    /// `next_cursor` of the page before.
    cursor: Option<String>,
    /// The most tasks: 100 when not given, 1000 at most.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// The id in a path.
pub(super) fn task_id(text: &str) -> Result<TaskId, Problem> {
    text.parse().map_err(|error: MalformedTaskId| {
        let detail = format!("{text:?} names no task: {error}");
        Problem::new(ErrorCode::TaskNotFound, detail)
    })
}

fn labels(text: &str) -> Result<BTreeMap<String, String>, Problem> {
    let label = |part: &str| {
        let (name, value) = part.split_once('=')?;
        (!name.is_empty()).then(|| (name.to_owned(), value.to_owned()))
    };
    let labels: Option<_> = text.split(',').map(label).collect();
    labels.ok_or_else(|| Problem::invalid("labels", "labels are `name=value,name=value`"))
}

/// Make a task.
///
/// Code that runs whatever becomes of nodes: when the reply comes, a majority of them has it. A node with
/// room runs it, at once or at its time; when that node dies, another one does. Its result is recorded once.
/// One that waits for long, or calls something that may change things, takes a step there, and goes on from the last.
#[utoipa::path(
    post,
    path = "/api/tasks",
    operation_id = "createTask",
    tag = "tasks",
    params(("Idempotency-Key" = Option<String>, Header, description =
        "Makes a retry safe: the same key with the same request gives the same task")),
    request_body = NewTaskBody,
    responses(
        (status = 201, description = "The task", body = TaskBody,
            headers(("Location" = String, description = "Where to ask for it"))),
        (status = 200, description = "The task that the same key made before", body = TaskBody),
        CreateProblems,
    )
)]
pub async fn create(
    State(state): State<Services>,
    caller: Caller,
    headers: HeaderMap,
    JsonBody(mut wanted): JsonBody<NewTaskBody>,
) -> Result<Response, Problem> {
    exec::take_key(&headers, &mut wanted.idempotency_key)?;
    state.complete(&caller, &mut [&mut wanted.heap]).await?;
    let created = state
        .tasks
        .create(&caller, wanted.into_task(&caller)?)
        .await?;
    Ok(made(created))
}

/// The reply to who has made a task.
pub(super) fn made(created: Created) -> Response {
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
/// The newest first, without their reports. A page looks at 10,000 tasks at most: with a filter it may have
/// fewer than asked for, and `next_cursor` goes on.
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
    let query: ListQuery = input::query(&uri)?;
    let filter = TaskFilter {
        status: query.status,
        session: query.session,
        labels: query
            .labels
            .as_deref()
            .map_or(Ok(BTreeMap::new()), labels)?,
        parent: query.parent.as_deref().map(task_id).transpose()?,
    };
    let after = query.cursor.as_deref().map(str::parse).transpose();
    let after = after.map_err(|error: crate::service::tasks::MalformedTaskCursor| {
        Problem::invalid("cursor", error.to_string())
    })?;
    let limit = query.limit.unwrap_or(LIST_LIMIT);
    let page = state.tasks.list(&caller, &filter, after, limit).await?;
    Ok(Json(page.into()))
}

/// Get a task.
///
/// With `wait`, the reply is held back until the end or until the time is over, whichever is first.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}",
    operation_id = "getTask",
    tag = "tasks",
    params(("id" = String, Path, description = "Its id"), WaitQuery),
    responses((status = 200, description = "What is known of it", body = TaskBody), ReadProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<TaskBody>, Problem> {
    let id = task_id(&id)?;
    let query: WaitQuery = input::query(&uri)?;
    let task = state.tasks.get(&caller, &id, query.wait()?).await?;
    Ok(Json(task.into()))
}

/// Read a task's console output.
///
/// Of all its steps and of the attempt that runs, or of the last one while the node that ran it keeps it. The whole output of an
/// attempt that has ended is in the task's report too.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}/log",
    operation_id = "taskLog",
    tag = "tasks",
    params(("id" = String, Path, description = "Its id"), PageQuery),
    responses((status = 200, description = "A page of it", body = OutputBody), LogProblems)
)]
pub async fn log(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<OutputBody>, Problem> {
    let id = task_id(&id)?;
    let part = input::query::<PageQuery>(&uri)?.part()?;
    let log = state.tasks.log(&caller, &id, part).await?;
    let log = log.ok_or_else(|| {
        Problem::new(ErrorCode::ExecutionNotFound, "no node has begun with it")
            .hint("GET /api/tasks/{id} tells where it stands")
    })?;
    Ok(Json(OutputBody {
        provisional_bytes: Some(log.provisional_bytes),
        ..OutputBody::new(&log.execution, log.page, log.status)
    }))
}

/// How a task is cancelled.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct CancelQuery {
    /// It ends at once, without cleaning up.
    #[serde(default)]
    force: bool,
}

/// Cancel a task.
///
/// It does not run any more, and nothing is kept of what it runs at that moment. One with `cron` makes no
/// more tasks; those that it has made stay.
///
/// Of one that has taken a step, what it waits for is rejected with an `AbortError`, and it may clean up.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/cancel",
    operation_id = "cancelTask",
    tag = "tasks",
    params(("id" = String, Path, description = "Its id"), CancelQuery),
    responses((status = 200, description = "The task", body = TaskBody), WriteProblems)
)]
pub async fn cancel(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<TaskBody>, Problem> {
    let query: CancelQuery = input::query(&uri)?;
    let task = state
        .tasks
        .cancel(&caller, &task_id(&id)?, query.force)
        .await?;
    Ok(Json(task.into()))
}

/// Delete a task that has ended.
#[utoipa::path(
    delete,
    path = "/api/tasks/{id}",
    operation_id = "deleteTask",
    tag = "tasks",
    params(("id" = String, Path, description = "Its id")),
    responses((status = 204, description = "It is gone"), WriteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    state.tasks.delete(&caller, &task_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Give a task to another owner.
///
/// Who has it from then on unless it runs at that moment. For admins.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/chown",
    operation_id = "handOverTask",
    tag = "tasks",
    params(("id" = String, Path, description = "Its id")),
    request_body = HandOverBody,
    responses((status = 200, description = "The task", body = TaskBody), WriteProblems)
)]
pub async fn chown(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    JsonBody(to): JsonBody<HandOverBody>,
) -> Result<Json<TaskBody>, Problem> {
    caller.require(Role::Admin)?;
    let (id, to) = (task_id(&id)?, to.owner()?);
    let handed = state.tasks.hand_over(&caller, &id, &to);
    Ok(Json(handed.await?.into()))
}
