//! The Streamable HTTP transport at `/mcp`.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use axum::routing::any;
use common::byte_budget::Hold;
use common::caller::Caller;
use common::util::media_type::essence;
use rmcp::ServerHandler;
use rmcp::model::{ErrorData, RequestId};
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use runs::client_calls::call_owner;
use service::access::OnExpiry;
use tokio::sync::mpsc;
use tower::ServiceExt;

use super::accept::{self, ReplyFormat};
use super::batch::{self, Answer};
use super::calls::{new_client_id, survive_disconnect, until_cancelled};
use super::envelope::{cancelled_id, error_reply, no_batches, not_a_message, overloaded_reply};
use super::event_id::EventId;
use super::exchange::Exchange;
use super::forms::{self, FormChannel};
use super::intake::{self, Incoming, Message, Refusal};
use super::keep_alive::stream_if_slow;
use super::large_replies::{Patience, as_json_if_large};
use super::reply_parts::ReplyParts;
use super::resumption::{self, Opening, Recorder};
use super::subscription::keep_task_ids;
use super::{TransportOptions, request_body};
use crate::mcp::departure::Presence;

/// The last protocol version that allows batches.
const LAST_WITH_BATCHES: &str = "2025-03-26";
/// The first protocol version whose clients expect an event without data.
const FIRST_WITH_EMPTY_EVENTS: &str = "2025-11-25";
/// Maximum length of the id of a resumable request, which every event repeats.
const REQUEST_ID_BYTES_MAX: usize = 1024;
/// The first protocol version in which a disconnect cancels the call.
const FIRST_WITH_CANCEL_ON_DISCONNECT: &str = "2026-07-28";

/// The header in which clients of older versions send the id that they got from `initialize`.
static SESSION: HeaderName = HeaderName::from_static("mcp-session-id");
static LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Serves `/mcp` for every protocol version. There are no MCP sessions, so any node can answer any request.
///
/// `make_handler` is called for each request. `Host` and `Origin` are not checked here, because the server puts one
/// guard in front of all its routers.
pub fn streamable_router<H, F>(make_handler: F, options: TransportOptions) -> Router
where
    H: ServerHandler,
    F: Fn() -> H + Send + Sync + 'static,
{
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_sse_keep_alive(Some(options.keep_alive))
        .with_max_request_body_bytes(options.body_bytes_max)
        .with_cancellation_token(options.shutdown.child_token())
        .disable_allowed_hosts()
        .disable_allowed_origins();
    let service = StreamableHttpService::new(
        move || Ok(make_handler()),
        Arc::new(NeverSessionManager::default()),
        config,
    );
    Router::new()
        .route("/mcp", any(answer::<H>))
        .with_state(Endpoint { service, options })
}

struct Endpoint<H> {
    service: StreamableHttpService<H, NeverSessionManager>,
    options: TransportOptions,
}

impl<H> Clone for Endpoint<H> {
    fn clone(&self) -> Self {
        Self {
            service: self.service.clone(),
            options: self.options.clone(),
        }
    }
}

async fn answer<H: ServerHandler>(
    State(endpoint): State<Endpoint<H>>,
    mut request: Request,
) -> Response {
    if request.method() == Method::GET && request.headers().contains_key(&LAST_EVENT_ID) {
        return resume(&endpoint.options, request.into_parts().0).await;
    }
    if request.method() != Method::POST {
        return endpoint.pass(request).await;
    }
    let form = accept::negotiate(request.headers_mut());
    if !has_json_body(&request) {
        return endpoint.pass(request).await;
    }
    let (parts, body) = request.into_parts();
    let caller = Caller::of_request(&parts);
    let bytes_max = endpoint.options.body_bytes_max;
    let body = match request_body::read(&caller.owner, body, bytes_max, 0).await {
        Ok(body) => body,
        Err(refusal) => return request_body::refused(StatusCode::PAYLOAD_TOO_LARGE, refusal),
    };
    let incoming = intake::read(&caller.owner, body).await;
    let post = Post {
        parts,
        form,
        request_bytes: caller.request_bytes.upgrade(),
        reply_parts: ReplyParts::default(),
    };
    let reply_parts = post.reply_parts.clone();
    let response = match incoming {
        Ok(Incoming::One(message)) => endpoint.answer_one(post, message).await,
        Ok(Incoming::Batch(_)) if version(&post.parts.headers) > LAST_WITH_BATCHES => {
            error_reply(StatusCode::BAD_REQUEST, None, no_batches())
        }
        Ok(Incoming::Batch(messages)) => {
            let answers = messages.into_iter();
            let answers = answers.map(|message| endpoint.answer_in_batch(&post, message));
            let answers = answers.collect();
            batch::reply(answers).await
        }
        Err(refusal) => request_body::refused(StatusCode::BAD_REQUEST, refusal),
    };
    reply_parts.splice_response(response)
}

