//! Counts each part of a response until the connection has written it.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use common::byte_budget::Hold;
use hyper::body::{Frame, SizeHint};

use super::Account;

struct MeteredBody {
    body: Body,
    account: Account,
    /// What has been held for this response in advance.
    reserved: Hold,
    _request_bytes: Option<Hold>,
}

/// Charges the frames of `body` as far as they exceed `reserved`. It never waits, because the work has been done.
pub(super) fn meter(
    body: Body,
    account: Account,
    reserved: Hold,
    request_bytes: Option<Hold>,
) -> Body {
    Body::new(MeteredBody {
        body,
        account,
        reserved,
        _request_bytes: request_bytes,
    })
}

impl HttpBody for MeteredBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let Account { budget, owner } = &self.account;
        // The connection drops the body once it has the last frame, so the holds must travel with the frames.
        let charged = |data: Bytes| {
            let excess_bytes = data.len().saturating_sub(self.reserved.bytes());
            let data = self.reserved.clone().attach(data);
            budget.charge(owner, excess_bytes).attach(data)
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(charged))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
