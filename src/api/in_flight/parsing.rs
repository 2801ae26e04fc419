//! Lets a few large requests for runs be parsed at once, and refuses those that would wait too long for that.
//!
//! Such a request uses the threads of `common::offload` several times, each time at the back of their queue. Without a
//! limit, a flood would leave every request half parsed, and none would reach the admission of runs.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use base::overload::Queue;
use bytes::Bytes;
use common::caller::Owner;
use common::error_code::{CallerError, ErrorCode};
use common::fair_queue::{FairQueue, QueuePermit};
use common::hint::Hint;
use common::offload::INLINE_BYTES_MAX;

use crate::api::access::render_problem;

/// The routes whose handlers end their [`ParsingTurn`].
const PATHS: [&str; 3] = ["/api/exec", "/api/tasks", "/mcp"];
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The large requests that wait to be parsed. Cheap to clone.
#[derive(Clone)]
pub(in crate::api) struct ParsingQueue {
    turns: Arc<FairQueue>,
    body_bytes_max: usize,
}

/// A request's turn to be parsed. It ends with the response, unless the handler ends it earlier.
#[derive(Clone)]
pub struct ParsingTurn(Arc<Mutex<Option<QueuePermit>>>);

#[derive(Debug, thiserror::Error)]
#[error("this node is overloaded: too many large requests are waiting to be parsed")]
struct Overloaded;

impl CallerError for Overloaded {
    fn code(&self) -> ErrorCode {
        ErrorCode::QueueFull
    }

    fn hint(&self) -> Option<Hint> {
        Some("nothing ran: retry later, and send fewer large requests at once".into())
    }
}

impl ParsingTurn {
    /// Lets the next request be parsed. Call it before waiting for a run or a write.
    pub fn end(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl ParsingQueue {
    pub fn new(body_bytes_max: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            turns: Arc::new(FairQueue::new(Queue::Requests, cores.max(2))),
            body_bytes_max,
        }
    }

    /// Whether the request needs a turn. The handler refuses one above the size limit unread.
    pub fn concerns(&self, request: &Request) -> bool {
        let bytes = request.body().size_hint().lower();
        bytes > INLINE_BYTES_MAX as u64
            && bytes <= self.body_bytes_max as u64
            && PATHS.contains(&request.uri().path())
    }

    /// Runs the handler in the request's turn. The body is read first, so that a slow sender holds no turn.
    pub async fn serve(&self, owner: &Owner, request: Request, next: Next) -> Response {
        let (mut head, body) = request.into_parts();
        let bytes = match axum::body::to_bytes(body, self.body_bytes_max).await {
            Ok(bytes) => bytes,
            Err(error) => {
                // The handler reports a broken body in the form of its protocol.
                let broken = Body::from_stream(futures::stream::iter([Err::<Bytes, _>(error)]));
                return next.run(Request::from_parts(head, broken)).await;
            }
        };
        let Some(permit) = self.turns.enter(owner, WAIT_MAX).await else {
            return render_problem(&head.uri, Overloaded.into());
        };
        let turn = ParsingTurn(Arc::new(Mutex::new(Some(permit))));
        head.extensions.insert(turn.clone());
        let response = next.run(Request::from_parts(head, bytes.into())).await;
        turn.end();
        response
    }
}
