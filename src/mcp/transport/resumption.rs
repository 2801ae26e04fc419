//! Resumable event streams, for the tool calls of protocol versions up to 2025-11-25.
//!
//! Many clients notice a broken stream only if it had an event id. They then send that id in a `GET` request, which any
//! node answers with the rest of the stream, or with `outcome_unknown`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use common::caller::Owner;
use common::offload;
use futures::stream::{self, BoxStream, StreamExt as _};
use rmcp::model::RequestId;
use runs::client_calls::{CallMessages, CallOwner, ClientCalls, StreamWriter};
use sse_stream::SseStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::TransportOptions;
use super::envelope::Envelope;
use super::event_id::EventId;
use super::keep_alive::{event_stream_response, is_event_stream};
use super::reply_parts::{Chunks, ReplyParts};
use crate::mcp::error::outcome_unknown_response;

/// How long the headers wait for a call's first message, so that a quick call is answered in one piece.
const OPENING_DELAY: Duration = Duration::from_millis(200);
/// How long one read of a resumed stream waits. It bounds the time to notice a frozen node.
const POLL_WAIT: Duration = Duration::from_secs(2);
/// A comment without the blank line, at which some clients would report an empty event that has the last id.
const KEEP_ALIVE: &str = ": keep-alive\n";

/// The event that gives a client its first id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Opening {
    /// An event without data, as 2025-11-25 specifies.
    Empty,
    /// A log message, because other clients parse the data of every event. A quick call does without.
    LogMessage,
}

impl Opening {
    fn data(self) -> &'static str {
        match self {
            Self::Empty => "",
            Self::LogMessage => {
                r#"{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"debug","logger":"mcp-v8","data":"the call is running"}}"#
            }
        }
    }
}

/// Numbers and records the messages of one call.
pub(super) struct Recorder {
    pub writer: StreamWriter,
    pub owner: Owner,
    pub request: RequestId,
    pub reply_parts: ReplyParts,
    /// The requests of the call's forms.
    pub forms: mpsc::Receiver<String>,
    /// Fires if the client cancels the call, and so expects no response.
    pub cancelled: CancellationToken,
}

impl Recorder {
    /// Makes the SDK's response resumable. The headers wait for the first id: if the node dies before that, the
    /// client's request fails instead of hanging.
    pub async fn record(
        self,
        response: Response,
        opening: Opening,
        keep_alive: Duration,
    ) -> Response {
        if !is_event_stream(&response) {
            return response;
        }
        let opening_event = event(&self.event_id(0), opening.data());
        let mut events = self.events(response.into_body());
        let first = timeout(OPENING_DELAY, events.next()).await;
        let opening_event = (opening == Opening::Empty || first.is_err()).then_some(opening_event);
        let start = opening_event.into_iter().chain(first.ok().flatten());
        respond(stream::iter(start).chain(events).boxed(), keep_alive)
    }

    fn events(self, body: Body) -> BoxStream<'static, String> {
        let messages = SseStream::new(body)
            .filter_map(|event| async { event.ok()?.data })
            .boxed();
        let events = stream::unfold(Some((self, messages)), |state| async {
            let (mut recorder, mut messages) = state?;
            let message = tokio::select! {
                message = messages.next() => message,
                Some(form) = recorder.forms.recv() => Some(form),
            };
            let message: Arc<str> = match message {
                Some(message) => message.into(),
                None if recorder.cancelled.is_cancelled() => return None,
                // The node is shutting down.
                None => outcome_unknown_response(&recorder.request, false).into(),
            };
            let is_response =
                Envelope::parse(message.as_bytes()).is_ok_and(|envelope| envelope.method.is_none());
            let whole = match recorder.reply_parts.bytes() {
                part_bytes if part_bytes > 0 && is_response => {
                    let chunks = recorder
                        .reply_parts
                        .preview(message.as_bytes().to_vec().into());
                    offload::run(&recorder.owner, part_bytes, move || joined(chunks)).await
                }
                _ => Arc::clone(&message),
            };
            let number = recorder.writer.push(whole);
            let event = event(&recorder.event_id(number), &message);
            Some((event, (!is_response).then_some((recorder, messages))))
        });
        events.fuse().boxed()
    }

    fn event_id(&self, number: u64) -> EventId {
        EventId {
            stream: self.writer.locator(),
            request: self.request.clone(),
            number,
        }
    }
}

/// A client that resumes needs the response with its large parts.
fn joined(chunks: Chunks) -> Arc<str> {
    let mut bytes = Vec::new();
    chunks.for_each(|chunk| bytes.extend_from_slice(&chunk));
    str::from_utf8(&bytes).expect("a message is UTF-8").into()
}

/// Answers a `GET` request whose `Last-Event-ID` is `position`.
pub(super) async fn resume(
    options: &TransportOptions,
    owner: CallOwner,
    position: EventId,
    opening: Opening,
) -> Response {
    let reader = Reader {
        calls: options.calls.clone(),
        owner,
        position,
    };
    let page = reader.read(Duration::ZERO).await;
    let (first, reader) = match &page {
        Some(page) if page.messages.is_empty() && page.is_over => {
            // The call was answered or cancelled. With any other status, clients reconnect or report an error.
            return (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "POST")]).into_response();
        }
        Some(page) if page.messages.is_empty() => {
            (event(&reader.position, opening.data()), Some(reader))
        }
        _ => reader.render(page),
    };
    let rest = stream::unfold(reader, |reader| async {
        let reader = reader?;
        loop {
            let page = reader.read(POLL_WAIT).await;
            if page != Some(CallMessages::default()) {
                return Some(reader.render(page));
            }
        }
    });
    let rest = rest.take_until(options.shutdown.clone().cancelled_owned());
    respond(
        stream::iter([first]).chain(rest).boxed(),
        options.keep_alive,
    )
}

/// Follows the stream of a call on any node.
struct Reader {
    calls: ClientCalls,
    owner: CallOwner,
    position: EventId,
}

impl Reader {
    async fn read(&self, wait: Duration) -> Option<CallMessages> {
        self.calls
            .read_stream(
                &self.owner,
                self.position.stream,
                self.position.number,
                wait,
            )
            .await
    }

    /// Returns the events for what was read, and the reader if more will follow.
    fn render(mut self, page: Option<CallMessages>) -> (String, Option<Self>) {
        let Some(page) = page else {
            let response = outcome_unknown_response(&self.position.request, false);
            return (format!("data: {response}\n\n"), None);
        };
        let mut events = String::new();
        for (number, message) in page.messages {
            self.position.number = number;
            events += &event(&self.position, &message);
        }
        (events, (!page.is_over).then_some(self))
    }
}

/// The data comes first, for scripts that take an event's first line.
fn event(id: &EventId, data: &str) -> String {
    format!("data: {data}\nid: {id}\n\n")
}

fn respond(events: BoxStream<'static, String>, keep_alive: Duration) -> Response {
    let chunks = stream::unfold(events, move |mut events| async move {
        let chunk = timeout(keep_alive, events.next())
            .await
            .unwrap_or_else(|_| Some(KEEP_ALIVE.to_owned()))?;
        Some((Ok::<_, Infallible>(chunk), events))
    });
    event_stream_response(Body::from_stream(chunks))
}
