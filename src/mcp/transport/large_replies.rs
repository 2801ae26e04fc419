//! Sends a large response as JSON instead of an event.
//!
//! The official Python SDK rejects an event above 1 MiB, but accepts a JSON body of any size. The headers fix the format
//! before the size is known, so they are held back for as long as the client needs nothing else from the stream.

use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use futures::{StreamExt as _, stream};
use rmcp::model::{JsonRpcError, RequestId};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::accept::{find_response, missing_reply};
use super::envelope::Envelope;
use super::keep_alive::is_event_stream;
use super::reply_parts::ReplyParts;

/// The Python SDK's limit, less a margin for the event's id.
const EVENT_BYTES_MAX: usize = (1 << 20) - (8 << 10);
/// How long a notification waits for the response. Code often prints a line just before it returns an image.
const NOTIFICATION_DELAY: Duration = Duration::from_millis(400);
/// Maximum size of the events that are held back.
const HELD_BYTES_MAX: usize = 8 << 20;
/// The Python SDK sends the `User-Agent` of its HTTP library, which is also what limits events.
const LIMITED_USER_AGENT: &str = "python-httpx2/";
/// The keys in a request's `_meta` that ask for notifications.
const NOTIFICATION_KEYS: [&str; 2] = ["progressToken", "io.modelcontextprotocol/logLevel"];

/// How long the headers of an event stream may wait for its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Patience {
    /// The stream starts after this time, or soon after its first message.
    Until(Duration),
    /// The stream would have only keep-alive comments, for which white space before a JSON body can stand in.
    Unlimited,
}

impl Patience {
    /// `is_modern` means a protocol version in which a call has no event ids, and only the notifications that it asks for.
    pub fn for_call(
        headers: &HeaderMap,
        body: &[u8],
        is_modern: bool,
        keep_alive: Duration,
    ) -> Self {
        if !limits_events(headers) {
            Self::Until(Duration::ZERO)
        } else if is_modern && !asks_for_notifications(body) {
            Self::Unlimited
        } else {
            Self::Until(keep_alive)
        }
    }

    /// For a request that gets nothing but its response, such as `resources/read`.
    pub fn for_query(headers: &HeaderMap, keep_alive: Duration) -> Self {
        if limits_events(headers) {
            Self::Unlimited
        } else {
            Self::Until(keep_alive)
        }
    }
}

fn limits_events(headers: &HeaderMap) -> bool {
    headers
        .get(header::USER_AGENT)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|agent| agent.contains(LIMITED_USER_AGENT))
}

fn asks_for_notifications(body: &[u8]) -> bool {
    serde_json::from_slice::<Value>(body).map_or(true, |request| {
        let meta = &request["params"]["_meta"];
        NOTIFICATION_KEYS.iter().any(|key| !meta[key].is_null())
    })
}

/// Replaces an event stream with JSON if its response is large and arrives in time. That drops the notifications before
/// it, whose console lines the response repeats.
pub(super) async fn as_json_if_large(
    reply: Response,
    id: Option<RequestId>,
    patience: Patience,
    reply_parts: &ReplyParts,
) -> Response {
    if !is_event_stream(&reply) {
        return reply;
    }
    let (mut parts, body) = reply.into_parts();
    let mut chunks = body.into_data_stream();
    let json = match patience {
        Patience::Unlimited => padded_json(chunks, id),
        Patience::Until(wait) => match hold(&mut chunks, wait, reply_parts).await {
            Held::LargeResponse(response) => Body::from(response),
            Held::Events(events) => {
                let body = Body::from_stream(stream::iter(events).chain(chunks));
                return Response::from_parts(parts, body);
            }
        },
    };
    let media_type = HeaderValue::from_static("application/json");
    parts.headers.insert(header::CONTENT_TYPE, media_type);
    // Like the stream that it replaces, the body must not be buffered by proxies, and ends when its key is revoked.
    let unbuffered = HeaderValue::from_static("no");
    parts.headers.insert("x-accel-buffering", unbuffered);
    Response::from_parts(parts, json)
}

enum Held {
    LargeResponse(Bytes),
    Events(Vec<Result<Bytes, axum::Error>>),
}

