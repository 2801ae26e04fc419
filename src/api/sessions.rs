//! The `/api/sessions` routes: listing, resetting, exporting and deleting sessions.

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use common::audit::AuditNote;
use common::caller::{Caller, Role};
use futures::TryStreamExt as _;
use serde::Deserialize;
use service::Services;
use sessions::{Error, SessionQuery, Sessions};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{
    HandOverBody, LEFT_HEAP, PurgeBody, PurgeReportBody, RenameSessionBody, ResetSessionBody,
    SessionBody, SessionListBody,
};

use super::Problem;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::reply::Json;

problems! {
    ReadProblems: InvalidRequest SessionsOff SessionNotFound HeapNotFound HeapDamaged Unavailable NotMember NoLeader Lagging;
    WriteProblems: InvalidRequest InvalidJson BodyTooLarge SessionsOff SessionNotFound SessionExists HeapNotFound
        HeapMismatch EngineUnavailable EngineSuspended QuotaExceeded OlderMember NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
    PurgeProblems: InvalidRequest InvalidJson BodyTooLarge SessionsOff OlderMember Unavailable NotMember NoLeader Lagging
        Overloaded DiskFull OutcomeUnknown;
    ImportProblems: InvalidRequest SessionsOff SessionExists EngineUnavailable EngineSuspended HeapTooLarge NotDurable Unavailable
        NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The session routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(get, delete))
        .merge(super::session_history::routes())
        .routes(routes!(reset))
        .routes(routes!(rename))
        .routes(routes!(purge))
        .routes(routes!(chown))
        .routes(routes!(export))
        .routes(routes!(import))
}

const LIST_LIMIT: usize = 100;

/// Query parameters for listing sessions.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// List only sessions whose names start with this prefix.
    #[serde(default)]
    prefix: String,
    /// List only sessions whose name or labels contain all of these words, ignoring case.
    #[serde(default)]
    search: String,
    /// List only sessions that have all of these labels, as `name=value,name=value` or as a JSON object.
    labels: Option<String>,
    /// Sort by `name` (the default), or by last use with the most `recent` first.
    #[param(inline)]
    order: Option<SessionOrder>,
    /// Include each session's `history_bytes`.
    #[serde(default)]
    sizes: bool,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of sessions to return (default 100, at most 1000).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum SessionOrder {
    Name,
    Recent,
}

/// List sessions.
///
/// Sessions are sorted by name, unless you set `order`.
#[utoipa::path(
    get,
    path = "/api/sessions",
    operation_id = "listSessions",
    tag = "sessions",
    params(ListQuery),
    responses((status = 200, description = "A page of sessions", body = SessionListBody), ReadProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<SessionListBody>, Problem> {
    let query: ListQuery = input::query(&uri)?;
    let labels = query.labels.as_deref().map(super::tasks::labels);
    let query = SessionQuery {
        prefix: query.prefix,
        text: query.search,
        labels: labels.transpose()?.unwrap_or_default(),
        is_recent_first: query.order == Some(SessionOrder::Recent),
        with_sizes: query.sizes,
        after: query.cursor,
        limit: query.limit.unwrap_or(LIST_LIMIT),
    };
    let page = sessions(&state)?.find_sessions(&caller, query);
    Ok(Json(page.await?.into()))
}

/// Get a session.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}",
    operation_id = "getSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    responses((status = 200, description = "The session", body = SessionBody), ReadProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<SessionBody>, Problem> {
    let info = sessions(&state)?.info(&caller, &name).await?;
    Ok(Json(info.into()))
}

/// Reset a session to an earlier state or any other heap.
///
/// A run in progress is discarded. The abandoned heaps remain in the history of any session forked from them. From then
/// on, the session uses the engine that created the target heap.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/reset",
    operation_id = "resetSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    request_body = ResetSessionBody,
    responses((status = 200, description = "The session", body = SessionBody), WriteProblems)
)]
pub async fn reset(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(mut wanted): JsonBody<ResetSessionBody>,
) -> Result<Json<SessionBody>, Problem> {
    let heaps = &mut [&mut wanted.heap, &mut wanted.if_heap];
    state.complete(&caller, heaps).await?;
    let (point, if_heap) = wanted.points()?;
    let point = point.ok_or_else(|| {
        Problem::invalid("heap", "specify the target state with `heap` or `commit`")
    })?;
    let info = sessions(&state)?.reset(&caller, &name, point, if_heap);
    Ok(Json(info.await?.into()))
}

/// Rename a session.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/rename",
    operation_id = "renameSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    request_body = RenameSessionBody,
    responses((status = 200, description = "The session", body = SessionBody), WriteProblems)
)]
pub async fn rename(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(wanted): JsonBody<RenameSessionBody>,
) -> Result<Json<SessionBody>, Problem> {
    super::session_creation::check_name(&wanted.name)?;
    let info = sessions(&state)?.rename(&caller, &name, wanted.name, wanted.replace);
    Ok(Json(info.await?.into()))
}

