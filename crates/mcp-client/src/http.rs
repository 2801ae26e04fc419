//! The streamable HTTP transport: rmcp's protocol logic on the node's own HTTP client.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use common::config::HttpServer;
use common::net::http_client::{HttpError, PersistentClient, read_body};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, future};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, USER_AGENT};
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use rmcp::model::{ClientJsonRpcMessage, ErrorCode, ErrorData, RequestId, ServerJsonRpcMessage};
use rmcp::transport::StreamableHttpClientTransport;
use rmcp::transport::common::client_side_sse::ExponentialBackoff;
use rmcp::transport::streamable_http_client::{
    SseError, StreamableHttpClient, StreamableHttpClientTransportConfig, StreamableHttpError,
    StreamableHttpPostResponse,
};
use sse_stream::{Sse, SseStream};
use url::Url;

use crate::ErrorKind;
use crate::server::Server;

const SESSION_ID: HeaderName = HeaderName::from_static("mcp-session-id");
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Maximum requests of one connection that await their response headers.
const REQUESTS_MAX: usize = 1024;
/// Maximum attempts to resume an interrupted event stream.
const RESUMES_MAX: usize = 2;
/// The code of the error that takes the place of an oversized event. It is outside JSON-RPC's reserved range.
pub(crate) const OVERSIZED_EVENT: ErrorCode = ErrorCode(-38_413);

pub(crate) type TransportError = StreamableHttpError<HttpFailure>;
type Headers = HashMap<HeaderName, HeaderValue>;
type EventStream = BoxStream<'static, Result<Sse, SseError>>;

/// Why an HTTP request has no usable response. No message contains the URL, which may hold credentials.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpFailure {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("a secret's value is not valid in the URL or a header")]
    Secret,
    #[error("it responded with HTTP {0}{remedy}", remedy = status_remedy(*.0))]
    Status(StatusCode),
    #[error("the response is neither a JSON-RPC message nor an event stream; check `url`")]
    NotMcp,
}

fn status_remedy(status: StatusCode) -> &'static str {
    match status.as_u16() {
        401 | 403 => {
            "; check the credentials in `headers` (signing in with OAuth is not supported)"
        }
        300..=399 => "; set `url` to the address that it redirects to",
        404 | 405 => {
            "; `url` must be a streamable HTTP endpoint, usually /mcp (the older SSE transport needs a stdio bridge \
             such as `npx mcp-remote URL`)"
        }
        _ => "",
    }
}

impl HttpFailure {
    /// Classifies the failure of a call by whether the server may have run the tool.
    pub fn kind(&self) -> ErrorKind {
        let reason = self.to_string();
        match self {
            Self::Http(HttpError::TooLong { bytes_max }) => ErrorKind::TooLarge {
                bytes_max: *bytes_max,
            },
            Self::Http(HttpError::Connect(_)) | Self::Secret => ErrorKind::Unavailable { reason },
            Self::Status(status) if !status.is_server_error() => ErrorKind::Unavailable { reason },
            Self::Http(HttpError::Exchange(_)) | Self::Status(_) | Self::NotMcp => {
                ErrorKind::Disconnected { reason }
            }
        }
    }
}

impl From<HttpFailure> for TransportError {
    fn from(failure: HttpFailure) -> Self {
        Self::Client(failure)
    }
}

/// Sends the requests of one connection. Its sockets are not shared with other owners.
#[derive(Clone)]
pub(crate) struct Endpoint {
    server: Arc<Server>,
    settings: Arc<HttpServer>,
    client: PersistentClient,
}

/// Creates the transport. Nothing is sent before the handshake.
pub(crate) async fn transport(
    server: &Arc<Server>,
    settings: &HttpServer,
) -> Result<StreamableHttpClientTransport<Endpoint>, HttpFailure> {
    let uri = uri_of(&url_of(server, settings)?)?;
    let client = server.host.http.persistent(&uri).await;
    let endpoint = Endpoint {
        server: Arc::clone(server),
        settings: Arc::new(settings.clone()),
        client: client.map_err(HttpError::from)?,
    };
    let mut resumes = ExponentialBackoff::default();
    resumes.max_times = Some(RESUMES_MAX);
    // rmcp only logs this value and passes it back, so it gets the name instead of the URL.
    let mut config = StreamableHttpClientTransportConfig::with_uri(server.config.name.as_str());
    config.max_concurrent_requests = REQUESTS_MAX;
    config.retry_config = Arc::new(resumes);
    Ok(StreamableHttpClientTransport::with_client(endpoint, config))
}

