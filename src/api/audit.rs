//! Audit middleware: records the caller, action, target and outcome of each request.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use common::audit::{Audit, AuditNote, Outcome, Protocol, Target, forwarded_for};
use common::caller::Caller;
use common::error_code::ErrorCode;

use super::{Problem, access, openapi};

/// Writes an audit entry for each request to the wrapped routes, except health checks.
pub async fn record_request(
    State(audit): State<Audit>,
    mut request: Request,
    next: Next,
) -> Response {
    if access::HEALTH_PATHS.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let route = request.extensions().get::<MatchedPath>();
    let route = route.map(|route| route.as_str().to_owned());
    let action = action(request.method(), route.as_deref());
    let path = request.uri().path().to_owned();
    let request_id = request.extensions().get::<Caller>();
    let request_id = request_id.map_or_else(Default::default, |asked| asked.id.clone());
    let (peer, forwarded_for) = origin(&request);
    let mut pending = audit.begin(request_id, Protocol::Http, &action);
    pending.note().update(|entry| {
        entry.peer = peer;
        entry.forwarded_for = forwarded_for;
        entry.target = route.map_or_else(Target::default, |route| path_target(&route, &path));
    });
    // The MCP handler writes its own entries.
    if access::MCP_PATHS.contains(&&path[..]) {
        pending.only_for_denial();
    }
    request.extensions_mut().insert(pending.note().clone());
    let response = pending.scope(next.run(request)).await;
    let code = response.extensions().get::<ErrorCode>().copied();
    let outcome = match code {
        Some(code) if matches!(response.status().as_u16(), 401 | 403) => Outcome::Denied { code },
        _ => Outcome::Allowed {
            status: response.status().as_u16(),
        },
    };
    // Strangers never reach admission, so their lines are bounded here.
    let is_bounded = matches!(outcome, Outcome::Denied { .. }) || !is_exempt(&path);
    pending.note().update(|entry| {
        if entry.outcome == Outcome::ABANDONED {
            entry.outcome = outcome;
        }
    });
    if is_bounded && let Err(error) = pending.wait_for_room().await {
        return Problem::from(error).into_response();
    }
    response
}

/// Monitoring and discovery work during an outage. Health checks have no entry, and MCP admits its own requests.
fn is_exempt(path: &str) -> bool {
    path == "/metrics" || path.starts_with(access::WELL_KNOWN) || access::MCP_PATHS.contains(&path)
}

/// Runs the handler only once the log has admitted the request.
pub async fn admit(request: Request, next: Next) -> Response {
    let note = request.extensions().get::<AuditNote>().cloned();
    let note = note.filter(|_| !is_exempt(request.uri().path()));
    if let Some(note) = note
        && let Err(error) = note.admit().await
    {
        return Problem::from(error).into_response();
    }
    next.run(request).await
}

/// The request's peer address and `X-Forwarded-For` header.
fn origin(request: &Request) -> (Option<SocketAddr>, Option<String>) {
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>();
    (peer.map(|peer| peer.0), forwarded_for(request.headers()))
}

fn action(method: &Method, route: Option<&str>) -> String {
    let operation = route.and_then(|route| openapi::operation_id(method, route));
    operation.map_or_else(
        || format!("{method} {}", route.unwrap_or("(nothing)")),
        str::to_owned,
    )
}

/// Extracts the resources that a path refers to.
fn path_target(route: &str, path: &str) -> Target {
    let mut target = Target::default();
    let mut kind = "";
    for (pattern, part) in route.split('/').zip(path.split('/')) {
        if !pattern.starts_with('{') {
            kind = pattern;
            continue;
        }
        let part = percent_encoding::percent_decode_str(part);
        let part = Some(part.decode_utf8_lossy().into_owned());
        match kind {
            "sessions" => target.session = part,
            "agents" => target.agent = part,
            "approvals" => target.approval = part,
            "tags" => target.tag = part,
            "templates" => target.template = part,
            "tasks" => target.task = part,
            "executions" => target.execution = part,
            _ => {}
        }
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_target_from_path() {
        let target = path_target("/api/sessions/{name}/log", "/api/sessions/a%2Fb/log");
        assert_eq!(target.session.as_deref(), Some("a/b"));
        let target = path_target("/api/tasks/{id}", "/api/tasks/12");
        assert_eq!(target.task.as_deref(), Some("12"));
        assert!(path_target("/api/exec", "/api/exec").is_empty());
    }

    #[test]
    fn action_is_openapi_operation_id() {
        assert_eq!(action(&Method::POST, Some("/api/exec")), "exec");
        assert_eq!(action(&Method::GET, None), "GET (nothing)");
    }
}