/// Purge deleted data.
///
/// Frees its quota and disk space at once. The deletion can no longer be undone. Heaps that a fork, tag, template or
/// task needs are retained.
#[utoipa::path(
    post,
    path = "/api/purge",
    operation_id = "purge",
    tag = "sessions",
    request_body = PurgeBody,
    responses((status = 200, description = "What was purged", body = PurgeReportBody), PurgeProblems)
)]
pub async fn purge(
    State(state): State<Services>,
    caller: Caller,
    JsonBody(wanted): JsonBody<PurgeBody>,
) -> Result<Json<PurgeReportBody>, Problem> {
    let scope = match (wanted.all, wanted.unreferenced) {
        (false, false) => "deleted",
        (false, true) => "unreferenced",
        (true, false) => "all deleted",
        (true, true) => "all unreferenced",
    };
    AuditNote::update_current(|entry| {
        entry.target.session.clone_from(&wanted.session);
        entry.target.change = Some(scope.to_owned());
    });
    if wanted.session.is_some() == wanted.all {
        return Err(Problem::invalid(
            "session",
            "specify either `session` or `all: true`",
        ));
    }
    let report = sessions(&state)?.purge(&caller, wanted.session.as_deref(), wanted.unreferenced);
    Ok(Json(report.await?.into()))
}

/// Delete a session.
///
/// The name becomes available again. The session's heaps are retained while forks need them, and otherwise for
/// `--heap-ttl-secs`, so that it can be recovered. The `X-MCP-Left-Heap` header contains its last heap.
#[utoipa::path(
    delete,
    path = "/api/sessions/{name}",
    operation_id = "deleteSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    responses((status = 204, description = "The session was deleted"), WriteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    let left = sessions(&state)?.delete(&caller, &name).await?;
    let mut reply = StatusCode::NO_CONTENT.into_response();
    if let Some(left) = left {
        let value =
            HeaderValue::try_from(left.to_string()).expect("hex digits are a valid header value");
        reply.headers_mut().insert(LEFT_HEAP, value);
    }
    Ok(reply)
}

/// Transfer a session to another owner.
///
/// The new owner gets the session under the same name, with all its heaps. Requires the admin role.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/chown",
    operation_id = "handOverSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    request_body = HandOverBody,
    responses((status = 200, description = "The session", body = SessionBody), WriteProblems)
)]
pub async fn chown(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(to): JsonBody<HandOverBody>,
) -> Result<Json<SessionBody>, Problem> {
    caller.require(Role::Admin)?;
    let to = to.owner()?;
    let handed = sessions(&state)?.hand_over(&caller, &name, &to);
    Ok(Json(handed.await?.into()))
}

/// Query parameters for exporting a session.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ExportQuery {
    /// Include the engine (about 20 MB), for import into a cluster that runs a different version.
    #[serde(default)]
    engine: bool,
}

/// Export a session to a file.
///
/// The file contains the full history up to the session's head: each run's code, reply and changes. A truncated file
/// lacks its end marker, and import rejects it.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/export",
    operation_id = "exportSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), ExportQuery),
    responses((
        status = 200,
        description = "The export file",
        content_type = "application/octet-stream",
        body = Vec<u8>
    ), ReadProblems)
)]
pub async fn export(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Response, Problem> {
    let query: ExportQuery = input::query(&uri)?;
    let file = sessions(&state)?.export(&caller, &name, query.engine);
    let file = file.await?.map_err(|error| {
        // The client only sees a truncated body, so log the cause.
        tracing::warn!(%error, "session export failed before completion");
        error
    });
    let kind = [(CONTENT_TYPE, "application/octet-stream")];
    Ok((kind, Body::from_stream(file)).into_response())
}

/// Import a session from a file.
///
/// Heaps keep their names, because a name is a hash of the heap's history. The import is rejected if the file is
/// inconsistent or this node could not restore it. There is no limit on the file size.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/import",
    operation_id = "importSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The name for the session, with `/` encoded as `%2F`")),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 201, description = "The session", body = SessionBody), ImportProblems)
)]
pub async fn import(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    file: Body,
) -> Result<(StatusCode, Json<SessionBody>), Problem> {
    let file = Box::pin(file.into_data_stream().map_err(std::io::Error::other));
    let info = sessions(&state)?.import(&caller, name, file).await?;
    Ok((StatusCode::CREATED, Json(info.into())))
}

pub(super) fn sessions(state: &Services) -> Result<&Sessions, Error> {
    state.sessions.as_ref().ok_or(Error::Off)
}
