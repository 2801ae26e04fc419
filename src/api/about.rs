//! Routes that describe the node: the route index, the OpenAPI document and the metrics.

use std::sync::LazyLock;

use axum::Extension;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use runs::metrics;
use service::Services;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::{self, CommonProblems};
use super::survey::Surveyor;

/// The routes for the index, the OpenAPI document and the metrics.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(openapi_json))
        .routes(routes!(metrics_text))
        .routes(routes!(index))
}

/// The text that precedes the route list at `/`.
const INDEX_HEADER: &str = concat!(
    "mcp-v8 ",
    env!("CARGO_PKG_VERSION"),
    ": runs JavaScript and TypeScript, each run in its own sandboxed process\n\n"
);
/// The text that follows the route list at `/`.
const INDEX_FOOTER: &str = r#"
Encode a slash in a name as %2F. The full API description is at /api/openapi.json.

  curl -X POST localhost:8080/api/exec -H 'Content-Type: application/json' -d '{"code":"1 + 2"}'
  curl -X POST localhost:8080/api/exec --data-binary @script.js -H 'Content-Type: text/plain'
"#;

/// The page served at `/`: every route with its one-line summary.
static INDEX: LazyLock<String> = LazyLock::new(|| {
    let line = |method: &str, path: &str, about: &str| {
        format!("  {:>6} {path:<34} {about}\n", method.to_uppercase())
    };
    let mut index = INDEX_HEADER.to_owned();
    for (method, path, about) in openapi::summaries() {
        index.push_str(&line(method, path, about));
    }
    index.push_str(&line(
        "post",
        "/mcp",
        "Call the Model Context Protocol endpoint.",
    ));
    index + INDEX_FOOTER
});

/// List the available routes.
#[utoipa::path(
    get,
    path = "/",
    operation_id = "index",
    tag = "operations",
    responses((status = 200, description = "A plain-text list of routes", body = String,
        content_type = "text/plain"), CommonProblems)
)]
pub async fn index() -> &'static str {
    &INDEX
}

/// Get the OpenAPI document.
#[utoipa::path(
    get,
    path = "/api/openapi.json",
    operation_id = "openapi",
    tag = "operations",
    responses((status = 200, description = "OpenAPI 3.1", body = serde_json::Value), CommonProblems)
)]
pub async fn openapi_json() -> impl IntoResponse {
    (
        [(header::CONTENT_TYPE, "application/json")],
        openapi::document_json(),
    )
}

/// Get metrics.
///
/// Returns the node's metrics in the Prometheus text format.
#[utoipa::path(
    get,
    path = "/metrics",
    operation_id = "metrics",
    tag = "operations",
    responses((status = 200, description = "All metrics", body = String,
        content_type = "text/plain"), CommonProblems)
)]
pub async fn metrics_text(
    State(state): State<Services>,
    Extension(surveyor): Extension<Surveyor>,
) -> impl IntoResponse {
    if let Some(survey) = surveyor.survey().await {
        survey.update_metrics();
    }
    let runs = state.executions.runs().stats();
    metrics::set_retained_executions(runs.retained, runs.retained_bytes);
    state.tasks.update_metrics().await;
    state.blobs.update_metrics();
    state.backups.update_metrics().await;
    metrics::update_cluster_metrics(&state.cluster.status(), state.cluster.proposals_open());
    metrics::update_memory_metrics(state.executions.runs().memory());
    metrics::update_overload_metrics();
    let workers = state.workers.stats();
    metrics::update_worker_metrics(
        workers.ready,
        workers.running,
        workers.zygote_starts,
        workers.zygote_resident_bytes,
    );
    (
        [(header::CONTENT_TYPE, metrics::CONTENT_TYPE)],
        metrics::encode(),
    )
}
