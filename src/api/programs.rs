//! Routes for durable programs: sending signals, listing steps and events, and resuming from a step.

use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use common::caller::Caller;
use common::offload;
use serde::Deserialize;
use service::Services;
use tasks::{QuestionId, Signal};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{StepListBody, TaskBody, TimelineBody};

use super::Problem;
use super::exec::header_key;
use super::id_path::IdPath;
use super::input::{self, BufferedBody};
use super::openapi::problems;
use super::reply::Json;
use super::tasks::{created_response, task_id};

problems! {
    SignalProblems: InvalidRequest InvalidJson BodyTooLarge TaskNotFound TaskState IdempotencyConflict QueueFull OlderMember
        NotDurable NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
    StepsProblems: InvalidRequest TaskNotFound SessionsOff HeapDamaged HeapNotFound NotDurable Unavailable NotMember NoLeader
        Lagging;
    ResumeProblems: InvalidRequest TaskNotFound TaskState SessionsOff SessionNotFound IdempotencyConflict TooManyTasks
        QuotaExceeded NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The durable program routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(signal))
        .routes(routes!(steps))
        .routes(routes!(timeline))
        .routes(routes!(resume_step))
        .routes(routes!(resume_session))
}

/// Query parameters for sending a signal.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct SignalQuery {
    /// The `id` of the question to answer. Default: the question that is currently open under this signal name.
    question: Option<String>,
}

/// Query parameters for listing steps.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct StepsQuery {
    /// The `next_cursor` of the previous page, or the number of the step to end before. Default: the latest steps.
    #[param(value_type = Option<String>)]
    cursor: Option<u64>,
    /// Maximum number of steps to return (default 100, at most 1000).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Send a signal to a task.
///
/// The body is any JSON value of at most 64 KiB, and `signal(name)` resolves with it. An empty body means `null`. If
/// the task is not waiting, the signal is stored for a later `signal()` call without a question. An answer to a closed
/// question is rejected.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/signals/{name}",
    operation_id = "signalTask",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task's id"),
        ("name" = String, Path, description = "The signal's name"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes a retry safe: the signal is sent once"),
        SignalQuery,
    ),
    request_body = Value,
    responses((status = 200, description = "The task; the signal is committed", body = TaskBody), SignalProblems)
)]
pub async fn signal(
    State(state): State<Services>,
    caller: Caller,
    IdPath((id, name)): IdPath<(String, String)>,
    headers: HeaderMap,
    uri: Uri,
    BufferedBody(body): BufferedBody,
) -> Result<Json<TaskBody>, Problem> {
    let question = input::query::<SignalQuery>(&uri)?
        .question
        .map(|it| it.parse::<QuestionId>());
    let bytes = body.len();
    let parse = move || input::value(&body, Signal::BYTES_MAX);
    let value = offload::run(&caller.owner, bytes, parse).await;
    let signal = Signal {
        name,
        question: question
            .transpose()
            .map_err(|why| Problem::invalid("question", why.to_string()))?,
        value: Some(value?),
        key: header_key(&headers)?,
    };
    Ok(Json(
        state
            .tasks
            .signal(&caller, &task_id(&id)?, signal)
            .await?
            .into(),
    ))
}

/// List the steps of a task.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}/steps",
    operation_id = "listSteps",
    tag = "tasks",
    params(("id" = String, Path, description = "The task's id"), StepsQuery),
    responses((status = 200, description = "A page of steps", body = StepListBody), StepsProblems)
)]
pub async fn steps(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<StepListBody>, Problem> {
    let (id, query) = (task_id(&id)?, input::query::<StepsQuery>(&uri)?);
    let steps = state
        .tasks
        .steps(&caller, &id, query.cursor, query.limit.unwrap_or(100));
    Ok(Json(steps.await?.into()))
}

/// Query parameters for a timeline.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct TimelineQuery {
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// The number of events after which a page ends (default 100, at most 1000). The events of one step stay together,
    /// so a page can have more.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Read the timeline of a task.
///
/// Returns one event for each call, sleep, signal, question, approval, failed attempt and move to another node. The
/// first page has the latest events, including those in progress. An event appears once the task takes a step or ends.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}/timeline",
    operation_id = "taskTimeline",
    tag = "tasks",
    params(("id" = String, Path, description = "The task's id"), TimelineQuery),
    responses((status = 200, description = "A page of events", body = TimelineBody), StepsProblems)
)]
pub async fn timeline(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<TimelineBody>, Problem> {
    let id = task_id(&id)?;
    let query: TimelineQuery = input::query(&uri)?;
    let until = query.cursor.as_deref().map(str::parse::<u64>).transpose();
    let until =
        until.map_err(|_| Problem::invalid("cursor", tasks::MalformedTaskCursor.to_string()))?;
    let limit = query.limit.unwrap_or(100);
    let page = state.tasks.timeline(&caller, &id, until, limit).await?;
    Ok(Json(page.into()))
}

/// Resume from a step as a new task.
///
/// The calls that were pending at that step are sent again, with new idempotency keys.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/steps/{step}/resume",
    operation_id = "resumeStep",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task's id"),
        ("step" = u64, Path, description = "The step's number"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes a retry safe"),
    ),
    responses((status = 201, description = "The new task", body = TaskBody), ResumeProblems)
)]
pub async fn resume_step(
    State(state): State<Services>,
    caller: Caller,
    IdPath((id, step)): IdPath<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let step = step
        .parse()
        .map_err(|_| Problem::invalid("step", "the step must be a number, starting at 1"))?;
    Ok(created_response(
        state
            .tasks
            .resume_step(&caller, (&task_id(&id)?, step), header_key(&headers)?)
            .await?,
    ))
}

/// Resume the durable program in a session.
///
/// The session must have been forked from a step, and may have been modified since. The program resumes as a task in
/// that session.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/resume",
    operation_id = "resumeSession",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes a retry safe"),
    ),
    responses((status = 201, description = "The new task", body = TaskBody), ResumeProblems)
)]
pub async fn resume_session(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    Ok(created_response(
        state
            .tasks
            .resume_session(&caller, &name, header_key(&headers)?)
            .await?,
    ))
}
