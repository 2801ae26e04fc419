//! Starts TLS on a client's connection, or tells a client that sent plain HTTP to use `https://`.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use axum::http::{Request, header};
use axum::response::{IntoResponse as _, Response};
use base::tls::HttpCertificate;
use common::error_code::ErrorCode;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio_rustls::server::TlsStream;

use super::paced_stream::PacedStream;
use crate::api::Problem;

/// Maximum time from accepting a connection to the end of its handshake, or of the reply to plain HTTP.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the encrypted stream, or `None` if the connection has ended without one.
pub(super) async fn accept(
    stream: PacedStream,
    certificate: &HttpCertificate,
) -> Option<Box<TlsStream<PacedStream>>> {
    let outcome = tokio::time::timeout(HANDSHAKE_TIMEOUT, negotiate(stream, certificate)).await;
    match outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(stream) => stream,
        Err(error) => {
            tracing::debug!(%error, "a client's TLS handshake failed");
            None
        }
    }
}

async fn negotiate(
    stream: PacedStream,
    certificate: &HttpCertificate,
) -> io::Result<Option<Box<TlsStream<PacedStream>>>> {
    let mut first_byte = [0_u8];
    stream.socket.peek(&mut first_byte).await?;
    // An HTTP request starts with its method, and a TLS record with a control character.
    if !first_byte[0].is_ascii_alphabetic() {
        let stream = certificate.acceptor().accept(stream).await?;
        return Ok(Some(Box::new(stream)));
    }
    let connection = http1::Builder::new()
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service_fn(refuse_plain_request));
    connection.await.map_err(io::Error::other)?;
    Ok(None)
}

/// A redirect would let a misconfigured client keep working while it sends its key unencrypted.
async fn refuse_plain_request(request: Request<Incoming>) -> Result<Response, Infallible> {
    // Closing a socket that has unread data resets it, and the client would lose the reply.
    if !request.headers().contains_key(header::EXPECT) {
        let mut body = request.into_body();
        while let Some(Ok(_)) = body.frame().await {}
    }
    let problem = Problem::new(
        ErrorCode::InvalidRequest,
        "this port serves HTTPS, but the request was plain HTTP",
    );
    Ok(problem
        .hint("use a URL that starts with https://")
        .into_response())
}
