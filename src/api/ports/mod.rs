//! The routes that list a session's kept processes and forward connections to their ports.

mod socket;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderName, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use common::audit::AuditNote;
use common::caller::Caller;
use hyper::upgrade::OnUpgrade;
use runs::ports::Connection;
use service::Services;
use service::access::{AuthenticatedCaller, OnExpiry};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::ProcessListBody;

use self::socket::Interruption;
pub(crate) use self::socket::{Aborted, PortSocket};
use super::openapi::problems;
use super::{Problem, input};
use crate::api::reply::Json;

problems! {
    ProcessProblems: InvalidRequest SessionsOff SessionNotFound NodeUnreachable NotMember NoLeader Lagging;
    PortProblems: InvalidRequest PortClosed SessionsOff CommandsOff SessionNotFound Unavailable Draining NodeUnreachable
        OlderMember NotMember NoLeader Lagging;
}

/// The routes for processes and ports.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(processes))
        .routes(routes!(connect))
}

/// List a session's background processes.
///
/// Lists the processes that `keep_processes` has left running, with the TCP ports on which they listen.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/processes",
    operation_id = "sessionProcesses",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    responses((status = 200, description = "The processes", body = ProcessListBody), ProcessProblems)
)]
pub async fn processes(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<ProcessListBody>, Problem> {
    input::refuse_query(&uri)?;
    let processes = state.ports.processes(&caller, &name).await?;
    Ok(Json(ProcessListBody { processes }))
}

/// Connect to a port of a session.
///
/// Opens a WebSocket that carries one TCP connection to a background process. Binary messages of up to 64 KiB hold the
/// bytes, and an empty one ends its direction. The node closes the WebSocket with code 1000 once both directions have
/// ended; any other ending means that bytes may be missing. The caller must be allowed to run commands in the session.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/ports/{port}",
    operation_id = "connectToPort",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("port" = u16, Path, minimum = 1, maximum = 65535, description = "The TCP port in the session's sandbox"),
    ),
    responses((status = 101, description = "The WebSocket is open"), PortProblems)
)]
pub async fn connect(
    State(state): State<Services>,
    caller: Caller,
    Extension(credential): Extension<AuthenticatedCaller>,
    Path((name, port)): Path<(String, String)>,
    mut request: Request,
) -> Result<Response, Problem> {
    input::refuse_query(request.uri())?;
    let port = parse_port(&port)?;
    AuditNote::update_current(|entry| entry.target.port = Some(port));
    let (upgrade, accept_key) = parse_handshake(&mut request)?;
    let connection = state.ports.connect(&caller, &name, port).await?;
    let ports = state.ports.clone();
    ports.spawn(serve(state, credential, upgrade, connection));
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, accept_key.as_str()),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response())
}

/// Relays the connection until it ends, its caller loses access, or the node stops.
async fn serve(
    state: Services,
    credential: AuthenticatedCaller,
    upgrade: OnUpgrade,
    connection: Connection,
) {
    let Connection {
        tenure,
        pipe,
        permit,
    } = connection;
    let Ok(upgraded) = upgrade.await else {
        return;
    };
    let interruption = async {
        tokio::select! {
            () = state.access.credential_ended(&credential, OnExpiry::Close) => Interruption::CredentialEnded,
            _ = tenure.ended() => Interruption::Transferred,
            () = state.ports.stopping() => Interruption::Stopping,
        }
    };
    let socket = PortSocket::new(upgraded, Role::Server).await;
    let is_transferred = async { tenure.check().await.is_some() };
    Box::pin(socket.serve(pipe, interruption, is_transferred)).await;
    drop(permit);
}

fn parse_port(text: &str) -> Result<u16, Problem> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| Problem::invalid("port", "the port must be a number from 1 to 65535"))
}

/// Checks the opening handshake of RFC 6455. Returns the pending upgrade and the value of `Sec-WebSocket-Accept`.
fn parse_handshake(request: &mut Request) -> Result<(OnUpgrade, String), Problem> {
    let upgrade = request.extensions_mut().remove::<OnUpgrade>();
    let headers = request.headers();
    let has_token = |name: HeaderName, token: &str| {
        let values = headers.get_all(name).into_iter();
        values
            .flat_map(|value| value.to_str().unwrap_or_default().split(','))
            .any(|value| value.trim().eq_ignore_ascii_case(token))
    };
    let is_handshake = request.method() == Method::GET
        && has_token(header::CONNECTION, "upgrade")
        && has_token(header::UPGRADE, "websocket")
        && has_token(header::SEC_WEBSOCKET_VERSION, "13");
    match (upgrade, headers.get(header::SEC_WEBSOCKET_KEY)) {
        (Some(upgrade), Some(key)) if is_handshake => Ok((upgrade, derive_accept_key(key.as_bytes()))),
        _ => Err(
            Problem::invalid("upgrade", "the request is not a WebSocket handshake of version 13").hint(
                "use `mcp-v8 session forward` or a WebSocket client; a proxy must pass the headers Upgrade and Connection",
            ),
        ),
    }
}
