//! Holds the bytes of a request's body before it is read, and ends a body whose sender stalls.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{MatchedPath, Request};
use axum::http::{HeaderValue, Method, StatusCode, Uri, header};
use axum::response::Response;
use base::erased;
use common::byte_budget::{FREE_BYTES_MAX, Hold, OverBudget, Pace, SMALL_BYTES_MAX, Stalled};
use common::caller::Caller;
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use hyper::body::{Frame, SizeHint};

use super::{Account, STREAMED_BYTES_MAX};
use crate::api::access::render_problem;

/// The routes that store their bodies bit by bit.
static STREAMED_ROUTES: [(Method, &str); 4] = [
    (Method::PUT, "/api/sessions/{name}/files"),
    (Method::PUT, "/api/sessions/{name}/files/{*path}"),
    (Method::POST, "/api/sessions/{name}/import"),
    (Method::POST, "/open-webui/files/upload"),
];
/// How long the rest of a refused body is read and discarded.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a body was not read to its end.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Interruption {
    #[error(transparent)]
    OverBudget(OverBudget),
    #[error("the request's body arrives too slowly: {0}")]
    Stalled(Stalled),
}

impl CallerError for Interruption {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Stalled(stalled) if !stalled.is_contended => ErrorCode::InvalidRequest,
            Self::OverBudget(_) | Self::Stalled(_) => ErrorCode::QueueFull,
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::OverBudget(over) => over.hint(),
            Self::Stalled(_) => Some(
                "nothing ran: send the body without pauses, and fewer large requests at once"
                    .into(),
            ),
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::OverBudget(over) => over.retry_after_ms(),
            Self::Stalled(stalled) => stalled.is_contended.then_some(1000),
        }
    }
}

/// The middleware's side of a body that a handler reads.
pub(super) struct Reading {
    hold: Hold,
    remains: Arc<Mutex<Remains>>,
}

/// What an unfinished body leaves behind.
#[derive(Default)]
struct Remains {
    interruption: Option<Interruption>,
    /// The part that the client is still sending.
    rest: Option<Body>,
}

struct MeteredBody {
    body: Body,
    account: Account,
    hold: Hold,
    remains: Arc<Mutex<Remains>>,
    /// The most that the handler keeps in memory.
    bytes_max: usize,
    /// Whether `bytes_max` is known to be needed, or is only a limit.
    has_length: bool,
    read_bytes: usize,
    /// What `hold` has, or `waiting` waits for.
    covered_bytes: usize,
    waiting: Option<BoxFuture<'static, Result<Hold, OverBudget>>>,
    pace: Pace,
    /// False while the client waits for `100 Continue`, and after the end.
    is_arriving: bool,
    interruption: Option<Interruption>,
}

/// Wraps the request's body, if it has one, and lets its caller refer to the bytes. They are held at the first read, so
/// a request that its handler rejects unread never waits.
pub(super) fn meter(
    request: &mut Request,
    account: &Account,
    body_bytes_max: usize,
) -> Option<Reading> {
    if request.body().is_end_stream() {
        return None;
    }
    let (bytes_max, has_length) = buffered_bytes_max(request, body_bytes_max);
    let hold = match bytes_max > FREE_BYTES_MAX {
        true => Hold::pending(),
        false => Hold::default(),
    };
    if let Some(caller) = request.extensions_mut().get_mut::<Caller>() {
        caller.request_bytes = hold.downgrade();
    }
    let remains = Arc::default();
    let body = MeteredBody {
        body: std::mem::take(request.body_mut()),
        account: account.clone(),
        hold: hold.clone(),
        remains: Arc::clone(&remains),
        bytes_max,
        has_length,
        read_bytes: 0,
        covered_bytes: FREE_BYTES_MAX,
        waiting: None,
        pace: Pace::default(),
        is_arriving: !request.headers().contains_key(header::EXPECT),
        interruption: None,
    };
    *request.body_mut() = Body::new(body);
    Some(Reading { hold, remains })
}

/// The most that the handler keeps in memory, and whether that is known from the start.
fn buffered_bytes_max(request: &Request, body_bytes_max: usize) -> (usize, bool) {
    let route = request.extensions().get::<MatchedPath>();
    let is_streamed = route.is_some_and(|route| {
        let mut routes = STREAMED_ROUTES.iter();
        routes.any(|(method, path)| method == request.method() && *path == route.as_str())
    });
    // Only these routes decompress, and a short body can then fill whole packs.
    if is_streamed && request.headers().contains_key(header::CONTENT_ENCODING) {
        return (STREAMED_BYTES_MAX, true);
    }
    let bytes_max = match is_streamed {
        true => STREAMED_BYTES_MAX,
        false => body_bytes_max,
    };
    match request.body().size_hint().exact() {
        Some(length) => (length.min(bytes_max as u64) as usize, true),
        None => (bytes_max, false),
    }
}

