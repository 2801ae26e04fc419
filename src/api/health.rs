//! The health, liveness and readiness routes.

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use common::caller::{Caller, Role};
use common::config::{Bound, Hazard, PerLimit, WhileWaiting, hazards};
use runs::readiness::NodeState;
use serde::{Deserialize, Serialize};
use service::Services;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::diagnosis::ClusterProblem;

use super::openapi::HealthProblems;
use super::reply::Json;
use super::survey::Surveyor;
use super::{Problem, input};

/// The health routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(health))
        .routes(routes!(livez))
        .routes(routes!(readyz))
}

/// The health of this node.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "status": "ok",
    "service": "mcp-v8",
    "version": "0.8.0",
    "transport": "http",
    "capabilities": {"mcp": true}
}))]
pub struct HealthBody {
    /// `ok`, or the reason why the node is not accepting requests.
    status: NodeState,
    /// Always `mcp-v8`.
    service: &'static str,
    /// The server version.
    version: &'static str,
    /// The transport: `http` or `sse`.
    transport: &'static str,
    /// The supported features.
    capabilities: Capabilities,
    /// With `verbose`: the sandbox layers that isolate each run.
    #[serde(skip_serializing_if = "Option::is_none")]
    sandbox: Option<Sandbox>,
    /// With `verbose`: the default and maximum limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    limits: Option<Limits>,
    /// With `verbose`: current execution and worker counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    executions: Option<Executions>,
    /// With `verbose`: warnings about system settings that degrade the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    hazards: Option<Vec<HazardBody>>,
    /// With `verbose`: the cluster's problems, which do not affect `status`. Only admins see names and numbers in them.
    #[serde(skip_serializing_if = "Option::is_none")]
    problems: Option<Vec<ClusterProblem>>,
}

/// A warning about a system setting that degrades the node.
#[derive(Debug, Serialize, ToSchema)]
struct HazardBody {
    /// The setting and its value at node startup.
    setting: String,
    /// The effect on the node.
    effect: &'static str,
    /// How to fix it.
    remedy: &'static str,
}

#[derive(Debug, Serialize, ToSchema)]
struct Capabilities {
    /// Whether MCP is served at `/mcp`.
    mcp: bool,
}

#[derive(Debug, Serialize, ToSchema)]
struct Sandbox {
    /// `require`, `auto` or `off`.
    mode: &'static str,
    v8_version: String,
    /// The version of the protocol between node and worker.
    protocol_version: u32,
    layers: Vec<Layer>,
}

/// One layer of the sandbox that isolates each run.
#[derive(Debug, Serialize, ToSchema)]
struct Layer {
    name: String,
    active: bool,
    /// A version, a count, or the reason why the layer is inactive.
    detail: String,
}

#[derive(Debug, Serialize, ToSchema)]
struct Executions {
    queued: usize,
    running: usize,
    /// The number of retained executions that can be queried.
    kept: usize,
    kept_bytes: u64,
    /// The number of pre-forked idle workers.
    workers_ready: usize,
    /// The number of workers that are running code.
    workers_running: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    zygote_pid: Option<i32>,
    zygote_starts: u64,
}

/// The default and maximum limits.
#[derive(Debug, Serialize, ToSchema)]
struct Limits {
    runs_max: usize,
    runs_ready: usize,
    queue_max: usize,
    code_bytes_max: u64,
    body_bytes_max: u64,
    /// The value of `--while-waiting`.
    while_waiting: &'static str,
    #[serde(flatten)]
    of_run: PerLimit<Bound>,
}

impl HazardBody {
    fn of(hazard: &Hazard) -> Self {
        Self {
            setting: hazard.setting.clone(),
            effect: hazard.effect,
            remedy: hazard.remedy,
        }
    }
}

/// Query parameters of `GET /health`.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct HealthQuery {
    /// Include versions, sandbox layers, limits, current counts and the cluster's problems.
    #[param(allow_reserved, example = "")]
    verbose: Option<String>,
}

