//! Finds the transport and the protocol version that a server speaks, and explains a failure to connect.

use std::sync::Arc;
use std::time::Duration;

use common::config::ServerTransport;
use rmcp::RoleClient;
use rmcp::model::{ErrorData, ProtocolVersion};
use rmcp::service::{
    ClientInitializeError, ClientLifecycleMode, RunningService, serve_client_with_lifecycle_and_ct,
};
use rmcp::transport::{DynamicTransportError, Transport};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::ServerUser;
use crate::events::{Events, ObservedTransport};
use crate::http::{self, HttpFailure, SseTransport, TransportError};
use crate::process::{self, ExitWatch};
use crate::roots::RootsHandler;
use crate::server::Server;

/// How long a process's exit and the end of its output may be apart.
pub(crate) const EXIT_DELAY_MAX: Duration = Duration::from_secs(2);

pub(crate) type Service = RunningService<RoleClient, RootsHandler>;

/// The parts of a connection whose handshake is complete.
pub(crate) struct Established {
    pub service: Service,
    pub events: Arc<Events>,
    pub exit: Option<ExitWatch>,
    pub stop: CancellationToken,
    /// Cancels `stop`.
    pub guard: DropGuard,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    Initialize,
    /// `server/discover`, of the stateless protocol.
    Discover,
    /// `initialize` on the HTTP+SSE transport.
    Sse,
}

/// Why a handshake failed.
struct HandshakeError {
    reason: String,
    /// The server replied with a refusal, so it may speak another protocol version or transport.
    is_refusal: bool,
}

/// Connects and completes the handshake. The error is the cause with its remedy.
///
/// `initialize` comes first, because some servers exit or stay silent when their first request is anything else. A
/// server that has only the stateless protocol refuses it, and is then asked for `server/discover`.
pub(crate) async fn establish(
    server: &Arc<Server>,
    user: ServerUser,
) -> Result<Established, String> {
    let transport = transport_for(server, user).await?;
    let attempts: &[Attempt] = match &transport {
        ServerTransport::Stdio(_) => &[Attempt::Initialize, Attempt::Discover],
        ServerTransport::Http(settings) if settings.prefers_sse => {
            &[Attempt::Sse, Attempt::Initialize, Attempt::Discover]
        }
        ServerTransport::Http(_) => &[Attempt::Initialize, Attempt::Discover, Attempt::Sse],
    };
    let mut reasons = String::new();
    for &attempt in attempts {
        let HandshakeError { reason, is_refusal } =
            match Box::pin(connect(server, &transport, attempt)).await {
                Ok(established) => return Ok(established),
                Err(error) => error,
            };
        match attempt {
            _ if reasons.is_empty() => reasons = reason,
            _ if reasons.contains(&reason) => {}
            Attempt::Discover => reasons = format!("{reasons}; with the newer protocol, {reason}"),
            // The server speaks the other transport, so the earlier refusals are irrelevant.
            _ if !is_refusal => reasons = reason,
            _ => {}
        }
        if !is_refusal {
            break;
        }
    }
    Err(reasons)
}

/// The server's settings, with the user's private directory filled in.
async fn transport_for(server: &Server, user: ServerUser) -> Result<ServerTransport, String> {
    match server.config.transport.clone() {
        ServerTransport::Stdio(settings) if server.config.uses_private_directory() => {
            let name = server.config.name.clone();
            let created = server
                .host
                .with_directories(move |directories| directories.create(&user, &name))
                .await;
            let path =
                created.map_err(|error| format!("cannot create its private directory: {error}"))?;
            Ok(ServerTransport::Stdio(
                settings.with_private_directory(&path),
            ))
        }
        transport => Ok(transport),
    }
}

