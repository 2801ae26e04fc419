//! The node's own `GET` requests, which download packages.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::header::{ACCEPT_ENCODING, LOCATION, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, response};
use base::erased::boxed;
use common::caller::Principal;
use hyper::ext::ReasonPhrase;
use tokio::io::AsyncReadExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use url::Url;

use super::decode::decoded;
use super::download::body_reader;
use super::pool::Key;
use super::request::OutgoingRequest;
use super::upload::Upload;
use super::{Net, fault};
use crate::policy::Policy;
use crate::{Failure, FailureCode, TaskLease};

/// A download needs a permit to grow beyond this size.
const LARGE_BYTES: u64 = 64 << 20;
/// Limits on reading the body of an error response.
const REFUSAL_BYTES_MAX: u64 = 4096;
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The outcome of one of the node's own `GET` requests.
pub enum GetOutcome {
    /// The complete, decompressed body.
    Body(Download),
    /// The body exceeds the size limit.
    TooLarge,
    /// A redirect to this URL.
    Moved(Url),
    /// Any other response.
    Refused(Refusal),
}

/// A complete response body.
pub struct Download {
    /// The decoded bytes.
    pub bytes: Vec<u8>,
    /// Held for as long as a large body is in memory.
    _permit: Option<OwnedSemaphorePermit>,
}

/// A response that is neither a 200 nor a redirect.
pub struct Refusal {
    /// The status code.
    pub status: StatusCode,
    /// The delay that `Retry-After` asks for.
    pub retry_after: Option<Duration>,
    /// The `npm-notice` header, or else a non-standard reason phrase.
    pub notice: Option<String>,
    /// The body, if it is short and arrived in time; otherwise empty.
    pub body: Vec<u8>,
}

impl Refusal {
    fn new(head: &response::Parts, body: Vec<u8>) -> Self {
        let phrase = head.extensions.get::<ReasonPhrase>();
        let notice = head.headers.get("npm-notice").map(HeaderValue::as_bytes);
        let notice = notice.or(phrase.map(ReasonPhrase::as_bytes));
        Self {
            status: head.status,
            retry_after: retry_after(&head.headers),
            notice: notice.map(|it| String::from_utf8_lossy(it).into_owned()),
            body,
        }
    }
}

/// Parses `Retry-After`, which is a number of seconds or a date.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    text.parse().map(Duration::from_secs).ok().or_else(|| {
        let date = httpdate::parse_http_date(text).ok()?;
        date.duration_since(SystemTime::now()).ok()
    })
}

impl Net {
    /// Sends a `GET` for the node itself. It uses the same proxies and root certificates as scripts, but no secrets.
    /// `large_downloads` limits how many bodies over 64 MiB are in memory at once.
    ///
    /// # Errors
    /// The policy denies the URL, the request fails, or the response body is incomplete or cannot be decoded.
    #[boxed]
    pub async fn get(
        &self,
        policy: &Policy,
        url: &Url,
        headers: HeaderMap,
        bytes_max: u64,
        large_downloads: &Arc<Semaphore>,
    ) -> Result<GetOutcome, Failure> {
        let outgoing = OutgoingRequest::to(Method::GET, url.as_str(), Vec::new())?;
        let target = outgoing.target()?;
        let key = Key {
            principal: Principal::default(),
            permit: policy.permit(&outgoing.to, "GET", url.path())?,
            to: outgoing.to,
            certificate_rules: outgoing.certificate_rules,
        };
        let mut request = Request::new(Upload::default());
        *request.headers_mut() = outgoing.headers;
        request
            .headers_mut()
            .insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        request.headers_mut().extend(headers);
        let (connection, is_old) = match self.0.pool.take(&key) {
            Some(connection) => (connection, true),
            None => (self.connect(&key).await?, false),
        };
        let lease = TaskLease::default();
        let sent = self.send(&key, connection, is_old, request, &target, &lease);
        let (answer, mut connection) = sent.await?;
        let (head, body) = answer.into_parts();
        let mut bytes = Vec::new();
        let body = decoded(&head.headers, body_reader(body));
        if head.status != StatusCode::OK {
            let location = head
                .headers
                .get(LOCATION)
                .filter(|_| head.status.is_redirection());
            if let Some(location) = location.and_then(|it| url.join(it.to_str().ok()?).ok()) {
                return Ok(GetOutcome::Moved(location));
            }
            let mut body = body.take(REFUSAL_BYTES_MAX);
            let read = connection.drive_while(body.read_to_end(&mut bytes));
            let read = tokio::time::timeout(REFUSAL_TIMEOUT, read).await;
            if !matches!(read, Ok(Ok(_))) || body.limit() == 0 {
                bytes.clear();
            }
            return Ok(GetOutcome::Refused(Refusal::new(&head, bytes)));
        }
        let mut body = body.take(bytes_max.min(LARGE_BYTES) + 1);
        let mut read = connection.drive_while(body.read_to_end(&mut bytes)).await;
        let mut permit = None;
        if body.limit() == 0 && bytes_max > LARGE_BYTES {
            permit = Arc::clone(large_downloads).acquire_owned().await.ok();
            body.set_limit(bytes_max - LARGE_BYTES);
            read = connection.drive_while(body.read_to_end(&mut bytes)).await;
        }
        read.map_err(|error| match fault::find_cause(&error) {
            Some(error) => fault::of_body(error),
            None => Failure::new(
                FailureCode::ProtocolError,
                format!("the response cannot be decoded: {error}"),
            ),
        })?;
        if bytes.len() as u64 > bytes_max {
            return Ok(GetOutcome::TooLarge);
        }
        self.0.pool.release(&key, connection);
        Ok(GetOutcome::Body(Download {
            bytes,
            _permit: permit,
        }))
    }
}
