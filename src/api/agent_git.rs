//! Routes that exchange commits and edits between an agent's workspace and a checkout.

use agents::{ConflictHandling, RefreshedWorkspace};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Uri, header};
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use serde::Deserialize;
use service::Services;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::id_path::IdPath;
use super::openapi::problems;
use super::reply::Json;
use super::{Problem, input};

problems! {
    BundleProblems: InvalidRequest AgentNotFound AgentState ProjectTooLarge QueueFull NotMember NoLeader Lagging;
    RefreshProblems: InvalidRequest AgentNotFound AgentState ProjectNotFound ProjectTooLarge ProjectConflict ProjectBusy
        QueueFull NotMember NoLeader Lagging OlderMember OutcomeUnknown;
}

/// The routes for bundles and refreshes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(bundle))
        .routes(routes!(refresh))
}

/// Query parameters of a bundle.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct BundleQuery {
    /// Include the history that the agent started from.
    full: Option<bool>,
}

/// Get an agent's work as a git bundle.
///
/// The bundle's `HEAD` has the agent's commits, and one more for its uncommitted changes. The request runs git in the
/// sandbox, and changes neither the workspace nor the project. It is refused while the agent is working.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/bundle",
    operation_id = "bundleAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), BundleQuery),
    responses(
        (status = 200, description = "A file for `git fetch`", content_type = "application/octet-stream", body = String),
        BundleProblems,
    )
)]
pub async fn bundle(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Response, Problem> {
    let query: BundleQuery = input::query(&uri)?;
    let file = state
        .agents
        .bundle(&caller, &id, query.full.unwrap_or(false))
        .await?;
    Ok((
        [(header::CONTENT_TYPE, "application/octet-stream")],
        Body::from_stream(file),
    )
        .into_response())
}

/// Query parameters of a refresh.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RefreshQuery {
    /// If both sides have changed the same lines: `refuse` (the default), or `mark` to write conflict markers.
    #[param(inline)]
    conflicts: Option<ConflictHandling>,
}

/// Refresh an agent's workspace.
///
/// Merges the project's later edits and commits into the workspace, all or nothing. They do not become part of the
/// agent's diff. It is refused while the agent is working, and is safe to retry.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/refresh",
    operation_id = "refreshAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), RefreshQuery),
    responses((status = 200, description = "What the workspace received", body = RefreshedWorkspace), RefreshProblems)
)]
pub async fn refresh(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<RefreshedWorkspace>, Problem> {
    let query: RefreshQuery = input::query(&uri)?;
    Ok(Json(
        state
            .agents
            .refresh(&caller, &id, query.conflicts.unwrap_or_default())
            .await?,
    ))
}