/// Reads events until the format is decided. Each chunk of the stream is a whole event or comment.
async fn hold(chunks: &mut BodyDataStream, wait: Duration, reply_parts: &ReplyParts) -> Held {
    let mut deadline = Instant::now() + wait;
    let mut events = Vec::new();
    let mut held_bytes = 0;
    while held_bytes < HELD_BYTES_MAX
        && let Ok(Some(chunk)) = timeout_at(deadline, chunks.next()).await
    {
        let Ok(event) = chunk else {
            events.push(chunk);
            break;
        };
        if reply_parts.preview(event.clone()).exceeds(EVENT_BYTES_MAX)
            && let Some(response) = find_response(&event)
        {
            return Held::LargeResponse(response);
        }
        let is_notification = message_of(&event)
            .map(|message| Envelope::parse(message).is_ok_and(|envelope| envelope.id.is_none()));
        held_bytes += event.len();
        events.push(Ok(event));
        match is_notification {
            Some(true) => deadline = deadline.min(Instant::now() + NOTIFICATION_DELAY),
            // A small response, or a form that the call waits for.
            Some(false) => break,
            None => {}
        }
    }
    Held::Events(events)
}

/// The data of an event, unless it is empty.
fn message_of(event: &[u8]) -> Option<&[u8]> {
    event
        .split(|byte| *byte == b'\n')
        .find_map(|line| line.strip_prefix(b"data:"))
        .map(<[u8]>::trim_ascii)
        .filter(|data| !data.is_empty())
}

/// A JSON body with a space for each chunk that precedes the response.
fn padded_json(chunks: BodyDataStream, id: Option<RequestId>) -> Body {
    let chunks = stream::unfold(Some((chunks, id)), |state| async {
        let (mut chunks, id) = state?;
        let Some(Ok(event)) = chunks.next().await else {
            let error = serde_json::to_vec(&JsonRpcError::new(id, missing_reply()));
            return Some((error.map(Bytes::from), None));
        };
        Some(match find_response(&event) {
            Some(response) => (Ok(response), None),
            None => (Ok(Bytes::from_static(b" ")), Some((chunks, id))),
        })
    });
    Body::from_stream(chunks)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use axum::body::to_bytes;

    use super::super::keep_alive::event_stream_response;
    use super::*;

    const WAIT: Patience = Patience::Until(Duration::from_secs(10));
    const COMMENT: &str = ": keep-alive\n\n";
    const LOG: &str = "data: {\"method\":\"notifications/message\"}\n\n";
    const FORM: &str = "data: {\"id\":\"form\",\"method\":\"elicitation/create\"}\n\n";

    /// Sends each event after its delay in milliseconds. Returns whether the reply is JSON, its body, and the time
    /// until its headers.
    async fn reply(patience: Patience, events: &[(u64, &str)]) -> (bool, String, u128) {
        let events: Vec<_> = events
            .iter()
            .map(|(delay_ms, event)| (*delay_ms, (*event).to_owned()))
            .collect();
        let chunks = stream::iter(events).then(|(delay_ms, event)| async move {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            Ok::<_, Infallible>(event)
        });
        let started = Instant::now();
        let stream = event_stream_response(Body::from_stream(chunks));
        let (id, parts) = (Some(RequestId::Number(1)), ReplyParts::default());
        let response = as_json_if_large(stream, id, patience, &parts).await;
        let waited_ms = started.elapsed().as_millis();
        let is_json = !is_event_stream(&response);
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (is_json, String::from_utf8(body.into()).unwrap(), waited_ms)
    }

    fn response(bytes: usize) -> (String, String) {
        let message = format!("{{\"id\":1,\"result\":\"{}\"}}", "x".repeat(bytes));
        (format!("data: {message}\nid: 7\n\n"), message)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_large_response_becomes_json() {
        let (event, message) = response(1 << 20);
        let events = [(0, COMMENT), (5000, LOG), (100, &event)];
        assert!(reply(WAIT, &events).await == (true, message, 5100));
        let (event, _) = response(9);
        let expected = (false, format!("{LOG}{event}"), 100);
        assert_eq!(reply(WAIT, &[(0, LOG), (100, &event)]).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn forms_notifications_and_silence_start_the_stream() {
        let (event, _) = response(1 << 20);
        for (first, waited_ms) in [(FORM, 0), (LOG, 400), (COMMENT, 10_000)] {
            let replied = reply(WAIT, &[(0, first), (60_000, &event)]).await;
            assert!(replied == (false, format!("{first}{event}"), waited_ms));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn white_space_keeps_a_json_reply_alive() {
        let (event, message) = response(9);
        let events = [(0, COMMENT), (10_000, COMMENT), (10_000, &event)];
        let expected = (true, format!("  {message}"), 0);
        assert_eq!(reply(Patience::Unlimited, &events).await, expected);
        let (_, body, _) = reply(Patience::Unlimited, &[(0, COMMENT)]).await;
        let error: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(error["id"], 1);
        assert_eq!(error["error"]["code"], -32603);
    }
}
