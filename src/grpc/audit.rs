//! Audit logging for calls from operators and client programs on the cluster port. Calls between nodes are not logged.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use cluster::peers::Caller as Peer;
use common::audit::{Audit, AuditActor, Outcome, Protocol};
use common::caller::{Caller, Identity};
use common::error_code::ErrorCode;
use tonic::{Code, Status};

/// The services that operators and client programs call.
const AUDITED_SERVICES: [&str; 3] = ["mcp_v8.v1.Admin", "mcp_v8.v1.Backup", "mcp_v8.v1.Tags"];

/// The read-only calls of `admin status`, which must be able to report that the log is failing.
const HEALTH_ACTIONS: [&str; 2] = ["Admin.NodeStatus", "Admin.StateHash"];

/// Middleware that writes an audit entry for each call to an audited service.
pub(super) async fn record_call(
    State(audit): State<Audit>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path().trim_start_matches('/');
    let Some((service, method)) = path.split_once('/') else {
        return next.run(request).await;
    };
    let by_node = request.extensions().get::<Peer>();
    let is_for_people =
        AUDITED_SERVICES.contains(&service) && by_node.is_none_or(|it| it.node.is_none());
    if !is_for_people {
        return next.run(request).await;
    }
    let service = service.rsplit('.').next().unwrap_or(service);
    let action = format!("{service}.{method}");
    let caller = Caller::of(request.headers());
    let pending = audit.begin(caller.id, Protocol::Grpc, &action);
    pending.note().update(|entry| {
        entry.who = Some(AuditActor {
            identity: Identity::default(),
            proof: "cluster",
        });
    });
    if !HEALTH_ACTIONS.contains(&action.as_str())
        && let Err(error) = pending.note().admit().await
    {
        pending.finish(Outcome::of_error(ErrorCode::AuditUnavailable));
        return super::error_status(error).into_http();
    }
    let response = pending.scope(next.run(request)).await;
    // Only a call that failed immediately has its status in the headers; otherwise it is in the trailers.
    let status = Status::from_header_map(response.headers());
    let status = status.map_or(Code::Ok, |status| status.code());
    if status == Code::Unauthenticated {
        pending.note().update(|entry| entry.who = None);
    }
    pending.finish(outcome(status));
    response
}

/// Maps a gRPC code to an audit outcome. All audit entries use HTTP status codes.
fn outcome(status: Code) -> Outcome {
    let status = match status {
        Code::Ok => 200,
        Code::Unauthenticated => {
            return Outcome::Denied {
                code: ErrorCode::Unauthorized,
            };
        }
        Code::PermissionDenied => {
            return Outcome::Denied {
                code: ErrorCode::Forbidden,
            };
        }
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::ResourceExhausted => 429,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        _ => 500,
    };
    Outcome::Allowed { status }
}
