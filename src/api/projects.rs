//! The route that lists the projects on which agents can work.

use agents::projects::ProjectList;
use axum::extract::State;
use common::caller::Caller;
use service::Services;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Problem;
use super::openapi::problems;
use super::reply::Json;

problems! {
    ListProblems: ProjectConflict;
}

/// The route under `/api/projects`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(list))
}

/// List projects.
///
/// Returns the directories under `PROJECTS_PATH` on the node that receives the request.
#[utoipa::path(
    get,
    path = "/api/projects",
    operation_id = "listProjects",
    tag = "agents",
    responses((status = 200, description = "The projects", body = ProjectList), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
) -> Result<Json<ProjectList>, Problem> {
    Ok(Json(state.agents.projects(&caller).await?))
}
