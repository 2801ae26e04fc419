//! Middleware that gives every request an id, a log line, metrics and a trace span.

use std::time::Instant;

use axum::extract::{MatchedPath, Request};
use axum::middleware::Next;
use axum::response::Response;
use common::caller::Caller;
use runs::metrics;
use tracing::{Span, field};

/// Counts and times the request. The response carries the caller's `X-Request-Id`, or a generated one.
pub async fn observe(mut request: Request, next: Next) -> Response {
    let start = Instant::now();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or("none", MatchedPath::as_str);
    let method = request.method().clone();
    let caller = Caller::of(request.headers());
    let (id, handed_on) = (caller.id.clone(), caller.clone());
    let span = tracing::debug_span!(
        "request",
        request_id = %id,
        %method,
        route,
        status = field::Empty,
        otel.kind = "server",
        otel.name = format!("{method} {route}"),
    );
    let answered = async {
        // MCP handles calls outside this future, so the caller has to carry the span.
        let caller = handed_on.in_span(&Span::current());
        request.extensions_mut().insert(caller);
        let response = next.run(request).await;
        let status = response.status().as_u16();
        let duration = start.elapsed();
        metrics::http_request(route, status, duration);
        Span::current().record("status", status);
        tracing::debug!(
            status,
            duration_ms = duration.as_secs_f64() * 1e3,
            "request"
        );
        response
    };
    let mut response = caller.run_in_trace(span, answered).await;
    id.write_header(response.headers_mut());
    response
}
