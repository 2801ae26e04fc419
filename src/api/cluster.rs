//! The route that reports the status of the whole cluster.

use std::time::Duration;

use axum::Extension;
use cluster::proto::admin_server::Admin;
use cluster::proto::{
    AdminEngine, AdminMember, ListEnginesRequest, ListMcpServersRequest, McpServerStatus,
};
use common::caller::{Caller, Role};
use common::error_code::ErrorCode;
use common::util::hex;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use service::Services;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::diagnosis::{ClusterProblem, ClusterReport};

use super::openapi::problems;
use super::reply::Json;
use super::survey::{Surveyor, answer, target};
use super::{Problem, input};

/// Maximum wait for the list of engines, which reads every session.
const ENGINES_TIMEOUT: Duration = Duration::from_secs(20);

problems! {
    StatusProblems: InvalidRequest Unavailable;
}

/// The route for the cluster's status.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(cluster_status))
}

/// The status of the cluster, as seen from one node.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "cluster_id": "00112233445566778899aabbccddeeff",
    "answered_by": "n1",
    "failures_tolerated": 0,
    "nodes": [{
        "name": "n2", "address": "10.0.0.2:7000", "voter": true, "compute": false, "draining": false, "version": "0.8.0"
    }],
    "problems": ["no answer from n2 (10.0.0.2:7000): start the node, or check its log and its network"],
    "problem_details": [{
        "code": "voter_down",
        "message": "no answer from n2 (10.0.0.2:7000)",
        "remedy": "start the node, or check its log and its network"
    }],
    "copies_complete": false
}))]
pub struct ClusterBody {
    /// The cluster's id.
    cluster_id: String,
    /// The node that collected this status.
    answered_by: String,
    /// The leader's name. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<String>,
    /// How many more voters can fail before the cluster stops accepting writes.
    failures_tolerated: usize,
    /// The members.
    nodes: Vec<MemberBody>,
    /// Descriptions of the cluster's problems, as `mcp-v8 admin status` prints them. Empty if it is healthy.
    problems: Vec<String>,
    /// The same problems, each with a code.
    problem_details: Vec<ClusterProblem>,
    /// Whether every voter has all the blobs that it should hold.
    copies_complete: bool,
    /// With `details`: the engines. Absent if they cannot be read, for example without a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    engines: Option<Vec<EngineBody>>,
}

/// A member of the cluster.
#[derive(Debug, Serialize, ToSchema)]
struct MemberBody {
    /// The node's name.
    name: String,
    /// The address of its cluster port.
    address: String,
    /// Whether it votes in elections.
    voter: bool,
    /// Whether it is a compute node.
    compute: bool,
    /// Whether an operator has drained it.
    draining: bool,
    /// The version that it last started with.
    version: String,
    /// What the node reports. Absent if it did not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<MemberStatusBody>,
    /// The MCP servers that the node can call. Absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    mcp_servers: Vec<McpServerBody>,
}

/// The state of an MCP server on one node.
#[derive(Debug, Serialize, ToSchema)]
struct McpServerBody {
    /// The server's name in the configuration.
    name: String,
    /// `stdio`, `http` or `sse`.
    transport: String,
    /// `stopped`, `starting`, `running` or `failed`.
    state: String,
    /// The number of tools. Absent until the server has listed them.
    #[serde(skip_serializing_if = "Option::is_none")]
    tools: Option<u64>,
    /// The number of calls since the node started.
    calls: u64,
    /// The number of failures since the node started.
    failures: u64,
    /// Why the server last failed to start or exited.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<String>,
    /// The last lines of the server's standard error.
    stderr: Vec<String>,
}

/// What a node reports about itself.
#[derive(Debug, Serialize, ToSchema)]
struct MemberStatusBody {
    /// `leader`, `follower`, `candidate` or `learner`; for a node that is not a member yet, its startup phase.
    role: String,
    /// The number of committed log entries that it has not applied yet.
    lag_entries: u64,
    /// `roomy`, `low` or `full`.
    disk: String,
    /// The free space in its data directory, in bytes.
    disk_free_bytes: u64,
    /// The free inodes in its data directory; omitted if the file system reports no count.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_free_inodes: Option<u64>,
    /// The trend of the disk; omitted shortly after a start.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_forecast: Option<wire::diagnosis::DiskForecastBody>,
    /// The size of its log and state, in bytes.
    stored_bytes: u64,
    /// The number of running executions.
    executions_running: u64,
    /// The number of queued executions.
    executions_queued: u64,
    /// The number of executions that it has run since it started.
    executions_finished: u64,
    /// Their total time in workers, in microseconds.
    executions_duration_us: u64,
}

