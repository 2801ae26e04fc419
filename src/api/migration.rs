//! The route that moves a session to the node's engine.

use axum::extract::{Path, State};
use axum::http::Uri;
use common::caller::Caller;
use serde::Deserialize;
use service::Services;
use service::migration::MigrationReport;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Problem;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::reply::Json;

problems! {
    MigrationProblems: InvalidRequest InvalidJson BodyTooLarge LimitTooLarge SessionsOff SessionNotFound SessionWaiting AgentState
        HeapNotFound HeapDamaged HeapMismatch EngineUnavailable EngineSuspended PythonOff QueueFull QuotaExceeded Unavailable
        NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The route for migrations.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(migrate))
}

/// A request to migrate a session.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"force": false}))]
pub struct MigrateSessionBody {
    /// Migrate even if responses differ, stored values may change, or the session is already in this engine.
    #[serde(default)]
    force: bool,
}

/// Migrate a session to the node's engine.
///
/// Replays the session's runs with their recorded responses, and moves the session if nothing differs. The request lasts
/// until the replay has ended. If the client disconnects before that, the session is unchanged.
#[utoipa::path(
    post,
    path = "/api/sessions/{name}/migrate",
    operation_id = "migrateSession",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    request_body = MigrateSessionBody,
    responses((status = 200, description = "Whether the session has moved, and what differs", body = MigrationReport), MigrationProblems)
)]
pub async fn migrate(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
    JsonBody(body): JsonBody<MigrateSessionBody>,
) -> Result<Json<MigrationReport>, Problem> {
    input::refuse_query(&uri).map_err(|problem| problem.hint("send `force` in the JSON body"))?;
    let migrator = state.migrator();
    Ok(Json(migrator.migrate(&caller, &name, body.force).await?))
}