/// What the messages of one POST request share.
#[derive(Clone)]
struct Post {
    parts: Parts,
    form: ReplyFormat,
    request_bytes: Hold,
    reply_parts: ReplyParts,
}

async fn resume(options: &TransportOptions, parts: Parts) -> Response {
    let Some(position) = parts.headers[&LAST_EVENT_ID]
        .to_str()
        .ok()
        .and_then(EventId::parse)
    else {
        let error = ErrorData::invalid_request(
            "Last-Event-ID must be the id of an event from this server",
            None,
        );
        return error_reply(StatusCode::BAD_REQUEST, None, error);
    };
    let owner = call_owner(&Caller::of_request(&parts));
    resumption::resume(options, owner, position, opening(&parts.headers)).await
}

impl<H: ServerHandler> Endpoint<H> {
    fn answer_in_batch(&self, post: &Post, message: Result<Message, Refusal>) -> Answer {
        let message = match message {
            Ok(message) => message,
            Err(refusal) => {
                let refused = request_body::refused(StatusCode::BAD_REQUEST, refusal);
                return Answer::InTurn(Box::pin(std::future::ready(refused)));
            }
        };
        let mut post = post.clone();
        post.form = ReplyFormat::Json;
        let reads_resource = message.method.as_deref() == Some("resources/read");
        let response = Box::pin(self.clone().answer_one(post, message));
        if reads_resource {
            Answer::InTurn(response)
        } else {
            Answer::Concurrent(response)
        }
    }

    async fn answer_one(self, post: Post, mut message: Message) -> Response {
        let Post {
            mut parts,
            form,
            request_bytes,
            reply_parts,
        } = post;
        if message.method.is_some() && message.id.is_some() {
            let owner = Caller::of_request(&parts).owner;
            let share = (&self.options.budget, &owner);
            match Exchange::open(share, &mut message, request_bytes, 0, &reply_parts).await {
                Ok(exchange) => parts.extensions.insert(exchange),
                Err(over) => return overloaded_reply(message.id, &over),
            };
        }
        let Message {
            json: body,
            method,
            id,
            ..
        } = message;
        if method.is_none()
            && let Some(locator) = id.as_ref().and_then(forms::locator)
        {
            let owner = call_owner(&Caller::of_request(&parts));
            return forms::deliver(&self.options.calls, owner, locator, body).await;
        }
        let keep_alive = self.options.keep_alive;
        let patience = match method.as_deref() {
            Some("tools/call") => {
                let is_modern = version(&parts.headers) >= FIRST_WITH_CANCEL_ON_DISCONNECT;
                Patience::for_call(&parts.headers, &body, is_modern, keep_alive)
            }
            Some("subscriptions/listen") => Patience::Until(Duration::ZERO),
            _ => Patience::for_query(&parts.headers, keep_alive),
        };
        let reply = match method.as_deref() {
            Some("tools/call") if (self.options.is_leaving)() => {
                let error = ErrorData::internal_error(
                    "nothing ran: this node is shutting down; retry through another node",
                    None,
                );
                return error_reply(StatusCode::SERVICE_UNAVAILABLE, id, error);
            }
            Some("tools/call") if id.is_some() => {
                let id = id.clone();
                self.call(parts, body, id, form, &reply_parts).await
            }
            Some("initialize") => {
                let request = Request::from_parts(parts, Body::from(body.clone()));
                let mut response = self.pass_json(request, id.clone()).await;
                let name = new_client_id(forms::are_declared(&body))
                    .and_then(|name| HeaderValue::try_from(name).ok());
                if let (StatusCode::OK, Some(name)) = (response.status(), name) {
                    response.headers_mut().insert(&SESSION, name);
                }
                response
            }
            Some("notifications/cancelled") if id.is_none() => {
                if let (Some(client), Some(call)) = (client(&parts.headers), cancelled_id(&body)) {
                    let calls = &self.options.calls;
                    calls
                        .cancel_anywhere(&Caller::of_request(&parts), client, &key(&call))
                        .await;
                }
                let request = Request::from_parts(parts, Body::from(body));
                self.pass_json(request, None).await
            }
            Some("subscriptions/listen") => {
                let request = Request::from_parts(parts, Body::from(keep_task_ids(body)));
                let mut response = self.pass_json(request, id.clone()).await;
                response.extensions_mut().insert(OnExpiry::Close);
                response
            }
            _ => {
                let request = Request::from_parts(parts, Body::from(body));
                self.pass_json(request, id.clone()).await
            }
        };
        match form {
            ReplyFormat::Any => as_json_if_large(reply, id, patience, &reply_parts).await,
            ReplyFormat::Events => reply,
            ReplyFormat::Json => accept::as_json(reply, id).await,
        }
    }

