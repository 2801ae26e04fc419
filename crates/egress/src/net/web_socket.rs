//! The WebSocket operation and its opening handshake.

use std::borrow::Cow;

use axum::http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use common::util::bounded;
use serde::{Deserialize, Deserializer, Serialize};
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::certificate_rules::CertificateRules;
use super::connection::{origin_form, send_upgrade};
use super::download::ReplySender;
use super::fault::{self, invalid};
use super::messages::Socket;
use super::request::{Headers, OutgoingRequest};
use super::upload::Upload;
use super::{Net, at_host};
use crate::{CallContext, CallEnd, CallLogEntry, Exchange, Failure, FailureCode};

/// The pseudo-method that identifies a WebSocket in rules and call records.
pub const WEB_SOCKET: &str = "WEBSOCKET";
const PROTOCOLS_MAX: usize = 4096;

#[derive(Deserialize)]
struct WebSocketRequest<'a> {
    #[serde(borrow)]
    url: Cow<'a, str>,
    #[serde(default, deserialize_with = "counted_protocols")]
    protocols: Vec<String>,
    #[serde(borrow, default, deserialize_with = "super::counted_headers")]
    headers: Headers<'a>,
    #[serde(default)]
    certificate_rules: CertificateRules,
}

/// Reads subprotocols, and stops after the most that a request may offer.
pub(crate) fn counted_protocols<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    bounded::list::<_, _, PROTOCOLS_MAX>(deserializer)
}

#[derive(Serialize)]
struct HandshakeReply {
    protocol: String,
    /// Always empty, because no extensions are offered.
    extensions: &'static str,
}

impl Net {
    /// Opens a WebSocket and relays messages until either side closes it. Returns when the call is finished; dropping
    /// the future aborts the call.
    pub async fn web_socket(
        &self,
        call_context: &CallContext,
        request: &str,
        exchange: Exchange,
        step: &CallLogEntry,
    ) {
        let Exchange { from_code, to_run } = exchange;
        let mut reply = ReplySender::new(to_run);
        let opened = self.open_socket(call_context, request, step).await;
        let (socket, opened) = match opened {
            Ok(opened) => opened,
            Err(failure) => return reply.fail(failure).await,
        };
        if !reply.answer(&opened, None) {
            return;
        }
        let closed = socket.relay(from_code, &mut reply).await;
        if let Some(error) = &closed.error {
            step.failed(error.code);
        }
        if reply.chunk_requested().await {
            reply.send_chunk(&[], false, Some(CallEnd::With(closed.into_json())));
        }
    }

    async fn open_socket(
        &self,
        call_context: &CallContext,
        request: &str,
        step: &CallLogEntry,
    ) -> Result<(Socket, HandshakeReply), Failure> {
        let parsed: WebSocketRequest<'_> = serde_json::from_str(request)
            .map_err(|error| invalid(format!("the WebSocket request is invalid: {error}")))?;
        let mut outgoing = OutgoingRequest::to(Method::GET, &parsed.url, parsed.headers)?;
        outgoing.certificate_rules = parsed.certificate_rules.bounded()?;
        step.set_target(WEB_SOCKET, &outgoing.host);
        let host = outgoing.host.clone();
        let shaken = self.handshake(call_context, outgoing, &parsed.protocols, step);
        shaken.await.map_err(|failure| at_host(failure, &host))
    }

    async fn handshake(
        &self,
        call_context: &CallContext,
        mut outgoing: OutgoingRequest,
        protocols: &[String],
        step: &CallLogEntry,
    ) -> Result<(Socket, HandshakeReply), Failure> {
        let to = &outgoing.to;
        let permit = call_context
            .policy
            .permit(to, WEB_SOCKET, outgoing.url.path())?;
        step.set_rule(&permit.rule);
        self.check_request_alias(&call_context.policy, &outgoing, WEB_SOCKET)
            .await?;
        let key = generate_key();
        let headers = &mut outgoing.headers;
        let own = [
            (CONNECTION, "Upgrade"),
            (UPGRADE, "websocket"),
            (SEC_WEBSOCKET_VERSION, "13"),
            (SEC_WEBSOCKET_KEY, &key),
        ];
        for (name, value) in own {
            let value = HeaderValue::try_from(value).map_err(|error| invalid(error.to_string()))?;
            headers.insert(name, value);
        }
        if !protocols.is_empty() {
            let names = HeaderValue::try_from(protocols.join(", "))
                .map_err(|_| invalid("the subprotocol names are invalid"))?;
            headers.insert(SEC_WEBSOCKET_PROTOCOL, names);
        }
        let secrets = &self.0.secrets;
        let fill = secrets.fill_body(to, &permit, headers);
        let put_back = secrets.redactor(to);
        secrets.fill(to, &permit, "GET", &mut outgoing.url, headers, Some(&[]))?;

        let mut request = Request::new(Upload::default());
        *request.uri_mut() = origin_form(&outgoing.target()?.uri);
        *request.headers_mut() = outgoing.headers;
        let connector = &self.0.connector;
        let bytes_max = connector.header_bytes_max;
        let wire = connector
            .open_raw(&outgoing.to, &permit, &outgoing.certificate_rules)
            .await?;
        call_context.before_send(WEB_SOCKET, step).await?;
        let is_switched = |status| status == StatusCode::SWITCHING_PROTOCOLS;
        let (head, wire) = send_upgrade(wire, request, bytes_max, is_switched)
            .await
            .map_err(|error| fault::of_http(&error, bytes_max))?;
        step.answered(head.status.as_u16());
        let Some(wire) = wire else {
            let message = format!(
                "the server responded with {} instead of upgrading to a WebSocket",
                head.status
            );
            return Err(Failure::new(FailureCode::ProtocolError, message));
        };
        let protocol = check(&head.headers, &key, protocols)?;
        let opened = HandshakeReply {
            protocol,
            extensions: "",
        };
        let socket = Socket {
            wire: Box::new(call_context.lease.guard(wire)),
            fill,
            put_back,
            host: outgoing.host,
        };
        Ok((socket, opened))
    }
}

/// Verifies that the handshake response matches `key` and `protocols`, and returns the chosen subprotocol.
fn check(headers: &HeaderMap, key: &str, protocols: &[String]) -> Result<String, Failure> {
    let text = |name| {
        let value: Option<&HeaderValue> = headers.get(name);
        value.and_then(|value| value.to_str().ok())
    };
    let refused = |message: &str| Err(Failure::new(FailureCode::ProtocolError, message));
    if text(SEC_WEBSOCKET_ACCEPT) != Some(&derive_accept_key(key.as_bytes())) {
        return refused(
            "the server's handshake response is invalid: `sec-websocket-accept` is wrong",
        );
    }
    match text(SEC_WEBSOCKET_PROTOCOL) {
        Some(chosen) if protocols.iter().any(|name| name == chosen) => Ok(chosen.to_owned()),
        Some(_) => refused("the server selected a subprotocol that was not offered"),
        None if protocols.is_empty() => Ok(String::new()),
        None => refused("the server supports none of the offered subprotocols"),
    }
}
