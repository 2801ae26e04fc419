//! Forwards a client's POST to the node that has its stream, so that a load balancer needs no sticky sessions.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::ConnectInfo;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use cluster::proto::SseMessage;
use common::caller::Caller;
use rmcp::model::ErrorData;
use runs::client_calls::{ClientCalls, Locator, SseReceipt, SseReceiver};
use tower::ServiceExt as _;

use crate::api::AdmittedByPeer;
use crate::mcp::transport::TransportOptions;
use crate::mcp::transport::envelope::error_reply;
use crate::mcp::transport::request_body;

const RECEIPT_BYTES_MAX: usize = 64 << 10;

pub(super) async fn send(
    options: &TransportOptions,
    locator: Locator,
    parts: Parts,
    body: Body,
) -> Response {
    let owner = Caller::of_request(&parts).owner;
    let body = match request_body::read(&owner, body, options.body_bytes_max, 0).await {
        Ok(body) => body,
        Err(refusal) => return request_body::refused(StatusCode::PAYLOAD_TOO_LARGE, refusal),
    };
    let message = SseMessage {
        uri: parts.uri.to_string(),
        headers: parts
            .headers
            .keys()
            .map(|name| (name.to_string(), parts.headers[name].as_bytes().to_vec()))
            .collect(),
        body: body.into(),
        peer: parts
            .extensions
            .get::<ConnectInfo<SocketAddr>>()
            .map(|peer| peer.0.to_string())
            .unwrap_or_default(),
    };
    let Some(receipt) = options.calls.forward_sse_message(locator, message).await else {
        // Not 503, which a load balancer would retry although the message may have arrived.
        let error = ErrorData::internal_error(
            "the node of this session's stream did not respond; open /sse again",
            None,
        );
        return error_reply(StatusCode::BAD_GATEWAY, None, error);
    };
    let status = StatusCode::from_u16(receipt.status).unwrap_or(StatusCode::BAD_GATEWAY);
    (status, [(CONTENT_TYPE, receipt.content_type)], receipt.body).into_response()
}

/// Passes forwarded messages to `routes`, which must check access, until the result is dropped.
#[must_use]
pub fn receive_forwarded_messages(calls: &ClientCalls, routes: Router) -> Arc<SseReceiver> {
    let receiver: Arc<SseReceiver> =
        Arc::new(move |message| Box::pin(receive(routes.clone(), message)));
    calls.set_sse_receiver(&receiver);
    receiver
}

async fn receive(routes: Router, message: SseMessage) -> Option<SseReceipt> {
    let mut request = Request::post(message.uri);
    for (name, value) in message.headers {
        request = request.header(name, value);
    }
    // A key that this node does not know must not turn into anonymous access.
    if request
        .headers_ref()
        .is_some_and(|headers| !headers.contains_key(AUTHORIZATION))
    {
        request = request.extension(AdmittedByPeer);
    }
    if let Ok(peer) = message.peer.parse::<SocketAddr>() {
        request = request.extension(ConnectInfo(peer));
    }
    let request = request
        .body(Body::from(message.body))
        .ok()
        .filter(|request| request.uri().path() == "/message")?;
    let (parts, body) = routes.oneshot(request).await.ok()?.into_parts();
    let content_type = parts.headers.get(CONTENT_TYPE)?.to_str().ok()?.to_owned();
    let body = to_bytes(body, RECEIPT_BYTES_MAX).await.ok()?;
    Some(SseReceipt {
        status: parts.status.as_u16(),
        content_type,
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}
