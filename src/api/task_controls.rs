//! Routes that run a task again, and that pause, resume and trigger a schedule.

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use common::caller::Caller;
use serde::Deserialize;
use service::Services;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::TaskBody;

use super::exec::header_key;
use super::id_path::IdPath;
use super::openapi::problems;
use super::reply::Json;
use super::tasks::{WriteProblems, created_response, task_id};
use super::{Problem, input};

problems! {
    StartProblems: InvalidRequest LimitTooLarge TaskNotFound TaskState TemplateNotFound HeapNotFound SessionsOff
        PythonOff PythonUnavailable
        IdempotencyConflict TooManyTasks QuotaExceeded OlderMember NotDurable NotMember NoLeader Lagging Overloaded
        DiskFull OutcomeUnknown;
}

/// The routes of this module.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(rerun))
        .routes(routes!(pause))
        .routes(routes!(resume))
        .routes(routes!(trigger))
}

/// Query parameters for running a task again.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RerunQuery {
    /// Run the task even if it may have had side effects, which will then be repeated.
    #[serde(default)]
    force: bool,
}

/// Run a finished task again.
///
/// Creates a task with the same code, input, files, options and owner, which starts from the first line. If the task
/// has `called_out`, the request fails with `task_state` unless `force` is set.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/rerun",
    operation_id = "rerunTask",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes a retry safe"),
        RerunQuery,
    ),
    responses(
        (status = 201, description = "The new task", body = TaskBody),
        (status = 200, description = "The task that an earlier request with the same key created", body = TaskBody),
        StartProblems,
    )
)]
pub async fn rerun(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let id = task_id(&id)?;
    let query: RerunQuery = input::query(&uri)?;
    let key = header_key(&headers)?;
    let created = state.tasks.rerun(&caller, &id, query.force, key).await?;
    Ok(created_response(created))
}

/// Pause a schedule.
///
/// The schedule creates no tasks until it is resumed. The tasks that it has already created are not affected.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/pause",
    operation_id = "pauseSchedule",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
    ),
    responses(
        (status = 200, description = "The schedule", body = TaskBody),
        WriteProblems,
    )
)]
pub async fn pause(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<TaskBody>, Problem> {
    let id = task_id(&id)?;
    let task = state.tasks.set_paused(&caller, &id, true).await?;
    Ok(Json(task.into()))
}

/// Resume a paused schedule.
///
/// The schedule continues with its next occurrence. Those that fell into the pause are skipped.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/resume",
    operation_id = "resumeSchedule",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
    ),
    responses(
        (status = 200, description = "The schedule", body = TaskBody),
        WriteProblems,
    )
)]
pub async fn resume(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<TaskBody>, Problem> {
    let id = task_id(&id)?;
    let task = state.tasks.set_paused(&caller, &id, false).await?;
    Ok(Json(task.into()))
}

/// Run a schedule now.
///
/// Creates one task, even if the schedule is paused, and does not change the next occurrence. With `overlap: "skip"`,
/// the request fails with `task_state` while the previous task is unfinished.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/trigger",
    operation_id = "triggerSchedule",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes a retry safe"),
    ),
    responses(
        (status = 201, description = "The new task", body = TaskBody),
        (status = 200, description = "The task that an earlier request with the same key created", body = TaskBody),
        StartProblems,
    )
)]
pub async fn trigger(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let id = task_id(&id)?;
    let key = header_key(&headers)?;
    let created = state.tasks.trigger(&caller, &id, key).await?;
    Ok(created_response(created))
}
