//! The legacy HTTP+SSE transport of protocol version 2024-11-05: an event stream for replies and a POST endpoint.
//!
//! Later versions and the SDK dropped it, but old clients still use it. A session starts with `GET /sse`, ends when
//! that stream closes and exists only on this node, to which the others forward its messages.

mod forward;
mod sessions;

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use base::erased;
use common::caller::Caller;
use common::config::McpReplies;
use futures::{Stream, StreamExt, stream};
use rmcp::ServerHandler;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, RequestId, ServerJsonRpcMessage};
use rmcp::service::serve_server_with_ct;
use runs::client_calls::Locator;
use serde::Deserialize;
use service::access::OnExpiry;
use sessions::{OpenSession, Sessions, Unanswered};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{self};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, PollSender};

pub use self::forward::receive_forwarded_messages;
use super::TransportOptions;
use super::envelope::{Envelope, cancelled_id, error_reply, not_a_message, read_utf8_body};
use super::http::key;
use crate::api::PathPrefix;
use crate::mcp::replies;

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
    let Some((session, up)) = legacy.sessions.open(&caller.owner, id) else {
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
    let (down, outgoing) = mpsc::channel(OUTGOING_MESSAGES_MAX);
    let ended = legacy.options.shutdown.child_token();
    let transport = (PollSender::new(down), ReceiverStream::new(up));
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
    let mut response = Sse::new(events(
        session,
        prefix.map(|Extension(prefix)| prefix).unwrap_or_default(),
        replies::of_uri(&uri),
        outgoing,
        ended,
    ))
    .keep_alive(
        KeepAlive::new()
            .interval(legacy.options.keep_alive)
            .text("keep-alive"),
    )
    .into_response();
    response
        .headers_mut()
        .insert("x-accel-buffering", HeaderValue::from_static("no"));
    response.extensions_mut().insert(on_expiry);
    response
}

/// Streams the POST endpoint and then the handler's messages, until the handler stops or the client disconnects.
///
/// The stream owns the session: dropping it removes the session and cancels its calls.
fn events(
    session: OpenSession,
    PathPrefix(prefix): PathPrefix,
    form: Option<McpReplies>,
    outgoing: mpsc::Receiver<ServerJsonRpcMessage>,
    ended: CancellationToken,
) -> impl Stream<Item = Result<Event, Infallible>> {
    let form = match form {
        Some(McpReplies::Text) => "&replies=text",
        Some(McpReplies::Structured) => "&replies=structured",
        None => "",
    };
    let endpoint = Event::default()
        .event("endpoint")
        .data(format!("{prefix}/message?sessionId={}{form}", session.id()));
    let until_ended = ended.clone().cancelled_owned();
    let owned = (session, ended.drop_guard());
    let messages = ReceiverStream::new(outgoing).map(move |message| {
        let (session, _) = &owned;
        let answered = match &message {
            ServerJsonRpcMessage::Response(response) => Some(&response.id),
            ServerJsonRpcMessage::Error(error) => error.id.as_ref(),
            _ => None,
        };
        settle(&session.unanswered, answered);
        let text = serde_json::to_string(&message).expect("a message is serializable");
        Event::default().event("message").data(text)
    });
    stream::once(async { endpoint })
        .chain(messages)
        .take_until(until_ended)
        .map(Ok)
}

/// Records that a request no longer awaits a reply.
fn settle(unanswered: &Unanswered, id: Option<&RequestId>) {
    if let Some(id) = id {
        unanswered.send_if_modified(|ids| ids.remove(&key(id)));
    }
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
    let owner = Caller::of_request(&parts).owner;
    let Some(session) = session.filter(|session| session.owner == owner) else {
        return unknown_session(None);
    };
    let body = match read_utf8_body(body, legacy.options.body_bytes_max).await {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    let Envelope { method, id } = match Envelope::parse(&body) {
        Ok(envelope) => envelope,
        Err(error) => return error_reply(StatusCode::BAD_REQUEST, None, error),
    };
    let Ok(mut message) = serde_json::from_slice::<ClientJsonRpcMessage>(&body) else {
        return error_reply(StatusCode::BAD_REQUEST, id, not_a_message());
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
            error_reply(StatusCode::SERVICE_UNAVAILABLE, id, error)
        }
    }
}

fn unknown_session(id: Option<RequestId>) -> Response {
    let error = ErrorData::invalid_request(
        "unknown sessionId: its stream is not open; open /sse again",
        None,
    );
    error_reply(StatusCode::NOT_FOUND, id, error)
}
