//! Content negotiation: a client that names `text/event-stream` may get a stream; others get one JSON message.
//!
//! The protocol requires clients to accept both types, and the SDK rejects those that do not. But people test servers
//! with curl, and many small clients send `*/*`.

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use common::util::media_type::essence;
use rmcp::model::{ErrorData, RequestId};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::envelope::error_reply;

/// Maximum size of a buffered reply: one response, which the handler limits, plus the notifications before it.
const REPLY_BYTES_MAX: usize = 256 << 20;

/// The reply format that a client accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyFormat {
    /// An event stream or JSON, whichever the handler produces.
    Any,
    /// Like `Any`, but the client has not named JSON, so a stream is never replaced.
    Events,
    /// One JSON message.
    Json,
}

/// Returns the accepted format. If either type is acceptable, rewrites `Accept` to list both, as the SDK requires.
pub(super) fn negotiate(headers: &mut HeaderMap) -> ReplyFormat {
    let mut kinds = headers
        .get_all(header::ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(|kind| essence(kind).to_ascii_lowercase())
        .filter(|kind| !kind.is_empty())
        .peekable();
    let (mut takes_events, mut takes_json) = (false, kinds.peek().is_none());
    for kind in kinds {
        takes_events |= kind == "text/event-stream";
        takes_json |= matches!(&*kind, "application/json" | "application/*" | "*/*");
    }
    if takes_events || takes_json {
        let both = HeaderValue::from_static("application/json, text/event-stream");
        headers.insert(header::ACCEPT, both);
    }
    match (takes_events, takes_json) {
        (true, false) => ReplyFormat::Events,
        (false, true) => ReplyFormat::Json,
        _ => ReplyFormat::Any,
    }
}

/// Reduces an event stream to its JSON-RPC response and drops the notifications before it.
pub(super) async fn as_json(reply: Response, id: Option<RequestId>) -> Response {
    let is_stream = reply
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| value.starts_with("text/event-stream"));
    if !is_stream {
        return reply;
    }
    let events = to_bytes(reply.into_body(), REPLY_BYTES_MAX).await;
    match find_response(&events.unwrap_or_default()) {
        Some(answer) => Response::builder()
            .header(header::CONTENT_TYPE, "application/json")
            .body(Body::from(answer))
            .expect("the header is valid"),
        // This only happens while the node is shutting down.
        None => error_reply(StatusCode::SERVICE_UNAVAILABLE, id, missing_reply()),
    }
}

/// The error for an event stream that has ended without a response.
pub(super) fn missing_reply() -> ErrorData {
    ErrorData::internal_error("the call ended without a reply", None)
}

/// Finds the response, which is the message without a method. The others are server notifications and requests.
pub(super) fn find_response(events: &Bytes) -> Option<Bytes> {
    #[derive(Deserialize)]
    struct Message {
        method: Option<IgnoredAny>,
    }
    let lines = events.split(|byte| *byte == b'\n').rev();
    let answer = lines
        .filter_map(|line| line.strip_prefix(b"data:"))
        .map(<[u8]>::trim_ascii)
        .find(|data| {
            serde_json::from_slice::<Message>(data).is_ok_and(|message| message.method.is_none())
        })?;
    Some(events.slice_ref(answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn negotiated(accept: &[&'static str]) -> (ReplyFormat, Option<String>) {
        let mut headers = HeaderMap::new();
        for value in accept {
            headers.append(header::ACCEPT, HeaderValue::from_static(value));
        }
        let form = negotiate(&mut headers);
        let accept = headers.get(header::ACCEPT);
        (form, accept.map(|value| value.to_str().unwrap().to_owned()))
    }

    #[test]
    fn streams_only_when_requested() {
        let both = Some("application/json, text/event-stream".to_owned());
        for (accept, form) in [
            (
                &["application/json, text/event-stream"][..],
                ReplyFormat::Any,
            ),
            (
                &["text/event-stream", "application/json;q=0.9"],
                ReplyFormat::Any,
            ),
            (&["text/event-stream"], ReplyFormat::Events),
            (&["application/json"], ReplyFormat::Json),
            (&["*/*"], ReplyFormat::Json),
            (&["text/html, */*;q=0.1"], ReplyFormat::Json),
            (&[], ReplyFormat::Json),
        ] {
            assert_eq!(negotiated(accept), (form, both.clone()), "{accept:?}");
        }
        assert_eq!(
            negotiated(&["image/png"]),
            (ReplyFormat::Any, Some("image/png".into()))
        );
    }

    #[test]
    fn finds_response_after_notifications() {
        let events = Bytes::from_static(
            b": keep-alive\n\ndata: {\"method\":\"notifications/message\"}\n\nid: 1\ndata: {\"id\":1,\"result\":{}}\n\n",
        );
        assert_eq!(find_response(&events).unwrap(), "{\"id\":1,\"result\":{}}");
        assert_eq!(
            find_response(&Bytes::from_static(b": keep-alive\n\n")),
            None
        );
    }
}
