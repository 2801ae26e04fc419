//! The routes that show a session's variables and databases without changing the session.

use axum::extract::{Path, State};
use axum::http::Uri;
use common::caller::Caller;
use runs::files::{DatabasePreview, Error};
use runs::workspace::FilePath;
use serde::Deserialize;
use service::Services;
use sessions::Point;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::VariableListBody;

use super::openapi::problems;
use super::reply::Json;
use super::session_history::{DiffProblems, point};
use super::{Problem, input};

problems! {
    TableProblems: InvalidRequest SessionsOff SessionNotFound HeapNotFound FileNotFound FileConflict HeapDamaged
        HeapTooLarge EngineUnavailable EngineSuspended Unavailable QueueFull QuotaExceeded Draining NotMember NoLeader Lagging;
}

const VARIABLES_LIMIT: usize = 1000;
const VALUE_BYTES: usize = 200;

/// The inspection routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(variables))
        .routes(routes!(tables))
        .routes(routes!(super::execution_files::of_run))
}

/// Parses the `at` parameter, which defaults to the session's head.
pub(super) async fn point_at(
    state: &Services,
    caller: &Caller,
    at: Option<String>,
) -> Result<Point, Problem> {
    let given = point(state.executions.sessions()?, caller, "at", at).await?;
    Ok(given.unwrap_or(Point::Head))
}

/// Query parameters for listing variables.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct VariablesQuery {
    /// The state to read: `head` (the default), a heap, or a run number.
    at: Option<String>,
    /// List only variables whose names start with this prefix.
    #[serde(default)]
    prefix: String,
    /// Maximum number of variables to return (default 1000).
    limit: Option<usize>,
    /// Maximum length of each value's text, in bytes (default 200).
    value_bytes: Option<usize>,
}

/// List a session's variables.
///
/// Lists up to 10,000 `let`, `const` and `class` declarations, and as many properties that code added to the global
/// object. Values are formatted 8 levels deep, up to 16,384 characters each and 4 MiB in total; older engines return
/// only 200 bytes of each. Getters, proxy traps and timers do not run, and nothing is committed. The request does not
/// wait for a run in progress.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/variables",
    operation_id = "sessionVariables",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), VariablesQuery),
    responses((status = 200, description = "The variables", body = VariableListBody), DiffProblems)
)]
pub async fn variables(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<VariableListBody>, Problem> {
    let query: VariablesQuery = input::query(&uri)?;
    let at = point_at(&state, &caller, query.at).await?;
    let limits = state.executions.runs().largest_limits();
    let sessions = state.executions.sessions()?;
    let listed = sessions.variables(&caller, &name, at, limits).await?;
    let limit = query.limit.unwrap_or(VARIABLES_LIMIT);
    let value_bytes = query.value_bytes.unwrap_or(VALUE_BYTES);
    Ok(Json(VariableListBody::new(
        listed,
        &query.prefix,
        limit,
        value_bytes,
    )))
}

/// Query parameters for previewing a database.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct TablesQuery {
    /// The state to read: `head` (the default), a heap, or a run number.
    at: Option<String>,
    /// The table or view whose rows to return. Default: the first table.
    table: Option<String>,
}

/// Preview a SQLite database.
///
/// Lists the tables of a database among the session's files, with the first rows of one table. The database is opened
/// read-only in a separate sandbox for up to 10 seconds, and nothing is committed.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/tables/{*path}",
    operation_id = "previewDatabase",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("path" = String, Path, description = "The path of the database file, such as `shop.db`"),
        TablesQuery,
    ),
    responses((status = 200, description = "The preview", body = DatabasePreview), TableProblems)
)]
pub async fn tables(
    State(state): State<Services>,
    caller: Caller,
    Path((name, path)): Path<(String, String)>,
    uri: Uri,
) -> Result<Json<DatabasePreview>, Problem> {
    let query: TablesQuery = input::query(&uri)?;
    let path = FilePath::of_request(&path).map_err(Error::from)?;
    let at = point_at(&state, &caller, query.at).await?;
    let preview = state
        .files
        .preview_database(&caller, &name, at, path, query.table);
    Ok(Json(preview.await?))
}
