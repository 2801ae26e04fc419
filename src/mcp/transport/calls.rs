//! Cancellation and disconnect handling for tool calls of protocol versions up to 2025-11-25.

use std::future::Future;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base::erased;
use futures::StreamExt;
use runs::client_calls::ClientCall;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;

/// Maximum number of reply chunks buffered for a slow client.
const CHUNKS_MAX: usize = 8;

/// Generates the `Mcp-Session-Id` for a new client.
///
/// Clients of older versions send it with each request. It only links a cancellation to its call, and says whether the
/// client can show forms: no request requires it, and any value is accepted. It does not name a JavaScript session,
/// because many clients reconnect for each call and every connection would leave a replicated history behind.
pub(super) fn new_client_id(has_forms: bool) -> Option<String> {
    let suffix = if has_forms {
        super::forms::CLIENT_ID_SUFFIX
    } else {
        ""
    };
    let mut random = [0; 16];
    getrandom::fill(&mut random).ok()?;
    Some(format!("{:032x}{suffix}", u128::from_be_bytes(random)))
}

/// Waits for the reply to a call, and stops early if the client cancels the call.
pub(super) async fn until_cancelled(
    reply: impl Future<Output = Response>,
    call: ClientCall,
) -> Response {
    let response = tokio::select! {
        response = reply => response,
        // The client no longer wants a result, but the POST request still needs a response.
        () = call.token().cancelled() => return StatusCode::ACCEPTED.into_response(),
    };
    response.map(|body| guard(call, body))
}

/// Wraps a body so that it ends when the call is cancelled. The server then drops the body, which stops the call.
fn guard(call: ClientCall, body: Body) -> Body {
    let until = call.token().clone().cancelled_owned();
    let chunks = body.into_data_stream().take_until(until);
    Body::from_stream(chunks.map(move |chunk| {
        let _remembered = &call;
        chunk
    }))
}

/// Keeps a call running after its client disconnects. Up to 2025-11-25 a disconnect is not a cancellation, and the
/// client expects the code's changes to be in the session when it reconnects.
///
/// The call still stops when it finishes, exceeds a limit or is cancelled, or when the node shuts down.
pub(super) async fn survive_disconnect(
    reply: impl Future<Output = Response> + Send + 'static,
) -> Response {
    let (started, response) = oneshot::channel();
    erased::spawn(async move {
        let (parts, body) = reply.await.into_parts();
        let (chunks, receiver) = mpsc::channel(CHUNKS_MAX);
        let receiver = Body::from_stream(ReceiverStream::new(receiver));
        let _ = started.send(Response::from_parts(parts, receiver));
        let mut body = body.into_data_stream();
        while let Some(chunk) = body.next().await {
            // After a disconnect the send fails immediately. Keep reading, because dropping the body stops the call.
            let _ = chunks.send(chunk).await;
        }
    });
    // The sender is only dropped without a response if the task panicked.
    response
        .await
        .unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

#[cfg(test)]
mod tests {
    use axum::body::Bytes;
    use futures::FutureExt;
    use runs::client_calls::ClientCalls;

    use super::*;

    #[tokio::test]
    async fn body_ends_on_cancellation() {
        let calls = ClientCalls::default();
        let call = calls.begin(Default::default(), "a", "1".into()).unwrap();
        let endless = futures::stream::iter([Ok::<_, axum::Error>(Bytes::from_static(b"x"))])
            .chain(futures::stream::pending());
        let mut chunks = guard(call, Body::from_stream(endless)).into_data_stream();
        assert_eq!(chunks.next().await.unwrap().unwrap(), "x");
        assert!(chunks.next().now_or_never().is_none());
        assert!(calls.cancel(&Default::default(), "a", "1"));
        assert!(chunks.next().await.is_none());
        drop(chunks);
        assert!(!calls.cancel(&Default::default(), "a", "1"));
    }
}
