//! One connection to a server: the handshake, tool lists and calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use common::config::ServerTransport;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, ClientCapabilities, ClientConfig, ErrorData,
    Implementation, PaginatedRequestParams, ProtocolVersion, SubscriptionFilter,
};
use rmcp::service::{
    ClientCacheConfig, ClientInitializeError, ClientLifecycleMode, RunningService,
    serve_client_with_lifecycle_and_ct,
};
use rmcp::transport::{DynamicTransportError, Transport};
use rmcp::{Peer, RoleClient, ServiceError};
use serde_json::{Map, Value};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::events::{Events, ObservedTransport};
use crate::http::{self, HttpFailure, OVERSIZED_EVENT, TransportError};
use crate::process::{self, ExitWatch};
use crate::server::Server;
use crate::{Catalog, ErrorKind, Tool};

/// Limits on a server's tool list.
const PAGES_MAX: usize = 200;
const TOOLS_MAX: usize = 10_000;
const LIST_BYTES_MAX: usize = 32 << 20;
/// How long a call waits for its reply after the server has printed something else.
const GARBAGE_GRACE: Duration = Duration::from_secs(5);
/// How long a process's exit and the end of its output may be apart.
const EXIT_DELAY_MAX: Duration = Duration::from_secs(2);
/// The JSON-RPC code with which a server asks the user to open a URL.
const URL_ELICITATION_REQUIRED: i32 = -32_042;

/// An established connection. Dropping it closes the connection and stops the process.
pub(crate) struct Connection {
    server: Arc<Server>,
    peer: Peer<RoleClient>,
    events: Arc<Events>,
    exit: Option<ExitWatch>,
    open_calls: AtomicUsize,
    /// The latest call got no reply, so the server may be stuck.
    is_suspect: AtomicBool,
    _stop: DropGuard,
}

/// Why a handshake failed.
struct HandshakeError {
    reason: String,
    /// The server replied with a refusal, so it may speak another protocol version.
    is_refusal: bool,
}

impl Connection {
    /// Connects and completes the handshake. The error is the cause with its remedy.
    ///
    /// `initialize` comes first, because some servers exit or stay silent when their first request is anything else. A
    /// server that has only the stateless protocol refuses it, and is then asked for `server/discover`.
    pub async fn open(server: &Arc<Server>) -> Result<Self, String> {
        let first = match Box::pin(Self::open_with(server, ClientLifecycleMode::Initialize)).await {
            Err(error) if error.is_refusal => error.reason,
            outcome => return outcome.map_err(|error| error.reason),
        };
        let preferred_versions = vec![ProtocolVersion::LATEST];
        let mode = ClientLifecycleMode::Discover { preferred_versions };
        let second = Box::pin(Self::open_with(server, mode)).await;
        second.map_err(|second| match second.reason == first {
            true => first,
            false => format!("{first}; with the newer protocol, {}", second.reason),
        })
    }

    async fn open_with(
        server: &Arc<Server>,
        mode: ClientLifecycleMode,
    ) -> Result<Self, HandshakeError> {
        let failed = |reason| HandshakeError {
            reason,
            is_refusal: false,
        };
        let stop = server.host.stop.child_token();
        let guard = stop.clone().drop_guard();
        let events = Arc::new(Events::default());
        let (service, exit) = match &server.config.transport {
            ServerTransport::Stdio(settings) => {
                let spawned = process::spawn(server, settings, &events, stop.clone());
                let (transport, exit) = spawned.map_err(failed)?;
                (handshake(transport, &events, mode, &stop).await, Some(exit))
            }
            ServerTransport::Http(settings) => {
                let transport = http::transport(server, settings).await;
                let transport = transport.map_err(|error| failed(error.to_string()))?;
                (handshake(transport, &events, mode, &stop).await, None)
            }
        };
        let service = match service {
            Ok(service) => service,
            Err(error) => return Err(explain_handshake(server, *error, exit.as_ref()).await),
        };
        let peer = service.peer().clone();
        // The pool caches the whole list, and must see errors instead of stale pages.
        let no_cache = ClientCacheConfig::disabled();
        peer.set_response_cache_config(no_cache).await;
        let serving = serve(Arc::clone(server), service, exit.clone(), stop);
        server.host.tasks.spawn(serving);
        Ok(Self {
            server: Arc::clone(server),
            peer,
            events,
            exit,
            open_calls: AtomicUsize::new(0),
            is_suspect: AtomicBool::new(false),
            _stop: guard,
        })
    }

    pub fn is_open(&self) -> bool {
        !self.peer.is_transport_closed() && !self.exit.as_ref().is_some_and(ExitWatch::has_exited)
    }

