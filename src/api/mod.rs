//! The HTTP API. Each handler parses the request, makes one service call and renders the response.
//!
//! Each file defines its own routes; the router and the OpenAPI document are both generated from the handlers'
//! annotations. `body` parses the body of `POST /api/exec`, `input` has the parsers that all routes share, `problem`
//! renders errors, `guard` checks `Origin`, `access` authenticates the caller, and `locality` says who needs no key.
//! `in_flight` counts the bytes of requests and responses.
//! The JSON types are in `wire`, shared with MCP. `open_webui` and `dify` serve the protocols of those products.

mod about;
mod access;
mod agent_git;
mod agent_output;
mod agents;
mod approvals;
mod audit;
mod body;
mod client_calls;
mod cluster;
mod code_tool;
mod console;
mod container;
mod content_type;
mod dify;
mod disposition;
mod events;
mod exec;
mod execution_files;
mod executions;
mod files;
mod forks;
mod guard;
mod health;
mod id_path;
mod in_flight;
mod input;
mod inspection;
mod keys;
mod live;
mod locality;
mod markdown;
mod migration;
mod nodes;
mod observe;
mod open_webui;
pub(crate) mod openapi;
mod openapi_additions;
mod owners;
mod packages;
mod parts;
mod ports;
mod prefer;
mod problem;
mod programs;
mod projects;
mod proxy;
mod public_url;
mod reply;
mod revocable_body;
mod session_creation;
mod session_history;
mod session_id;
mod sessions;
mod survey;
mod tags;
mod task_controls;
mod task_events;
mod tasks;
mod templates;
mod tool_search;

use std::any::Any;

pub(crate) use access::{HEALTH_PATHS, base_url};
use axum::extract::{DefaultBodyLimit, Request};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use common::audit::Audit;
use common::error_code::ErrorCode;
pub use guard::Guard;
pub(crate) use in_flight::{ParsingTurn, ReplyReader};
pub(crate) use locality::AdmittedByPeer;
pub(crate) use ports::{Aborted, PortSocket};
pub use problem::Problem;
pub use proxy::PathPrefix;
use service::Services;
use tower_http::catch_panic::CatchPanicLayer;
use utoipa_axum::router::OpenApiRouter;

fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::with_openapi(openapi::base_document())
        .merge(exec::routes())
        .merge(executions::routes())
        .merge(events::routes())
        .merge(client_calls::routes())
        .merge(sessions::routes())
        .merge(session_creation::routes())
        .merge(forks::routes())
        .merge(migration::routes())
        .merge(inspection::routes())
        .merge(files::routes())
        .merge(ports::routes())
        .merge(packages::routes())
        .merge(tasks::routes())
        .merge(task_events::routes())
        .merge(cluster::routes())
        .merge(agents::routes())
        .merge(projects::routes())
        .merge(tags::routes())
        .merge(templates::routes())
        .merge(tool_search::routes())
        .merge(code_tool::routes())
        .merge(markdown::routes())
        .merge(nodes::routes())
        .merge(keys::routes())
        .merge(owners::routes())
        .merge(access::routes())
        .merge(about::routes())
        .merge(health::routes())
}

/// The API routes. Apply [`protect`] after merging them with any other routes.
pub fn router(services: Services, admin: survey::AdminHandle) -> Router {
    let other_protocols = open_webui::router().merge(dify::router());
    Router::from(openapi::without_error_responses(routes))
        .layer(from_fn(reply::encode_large))
        .layer(from_fn_with_state(services.clone(), live::stream_lists))
        .layer(from_fn(session_id::apply))
        .merge(other_protocols.layer(from_fn(reply::encode_large)))
        .layer(Extension(survey::Surveyor::new(admin)))
        .layer(DefaultBodyLimit::max(services.config.http.body_bytes_max))
        .method_not_allowed_fallback(no_method)
        .with_state(services)
}

/// Adds the middleware that every request passes through: request ids and metrics, audit logging, panic recovery, host
/// and origin checks, authentication, the budget for bodies, and the 404 fallback. Also adds the console, whose files
/// need no key.
pub fn protect(routes: Router, services: &Services, audit: Option<Audit>) -> Router {
    let (config, access) = (&*services.config, &services.access);
    // Inside authentication, so that the line names the caller and strangers cannot cause disk syncs.
    let routes = if audit.is_some() {
        routes.layer(from_fn(audit::admit))
    } else {
        routes
    };
    let policy = (access.clone(), locality::Locality::new(config));
    let meter = in_flight::Meter {
        budget: services.in_flight.clone(),
        body_bytes_max: config.http.body_bytes_max,
        runs: services.executions.runs().clone(),
        parsing: in_flight::ParsingQueue::new(config.http.body_bytes_max),
    };
    let authenticated = routes
        .fallback(no_route)
        .layer(from_fn_with_state((policy.clone(), meter), access::check))
        // Outside authentication, which reads the parameter `owner`.
        .layer(from_fn(input::require_utf8_url))
        .layer(Extension(access.clone()));
    let all = match config.http.serves_console {
        true => {
            let check = from_fn_with_state(policy, access::check_console);
            console::with_redirect(authenticated).merge(console::router().route_layer(check))
        }
        false => authenticated,
    };
    let guarded = all
        .layer(from_fn_with_state(Guard::new(&config.http), guard::check))
        .layer(CatchPanicLayer::custom(panicked));
    let written = match audit {
        Some(audit) => guarded.layer(from_fn_with_state(audit, audit::record_request)),
        None => guarded,
    };
    proxy::apply(
        written.layer(from_fn(observe::observe)),
        access.public_url(),
    )
}

async fn no_route(request: Request) -> Problem {
    let path = request.uri().path();
    let problem = Problem::new(ErrorCode::NotFound, format!("no route matches {path}"));
    match suggest_encoded_path(path) {
        Some(path) => problem.hint(format!(
            "GET / lists the routes; encode a slash in a name as %2F: {path}"
        )),
        None => problem.hint("GET / lists the routes"),
    }
}

/// Suggests a percent-encoded path if the tag or session name in `path` appears to contain slashes.
fn suggest_encoded_path(path: &str) -> Option<String> {
    let (kind, name) = ["/api/tags/", "/api/sessions/"]
        .into_iter()
        .find_map(|kind| Some((kind, path.strip_prefix(kind)?)))?;
    let name = name.trim_matches('/');
    name.contains('/')
        .then(|| format!("{kind}{}", name.replace('/', "%2F")))
}

async fn no_method(request: Request) -> Problem {
    let detail = format!(
        "{} does not support {}",
        request.uri().path(),
        request.method()
    );
    Problem::new(ErrorCode::MethodNotAllowed, detail)
        .hint("the Allow header lists the supported methods")
}

fn panicked(_panic: Box<dyn Any + Send>) -> Response {
    // The panic hook has already logged the message and location.
    Problem::new(
        ErrorCode::Internal,
        "internal server error; see the server log for details",
    )
    .into_response()
}
