//! Drops the queued run of a client that has disconnected and cannot come back for the result.
//!
//! Up to protocol version 2025-11-25, a disconnect is no cancellation, so a run that has started continues.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use common::caller::Caller;
use http_body_util::BodyExt as _;
use rmcp::RoleServer;
use rmcp::service::RequestContext;
use runs::executions::Executions;
use runs::run::{ExecutionId, Status};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Tells a call that its client has left.
#[derive(Clone)]
pub(super) struct Departure(CancellationToken);

/// Signals the departure when it is dropped.
pub(super) struct Presence {
    _guard: DropGuard,
}

impl Presence {
    /// Gives a request its [`Departure`].
    pub fn announce(parts: &mut Parts) -> Self {
        let token = CancellationToken::new();
        parts.extensions.insert(Departure(token.clone()));
        Self {
            _guard: token.drop_guard(),
        }
    }

    /// Lasts for as long as the client reads `response`.
    pub fn tie_to(self, response: Response) -> Response {
        response.map(|body| {
            Body::new(body.map_err(move |error| {
                let _present = &self;
                error
            }))
        })
    }
}

impl Departure {
    /// `None` if the client can resume the call, or cancels it by disconnecting.
    pub fn of(context: &RequestContext<RoleServer>) -> Option<Self> {
        context.extensions.get::<Parts>()?.extensions.get().cloned()
    }
}

/// Cancels the execution if it is still queued when the client leaves.
pub(super) async fn drop_queued_run(
    departure: Option<Departure>,
    executions: &Executions,
    caller: &Caller,
    id: ExecutionId,
) -> Infallible {
    if let Some(Departure(has_left)) = departure {
        has_left.cancelled().await;
        let execution = executions.get(caller, &id, Duration::ZERO).await;
        if execution.is_ok_and(|execution| execution.reply.status == Status::Queued)
            && let Err(error) = executions.cancel(caller, &id, Duration::ZERO).await
        {
            tracing::debug!(%error, "cannot drop the queued run of a client that has left");
        }
    }
    std::future::pending().await
}
