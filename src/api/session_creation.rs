//! `POST /api/sessions`, which creates or forks a session.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use common::audit::AuditNote;
use common::caller::Caller;
use service::Services;
use sessions::{CreationKey, Error, Point, SessionInfo, SessionOptions, check_id, generate_name};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{CreateSessionBody, ForkedFrom, SessionBody};

use super::Problem;
use super::input::JsonBody;
use super::openapi::problems;
use super::reply::Json;

problems! {
    CreateProblems: InvalidRequest InvalidJson BodyTooLarge SessionsOff SessionNotFound SessionExists HeapNotFound
        HeapMismatch EngineUnavailable EngineSuspended QuotaExceeded OlderMember NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown
        TemplateNotFound PythonOff PythonUnavailable IdempotencyConflict;
}

/// The route that creates sessions.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(create))
}

/// Create a session.
///
/// A run creates its session automatically. Use this route to set options, or to start from an existing state: another
/// session's head, its state after a given number of runs, or a heap.
#[utoipa::path(
    post,
    path = "/api/sessions",
    operation_id = "createSession",
    tag = "sessions",
    params(("Idempotency-Key" = Option<String>, Header, description =
        "Makes retries safe: repeating a request with the same key returns the same session")),
    request_body = CreateSessionBody,
    responses((status = 201, description = "The session", body = SessionBody), CreateProblems)
)]
pub async fn create(
    State(state): State<Services>,
    mut caller: Caller,
    headers: HeaderMap,
    JsonBody(mut wanted): JsonBody<CreateSessionBody>,
) -> Result<(StatusCode, Json<SessionBody>), Problem> {
    AuditNote::update_current(|entry| entry.target.session.clone_from(&wanted.name));
    AuditNote::record_allowlists(wanted.allow_net.as_deref(), wanted.allow_tools.as_deref());
    let sessions = state.sessions.as_ref().ok_or(Error::Off)?;
    if let Some(id) = &wanted.from_session_id {
        let Some(ForkedFrom::Session(source)) = &wanted.from else {
            let detail = "`from_session_id` requires a session's name in `from`";
            return Err(Problem::invalid("from_session_id", detail));
        };
        check_id("from_session_id", id)?;
        caller = caller.expecting_session(source.clone(), id.clone());
    }
    super::exec::merge_idempotency_key(&headers, &mut wanted.idempotency_key)?;
    let mut options = wanted.options();
    let mut existing = None;
    if let Some(key) = wanted.idempotency_key.take() {
        let request = serde_json::to_vec(&wanted).expect("plain data serializes to JSON");
        let key = CreationKey::new(key, &request)?;
        existing = sessions.created_before(&caller, &key).await?;
        options.key = Some(key);
    }
    let session = match existing {
        Some(session) => session,
        None => Box::pin(create_new(&state, &caller, wanted, options)).await?,
    };
    AuditNote::update_current(|entry| entry.target.session = Some(session.name.clone()));
    Ok((StatusCode::CREATED, Json(session.into())))
}

/// Validates the body field `name`. The service would report the error for the field `session`.
pub fn check_name(name: &str) -> Result<(), Problem> {
    if base::names::is_name(name) {
        return Ok(());
    }
    let error = Error::Name { bytes: name.len() };
    Err(Problem::invalid("name", error.to_string()))
}

async fn create_new(
    state: &Services,
    caller: &Caller,
    mut wanted: CreateSessionBody,
    options: SessionOptions,
) -> Result<SessionInfo, Problem> {
    let sessions = state.sessions.as_ref().ok_or(Error::Off)?;
    let name = wanted.name.take().unwrap_or_else(generate_name);
    check_name(&name)?;
    let _permit = sessions.admit_write(caller).await?;
    state.complete(caller, &mut [&mut wanted.heap]).await?;
    AuditNote::update_current(|entry| entry.target.heap.clone_from(&wanted.heap));
    let point = wanted.point()?;
    let options = Some(options);
    let made = match (&wanted.from, point) {
        (Some(ForkedFrom::Step { task, step }), None) => {
            let task = super::id_path::full_task_id(state, caller, task).await?;
            let id = super::tasks::task_id(&task)?;
            Ok(Box::pin(state.tasks.fork(caller, (&id, *step), name, options)).await?)
        }
        (Some(ForkedFrom::Step { .. }), Some(_)) => {
            return Err(Problem::invalid(
                "from",
                "a step cannot be combined with `heap` or `commit`",
            ));
        }
        (Some(ForkedFrom::Session(from)), point) => {
            let point = point.unwrap_or(Point::Head);
            let from = Some((&from[..], point));
            sessions.create(caller, name, from, options).await
        }
        (None, Some(Point::Heap(heap))) => {
            let made = sessions.create_from_heap(caller, name, heap, options);
            made.await
        }
        (None, Some(_)) => {
            let detail = "`commit` requires `from`, the session whose runs it counts";
            return Err(Problem::invalid("commit", detail));
        }
        (None, None) => {
            let made =
                sessions.create_from_template(caller, name, wanted.template.as_deref(), options);
            made.await
        }
    };
    Ok(made?)
}
