//! Reads a node's server-sent events.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use axum::body::Body;
use axum::http::Method;
use futures::stream::{self, BoxStream, StreamExt as _};
use sse_stream::{Sse, SseStream};
use tokio::time::{sleep, timeout};

use super::http_client::{self, Refused};

/// The server sends a keep-alive every 15 seconds.
pub const SILENCE_MAX: Duration = Duration::from_secs(45);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const RECONNECTS_MAX: u32 = 60;
/// The last event of a run contains its whole result and output.
const EVENT_BYTES_MAX: usize = 2 << 30;

/// One event.
#[derive(Debug, PartialEq, Eq)]
pub struct Event {
    /// The event's type.
    pub name: String,
    /// The event's JSON.
    pub data: String,
}

/// The events of one response.
pub struct EventStream {
    events: BoxStream<'static, Result<Sse, sse_stream::Error>>,
    /// The bytes received since the last event. The library has no limit of its own.
    pending_bytes: Arc<AtomicUsize>,
}

impl EventStream {
    /// Reads the events in `body`.
    pub fn new(body: Body) -> Self {
        let pending_bytes = Arc::new(AtomicUsize::new(0));
        let state = (body.into_data_stream(), Arc::clone(&pending_bytes));
        let chunks = stream::unfold(state, |(mut body, pending_bytes)| async move {
            let chunk = timeout(SILENCE_MAX, body.next()).await.ok()??.ok()?;
            let fits = pending_bytes.fetch_add(chunk.len(), Ordering::Relaxed) <= EVENT_BYTES_MAX;
            fits.then_some((Ok::<_, Infallible>(chunk), (body, pending_bytes)))
        });
        Self {
            events: SseStream::from_bytes_stream(chunks.fuse()).boxed(),
            pending_bytes,
        }
    }

    /// Opens the stream at `path`. An error response becomes [`Refused`].
    pub async fn connect(url: &str, path: &str) -> anyhow::Result<Self> {
        let response = timeout(SILENCE_MAX, http_client::open(url, Method::GET, path, None)).await;
        let response = response.context("the server does not respond")??;
        if !response.status().is_success() {
            bail!(Refused(http_client::read_reply(url, response).await?));
        }
        Ok(Self::new(Body::new(response.into_body())))
    }

    /// Like [`Self::connect`], but waits for a server that restarts or has no leader.
    pub async fn reconnect(url: &str, path: &str) -> anyhow::Result<Self> {
        for _ in 0..RECONNECTS_MAX {
            sleep(RECONNECT_DELAY).await;
            let error = match Self::connect(url, path).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            let refusal = error.downcast_ref::<Refused>();
            if refusal.is_some_and(|refusal| refusal.0.status.is_client_error())
                || http_client::is_untrusted(&error)
            {
                return Err(error);
            }
        }
        Self::connect(url, path).await
    }

    /// Returns the next event, or `None` if the connection ends, fails or stays silent. Cancel-safe.
    pub async fn next_event(&mut self) -> anyhow::Result<Option<Event>> {
        while let Some(event) = self.events.next().await {
            self.pending_bytes.store(0, Ordering::Relaxed);
            let Sse { event, data, .. } = event?;
            if let Some(name) = event {
                let data = data.unwrap_or_default();
                return Ok(Some(Event { name, data }));
            }
        }
        ensure!(
            self.pending_bytes.load(Ordering::Relaxed) <= EVENT_BYTES_MAX,
            "the server sent an event of more than {EVENT_BYTES_MAX} bytes"
        );
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn events_do_not_depend_on_chunk_boundaries() {
        let text = ": keep-alive\n\nevent: line\nid: 1\ndata: \"é\"\n\nevent: end\ndata: {\ndata: }\n\nevent: cut\n";
        for size in 1..=text.len() {
            let chunks = text.as_bytes().chunks(size).map(Ok::<_, std::io::Error>);
            let mut stream = EventStream::new(Body::from_stream(futures::stream::iter(chunks)));
            let mut events = Vec::new();
            while let Some(event) = stream.next_event().await.unwrap() {
                events.push(format!("{} {}", event.name, event.data));
            }
            assert_eq!(events, ["line \"é\"", "end {\n}"], "chunks of {size} bytes");
        }
    }
}