fn url_of(server: &Server, settings: &HttpServer) -> Result<Url, HttpFailure> {
    Url::parse(server.render(&settings.url).reveal()).map_err(|_| HttpFailure::Secret)
}

fn uri_of(url: &Url) -> Result<Uri, HttpFailure> {
    url.as_str().parse().map_err(|_| HttpFailure::Secret)
}

impl Endpoint {
    /// Sends a request. Secrets are filled in each time, so that a rotated value takes effect at once.
    async fn send(
        &self,
        method: Method,
        session_id: Option<&str>,
        protocol_headers: Headers,
        body: Bytes,
    ) -> Result<Response<Incoming>, TransportError> {
        let headers = self.headers(session_id, protocol_headers)?;
        let send_to = |uri: Uri| {
            let mut request = Request::new(body.clone());
            *request.method_mut() = method.clone();
            *request.uri_mut() = uri;
            *request.headers_mut() = headers.clone();
            self.client.send(request)
        };
        let url = url_of(&self.server, &self.settings)?;
        let mut response = send_to(uri_of(&url)?).await.map_err(HttpFailure::Http)?;
        if let Some(target) = same_origin_redirect(&url, &response) {
            response = send_to(uri_of(&target)?).await.map_err(HttpFailure::Http)?;
        }
        match response.status() {
            StatusCode::NOT_FOUND if session_id.is_some() => Err(TransportError::SessionExpired),
            _ => Ok(response),
        }
    }

    fn headers(&self, session_id: Option<&str>, extra: Headers) -> Result<HeaderMap, HttpFailure> {
        let mut headers = HeaderMap::new();
        let agent = concat!("mcp-v8/", env!("CARGO_PKG_VERSION"));
        headers.insert(USER_AGENT, HeaderValue::from_static(agent));
        for (name, value) in &self.settings.headers {
            let name: HeaderName = name.parse().map_err(|_| HttpFailure::Secret)?;
            let value = self.server.render(value).reveal().parse::<HeaderValue>();
            let mut value = value.map_err(|_| HttpFailure::Secret)?;
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        let accepted = "application/json, text/event-stream";
        headers.insert(ACCEPT, HeaderValue::from_static(accepted));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let Some(id) = session_id.and_then(|id| id.parse().ok()) {
            headers.insert(SESSION_ID, id);
        }
        for (name, value) in extra {
            headers.insert(name, value);
        }
        Ok(headers)
    }

    fn bytes_max(&self) -> usize {
        self.server.host.limits.result_bytes_max
    }
}

/// Many servers redirect `/mcp` to `/mcp/`. Credentials never follow a redirect to another origin.
fn same_origin_redirect(url: &Url, response: &Response<Incoming>) -> Option<Url> {
    if !matches!(response.status().as_u16(), 307 | 308) {
        return None;
    }
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    let target = url.join(location).ok()?;
    (target.origin() == url.origin()).then_some(target)
}

fn is_event_stream(response: &Response<Incoming>) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    let kind = kind.and_then(|value| value.to_str().ok());
    kind.is_some_and(|kind| kind.to_ascii_lowercase().starts_with("text/event-stream"))
}

impl StreamableHttpClient for Endpoint {
    type Error = HttpFailure;

    async fn post_message(
        &self,
        _uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session_id: Option<Arc<str>>,
        _auth_header: Option<String>,
        headers: Headers,
    ) -> Result<StreamableHttpPostResponse, TransportError> {
        let body = Bytes::from(serde_json::to_vec(&message)?);
        let sending = self.send(Method::POST, session_id.as_deref(), headers, body);
        let response = sending.await?;
        let status = response.status();
        let ClientJsonRpcMessage::Request(request) = message else {
            return match status.is_success() {
                true => Ok(StreamableHttpPostResponse::Accepted),
                false => Err(HttpFailure::Status(status).into()),
            };
        };
        let session_id = response.headers().get(SESSION_ID);
        let session_id = session_id.and_then(|id| Some(id.to_str().ok()?.to_owned()));
        if status.is_success() && is_event_stream(&response) {
            let events = events(response, self.bytes_max(), Some(request.id));
            return Ok(StreamableHttpPostResponse::Sse(events, session_id));
        }
        let body = read_body(response, self.bytes_max()).await;
        let reply = serde_json::from_slice(&body.map_err(HttpFailure::Http)?);
        let reply = match reply {
            // The error belongs to this request, even if the server could not read the id.
            Ok(ServerJsonRpcMessage::Error(reply)) if !matches!(status.as_u16(), 401 | 403) => {
                ServerJsonRpcMessage::error(reply.error, Some(request.id))
            }
            _ if !status.is_success() => return Err(HttpFailure::Status(status).into()),
            Ok(reply @ ServerJsonRpcMessage::Response(_)) => reply,
            _ => return Err(HttpFailure::NotMcp.into()),
        };
        Ok(StreamableHttpPostResponse::Json(reply, session_id))
    }

