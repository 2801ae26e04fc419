//! One connection to a server: its tool lists and calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use base::erased::TrackerExt as _;
use bytes::Bytes;
use egress::TaskLease;
use rmcp::model::{
    CallToolRequest, CallToolRequestParams, CancelledNotificationParam, ClientRequest, ErrorData,
    PaginatedRequestParams, RequestId, ServerResult, SubscriptionFilter,
};
use rmcp::service::{ClientCacheConfig, PeerRequestOptions};
use rmcp::{Peer, RoleClient, ServiceError};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::events::Events;
use crate::handshake::{EXIT_DELAY_MAX, Established, Service, end_reason, establish, http_failure};
use crate::http::HttpFailure;
use crate::incoming::OVERSIZED_REPLY;
use crate::listing::{self, Page};
use crate::outgoing::OutgoingCall;
use crate::process::ExitWatch;
use crate::server::Server;
use crate::{Arguments, Catalog, ErrorKind, ServerUser, Tool};

/// Limits on a server's tool list.
const PAGES_MAX: usize = 200;
const TOOLS_MAX: usize = 10_000;
const LIST_BYTES_MAX: usize = 32 << 20;
/// How long a call waits for its reply after the server has printed a malformed one.
const GARBAGE_GRACE: Duration = Duration::from_secs(5);
/// Maximum number of requests for one call, if the server keeps asking to be called again with its state.
const ROUNDS_MAX: u32 = 20;
/// The pause between those requests grows by this much each time.
const ROUND_DELAY: Duration = Duration::from_millis(50);
/// Longer `data` of an error appears only in the message, shortened.
const ERROR_DATA_BYTES_MAX: usize = 64 << 10;
/// The JSON-RPC code with which a server asks the user to open a URL.
const URL_ELICITATION_REQUIRED: i32 = -32_042;

/// An established connection. Dropping it closes the connection and stops the process.
pub(crate) struct Connection {
    server: Arc<Server>,
    peer: Peer<RoleClient>,
    events: Arc<Events>,
    exit: Option<ExitWatch>,
    open_calls: AtomicUsize,
    /// Set if the server has a `concurrency` limit.
    permits: Option<Semaphore>,
    /// The latest call got no reply, so the server may be stuck.
    is_suspect: AtomicBool,
    _stop: DropGuard,
}

impl Connection {
    /// Connects and completes the handshake. The error is the cause with its remedy.
    pub async fn open(server: &Arc<Server>, user: ServerUser) -> Result<Self, String> {
        let Established {
            service,
            events,
            exit,
            stop,
            guard,
        } = establish(server, user).await?;
        let peer = service.peer().clone();
        // The pool caches the whole list, and must see errors instead of stale pages.
        let no_cache = ClientCacheConfig::disabled();
        peer.set_response_cache_config(no_cache).await;
        let serving = serve(Arc::clone(server), service, exit.clone(), stop);
        server.host.tasks.spawn_boxed(serving);
        Ok(Self {
            server: Arc::clone(server),
            peer,
            events,
            exit,
            open_calls: AtomicUsize::new(0),
            permits: server
                .config
                .concurrency
                .map(|calls| Semaphore::new(calls.get().into())),
            is_suspect: AtomicBool::new(false),
            _stop: guard,
        })
    }

