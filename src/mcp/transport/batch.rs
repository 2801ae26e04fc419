//! JSON-RPC batches, which protocol version 2025-03-26 allows and later versions removed.

use std::convert::Infallible;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};

/// Number of messages of a batch that are handled concurrently.
const CONCURRENCY: usize = 8;
/// Maximum size of one response. The handler already limits it.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// The response to one message of a batch.
pub(super) enum Answer {
    /// It is prepared while earlier ones are.
    Concurrent(BoxFuture<'static, Response>),
    /// It is prepared once the earlier ones have been sent. Otherwise it could take the room that they wait for.
    InTurn(BoxFuture<'static, Response>),
}

/// Sends the responses as one JSON array, each as soon as it is its turn. Notifications have no response.
pub(super) async fn reply(answers: Vec<Answer>) -> Response {
    let prepared = stream::iter(answers).map(prepare).buffered(CONCURRENCY);
    let mut messages = prepared.filter_map(message_of).boxed();
    let Some(first) = messages.next().await else {
        return StatusCode::ACCEPTED.into_response();
    };
    let rest = messages.flat_map(|message| stream::iter([Bytes::from(","), message]));
    let chunks = stream::iter([Bytes::from("["), first])
        .chain(rest)
        .chain(stream::iter([Bytes::from("]")]));
    let body = Body::from_stream(chunks.map(Ok::<_, Infallible>));
    // Unlike an event stream, the body outlasts a revoked key: each message checks the key, and earlier ones had effects.
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

async fn prepare(answer: Answer) -> Answer {
    match answer {
        Answer::Concurrent(response) => {
            Answer::InTurn(Box::pin(std::future::ready(response.await)))
        }
        in_turn => in_turn,
    }
}

async fn message_of(answer: Answer) -> Option<Bytes> {
    let (Answer::Concurrent(response) | Answer::InTurn(response)) = answer;
    let body = to_bytes(response.await.into_body(), ANSWER_BYTES_MAX)
        .await
        .ok()?;
    (body.first() == Some(&b'{')).then_some(body)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn answer(body: &'static str) -> Answer {
        Answer::Concurrent(Box::pin(async move { body.into_response() }))
    }

    #[tokio::test]
    async fn combines_responses() {
        let answers = vec![answer("{\"id\":1}"), answer(""), answer("{\"id\":2}")];
        let body = to_bytes(reply(answers).await.into_body(), 100).await;
        assert_eq!(body.unwrap(), "[{\"id\":1},{\"id\":2}]");
        assert_eq!(reply(vec![answer("")]).await.status(), StatusCode::ACCEPTED);
    }

    #[tokio::test]
    async fn an_answer_in_turn_waits_until_the_earlier_ones_are_read() {
        let has_begun = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_begun);
        let second = Answer::InTurn(Box::pin(async move {
            flag.store(true, Ordering::SeqCst);
            "{}".into_response()
        }));
        let body = reply(vec![answer("{}"), second]).await.into_body();
        let mut chunks = body.into_data_stream();
        for (text, expected) in [("[", false), ("{}", false), (",", true)] {
            assert_eq!(chunks.next().await.unwrap().unwrap(), text);
            assert_eq!(has_begun.load(Ordering::SeqCst), expected, "{text}");
        }
    }
}
