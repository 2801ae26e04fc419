//! The routes that change a session's directory tree without transferring contents.

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use common::caller::Caller;
use runs::files::{Error, FileTarget};
use runs::workspace::{Conditions, FilePath};
use serde::Deserialize;
use service::Services;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::MoveFileBody;

use super::warning_headers;
use crate::api::Problem;
use crate::api::exec::header_key;
use crate::api::input::{self, JsonBody};
use crate::api::openapi::problems;

problems! {
    TreeProblems: InvalidRequest InvalidJson BodyTooLarge SessionsOff SessionNotFound FileNotFound FileConflict
        WorkspaceFull IdempotencyConflict QueueFull QuotaExceeded OlderMember Draining Unavailable NotMember HeapMismatch
        SessionMoved EngineUnavailable EngineSuspended HeapDamaged HeapTooLarge NotDurable NodeUnreachable NoLeader Lagging Overloaded
        DiskFull OutcomeUnknown TemplateNotFound PythonOff PythonUnavailable;
}

pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(create_directory))
        .routes(routes!(move_file))
}

/// Query parameters for creating a directory.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DirectoryQuery {
    /// The template that the session starts from if it is new, such as `python`.
    template: Option<String>,
}

/// Create a directory in a session.
///
/// The session and any missing parent directories are created, and an existing directory is left as it is. The change is
/// queued with the session's runs.
#[utoipa::path(
    put,
    path = "/api/sessions/{name}/directories/{*path}",
    operation_id = "createDirectory",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("path" = String, Path, description = "An absolute path in `/workspace` or `/tmp`, or a relative one"),
        DirectoryQuery,
        ("Idempotency-Key" = Option<String>, Header, description = "Makes retries safe, as for `POST /api/exec`"),
    ),
    responses((status = 204, description = "The directory exists"), TreeProblems)
)]
pub async fn create_directory(
    State(state): State<Services>,
    caller: Caller,
    Path((name, path)): Path<(String, String)>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<(StatusCode, HeaderMap), Problem> {
    let query: DirectoryQuery = input::query(&uri)?;
    let path = FilePath::of_request(&path).map_err(Error::from)?;
    let target = target(&name, path, &headers)?;
    let files = state.files.with_template(query.template);
    let created = files.create_directory(&caller, target).await?;
    Ok((StatusCode::NO_CONTENT, warning_headers(&created.warnings)))
}

/// Move a file in a session.
///
/// Moves or renames a file or a directory atomically, without copying its contents. An existing destination fails with
/// `file_conflict` unless `overwrite` is set. The change is queued with the session's runs.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/move",
    operation_id = "moveFile",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes retries safe, as for `POST /api/exec`"),
    ),
    request_body = MoveFileBody,
    responses((status = 204, description = "The file or directory was moved"), TreeProblems)
)]
pub async fn move_file(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    JsonBody(body): JsonBody<MoveFileBody>,
) -> Result<(StatusCode, HeaderMap), Problem> {
    let source = field_path("source", &body.source)?;
    if body.destination.ends_with('/') {
        let problem = Problem::invalid("destination", "the destination ends in a slash");
        return Err(problem.hint("give the whole new path, including the name"));
    }
    let destination = field_path("destination", &body.destination)?;
    let target = target(&name, destination, &headers)?;
    let moved = state.files.move_to(&caller, source, target, body.overwrite);
    let warnings = warning_headers(&moved.await?.warnings);
    Ok((StatusCode::NO_CONTENT, warnings))
}

fn field_path(field: &str, text: &str) -> Result<FilePath, Problem> {
    FilePath::of_request(text)
        .map_err(|error| Problem::from(Error::from(error)).with_field(Some(field.to_owned())))
}

fn target<'a>(
    session: &'a str,
    path: FilePath,
    headers: &HeaderMap,
) -> Result<FileTarget<'a>, Problem> {
    // A client that sends a precondition relies on it, so it must not be ignored.
    if super::conditions(headers)? != Conditions::default() {
        let detail = "this route does not support If-Match and If-None-Match";
        return Err(Problem::invalid("if-match", detail).hint("omit the header"));
    }
    Ok(FileTarget {
        session,
        path,
        conditions: Conditions::default(),
        key: header_key(headers)?,
    })
}
