//! The event stream of one session, from the SDK to the client.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes};
use futures::{StreamExt as _, stream};
use rmcp::RoleServer;
use rmcp::model::{ClientJsonRpcMessage, RequestId, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::sessions::{OpenSession, settle};
use crate::mcp::transport::connection::Connection;
use crate::mcp::transport::reply_parts::{Chunks, give_way};

const KEEP_ALIVE: &str = ": keep-alive\n\n";

/// An encoded message that waits for the client.
pub(super) struct Event {
    chunks: Chunks,
    /// The request that the message answers.
    answered: Option<RequestId>,
}

impl Event {
    pub fn new(connection: &Connection, message: &ServerJsonRpcMessage) -> Self {
        Self {
            chunks: connection.encode("event: message\ndata: ", message, "\n\n"),
            answered: match message {
                ServerJsonRpcMessage::Response(response) => Some(response.id.clone()),
                ServerJsonRpcMessage::Error(error) => error.id.clone(),
                _ => None,
            },
        }
    }
}

/// The SDK's end of a session.
pub(super) struct SseTransport {
    pub connection: Connection,
    pub incoming: mpsc::Receiver<ClientJsonRpcMessage>,
    pub outgoing: mpsc::Sender<Event>,
}

/// The client has disconnected.
#[derive(Debug, thiserror::Error)]
#[error("the event stream is closed")]
pub(super) struct Closed;

impl Transport<RoleServer> for SseTransport {
    type Error = Closed;

    fn send(
        &mut self,
        message: ServerJsonRpcMessage,
    ) -> impl Future<Output = Result<(), Closed>> + Send + 'static {
        let (outgoing, event) = (
            self.outgoing.clone(),
            Event::new(&self.connection, &message),
        );
        async move { outgoing.send(event).await.map_err(|_| Closed) }
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        self.connection.reply_parts.discard_ended();
        self.incoming.recv().await
    }

    async fn close(&mut self) -> Result<(), Closed> {
        Ok(())
    }
}

/// Streams the POST endpoint and then the handler's messages, until the handler stops or the client disconnects.
///
/// The body owns the session: dropping it removes the session and cancels its calls.
pub(super) fn body(
    session: OpenSession,
    endpoint: &str,
    outgoing: mpsc::Receiver<Event>,
    keep_alive: Duration,
    ended: CancellationToken,
) -> Body {
    let endpoint = Bytes::from(format!("event: endpoint\ndata: {endpoint}\n\n"));
    let until_ended = ended.clone().cancelled_owned();
    let owned = (session, ended.drop_guard());
    let events = stream::unfold(outgoing, move |mut outgoing| async move {
        let event = timeout(keep_alive, outgoing.recv())
            .await
            .unwrap_or_else(|_| {
                Some(Event {
                    chunks: Bytes::from(KEEP_ALIVE).into(),
                    answered: None,
                })
            });
        Some((event?, outgoing))
    });
    let chunks = events.take_until(until_ended).flat_map(move |mut event| {
        let (session, _) = &owned;
        let unanswered = session.unanswered.clone();
        let chunks = std::iter::from_fn(move || {
            let chunk = event.chunks.next()?;
            let answered = event.answered.take_if(|_| event.chunks.is_finished());
            Some((chunk, answered))
        });
        stream::iter(chunks).then(move |(chunk, answered)| {
            let unanswered = unanswered.clone();
            async move {
                give_way(&chunk).await;
                // A stream whose token has expired ends with its last answer, so that must be complete.
                settle(&unanswered, answered.as_ref());
                chunk
            }
        })
    });
    Body::from_stream(
        stream::iter([endpoint])
            .chain(chunks)
            .map(Ok::<_, Infallible>),
    )
}
