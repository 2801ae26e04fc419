//! The route that searches the tools of the node's MCP servers.

use axum::extract::State;
use axum::http::Uri;
use common::caller::Caller;
use runs::tools::SEARCH_LIMIT_MAX;
use serde::{Deserialize, Serialize};
use service::Services;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::problems;
use super::reply::Json;
use super::{Problem, input};

problems! {
    SearchProblems: InvalidRequest;
}

/// The route `/api/tools`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(search))
}

/// Query parameters for searching tools.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct SearchQuery {
    /// Keywords, or the name of a server or tool. By default, every tool matches.
    #[serde(default)]
    search: String,
}

/// A tool that code can call.
#[derive(Debug, Serialize, ToSchema)]
struct ToolMatchBody {
    /// The name, as `server.tool`.
    name: String,
    /// The TypeScript signature, with the description as a comment.
    signature: String,
}

/// The tools that match a search.
#[derive(Debug, Serialize, ToSchema)]
pub struct ToolMatchesBody {
    /// The 50 best matches, best first.
    tools: Vec<ToolMatchBody>,
    /// The number of all matches.
    total: usize,
    /// Why some servers could not be searched.
    warnings: Vec<String>,
}

/// Search the tools of MCP servers.
///
/// Returns the tools that the caller's code may call on this node. Servers that are not running are started.
#[utoipa::path(
    get,
    path = "/api/tools",
    operation_id = "searchTools",
    tag = "executions",
    params(SearchQuery),
    responses((status = 200, description = "The matching tools", body = ToolMatchesBody), SearchProblems)
)]
pub async fn search(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<ToolMatchesBody>, Problem> {
    let query: SearchQuery = input::query(&uri)?;
    let matches = state
        .tools
        .search(&caller, &query.search, SEARCH_LIMIT_MAX)
        .await;
    let tools = matches.tools.into_iter().map(|tool| ToolMatchBody {
        name: tool.name,
        signature: tool.signature,
    });
    Ok(Json(ToolMatchesBody {
        tools: tools.collect(),
        total: matches.total,
        warnings: matches.warnings,
    }))
}
