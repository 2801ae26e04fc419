//! Keeps the HTTP connection of a slow, silent tool call alive.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes, to_bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use futures::{StreamExt, stream};
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// An SSE comment. Clients ignore it, but proxies see traffic.
const COMMENT: &[u8] = b": keep-alive\n\n";
/// Maximum size of a non-streaming reply. It holds one message, which the handler already limits.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// Waits for a reply, and starts an event stream early if the reply takes longer than `quiet`.
///
/// In the newest protocol version the SDK sends nothing, not even headers, before the handler's first message. A
/// script that computes silently for a minute would look like a dead connection to load balancers. So this sends the
/// status and headers first, then a comment at the interval `every`, and finally the reply. Dropping the response also
/// drops `reply`, so a disconnect still cancels the call.
pub(super) async fn stream_if_slow(
    reply: impl Future<Output = Response> + Send + 'static,
    id: Option<RequestId>,
    quiet: Duration,
    every: Duration,
) -> Response {
    let mut reply: Reply = Box::pin(reply);
    match tokio::time::timeout(quiet, &mut reply).await {
        Ok(response) => response,
        Err(_) => stream_of(reply, id, every),
    }
}

type Reply = Pin<Box<dyn Future<Output = Response> + Send>>;

/// The state of an event stream that was started early.
enum Phase {
    /// The headers and the first comment have not been sent yet.
    Begin(Reply),
    /// The handler has not responded yet.
    Waiting(Reply, Interval),
    /// Forwarding the handler's stream, which has its own keep-alives.
    Streaming(BodyDataStream),
    /// Nothing more to send.
    Over,
}

fn stream_of(reply: Reply, id: Option<RequestId>, every: Duration) -> Response {
    let chunks = stream::unfold((Phase::Begin(reply), id), move |(phase, id)| async move {
        match phase {
            Phase::Begin(reply) => {
                let mut ticks = interval_at(Instant::now() + every, every);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                Some((
                    Ok(Bytes::from_static(COMMENT)),
                    (Phase::Waiting(reply, ticks), id),
                ))
            }
            Phase::Waiting(mut reply, mut ticks) => {
                let response = tokio::select! {
                    biased;
                    response = &mut reply => response,
                    _ = ticks.tick() => {
                        let waiting = Phase::Waiting(reply, ticks);
                        return Some((Ok(Bytes::from_static(COMMENT)), (waiting, id)));
                    }
                };
                if is_event_stream(&response) {
                    next_of(response.into_body().into_data_stream(), id).await
                } else {
                    let event = as_event(response, id.clone()).await;
                    Some((Ok(event), (Phase::Over, id)))
                }
            }
            Phase::Streaming(body) => next_of(body, id).await,
            Phase::Over => None,
        }
    });
    event_stream_response(Body::from_stream(chunks))
}

