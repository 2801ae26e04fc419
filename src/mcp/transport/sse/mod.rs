//! The legacy HTTP+SSE transport of protocol version 2024-11-05: an event stream for replies and a POST endpoint.
//!
//! Later versions and the SDK dropped it, but old clients still use it. A session starts with `GET /sse`, ends when
//! that stream closes and exists only on this node, to which the others forward its messages.

mod forward;
mod sessions;
mod stream;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use base::erased;
use common::caller::Caller;
use common::config::McpReplies;
use rmcp::ServerHandler;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, RequestId, ServerJsonRpcMessage};
use rmcp::service::serve_server_with_ct;
use runs::client_calls::Locator;
use serde::Deserialize;
use service::access::OnExpiry;
use sessions::{SessionHandle, Sessions, settle};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

pub use self::forward::receive_forwarded_messages;
use self::stream::{Event, SseTransport};
use super::connection::{Connection, Rejection};
use super::envelope::{cancelled_id, error_reply, no_batches, not_a_message, overloaded_reply};
use super::http::key;
use super::intake::{self, Incoming, Refusal};
use super::keep_alive::event_stream_response;
use super::{TransportOptions, request_body};
use crate::api::PathPrefix;
use crate::mcp::replies;

/// How many times the limit a body may be, and still be searched for the id of its request.
const SEARCHED_LIMITS_MAX: usize = 4;
/// Maximum number of messages buffered for a slow client before the handler has to wait.
const OUTGOING_MESSAGES_MAX: usize = 64;

/// Serves `GET /sse` and `POST /message?sessionId=…`.
///
/// `make_handler` is called for each stream. As with Streamable HTTP, access is checked in front of this router.
pub fn legacy_sse_router<H, F>(make_handler: F, options: TransportOptions) -> Router
where
    H: ServerHandler,
    F: Fn() -> H + Send + Sync + 'static,
{
    let legacy = SseEndpoint {
        make_handler: Arc::new(make_handler),
        sessions: Sessions::new(options.sse_sessions_max),
        options,
    };
    Router::new()
        .route("/sse", get(open::<H>))
        .route("/message", post(message::<H>))
        .with_state(legacy)
}

struct SseEndpoint<H> {
    make_handler: Arc<dyn Fn() -> H + Send + Sync>,
    sessions: Sessions,
    options: TransportOptions,
}

impl<H> Clone for SseEndpoint<H> {
    fn clone(&self) -> Self {
        Self {
            make_handler: Arc::clone(&self.make_handler),
            sessions: self.sessions.clone(),
            options: self.options.clone(),
        }
    }
}

async fn open<H: ServerHandler>(
    State(legacy): State<SseEndpoint<H>>,
    caller: Caller,
    uri: Uri,
    prefix: Option<Extension<PathPrefix>>,
) -> Response {
    if (legacy.options.is_leaving)() {
        let error = ErrorData::internal_error(
            "this node is shutting down; open /sse on another node",
            None,
        );
        return error_reply(StatusCode::SERVICE_UNAVAILABLE, None, error);
    }
    let id = legacy.options.calls.new_locator().to_string();
    let connection = Connection::new(legacy.options.budget.clone(), caller.owner);
    let (outgoing, events) = mpsc::channel(OUTGOING_MESSAGES_MAX);
    let Some((session, incoming)) = legacy.sessions.open(&connection, &outgoing, id) else {
        let mut response = error_reply(
            StatusCode::SERVICE_UNAVAILABLE,
            None,
            ErrorData::internal_error("too many open /sse streams; try again later", None),
        );
        let retry_after = HeaderValue::from_static("5");
        response
            .headers_mut()
            .insert(header::RETRY_AFTER, retry_after);
        return response;
    };
    let ended = legacy.options.shutdown.child_token();
    let transport = SseTransport {
        connection,
        incoming,
        outgoing,
    };
    let serving = serve_server_with_ct((legacy.make_handler)(), transport, ended.clone());
    erased::spawn(async move {
        match serving.await {
            Ok(running) => {
                if let Err(error) = running.waiting().await {
                    tracing::error!(%error, "a legacy SSE session failed");
                }
            }
            Err(error) => {
                tracing::debug!(%error, "a client opened /sse but did not initialize the session")
            }
        }
    });
    let on_expiry = OnExpiry::Drain(session.unanswered.subscribe());
    let PathPrefix(prefix) = prefix.map(|Extension(prefix)| prefix).unwrap_or_default();
    let form = match replies::of_uri(&uri) {
        Some(McpReplies::Text) => "&replies=text",
        Some(McpReplies::Structured) => "&replies=structured",
        None => "",
    };
    let endpoint = format!("{prefix}/message?sessionId={}{form}", session.id());
    let body = stream::body(session, &endpoint, events, legacy.options.keep_alive, ended);
    let mut response = event_stream_response(body);
    response.extensions_mut().insert(on_expiry);
    response
}

