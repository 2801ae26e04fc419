//! The route that lists the sessions related to a session by forks.

use axum::extract::{Path, State};
use common::caller::Caller;
use serde::Serialize;
use service::Services;
use sessions::ForkNode;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Problem;
use super::reply::Json;
use super::sessions::ReadProblems;

/// The route for fork trees.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(forks))
}

/// The sessions that are related by forks.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "sessions": [
        {"name": "agent-7", "commits": 12},
        {"name": "what-if", "commits": 14, "forked_from": "agent-7", "forked_at": 11}
    ],
    "complete": true
}))]
pub struct ForkTreeBody {
    /// The sessions, oldest first. The first is the root of the tree.
    sessions: Vec<ForkBody>,
    /// False if the search reached its limit, so that some forks may be missing.
    complete: bool,
}

/// A session in a fork tree.
#[derive(Debug, Serialize, ToSchema)]
struct ForkBody {
    /// The session name.
    name: String,
    /// The number of runs in its history.
    commits: u64,
    /// The session that made the last shared run. Absent for the root.
    #[serde(skip_serializing_if = "Option::is_none")]
    forked_from: Option<String>,
    /// The number of that run.
    #[serde(skip_serializing_if = "Option::is_none")]
    forked_at: Option<u64>,
}

impl From<ForkNode> for ForkBody {
    fn from(node: ForkNode) -> Self {
        let (forked_from, forked_at) = node.origin.unzip();
        Self {
            name: node.name,
            commits: node.commits,
            forked_from,
            forked_at,
        }
    }
}

/// Get a session's fork tree.
///
/// Lists the session, the sessions that it was forked from, and all their forks. The search reads at most 5,000 of the
/// owner's sessions and 20,000 runs, starting with the sessions whose names begin with the root's name.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/forks",
    operation_id = "sessionForks",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    responses((status = 200, description = "The fork tree", body = ForkTreeBody), ReadProblems)
)]
pub async fn forks(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<ForkTreeBody>, Problem> {
    let sessions = state.executions.sessions()?;
    let tree = Box::pin(sessions.fork_tree(&caller, &name)).await?;
    Ok(Json(ForkTreeBody {
        sessions: tree.sessions.into_iter().map(ForkBody::from).collect(),
        complete: tree.is_complete,
    }))
}