/// An engine: a version of the worker that sessions run in.
#[derive(Debug, Serialize, ToSchema)]
struct EngineBody {
    /// The engine's id.
    id: String,
    /// The version of V8.
    v8_version: String,
    /// `allowed`, `forbidden` or `retired`.
    state: String,
    /// Whether an operator has suspended it.
    suspended: bool,
    /// The number of sessions that use it.
    sessions: u64,
    /// The number of unfinished tasks that resume in it.
    tasks: u64,
    /// The nodes that have it built in.
    nodes: Vec<String>,
}

/// Query parameters for the cluster's status.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct StatusQuery {
    /// Include the engines, whose sessions are counted by reading all of them.
    #[serde(default)]
    details: bool,
}

/// Get the cluster's status.
///
/// Queries every member and describes any problems. It also works without a quorum. Requires the admin role.
#[utoipa::path(
    get,
    path = "/api/cluster",
    operation_id = "clusterStatus",
    tag = "operations",
    params(StatusQuery),
    responses((status = 200, description = "The cluster's status", body = ClusterBody), StatusProblems)
)]
pub async fn cluster_status(
    Extension(surveyor): Extension<Surveyor>,
    caller: Caller,
    uri: axum::http::Uri,
) -> Result<Json<ClusterBody>, Problem> {
    caller.require(Role::Admin)?;
    let query: StatusQuery = input::query(&uri)?;
    let admin = surveyor.admin();
    let survey = surveyor
        .survey()
        .await
        .ok_or_else(|| Problem::new(ErrorCode::Unavailable, "this node cannot read its status"))?;
    let own = &survey.own;
    let report = survey.report();
    let members = report.overview.members.iter();
    let members: Vec<_> = members.map(|it| member_body(admin, it, &report)).collect();
    let (nodes, engines) = tokio::join!(
        join_all(members),
        Box::pin(engines(admin, query.details && report.leader().is_some()))
    );
    Ok(Json(ClusterBody {
        cluster_id: hex::encode(&own.cluster_id),
        answered_by: own.name.clone(),
        leader: report.leader().map(|leader| leader.name.clone()),
        nodes,
        failures_tolerated: report.failures_tolerated(),
        problems: survey.problems.iter().map(ToString::to_string).collect(),
        problem_details: survey.problems.clone(),
        copies_complete: report.has_complete_copies(),
        engines,
    }))
}

async fn engines(admin: &dyn Admin, is_wanted: bool) -> Option<Vec<EngineBody>> {
    if !is_wanted {
        return None;
    }
    let call = admin.list_engines(tonic::Request::new(ListEnginesRequest {}));
    let reply = tokio::time::timeout(ENGINES_TIMEOUT, call).await;
    let reply = reply.ok()?.ok()?.into_inner();
    Some(reply.engines.into_iter().map(engine_body).collect())
}

fn engine_body(engine: AdminEngine) -> EngineBody {
    EngineBody {
        id: engine.id,
        v8_version: engine.v8_version,
        state: engine.state,
        suspended: engine.suspended,
        sessions: engine.sessions,
        tasks: engine.programs,
        nodes: engine.nodes,
    }
}

async fn mcp_servers(admin: &dyn Admin, node: &str) -> Vec<McpServerBody> {
    let request = ListMcpServersRequest {
        target: target(node),
        start: false,
    };
    let reply = answer(admin.list_mcp_servers(tonic::Request::new(request))).await;
    let servers = reply.unwrap_or_default().servers;
    servers.into_iter().map(mcp_server_body).collect()
}

fn mcp_server_body(server: McpServerStatus) -> McpServerBody {
    McpServerBody {
        name: server.name,
        transport: server.transport,
        state: server.state,
        tools: server.tools,
        calls: server.calls,
        failures: server.failures,
        last_error: Some(server.last_error).filter(|error| !error.is_empty()),
        stderr: server.stderr,
    }
}

async fn member_body(
    admin: &dyn Admin,
    member: &AdminMember,
    report: &ClusterReport<'_>,
) -> MemberBody {
    let committed_index = report.overview.committed_index;
    let status = report.status(&member.name).map(|it| MemberStatusBody {
        role: match it.role.is_empty() {
            true => it.phase.clone(),
            false => it.role.clone(),
        },
        lag_entries: committed_index.saturating_sub(it.applied_index),
        disk: it.disk.clone(),
        disk_forecast: it.disk_forecast.as_ref().map(Into::into),
        disk_free_bytes: it.disk_free_bytes,
        disk_free_inodes: it.disk_free_inodes,
        stored_bytes: it.log_bytes + it.state_bytes,
        executions_running: it.executions_running,
        executions_queued: it.executions_queued,
        executions_finished: it.executions_finished,
        executions_duration_us: it.executions_duration_us,
    });
    let mcp_servers = match status.is_some() {
        true => mcp_servers(admin, &member.name).await,
        false => Vec::new(),
    };
    MemberBody {
        mcp_servers,
        name: member.name.clone(),
        address: member.address.clone(),
        voter: member.voter,
        compute: member.compute,
        draining: member.draining,
        version: member.version.clone(),
        status,
    }
}