    /// Whether the latest call got no reply.
    pub fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Relaxed)
    }

    /// Whether the tool list may have changed since it was fetched.
    pub fn is_list_stale(&self) -> bool {
        self.events.is_list_stale.load(Ordering::Relaxed)
    }

    /// Fetches all pages of the tool list.
    pub async fn list_tools(&self) -> Result<Catalog, String> {
        self.events.is_list_stale.store(false, Ordering::Relaxed);
        let (mut tools, mut cursor, mut bytes) = (Vec::new(), None, 0);
        for _ in 0..PAGES_MAX {
            let request = PaginatedRequestParams::default().with_cursor(cursor);
            let page = match self.peer.list_tools(Some(request)).await {
                Ok(page) => page,
                Err(error) => {
                    let kind = self.classify(error).await;
                    return Err(format!("cannot list its tools: {}", kind.reason()));
                }
            };
            // A description may quote the server's settings.
            let json = serde_json::to_vec(&page.tools).map_err(|error| error.to_string())?;
            bytes += json.len();
            let listed: Vec<rmcp::model::Tool> = serde_json::from_slice(&self.server.redact(json))
                .map_err(|error| format!("its tool list is not valid: {error}"))?;
            let offered = listed.into_iter().map(Tool::from);
            tools.extend(offered.filter(|tool| self.server.config.offers(&tool.name)));
            if tools.len() > TOOLS_MAX || bytes > LIST_BYTES_MAX {
                return Err(format!(
                    "its tool list has more than {TOOLS_MAX} tools or {LIST_BYTES_MAX} bytes"
                ));
            }
            cursor = page.next_cursor.filter(|cursor| !cursor.is_empty());
            if cursor.is_none() {
                let catalog = Catalog::new(tools);
                let info = self.peer.peer_info();
                let version = info.map(|info| info.protocol_version.to_string());
                self.server
                    .record_tool_list(catalog.tools().len(), version.unwrap_or_default());
                self.is_suspect.store(false, Ordering::Relaxed);
                return Ok(catalog);
            }
        }
        Err(format!("its tool list has more than {PAGES_MAX} pages"))
    }

    /// Calls a tool, and returns its `CallToolResult` as JSON. Dropping the future cancels the call on the server.
    pub async fn call(
        &self,
        tool: &str,
        arguments: Map<String, Value>,
    ) -> Result<Bytes, ErrorKind> {
        let mut call = OpenCall::new(self);
        let request = CallToolRequestParams::new(tool.to_owned()).with_arguments(arguments);
        let limit = self.server.call_timeout();
        let garbage = async {
            self.event_of_only_call(&self.events.garbage).await;
            sleep(GARBAGE_GRACE).await;
        };
        let reply = tokio::select! {
            // The events come first, so that they are awaited before the request is sent.
            biased;
            () = self.event_of_only_call(&self.events.question) => return Err(ErrorKind::InputRequired),
            () = garbage => {
                let reason = "it printed something other than MCP on standard output, and no reply followed";
                return Err(ErrorKind::Disconnected { reason: reason.to_owned() });
            }
            reply = Box::pin(self.peer.call_tool_once(request)) => reply,
            reason = self.exit_with_open_output() => return Err(ErrorKind::Disconnected { reason }),
            () = sleep(limit) => return Err(ErrorKind::Timeout { timeout: limit }),
        };
        call.has_reply = !matches!(reply, Err(ServiceError::TransportSend(_)));
        let invalid = |reason: String| ErrorKind::InvalidReply { reason };
        match reply {
            Ok(CallToolResponse::Complete(result)) => {
                let json = serde_json::to_vec(&result).map_err(|it| invalid(it.to_string()))?;
                Ok(self.server.redact(json).into())
            }
            Ok(CallToolResponse::InputRequired(_)) => Err(ErrorKind::InputRequired),
            Ok(_) => Err(invalid(
                "it started a task, which this client did not offer".to_owned(),
            )),
            Err(error) => {
                // The server may have removed or changed the tool without a notification.
                self.events.is_list_stale.store(true, Ordering::Relaxed);
                Err(self.classify(error).await)
            }
        }
    }

    /// Waits for an event while exactly one call is open. An event does not name a call, so it cannot be attributed
    /// otherwise.
    async fn event_of_only_call(&self, event: &Notify) {
        loop {
            event.notified().await;
            if self.open_calls.load(Ordering::Relaxed) == 1 {
                return;
            }
        }
    }

    /// Completes if the process has exited, but a descendant outside its group keeps its output open.
    async fn exit_with_open_output(&self) -> String {
        let Some(exit) = &self.exit else {
            return std::future::pending().await;
        };
        let reason = exit.reason().await;
        sleep(EXIT_DELAY_MAX).await;
        reason
    }

    async fn classify(&self, error: ServiceError) -> ErrorKind {
        let bytes_max = self.server.host.limits.result_bytes_max;
        match error {
            ServiceError::ResponseTooLarge { .. } => ErrorKind::TooLarge { bytes_max },
            ServiceError::McpError(error) => match error.code {
                code if code == OVERSIZED_EVENT => ErrorKind::TooLarge { bytes_max },
                code if code.0 == URL_ELICITATION_REQUIRED => ErrorKind::InputRequired,
                code => ErrorKind::Rejected {
                    code: code.0,
                    message: self.server.excerpt(error.message.as_bytes()),
                },
            },
            ServiceError::UnexpectedResponse | ServiceError::ResponseDecode { .. } => {
                let reason = self.server.excerpt(error.to_string().as_bytes());
                ErrorKind::InvalidReply { reason }
            }
            ServiceError::TransportSend(error) if self.exit.is_none() => http_failure(&error)
                .map_or_else(
                    || ErrorKind::Disconnected {
                        reason: self.server.excerpt(error.error.to_string().as_bytes()),
                    },
                    HttpFailure::kind,
                ),
            _ => ErrorKind::Disconnected {
                reason: end_reason(self.exit.as_ref()).await,
            },
        }
    }
}