    async fn delete_session(
        &self,
        _uri: Arc<str>,
        session_id: Arc<str>,
        _auth_header: Option<String>,
        headers: Headers,
    ) -> Result<(), TransportError> {
        // Servers need not support this, so the status is irrelevant.
        let sending = self.send(Method::DELETE, Some(&session_id), headers, Bytes::new());
        sending.await.map(drop)
    }

    async fn get_stream(
        &self,
        _uri: Arc<str>,
        session_id: Option<Arc<str>>,
        last_event_id: Option<String>,
        _auth_header: Option<String>,
        mut headers: Headers,
    ) -> Result<EventStream, TransportError> {
        if let Some(id) = last_event_id.and_then(|id| id.parse().ok()) {
            headers.insert(LAST_EVENT_ID, id);
        }
        let sending = self.send(Method::GET, session_id.as_deref(), headers, Bytes::new());
        let response = sending.await?;
        match response.status() {
            status if status.is_server_error() => Err(HttpFailure::Status(status).into()),
            status if status.is_success() && is_event_stream(&response) => {
                Ok(events(response, self.bytes_max(), None))
            }
            _ => Err(TransportError::ServerDoesNotSupportSse),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("an event exceeds the size limit")]
struct OversizedEvent;

/// Parses an event stream. An oversized event ends the stream, and becomes the error reply to `request`.
fn events(
    response: Response<Incoming>,
    bytes_max: usize,
    request: Option<RequestId>,
) -> EventStream {
    type BoxError = Box<dyn std::error::Error + Send + Sync>;
    let mut meter = EventMeter::default();
    let chunks = response.into_body().into_data_stream();
    let chunks = chunks.map_err(BoxError::from).and_then(move |chunk| {
        future::ready(match meter.largest_event(&chunk) > bytes_max {
            true => Err(BoxError::from(OversizedEvent)),
            false => Ok(chunk),
        })
    });
    let chunks = chunks.map_err(std::io::Error::other);
    let events = SseStream::from_bytes_stream(chunks).scan(false, move |has_failed, event| {
        if std::mem::replace(has_failed, event.is_err()) {
            return future::ready(None);
        }
        future::ready(Some(match (event, &request) {
            (Err(error), Some(id)) if is_oversized(&error) => {
                let error = ErrorData::new(OVERSIZED_EVENT, OversizedEvent.to_string(), None);
                let reply = ServerJsonRpcMessage::error(error, Some(id.clone()));
                let reply = serde_json::to_string(&reply).expect("a message is valid JSON");
                Ok(Sse::default().data(reply))
            }
            (event, _) => event,
        }))
    });
    events.boxed()
}

fn is_oversized(error: &SseError) -> bool {
    let SseError::Body(error) = error else {
        return false;
    };
    let cause = error.downcast_ref::<std::io::Error>();
    let cause = cause.and_then(std::io::Error::get_ref);
    cause.is_some_and(|cause| cause.is::<OversizedEvent>())
}

/// Measures events, which end with a blank line, before the parser buffers them.
#[derive(Default)]
struct EventMeter {
    event_bytes: usize,
    line_has_text: bool,
}

impl EventMeter {
    /// The size so far of the largest event that `chunk` is part of.
    fn largest_event(&mut self, chunk: &[u8]) -> usize {
        let mut largest = 0;
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.event_bytes += part.len();
            largest = largest.max(self.event_bytes);
            self.line_has_text |= part.iter().any(|byte| !b"\r\n".contains(byte));
            if part.ends_with(b"\n") && !std::mem::take(&mut self.line_has_text) {
                self.event_bytes = 0;
            }
        }
        largest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measures_events_however_they_are_chunked() {
        let stream = b"data: a\r\n\r\ndata: bb\ndata: cc\n\ndata: d\n\n";
        for size in 1..=stream.len() {
            let mut meter = EventMeter::default();
            let sizes = stream.chunks(size).map(|it| meter.largest_event(it));
            assert_eq!(sizes.max(), Some(19), "chunks of {size}");
        }
    }
}
