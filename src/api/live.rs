//! Event streams that follow the replicated state, and the middleware that turns a list route into such a stream.
//!
//! Each event carries a whole value, and its id is a hash of that value. A client can therefore resume on any node, and
//! no node retains events.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, header};
use axum::middleware::Next;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::offload;
use common::util::hex;
use futures::{Stream, StreamExt as _, stream};
use service::Services;
use sha2::{Digest as _, Sha256};

use super::Problem;
use super::events::KEEP_ALIVE;

/// The routes that can be streamed.
const LISTS: [&str; 6] = [
    "/api/agents",
    "/api/approvals",
    "/api/owners",
    "/api/sessions",
    "/api/tags",
    "/api/tasks",
];
/// Maximum size of one page of a streamed list, in bytes.
const PAGE_BYTES_MAX: usize = 128 << 20;
/// The average time between the reads of a list while the state keeps changing. Any write wakes every list.
const LIST_PERIOD: Duration = Duration::from_millis(200);
/// A read costs this many times its duration, which bounds a stream's share of a processor.
const COST_FACTOR: u32 = 10;
/// A stream reads without pausing until its costs are this far ahead of the clock.
const BURST: Duration = Duration::from_secs(2);
/// Maximum cost of a read, and maximum wait for a change. Reading anyway reveals a loss of the leader.
pub const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Limits a stream's sustained rate of reads, without delaying occasional ones.
pub struct ReadPacer {
    /// The minimum cost of a read.
    period: Duration,
    read_started: Instant,
    /// The time by which the costs of all earlier reads are paid off.
    paid_at: Instant,
}

impl ReadPacer {
    /// Creates a pacer. Call this immediately before the first read.
    pub fn start(period: Duration) -> Self {
        let now = Instant::now();
        Self {
            period,
            read_started: now,
            paid_at: now,
        }
    }

    /// Charges the read that ended at `now`, and returns the pause that must follow it.
    fn charge(&mut self, now: Instant) -> Duration {
        let cost = (now - self.read_started) * COST_FACTOR;
        self.paid_at = self.paid_at.max(now) + cost.clamp(self.period, PAUSE_MAX);
        self.paid_at.saturating_duration_since(now + BURST)
    }

    /// Waits until the stream may read again and `change` has completed.
    pub async fn wait(&mut self, change: impl Future) {
        let pause = self.charge(Instant::now());
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        change.await;
        self.read_started = Instant::now();
    }
}

/// A short hash that identifies some content.
pub fn content_id(content: &[u8]) -> String {
    hex::encode(&Sha256::digest(content)[..8])
}

/// The request's `Last-Event-ID` header.
pub fn last_event_id(headers: &HeaderMap) -> Option<&str> {
    headers.get("last-event-id")?.to_str().ok().map(str::trim)
}

/// Responds with server-sent events until the stream ends or the node stops.
pub fn respond(
    services: &Services,
    events: impl Stream<Item = Event> + Send + 'static,
) -> Response {
    let stopping = services.streams.clone().cancelled_owned();
    // Some proxies hold back the response head until the body starts.
    let events = stream::iter([Event::default().comment("open")]).chain(events);
    let events = events.take_until(stopping).map(Ok::<_, Infallible>);
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE).text("keep-alive");
    Sse::new(events).keep_alive(keep_alive).into_response()
}

/// Streams a list if the request accepts only `text/event-stream`. Each `page` event is what a plain request would
/// return at that moment, because it comes from the same handler.
pub async fn stream_lists(
    State(services): State<Services>,
    request: Request,
    next: Next,
) -> Response {
    let accept = request.headers().get(header::ACCEPT);
    let is_streamed = accept.is_some_and(|accept| accept == "text/event-stream")
        && request.method() == Method::GET
        && LISTS.contains(&request.uri().path());
    if !is_streamed {
        return next.run(request).await;
    }
    let (request, _) = request.into_parts();
    let mut list = ListStream {
        sent_id: last_event_id(&request.headers).map(str::to_owned),
        pacer: ReadPacer::start(LIST_PERIOD),
        services: services.clone(),
        index: 0,
        request,
        next,
    };
    let first = match list.read().await {
        Ok(first) => first,
        Err(refusal) => return refusal,
    };
    let later = stream::unfold(Some(list), |list| async move {
        let mut list = list?;
        loop {
            let state = list.services.cluster.state();
            let change = state.wait_applied(list.index + 1, Instant::now() + PAUSE_MAX);
            list.pacer.wait(change).await;
            match list.read().await {
                Ok(None) => {}
                Ok(Some(event)) => return Some((event, Some(list))),
                Err(refusal) => {
                    let problem = body_text(refusal).await?;
                    return Some((Event::default().event("error").data(problem), None));
                }
            }
        }
    });
    respond(&services, stream::iter(first).chain(later))
}

/// The state of one streamed list.
struct ListStream {
    request: Parts,
    next: Next,
    pacer: ReadPacer,
    services: Services,
    /// The last log index that was applied before the last read.
    index: u64,
    /// The id of the page that the client has.
    sent_id: Option<String>,
}

impl ListStream {
    /// Calls the list's handler. Returns an event if the page has changed, or the handler's error response.
    async fn read(&mut self) -> Result<Option<Event>, Response> {
        self.index = self
            .services
            .cluster
            .state()
            .applied()
            .map_or(0, |id| id.index);
        let request = Request::from_parts(self.request.clone(), Body::empty());
        let response = self.next.clone().run(request).await;
        if !response.status().is_success() {
            return Err(response);
        }
        let Some(page) = body_text(response).await else {
            let problem =
                Problem::new(ErrorCode::InvalidRequest, "the page is too large to stream");
            return Err(problem.hint("use a smaller `limit`").into_response());
        };
        let caller = Caller::of_request(&self.request);
        let sent_id = self.sent_id.clone();
        let (id, event) = offload::run(&caller.owner, page.len(), move || {
            let id = content_id(page.as_bytes());
            let is_new = sent_id.as_ref() != Some(&id);
            let event = is_new.then(|| Event::default().event("page").id(&id).data(page));
            (id, event)
        })
        .await;
        self.sent_id = Some(id);
        Ok(event)
    }
}

async fn body_text(response: Response) -> Option<String> {
    let bytes = to_bytes(response.into_body(), PAGE_BYTES_MAX).await.ok()?;
    String::from_utf8(bytes.into()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sustained_reads_are_paused() {
        let mut pacer = ReadPacer::start(LIST_PERIOD);
        let start = pacer.read_started;
        for _ in 0..10 {
            assert_eq!(pacer.charge(start), Duration::ZERO);
        }
        assert_eq!(pacer.charge(start), LIST_PERIOD);
        let later = start + 2 * BURST;
        pacer.read_started = later;
        assert_eq!(pacer.charge(later), Duration::ZERO);
        let after_slow_read = later + Duration::from_secs(1);
        assert_eq!(pacer.charge(after_slow_read), PAUSE_MAX - BURST);
    }
}
