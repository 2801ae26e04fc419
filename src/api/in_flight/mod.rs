//! Counts the bodies of every route's requests and responses in the node's [`ByteBudget`].
//!
//! * `request_body`: holds a body's bytes before it is read; `response_body`: until they are written.
//! * `reader`: tells a connection whose replies it carries, so that it can end a stalled one.
//! * `shedding`: refuses a large request for a run unread while the node is overloaded.
//! * `parsing`: lets a few such requests be parsed at once.

mod parsing;
mod reader;
mod request_body;
mod response_body;
mod shedding;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::Response;
use common::audit::AuditNote;
use common::byte_budget::{ByteBudget, FREE_BYTES_MAX, Hold};
use common::caller::Owner;
use runs::run::Runs;

pub(super) use self::parsing::ParsingQueue;
pub use self::parsing::ParsingTurn;
pub(crate) use self::reader::ReplyReader;
use super::access::{is_stream, render_problem};
use super::input::take_parameter;

/// What a file that passes through counts as: one pack.
const STREAMED_BYTES_MAX: usize = 4 << 20;

/// The budget, the size limit of a buffered body, and the queues that large bodies wait for.
#[derive(Clone)]
pub(super) struct Meter {
    pub budget: ByteBudget,
    pub body_bytes_max: usize,
    pub runs: Runs,
    pub parsing: ParsingQueue,
}

/// Whose share of which budget a transfer uses.
#[derive(Clone)]
struct Account {
    budget: ByteBudget,
    owner: Owner,
}

impl Meter {
    /// Runs the handler of an authenticated request within the share of `owner`.
    pub async fn serve(&self, owner: Owner, mut request: Request, next: Next) -> Response {
        let budget = self.budget.clone();
        let account = Account { budget, owner };
        let reader = request.extensions_mut().remove::<ReplyReader>();
        let uri = request.uri().clone();
        let reading = request_body::meter(&mut request, &account, self.body_bytes_max);
        let (response, reserved) =
            if let Err(error) = shedding::check(&self.runs, &account.owner, &request) {
                drop(request);
                (render_problem(&uri, error.into()), Hold::default())
            } else if let Err(over) = account.budget.admit(&account.owner).await {
                drop(request);
                (render_problem(&uri, over.into()), Hold::default())
            } else if reading.is_none() && request.method() == Method::GET {
                Box::pin(read(&account, &uri, request, next)).await
            } else if self.parsing.concerns(&request) {
                let served = Box::pin(self.parsing.serve(&account.owner, request, next));
                (served.await, Hold::default())
            } else {
                (next.run(request).await, Hold::default())
            };
        let (response, request_bytes) = match reading {
            Some(reading) => reading.finish(&uri, response),
            None => (response, Hold::default()),
        };
        let length = response.body().size_hint().exact();
        let is_small = length.is_some_and(|bytes| bytes <= FREE_BYTES_MAX as u64);
        let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if is_small && !is_upgrade {
            return response;
        }
        if let Some(reader) = reader {
            reader.identify(account.clone(), is_upgrade);
        }
        if is_upgrade {
            return response;
        }
        // A streaming handler is still running, and may still use the request.
        let request_bytes = length.is_none().then_some(request_bytes);
        response.map(|body| response_body::meter(body, account, reserved, request_bytes))
    }
}

/// Serves a request without effects. If its response does not fit, it is discarded, and made again once there is room.
async fn read(account: &Account, uri: &Uri, request: Request, next: Next) -> (Response, Hold) {
    let Account { budget, owner } = account;
    let (head, body) = request.into_parts();
    let first = next.clone().run(Request::from_parts(head.clone(), body));
    let response = first.await;
    let bytes = buffered_bytes(&response);
    if let Some(reserved) = budget.hold_if_free(owner, bytes) {
        return (response, reserved);
    }
    drop(response);
    match budget.hold(owner, bytes).await {
        Ok(reserved) => {
            let mut again = Request::from_parts(head, Body::empty());
            // The first attempt has done the long poll's waiting, and has written the audit log's line.
            let _ = take_parameter(&mut again, "wait");
            again.extensions_mut().remove::<AuditNote>();
            (next.run(again).await, reserved)
        }
        Err(over) => (render_problem(uri, over.into()), Hold::default()),
    }
}

/// The memory that a response needs while it is sent. A stream of events needs none between its events.
fn buffered_bytes(response: &Response) -> usize {
    if let Some(bytes) = response.body().size_hint().exact() {
        return bytes as usize;
    }
    if is_stream(response) {
        return 0;
    }
    let length = response.headers().get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    length.unwrap_or(usize::MAX).min(STREAMED_BYTES_MAX)
}