    /// Returns `None` unless the server is a process.
    pub fn exit_watch(&self) -> Option<ExitWatch> {
        self.exit.clone()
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
        let (mut tools, mut cursor, mut bytes) = (Vec::<Tool>::new(), None, 0);
        let mut names = Vec::new();
        for _ in 0..PAGES_MAX {
            let request = PaginatedRequestParams::default().with_cursor(cursor);
            let result = match self.peer.list_tools(Some(request)).await {
                Ok(result) => result,
                Err(error) => {
                    let kind = self.classify(error).await;
                    return Err(format!("cannot list its tools: {}", kind.reason()));
                }
            };
            cursor = result
                .next_cursor
                .clone()
                .filter(|cursor| !cursor.is_empty());
            let (text_bytes, bytes_left) = (listing::text(&result).len(), LIST_BYTES_MAX - bytes);
            let read = move |server: &Server| Page::read(server, &result, bytes_left);
            let page = self.server.offload(text_bytes, read).await?;
            bytes += page.bytes;
            names.extend(page.names);
            tools.extend(page.offered);
            if tools.len() > TOOLS_MAX || bytes > LIST_BYTES_MAX {
                return Err(format!(
                    "its tool list has more than {TOOLS_MAX} tools or {LIST_BYTES_MAX} bytes"
                ));
            }
            if cursor.is_none() {
                let checked = self
                    .server
                    .config
                    .check_restrictions(&self.server.host.approve, &names);
                checked.map_err(|problem| problem.to_string())?;
                self.server.record_unused_approvals(&names);
                let ambiguous =
                    crate::index::names::ambiguous(tools.iter().map(|tool| tool.name.as_str()));
                tools.retain(|tool| {
                    !ambiguous.contains(&tool.name)
                        || self.server.config.includes_exactly(&tool.name)
                });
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
        tool: &Tool,
        arguments: Arguments,
        lease: &TaskLease,
    ) -> Result<Bytes, ErrorKind> {
        let _permit = self.acquire_permit().await?;
        let mut call = OpenCall::new(self);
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
            reply = Box::pin(self.exchange(tool, &arguments, lease)) => reply,
            reason = self.exit_with_open_output() => return Err(ErrorKind::Disconnected { reason }),
            () = sleep(limit) => return Err(ErrorKind::Timeout { timeout: limit }),
        };
        call.has_reply = !matches!(reply, Err(ServiceError::TransportSend(_)));
        match reply {
            Ok(result) => {
                let json = call_result(result)?.into_bytes();
                let redacting = self
                    .server
                    .offload(json.len(), move |server| server.redact(json));
                Ok(redacting.await.into())
            }
            Err(error) => {
                // The server may have removed or changed the tool without a notification.
                self.events.is_list_stale.store(true, Ordering::Relaxed);
                Err(self.classify(error).await)
            }
        }
    }

    /// Waits until the server's `concurrency` allows another call. After an error, the call is known to be unsent.
    async fn acquire_permit(&self) -> Result<Option<SemaphorePermit<'_>>, ErrorKind> {
        let Some(permits) = &self.permits else {
            return Ok(None);
        };
        let limit = self.server.call_timeout();
        let reason = match timeout(limit, permits.acquire()).await {
            Ok(Ok(permit)) if self.is_open() => return Ok(Some(permit)),
            Ok(_) => {
                "it stopped while the call waited for earlier calls; nothing was sent".to_owned()
            }
            Err(_) => format!(
                "earlier calls kept it busy for {limit:?} (`concurrency`, `timeout-secs`); nothing was sent"
            ),
        };
        Err(ErrorKind::Unavailable { reason })
    }

    /// Sends a call, and continues it while the server returns a state without asking anything.
    async fn exchange(
        &self,
        tool: &Tool,
        arguments: &Arguments,
        lease: &TaskLease,
    ) -> Result<ServerResult, ServiceError> {
        let abandoned = CancellationToken::new();
        let _abandon = abandoned.clone().drop_guard();
        let call = OutgoingCall {
            arguments: Arc::clone(&arguments.json),
            lease: lease.clone(),
            abandoned,
        };
        let mut header_parameters = None;
        if tool.input_schema.has_header_parameters() {
            let (arguments, schema) = (arguments.clone(), tool.input_schema.clone());
            let bytes = arguments.json.len() + schema.json().len();
            let selecting = self
                .server
                .offload(bytes, move |_| arguments.header_parameters(&schema));
            header_parameters = Some(selecting.await);
        }
        let mut state = None;
        let mut round = 1;
        loop {
            let mut params = CallToolRequestParams::new(tool.name.clone());
            params.arguments.clone_from(&header_parameters);
            params.request_state = state;
            let mut request = CallToolRequest::new(params);
            request.extensions.insert(call.clone());
            let request = ClientRequest::CallToolRequest(request);
            let handle = self
                .peer
                .send_cancellable_request(request, PeerRequestOptions::no_options())
                .await?;
            let mut pending = PendingRequest {
                connection: self,
                id: Some(handle.id.clone()),
            };
            let reply = handle.await_response().await;
            pending.id.take();
            let result = reply?;
            state = continuation(&result).map(str::to_owned);
            if state.is_none() || round == ROUNDS_MAX {
                return Ok(result);
            }
            sleep(ROUND_DELAY * round).await;
            round += 1;
        }
    }

