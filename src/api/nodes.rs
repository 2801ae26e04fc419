//! The route that tells clients which other nodes they can use.

use axum::extract::State;
use serde::Serialize;
use service::Services;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::CommonProblems;
use super::reply::Json;

/// The route `/api/nodes`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(list))
}

/// A node of the cluster.
#[derive(Debug, Serialize, ToSchema)]
struct NodeBody {
    /// The node's name.
    name: String,
    /// Whether the cluster considers the node alive.
    alive: bool,
    /// The URL of its HTTP port. Absent if it has none, or if `--public-url` directs clients to a proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
}

/// The nodes of the cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct NodeListBody {
    /// The name of the node that answered.
    answered_by: String,
    /// The nodes.
    nodes: Vec<NodeBody>,
}

/// List nodes.
///
/// Returns the members that this node knows of, without contacting them. It also works without a quorum.
#[utoipa::path(
    get,
    path = "/api/nodes",
    operation_id = "listNodes",
    tag = "operations",
    responses((status = 200, description = "The nodes", body = NodeListBody), CommonProblems)
)]
pub async fn list(State(state): State<Services>) -> Json<NodeListBody> {
    let is_direct = state.access.public_url().is_none();
    // Node records have no scheme, so this assumes that all nodes serve the same one.
    let scheme = state.config.http.scheme();
    let members = state.cluster.status().members;
    let nodes = members.into_iter().map(|member| NodeBody {
        url: (is_direct && !member.http_address.is_empty())
            .then(|| format!("{scheme}://{}", member.http_address)),
        name: member.name,
        alive: member.alive,
    });
    Json(NodeListBody {
        answered_by: state.cluster.name().as_str().to_owned(),
        nodes: nodes.collect(),
    })
}