#[derive(Deserialize)]
struct MessageQuery {
    #[serde(rename = "sessionId")]
    session_id: Option<String>,
}

async fn message<H: ServerHandler>(
    State(legacy): State<SseEndpoint<H>>,
    Query(query): Query<MessageQuery>,
    parts: Parts,
    body: Body,
) -> Response {
    let locator = query.session_id.as_deref().and_then(Locator::parse);
    if let Some(locator) = locator.filter(|locator| legacy.options.calls.is_remote(*locator)) {
        return forward::send(&legacy.options, locator, parts, body).await;
    }
    // Look up the session first, so that a client without one cannot make the server read a body.
    let session = match query.session_id {
        Some(id) => legacy.sessions.get(&id),
        None => {
            let error = ErrorData::invalid_request(
                "the sessionId query parameter is missing; use the endpoint that /sse returned",
                None,
            );
            return error_reply(StatusCode::BAD_REQUEST, None, error);
        }
    };
    // Otherwise the id would let another owner answer this client's forms.
    let caller = Caller::of_request(&parts);
    let Some(session) = session.filter(|session| session.connection.owner == caller.owner) else {
        return unknown_session(None);
    };
    let bytes_max = legacy.options.body_bytes_max;
    let skipped_bytes_max = (SEARCHED_LIMITS_MAX - 1) * bytes_max;
    let body = match request_body::read(&caller.owner, body, bytes_max, skipped_bytes_max).await {
        Ok(body) => body,
        Err(refusal) => return refuse(&session, StatusCode::PAYLOAD_TOO_LARGE, refusal),
    };
    let message = match intake::read(&caller.owner, body).await {
        Ok(Incoming::One(message)) => message,
        Ok(Incoming::Batch(_)) => return error_reply(StatusCode::BAD_REQUEST, None, no_batches()),
        Err(refusal) => return refuse(&session, StatusCode::BAD_REQUEST, refusal),
    };
    let (method, id, body) = (
        message.method.clone(),
        message.id.clone(),
        message.json.clone(),
    );
    let request_bytes = caller.request_bytes.upgrade();
    let mut message = match session.connection.accept(message, request_bytes).await {
        Ok(message) => message,
        Err(rejection) => {
            announce(
                &session,
                id.as_ref().filter(|_| method.is_some()),
                &rejection.error(),
            );
            return match rejection {
                Rejection::NotAMessage => error_reply(StatusCode::BAD_REQUEST, id, not_a_message()),
                Rejection::Overloaded(over) => overloaded_reply(id, &over),
            };
        }
    };
    // The handler reads the caller and the default session from the request parts, as with Streamable HTTP.
    message.insert_extension(parts);
    let is_request = matches!(message, ClientJsonRpcMessage::Request(_));
    match session.messages.try_reserve() {
        Ok(permit) => {
            match (method.as_deref(), &id) {
                (Some("notifications/cancelled"), None) => {
                    settle(&session.unanswered, cancelled_id(&body).as_ref());
                }
                // A subscription may never end, so it must not keep the stream open after its token expires.
                (Some(method), Some(id)) if method != "subscriptions/listen" && is_request => {
                    session
                        .unanswered
                        .send_if_modified(|ids| ids.insert(key(id)));
                }
                _ => {}
            }
            permit.send(message);
            (StatusCode::ACCEPTED, "Accepted").into_response()
        }
        Err(TrySendError::Closed(())) => unknown_session(id),
        Err(TrySendError::Full(())) => {
            let error = ErrorData::internal_error(
                "the session's message queue is full; try again later",
                None,
            );
            announce(&session, id.as_ref().filter(|_| is_request), &error);
            error_reply(StatusCode::SERVICE_UNAVAILABLE, id, error)
        }
    }
}

fn refuse(session: &SessionHandle, status: StatusCode, refusal: Refusal) -> Response {
    for id in &refusal.ids {
        announce(session, Some(id), &refusal.error);
    }
    request_body::refused(status, refusal)
}

/// Also sends the refusal of a request on the stream, because some clients ignore the status of their POST.
fn announce(session: &SessionHandle, id: Option<&RequestId>, error: &ErrorData) {
    if let (Some(id), Some(events)) = (id, session.events.upgrade()) {
        let message = ServerJsonRpcMessage::error(error.clone(), Some(id.clone()));
        // A full queue means that the client does not read its stream.
        let _ = events.try_send(Event::new(&session.connection, &message));
    }
}

fn unknown_session(id: Option<RequestId>) -> Response {
    let error = ErrorData::invalid_request(
        "unknown sessionId: its stream is not open; open /sse again",
        None,
    );
    error_reply(StatusCode::NOT_FOUND, id, error)
}