    fn rejection(&self, error: &ErrorData) -> ErrorKind {
        let data = error.data.as_ref().and_then(Value::as_str);
        let message = match data {
            Some(data) => format!("{}: {data}", error.message),
            None => error.message.to_string(),
        };
        let data = data
            .filter(|data| data.len() <= ERROR_DATA_BYTES_MAX)
            .and_then(|data| String::from_utf8(self.server.redact(data.as_bytes().to_vec())).ok())
            // The placeholder of a numeric secret is not JSON.
            .filter(|data| serde_json::from_str::<IgnoredAny>(data).is_ok());
        ErrorKind::Rejected {
            code: error.code.0,
            message: self.server.excerpt(message.as_bytes()),
            data: data.map(String::into_boxed_str),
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
            ServiceError::McpError(error) => match error.code {
                code if code == OVERSIZED_REPLY => ErrorKind::TooLarge { bytes_max },
                code if code.0 == URL_ELICITATION_REQUIRED => ErrorKind::InputRequired,
                _ => self.rejection(&error),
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

/// The state with which a server asks to be called again, unless it also asks a question.
fn continuation(result: &ServerResult) -> Option<&str> {
    let ServerResult::InputRequiredResult(result) = result else {
        return None;
    };
    let has_questions = result
        .input_requests
        .as_ref()
        .is_some_and(|requests| !requests.is_empty());
    result.request_state.as_deref().filter(|_| !has_questions)
}

/// Extracts the JSON of a `CallToolResult`, which [`crate::incoming`] has wrapped unless it is empty.
fn call_result(result: ServerResult) -> Result<String, ErrorKind> {
    let invalid = |reason: &str| ErrorKind::InvalidReply {
        reason: reason.to_owned(),
    };
    if continuation(&result).is_some() {
        return Err(invalid(&format!(
            "the call is unfinished after {ROUNDS_MAX} requests"
        )));
    }
    match result {
        ServerResult::CallToolResult(result) => match result.structured_content {
            Some(Value::String(json)) => Ok(json),
            _ => Err(invalid(
                "`content` is not an array, or `isError` is not a boolean",
            )),
        },
        ServerResult::InputRequiredResult(_) => Err(ErrorKind::InputRequired),
        ServerResult::CreateTaskResult(_) => Err(invalid(
            "it started a task, which this client did not offer",
        )),
        other => {
            let mut result = json!(other);
            let is_empty = result.as_object().is_some_and(|members| {
                members.iter().all(|(key, value)| {
                    key == "_meta" || (key == "resultType" && value == "complete")
                })
            });
            if !is_empty {
                return Err(invalid("it is not a tool result"));
            }
            result["content"] = json!([]);
            Ok(result.to_string())
        }
    }
}

/// Cancels a request on drop, unless its id has been taken.
struct PendingRequest<'a> {
    connection: &'a Connection,
    id: Option<RequestId>,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        let Some(id) = self.id.take() else {
            return;
        };
        let peer = self.connection.peer.clone();
        let notifying = Box::pin(async move {
            // This fails only if the connection has ended, and the request with it.
            let _ = peer
                .notify_cancelled(CancelledNotificationParam::new(Some(id), None))
                .await;
        });
        let host = &self.connection.server.host;
        host.tasks
            .spawn_boxed(host.stop.clone().run_until_cancelled_owned(notifying));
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