impl Reading {
    /// Replaces the handler's complaint about an interrupted body with the reason, and returns the body's hold.
    pub fn finish(self, uri: &Uri, response: Response) -> (Response, Hold) {
        let Remains { interruption, rest } = std::mem::take(&mut *lock(&self.remains));
        let mut response = match interruption {
            // Dify reads errors from a successful response.
            Some(interruption) if !response.status().is_success() => {
                render_problem(uri, interruption.into())
            }
            _ => response,
        };
        let is_refusal = matches!(
            response.status(),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
        );
        if let Some(rest) = rest {
            let rest_bytes = rest.size_hint().exact();
            let is_small = rest_bytes.is_some_and(|bytes| bytes <= FREE_BYTES_MAX as u64);
            if is_refusal || is_small || response.status().is_success() {
                erased::spawn(discard(rest));
            } else {
                // The connection ends with the unread body, and so would the client's next request on it.
                let closes = HeaderValue::from_static("close");
                response.headers_mut().insert(header::CONNECTION, closes);
            }
        }
        (response, self.hold)
    }
}

/// Most clients read the response only after they have sent everything, and a closed socket would fail that write.
async fn discard(mut rest: Body) {
    let read = async { while let Some(Ok(_)) = rest.frame().await {} };
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, read).await;
}

fn lock(remains: &Mutex<Remains>) -> MutexGuard<'_, Remains> {
    remains.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MeteredBody {
    /// A large body gets all that it may need at once, so that half-read bodies never wait for each other.
    fn needed_bytes(&self) -> usize {
        match self.read_bytes {
            _ if self.has_length => self.bytes_max,
            0..=FREE_BYTES_MAX => 0,
            read_bytes if read_bytes <= SMALL_BYTES_MAX => self.bytes_max.min(SMALL_BYTES_MAX),
            _ => self.bytes_max,
        }
    }

    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<Result<(), OverBudget>> {
        let bytes = self.needed_bytes();
        if bytes > self.covered_bytes {
            self.covered_bytes = bytes;
            self.hold.replace(&Hold::default());
            let Account { budget, owner } = self.account.clone();
            self.waiting = Some(async move { budget.hold(&owner, bytes).await }.boxed());
        }
        if let Some(waiting) = &mut self.waiting {
            let granted = ready!(waiting.poll_unpin(context));
            self.waiting = None;
            self.hold.replace(&granted?);
        }
        Poll::Ready(Ok(()))
    }

    fn interrupt(&mut self, interruption: Interruption) -> axum::Error {
        self.interruption = Some(interruption);
        // An upload's thread may drop the body only after the handler has returned.
        self.leave_remains();
        axum::Error::new(interruption)
    }

    fn leave_remains(&mut self) {
        let is_arriving = std::mem::take(&mut self.is_arriving) && !self.body.is_end_stream();
        let mut remains = lock(&self.remains);
        remains.interruption = self.interruption;
        if is_arriving {
            remains.rest = Some(std::mem::take(&mut self.body));
        }
    }
}

impl HttpBody for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        if let Some(interruption) = this.interruption {
            return Poll::Ready(Some(Err(axum::Error::new(interruption))));
        }
        if let Err(over) = ready!(this.poll_room(context)) {
            return Poll::Ready(Some(Err(this.interrupt(Interruption::OverBudget(over)))));
        }
        this.is_arriving = true;
        let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) else {
            let Account { budget, owner } = &this.account;
            let stalled = ready!(this.pace.poll_stalled(context, budget, owner));
            return Poll::Ready(Some(Err(this.interrupt(Interruption::Stalled(stalled)))));
        };
        match &frame {
            Some(Ok(frame)) => {
                let bytes = frame.data_ref().map_or(0, Bytes::len);
                this.read_bytes += bytes;
                this.pace.advance(bytes);
            }
            Some(Err(_)) => this.is_arriving = false,
            None => {
                this.is_arriving = false;
                if !this.has_length {
                    this.hold.shrink_to(this.read_bytes);
                }
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.interruption.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for MeteredBody {
    fn drop(&mut self) {
        if self.is_arriving {
            self.leave_remains();
        }
    }
}
