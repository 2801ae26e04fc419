//! The routes that download a file that an execution or a run in a session returned.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::util::file_text::FileEncoding;
use runs::workspace::FileContents;
use service::Services;
use sessions::Point;

use super::Problem;
use super::executions::execution_id;
use super::openapi::problems;
use super::session_history::point;

problems! {
    FileProblems: ExecutionNotFound ExecutionLost FileNotFound NodeUnreachable NotMember;
    RunFileProblems: InvalidRequest SessionsOff SessionNotFound HeapNotFound FileNotFound HeapDamaged Unavailable NotMember
        NoLeader Lagging;
}

/// Download a returned file.
///
/// Serves one entry of the execution's `files`, for as long as the execution is retained.
#[utoipa::path(
    get,
    path = "/api/executions/{id}/files/{*path}",
    operation_id = "readExecutionFile",
    tag = "executions",
    params(
        ("id" = String, Path, description = "The execution id"),
        ("path" = String, Path, description = "The key in the execution's `files`, such as `sales.csv`"),
    ),
    responses(
        (status = 200, description = "The file", content_type = "application/octet-stream", body = Vec<u8>),
        FileProblems,
    )
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path((id, path)): Path<(String, String)>,
) -> Result<Response, Problem> {
    let id = execution_id(&id)?;
    let execution = state.executions.get(&caller, &id, Duration::ZERO).await?;
    let delivered = execution.reply.delivered.unwrap_or_default();
    let Some(file) = delivered.files.get(&path) else {
        let detail = format!("the execution {id} has not returned a file {path:?}");
        let hint = "return a File as the result, or name the file in `return_files`";
        return Err(Problem::new(ErrorCode::FileNotFound, detail).hint(hint));
    };
    Ok(download(file, delivered.media_type_of(&path)))
}

/// Download a file that a session's run returned.
///
/// Serves one entry of the run's `returned_files`, from any node, for as long as the run is in the history.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/runs/{run}/files/{*path}",
    operation_id = "readRunFile",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("run" = String, Path, description = "The run's heap or number, or `head`"),
        ("path" = String, Path, description = "The key in `returned_files`, such as `sales.csv`"),
    ),
    responses(
        (status = 200, description = "The file", content_type = "application/octet-stream", body = Vec<u8>),
        RunFileProblems,
    )
)]
pub async fn of_run(
    State(state): State<Services>,
    caller: Caller,
    Path((name, run, path)): Path<(String, String, String)>,
) -> Result<Response, Problem> {
    let run = point(state.executions.sessions()?, &caller, "run", Some(run)).await?;
    let file = state
        .files
        .returned(&caller, &name, run.unwrap_or(Point::Head), &path)
        .await?;
    Ok(download(&file.contents, &file.media_type))
}

fn download(file: &FileContents, media_type: &str) -> Response {
    let kind = super::content_type::headers(media_type, FileEncoding::of(file.as_bytes(), true));
    let headers = [
        (header::CACHE_CONTROL, "no-cache"),
        // Untrusted code wrote this content, so a browser must not run it with this server's origin.
        (header::CONTENT_SECURITY_POLICY, "sandbox"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (kind, headers, file.as_bytes().to_vec()).into_response()
}