/// The response for an event stream, which proxies must not buffer.
pub(super) fn event_stream_response(body: Body) -> Response {
    Response::builder()
        .status(StatusCode::OK)
        .header(
            header::CONTENT_TYPE,
            HeaderValue::from_static("text/event-stream"),
        )
        .header(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"))
        .header("x-accel-buffering", HeaderValue::from_static("no"))
        .body(body)
        .expect("status and headers are valid")
}

type Step = Option<(Result<Bytes, axum::Error>, (Phase, Option<RequestId>))>;

async fn next_of(mut body: BodyDataStream, id: Option<RequestId>) -> Step {
    let chunk = body.next().await?;
    Some((chunk, (Phase::Streaming(body), id)))
}

pub(super) fn is_event_stream(response: &Response) -> bool {
    response
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .is_some_and(|value| value.starts_with("text/event-stream"))
}

/// Converts a non-streaming reply into the single event of the stream that was started for it.
async fn as_event(response: Response, id: Option<RequestId>) -> Bytes {
    let status = response.status();
    let body = to_bytes(response.into_body(), MESSAGE_BYTES_MAX)
        .await
        .unwrap_or_default();
    let is_message = body.first() == Some(&b'{') && !body.contains(&b'\n');
    let message = if is_message {
        body
    } else {
        // A reply is only non-JSON if the request never reached the handler, for example during shutdown.
        let error = ErrorData::internal_error(
            format!(
                "the call ended without a reply (HTTP status {})",
                status.as_u16()
            ),
            None,
        );
        serde_json::to_vec(&JsonRpcError::new(id, error))
            .expect("a JSON-RPC error is serializable")
            .into()
    };
    let mut event = Vec::with_capacity(message.len() + 8);
    event.extend_from_slice(b"data: ");
    event.extend_from_slice(&message);
    event.extend_from_slice(b"\n\n");
    event.into()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use axum::response::IntoResponse;
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    const QUIET: Duration = Duration::from_millis(20);
    const EVERY: Duration = Duration::from_millis(10);

    /// Returns a pending call and the sender that completes it.
    fn call() -> (
        oneshot::Sender<Response>,
        impl Future<Output = Response> + Send + 'static,
    ) {
        let (answer, answered) = oneshot::channel();
        (answer, async move { answered.await.unwrap() })
    }

    async fn text_of(body: impl Into<Body>) -> String {
        let bytes = to_bytes(body.into(), 1 << 20).await.unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    /// Opens the stream of a silent call, reads `comments` keep-alive comments and returns the rest.
    async fn open_stream(
        reply: impl Future<Output = Response> + Send + 'static,
        id: Option<RequestId>,
        comments: usize,
    ) -> BodyDataStream {
        let response = stream_if_slow(reply, id, QUIET, EVERY).await;
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(
            response.headers()[header::CONTENT_TYPE],
            "text/event-stream"
        );
        let mut chunks = response.into_body().into_data_stream();
        for _ in 0..comments {
            assert_eq!(chunks.next().await.unwrap().unwrap(), COMMENT);
        }
        chunks
    }

    async fn rest(chunks: BodyDataStream) -> String {
        let text = text_of(Body::from_stream(chunks)).await;
        text.replace(": keep-alive\n\n", "")
    }

    #[tokio::test]
    async fn passes_quick_reply_through() {
        let reply = async { (StatusCode::NOT_FOUND, "x").into_response() };
        let response = stream_if_slow(reply, None, QUIET, EVERY).await;
        assert_eq!(response.status(), StatusCode::NOT_FOUND);
        assert_eq!(text_of(response.into_body()).await, "x");
    }

    #[tokio::test]
    async fn a_silent_call_gets_headers_comments_and_its_reply() {
        let (answer, reply) = call();
        let chunks = open_stream(reply, None, 4).await;
        let json = [(header::CONTENT_TYPE, "application/json")];
        answer.send((json, "{\"id\":1}").into_response()).unwrap();
        assert_eq!(rest(chunks).await, "data: {\"id\":1}\n\n");
    }

    #[tokio::test]
    async fn a_late_stream_is_spliced_in() {
        let (answer, reply) = call();
        let chunks = open_stream(reply, None, 1).await;
        let inner = "data: 1\n\ndata: 2\n\n";
        let stream = [(header::CONTENT_TYPE, "text/event-stream")];
        answer.send((stream, inner).into_response()).unwrap();
        assert_eq!(rest(chunks).await, inner);
    }

    #[tokio::test]
    async fn a_late_failure_becomes_an_error_with_the_id() {
        let (answer, reply) = call();
        let chunks = open_stream(reply, Some(RequestId::Number(7)), 1).await;
        let failure = (StatusCode::INTERNAL_SERVER_ERROR, "no message");
        answer.send(failure.into_response()).unwrap();
        let text = rest(chunks).await;
        assert!(
            text.contains("\"id\":7") && text.contains("-32603"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn dropping_the_response_drops_the_call() {
        struct Flag(Arc<AtomicBool>);
        impl Drop for Flag {
            fn drop(&mut self) {
                self.0.store(true, Ordering::SeqCst);
            }
        }
        let dropped = Arc::new(AtomicBool::new(false));
        let flag = Flag(Arc::clone(&dropped));
        let reply = async move {
            let _flag = flag;
            std::future::pending::<Response>().await
        };
        let mut chunks = open_stream(reply, None, 2).await;
        assert!(chunks.next().now_or_never().is_none());
        assert!(!dropped.load(Ordering::SeqCst));
        drop(chunks);
        assert!(dropped.load(Ordering::SeqCst));
    }
}