async fn connect(
    server: &Arc<Server>,
    transport: &ServerTransport,
    attempt: Attempt,
) -> Result<Established, HandshakeError> {
    let mode = if attempt == Attempt::Discover {
        let preferred_versions = vec![ProtocolVersion::LATEST];
        ClientLifecycleMode::Discover { preferred_versions }
    } else {
        ClientLifecycleMode::Initialize
    };
    let stop = server.host.stop.child_token();
    let guard = stop.clone().drop_guard();
    let events = Arc::new(Events::default());
    let client = match transport {
        ServerTransport::Stdio(settings) if attempt == Attempt::Initialize => {
            RootsHandler::new(server, settings)
        }
        _ => RootsHandler::default(),
    };
    let (service, exit) = match transport {
        ServerTransport::Stdio(settings) => {
            let spawned = process::spawn(server, settings, &events, stop.clone());
            let (transport, exit) = spawned.map_err(|reason| HandshakeError {
                reason,
                is_refusal: false,
            })?;
            (
                handshake(client, transport, &events, mode, &stop).await,
                Some(exit),
            )
        }
        ServerTransport::Http(settings) if attempt == Attempt::Sse => {
            let transport = Box::pin(SseTransport::connect(server, settings)).await?;
            (
                handshake(client, transport, &events, mode, &stop).await,
                None,
            )
        }
        ServerTransport::Http(settings) => {
            let transport = http::transport(server, settings).await?;
            (
                handshake(client, transport, &events, mode, &stop).await,
                None,
            )
        }
    };
    match service {
        Ok(service) => Ok(Established {
            service,
            events,
            exit,
            stop,
            guard,
        }),
        Err(error) => Err(explain_handshake(server, *error, exit.as_ref()).await),
    }
}

impl From<HttpFailure> for HandshakeError {
    fn from(failure: HttpFailure) -> Self {
        Self {
            reason: failure.to_string(),
            is_refusal: suggests_other_protocol(&failure),
        }
    }
}

fn suggests_other_protocol(failure: &HttpFailure) -> bool {
    match failure {
        HttpFailure::Status(refusal) => {
            matches!(refusal.status.as_u16(), 400 | 404..=406 | 410 | 501)
        }
        HttpFailure::NotMcp | HttpFailure::NoMessageEndpoint => true,
        _ => false,
    }
}

async fn handshake<T: Transport<RoleClient> + 'static>(
    client: RootsHandler,
    inner: T,
    events: &Arc<Events>,
    mode: ClientLifecycleMode,
    stop: &CancellationToken,
) -> Result<Service, Box<ClientInitializeError>> {
    let events = Arc::clone(events);
    let transport = ObservedTransport { inner, events };
    let starting = serve_client_with_lifecycle_and_ct(client, transport, mode, stop.child_token());
    Box::pin(starting).await.map_err(Box::new)
}

async fn explain_handshake(
    server: &Server,
    error: ClientInitializeError,
    exit: Option<&ExitWatch>,
) -> HandshakeError {
    let (reason, is_refusal) = match &error {
        ClientInitializeError::JsonRpcError(ErrorData { message, .. }) => {
            (format!("it refused the handshake: {message}"), true)
        }
        ClientInitializeError::TransportError { error, .. } if exit.is_none() => {
            match http_failure(error) {
                Some(failure) => (failure.to_string(), suggests_other_protocol(failure)),
                None => (error.error.to_string(), false),
            }
        }
        ClientInitializeError::TransportError { .. }
        | ClientInitializeError::ConnectionClosed(_) => (end_reason(exit).await, false),
        error => (format!("the handshake failed: {error}"), false),
    };
    let reason = server.excerpt(reason.as_bytes());
    HandshakeError { reason, is_refusal }
}

pub(crate) fn http_failure(error: &DynamicTransportError) -> Option<&HttpFailure> {
    match error.error.downcast_ref::<TransportError>()? {
        TransportError::Client(failure) => Some(failure),
        _ => None,
    }
}

/// Describes why a connection has ended, with the exit status if the server is a process.
pub(crate) async fn end_reason(exit: Option<&ExitWatch>) -> String {
    if let Some(exit) = exit
        && let Ok(reason) = timeout(EXIT_DELAY_MAX, exit.reason()).await
    {
        return reason;
    }
    "it closed the connection".to_owned()
}
