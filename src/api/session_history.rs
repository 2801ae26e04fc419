//! The routes that read a session's history: its runs, its former heads and the differences between two states.

use axum::extract::{Path, State};
use axum::http::Uri;
use common::caller::Caller;
use common::offload;
use runs::files::{DiffRequest, PatchRequest};
use serde::Deserialize;
use service::Services;
use sessions::{Point, Sessions};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{CommitListBody, ReflogBody, SessionDiffBody};

use super::openapi::problems;
use super::reply::Json;
use super::sessions::{ReadProblems, sessions};
use super::{Problem, input};

problems! {
    DiffProblems: InvalidRequest SessionsOff SessionNotFound HeapNotFound HeapDamaged HeapTooLarge EngineUnavailable EngineSuspended
        Unavailable QueueFull QuotaExceeded NotMember NoLeader Lagging;
}

/// The routes for a session's history.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(log))
        .routes(routes!(reflog))
        .routes(routes!(diff))
}

const LOG_LIMIT: usize = 20;
/// Maximum number of files in a diff, and maximum total size of their unified diffs.
const DIFF_FILES_MAX: usize = 10_000;
const PATCH_BYTES_MAX: usize = 4 << 20;

/// Query parameters for reading a session's history.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct LogQuery {
    /// Where the first page starts: `head`, a heap, or a run number. Cannot be combined with `cursor`.
    from: Option<String>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of runs to return (default 20, at most 1000).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
    /// Include the results that are images.
    #[serde(default)]
    pictures: bool,
}

/// Read a session's history.
///
/// Lists runs with their code and reply, newest first. You can run from, fork from or reset to any heap in the
/// history.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/log",
    operation_id = "sessionLog",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), LogQuery),
    responses((status = 200, description = "A page of the history", body = CommitListBody), ReadProblems)
)]
pub async fn log(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<CommitListBody>, Problem> {
    let query: LogQuery = input::query(&uri)?;
    let sessions = sessions(&state)?;
    let (field, start) = match (query.from, query.cursor) {
        (Some(_), Some(_)) => {
            return Err(Problem::from(wire::ValidationError::Both {
                field: "from",
                other: "cursor",
            }));
        }
        (from, None) => ("from", from),
        (None, cursor) => ("cursor", cursor),
    };
    let from = point(sessions, &caller, field, start).await?;
    let limit = query.limit.unwrap_or(LOG_LIMIT);
    let page = sessions.log(&caller, &name, from.unwrap_or(Point::Head), limit);
    let page = page.await?;
    let bytes: usize = page.commits.iter().map(|commit| commit.reply.len()).sum();
    let with_pictures = query.pictures;
    let render = move || CommitListBody::new(page, with_pictures);
    Ok(Json(offload::run(&caller.owner, bytes, render).await?))
}

/// Query parameters for reading a session's reflog.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReflogQuery {
    /// The `next_cursor` of the previous page.
    #[param(value_type = Option<String>)]
    cursor: Option<u64>,
    /// Maximum number of heaps to return (default 20, at most 1000).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// List a session's former heads.
///
/// Lists the heaps that the session was at before it was reset, deleted or replaced, newest first. You can return to
/// these heaps for as long as unreferenced heaps are retained (`--heap-ttl-secs`).
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/reflog",
    operation_id = "sessionReflog",
    tag = "sessions",
    params(("name" = String, Path, description = "The current or former name, with `/` encoded as `%2F`"), ReflogQuery),
    responses((status = 200, description = "The session's former heads", body = ReflogBody), ReadProblems)
)]
pub async fn reflog(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<ReflogBody>, Problem> {
    let query: ReflogQuery = input::query(&uri)?;
    let limit = query.limit.unwrap_or(LOG_LIMIT);
    let page = sessions(&state)?.reflog(&caller, &name, query.cursor, limit);
    let (left, next) = page.await?;
    Ok(Json(ReflogBody::new(left, next)))
}

/// Query parameters that select the two states to compare.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DiffQuery {
    /// The first state: `head`, a heap hash (64 hex digits, or a prefix), a run number (0 is the start), or
    /// the name of another session. Default: the parent of the second state, or `head` if that is another session.
    from: Option<String>,
    /// The second state. Default: `head`.
    to: Option<String>,
    /// Compare only the files in this file, directory or glob pattern, such as `src` or `*.{py,md}`, and no variables.
    path: Option<String>,
    /// Include a patch for `git apply` for each file of up to 1 MiB, with at most 4 MiB of patches in total.
    #[serde(default)]
    patch: bool,
}

/// Compare two states of a session.
///
/// Lists the variables that differ: properties of the global object, and `let`, `const` and `class` declarations.
/// Values are compared with everything that they refer to, and `partly_compared` names those for which that is not
/// possible. Also lists up to 10,000 files in `/workspace` and `/tmp` that were added, changed or removed. Neither state
/// is modified.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/diff",
    operation_id = "diffSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), DiffQuery),
    responses((status = 200, description = "The differences", body = SessionDiffBody), DiffProblems)
)]
pub async fn diff(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<SessionDiffBody>, Problem> {
    let query: DiffQuery = input::query(&uri)?;
    let request = DiffRequest {
        from: query.from,
        to: query.to,
        files_max: DIFF_FILES_MAX,
        path: query.path,
        patches: query.patch.then_some(PatchRequest {
            bytes_max: PATCH_BYTES_MAX,
            includes_binary: true,
        }),
    };
    let diff = Box::pin(state.files.diff(&caller, &name, request));
    Ok(Json(diff.await?.into()))
}

/// Parses a query parameter as a point in a session's history, expanding an abbreviated heap hash.
pub(super) async fn point(
    sessions: &Sessions,
    caller: &Caller,
    field: &str,
    text: Option<String>,
) -> Result<Option<Point>, Problem> {
    let Some(mut text) = text else {
        return Ok(None);
    };
    sessions.complete_point(caller, &mut text).await?;
    let point = text.parse::<Point>();
    let point = point.map_err(|error| Problem::invalid(field, error.to_string()))?;
    Ok(Some(point))
}