    async fn call(
        self,
        mut parts: Parts,
        body: Bytes,
        id: Option<RequestId>,
        form: ReplyFormat,
        reply_parts: &ReplyParts,
    ) -> Response {
        let (quiet, every) = (self.options.quiet, self.options.keep_alive);
        // From this version on, a disconnect cancels the call.
        if version(&parts.headers) >= FIRST_WITH_CANCEL_ON_DISCONNECT {
            let reply = self.pass_json(Request::from_parts(parts, Body::from(body)), id.clone());
            return match form {
                ReplyFormat::Any | ReplyFormat::Events => {
                    stream_if_slow(reply, id, quiet, every).await
                }
                ReplyFormat::Json => reply.await,
            };
        }
        let calls = &self.options.calls;
        let owner = call_owner(&Caller::of_request(&parts));
        let call = client(&parts.headers).zip(id.as_ref());
        let call = call.and_then(|(client, id)| calls.begin(owner.clone(), client, key(id)));
        let opening = opening(&parts.headers);
        // A script that skips `initialize` and names no recent version would not resume either.
        let may_resume = form != ReplyFormat::Json
            && (call.is_some() || version(&parts.headers) >= FIRST_WITH_EMPTY_EVENTS);
        let resumable = id
            .clone()
            .filter(|id| may_resume && key(id).len() <= REQUEST_ID_BYTES_MAX);
        let recorder = resumable.map(|request| {
            let (messages, forms) = mpsc::channel(1);
            if client(&parts.headers)
                .is_some_and(|client| client.ends_with(forms::CLIENT_ID_SUFFIX))
            {
                parts.extensions.insert(FormChannel {
                    calls: calls.clone(),
                    owner: owner.clone(),
                    messages,
                });
            }
            let cancelled = call
                .as_ref()
                .map(|call| call.token().clone())
                .unwrap_or_default();
            Recorder {
                writer: calls.open_stream(owner),
                owner: Caller::of_request(&parts).owner,
                reply_parts: reply_parts.clone(),
                request,
                forms,
                cancelled,
            }
        });
        let presence = recorder.is_none().then(|| Presence::announce(&mut parts));
        let reply = self.pass_json(Request::from_parts(parts, Body::from(body)), id.clone());
        let reply = stream_if_slow(reply, id, quiet, every);
        let response = survive_disconnect(async move {
            let response = match call {
                Some(call) => until_cancelled(reply, call).await,
                None => reply.await,
            };
            match recorder {
                Some(recorder) => recorder.record(response, opening, every).await,
                None => response,
            }
        })
        .await;
        match presence {
            Some(presence) => presence.tie_to(response),
            None => response,
        }
    }

    async fn pass(self, request: Request) -> Response {
        match self.service.oneshot(request).await {
            Ok(response) => response.map(Body::new),
            Err(never) => match never {},
        }
    }

    /// Like [`Endpoint::pass`], for a body that is known to be JSON. A 415 from the SDK then means that the body is not
    /// a JSON-RPC message.
    async fn pass_json(self, request: Request, id: Option<RequestId>) -> Response {
        let response = self.pass(request).await;
        if response.status() == StatusCode::UNSUPPORTED_MEDIA_TYPE {
            return error_reply(StatusCode::BAD_REQUEST, id, not_a_message());
        }
        response
    }
}

/// Returns a request's protocol version. A request without the header is from a version that predates it.
fn version(headers: &HeaderMap) -> &str {
    let version = headers.get("mcp-protocol-version");
    version
        .and_then(|value| value.to_str().ok())
        .unwrap_or(LAST_WITH_BATCHES)
}

fn opening(headers: &HeaderMap) -> Opening {
    if client(headers).is_some() && version(headers) >= FIRST_WITH_EMPTY_EVENTS {
        Opening::Empty
    } else {
        Opening::LogMessage
    }
}

fn client(headers: &HeaderMap) -> Option<&str> {
    headers.get(&SESSION)?.to_str().ok()
}

/// Encodes a request id the same way on every node. `1` and `"1"` are different ids.
pub(super) fn key(id: &RequestId) -> String {
    serde_json::to_string(id).expect("an id is a number or a string")
}

/// Whether the body's media type is JSON. The SDK itself rejects other types with 415.
fn has_json_body(request: &Request) -> bool {
    request
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| essence(value).eq_ignore_ascii_case("application/json"))
}