/// Counts a call as open, and records on drop whether the server replied.
struct OpenCall<'a> {
    connection: &'a Connection,
    has_reply: bool,
}

impl<'a> OpenCall<'a> {
    fn new(connection: &'a Connection) -> Self {
        connection.open_calls.fetch_add(1, Ordering::Relaxed);
        Self {
            connection,
            has_reply: false,
        }
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let connection = self.connection;
        connection.open_calls.fetch_sub(1, Ordering::Relaxed);
        let is_suspect = &connection.is_suspect;
        is_suspect.store(!self.has_reply, Ordering::Relaxed);
    }
}

type Service = RunningService<RoleClient, ClientConfig>;

/// The client declares no capabilities, so rmcp declines a server's questions.
async fn handshake<T: Transport<RoleClient> + 'static>(
    inner: T,
    events: &Arc<Events>,
    mode: ClientLifecycleMode,
    stop: &CancellationToken,
) -> Result<Service, Box<ClientInitializeError>> {
    let events = Arc::clone(events);
    let transport = ObservedTransport { inner, events };
    let identity = Implementation::new("mcp-v8", env!("CARGO_PKG_VERSION"));
    let client = ClientConfig::new(ClientCapabilities::default(), identity)
        .with_protocol_version(ProtocolVersion::LATEST_WITH_INITIALIZE);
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
                Some(failure @ HttpFailure::Status(status)) => {
                    (failure.to_string(), matches!(status.as_u16(), 400 | 404))
                }
                Some(failure) => (failure.to_string(), false),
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

fn http_failure(error: &DynamicTransportError) -> Option<&HttpFailure> {
    match error.error.downcast_ref::<TransportError>()? {
        TransportError::Client(failure) => Some(failure),
        _ => None,
    }
}

/// Describes why a connection has ended, with the exit status if the server is a process.
async fn end_reason(exit: Option<&ExitWatch>) -> String {
    if let Some(exit) = exit
        && let Ok(reason) = timeout(EXIT_DELAY_MAX, exit.reason()).await
    {
        return reason;
    }
    "it closed the connection".to_owned()
}

/// Keeps rmcp's service running until the connection is dropped or the server ends it.
async fn serve(
    server: Arc<Server>,
    service: Service,
    exit: Option<ExitWatch>,
    stop: CancellationToken,
) {
    server.connections.inc();
    let peer = service.peer().clone();
    tokio::select! {
        _ = service.waiting() => {}
        () = subscribe_to_list_changes(peer) => {}
    }
    if !stop.is_cancelled() {
        server.record_failure(&end_reason(exit.as_ref()).await);
        stop.cancel();
    }
    server.connections.dec();
}

/// With the stateless protocol, a server reports list changes only to subscribers. This function never returns.
async fn subscribe_to_list_changes(peer: Peer<RoleClient>) {
    let needs_subscription = peer.peer_info().is_some_and(|info| {
        let tools = info.capabilities.tools.as_ref();
        !info.protocol_version.has_initialize()
            && tools.and_then(|it| it.list_changed) == Some(true)
    });
    let filter = SubscriptionFilter::builder().tools_list_changed().build();
    if needs_subscription && let Ok(mut subscription) = Box::pin(peer.listen(filter)).await {
        // The transport has already seen each notification. If the subscription ends, the list still expires.
        while let Ok(Some(_)) = subscription.next().await {}
    }
    std::future::pending().await
}
