//! Ends the upload of a request when its key is revoked. A client could otherwise send the headers, and choose the body
//! after the revocation.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::body::{Frame, SizeHint};
use service::access::{Access, AuthenticatedCaller, Denied};

struct RevocableBody {
    body: Body,
    /// `None` once the key has been revoked.
    revocation: Option<BoxFuture<'static, ()>>,
}

/// Makes reads of `body` fail once the caller's key is revoked.
pub fn wrap(body: Body, access: &Access, known: &AuthenticatedCaller) -> Body {
    if known.is_anonymous() || body.is_end_stream() {
        return body;
    }
    let access = access.clone();
    let known = known.clone();
    let revocation = Some(async move { access.revoked(&known).await }.boxed());
    Body::new(RevocableBody { body, revocation })
}

impl HttpBody for RevocableBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let revocation = self.revocation.as_mut();
        if revocation.is_some_and(|revocation| revocation.poll_unpin(context).is_pending()) {
            return Pin::new(&mut self.body).poll_frame(context);
        }
        self.revocation = None;
        Poll::Ready(Some(Err(axum::Error::new(Denied::UnknownKey))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