/// Get the node's health.
///
/// Returns 200 while the node accepts requests, and 503 while it is starting, leaderless, isolated, drained or
/// stopping, or cannot write a strict audit log.
#[utoipa::path(
    get,
    path = "/health",
    operation_id = "health",
    tag = "operations",
    params(HealthQuery),
    responses(
        (status = 200, description = "The node accepts requests", body = HealthBody),
        (status = 503, description = "The node does not accept requests; `status` gives the reason", body = HealthBody),
        HealthProblems,
    )
)]
pub async fn health(
    State(state): State<Services>,
    Extension(surveyor): Extension<Surveyor>,
    caller: Caller,
    uri: Uri,
) -> Result<Response, Problem> {
    let query: HealthQuery = input::query(&uri)?;
    let verbose = query
        .verbose
        .is_some_and(|value| !matches!(value.as_str(), "false" | "0"));
    let problems = if verbose {
        problems(&surveyor, &caller).await
    } else {
        None
    };
    let status = state.ready.for_clients(state.audit.as_ref());
    let body = HealthBody {
        status,
        service: "mcp-v8",
        version: env!("CARGO_PKG_VERSION"),
        transport: match state.config.http.http_port {
            Some(_) => "http",
            None => "sse",
        },
        capabilities: Capabilities { mcp: true },
        sandbox: verbose.then(|| sandbox(&state)),
        limits: verbose.then(|| limits(&state)),
        executions: verbose.then(|| executions(&state)),
        hazards: verbose.then(|| hazards().iter().map(HazardBody::of).collect()),
        problems,
    };
    Ok((http_status(status), Json(body)).into_response())
}

/// Check liveness.
///
/// Returns 200 as long as the process responds. Restart the node when this check fails, not when `/readyz` does.
#[utoipa::path(
    get,
    path = "/livez",
    operation_id = "livez",
    tag = "operations",
    responses((status = 200, description = "Alive", body = String, content_type = "text/plain"), HealthProblems)
)]
pub async fn livez() -> &'static str {
    "ok\n"
}

/// Check readiness.
///
/// Route requests to this node only while this returns 200.
#[utoipa::path(
    get,
    path = "/readyz",
    operation_id = "readyz",
    tag = "operations",
    responses(
        (status = 200, description = "Ready", body = String, content_type = "text/plain"),
        (status = 503, description = "Not ready: `starting`, `no_leader`, `isolated`, `draining` or `audit_unavailable`",
            body = String, content_type = "text/plain"),
        HealthProblems,
    )
)]
pub async fn readyz(State(state): State<Services>) -> impl IntoResponse {
    let status = state.ready.for_clients(state.audit.as_ref());
    // Only a new connection is answered while the node is busy, so a load balancer must not keep this one.
    let closes = [(header::CONNECTION, "close")];
    (
        http_status(status),
        closes,
        format!("{}\n", status.as_str()),
    )
}

async fn problems(surveyor: &Surveyor, caller: &Caller) -> Option<Vec<ClusterProblem>> {
    let survey = surveyor.survey().await?;
    let render = if caller.role == Role::Admin {
        ClusterProblem::clone
    } else {
        ClusterProblem::redacted
    };
    Some(survey.problems.iter().map(render).collect())
}

fn http_status(status: NodeState) -> StatusCode {
    match status {
        NodeState::Ok => StatusCode::OK,
        NodeState::Starting
        | NodeState::NoLeader
        | NodeState::Draining
        | NodeState::Isolated
        | NodeState::AuditUnavailable => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn sandbox(state: &Services) -> Sandbox {
    let report = state.workers.sandbox_report();
    let layers = report.layers.iter().map(|layer| Layer {
        name: layer.name.clone(),
        active: layer.active,
        detail: layer.detail.clone(),
    });
    Sandbox {
        mode: report.mode.as_str(),
        v8_version: report.v8_version.clone(),
        protocol_version: worker_protocol::PROTOCOL_VERSION,
        layers: layers.collect(),
    }
}

fn limits(state: &Services) -> Limits {
    let run = &state.config.run;
    Limits {
        runs_max: run.runs_max,
        runs_ready: run.runs_ready,
        queue_max: run.queue_max,
        code_bytes_max: run.code_bytes_max,
        body_bytes_max: state.config.http.body_bytes_max as u64,
        while_waiting: match run.programs.while_waiting {
            WhileWaiting::Overtake => "overtake",
            WhileWaiting::Refuse => "refuse",
        },
        of_run: run.limits,
    }
}

fn executions(state: &Services) -> Executions {
    let runs = state.executions.runs().stats();
    let workers = state.workers.stats();
    Executions {
        queued: runs.queued,
        running: runs.running,
        kept: runs.retained,
        kept_bytes: runs.retained_bytes,
        workers_ready: workers.ready,
        workers_running: workers.running,
        zygote_pid: workers.zygote_pid,
        zygote_starts: workers.zygote_starts,
    }
}
