//! The streamable HTTP transport: rmcp's protocol logic on the node's own HTTP client.

mod authorization;
mod sse;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use common::config::HttpServer;
use common::net::http_client::{HttpError, PersistentClient, read_body};
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, future};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, USER_AGENT};
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, RequestId, ServerJsonRpcMessage};
use rmcp::transport::StreamableHttpClientTransport;
use rmcp::transport::common::client_side_sse::ExponentialBackoff;
use rmcp::transport::streamable_http_client::{
    SseError, StreamableHttpClient, StreamableHttpClientTransportConfig, StreamableHttpError,
    StreamableHttpPostResponse,
};
use serde_json::json;
use sse_stream::Sse;
use url::Url;

pub(crate) use self::sse::SseTransport;
use crate::event_stream::EventParser;
use crate::outgoing::{self, OutgoingCall};
use crate::refusal::Refusal;
use crate::server::Server;
use crate::{ErrorKind, OAuthError, incoming};

pub(crate) const AGENT: &str = concat!("mcp-v8/", env!("CARGO_PKG_VERSION"));
const MCP_METHOD: HeaderName = HeaderName::from_static("mcp-method");
const SESSION_ID: HeaderName = HeaderName::from_static("mcp-session-id");
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// rmcp queues a connection's further requests regardless of their owners. This exceeds any `--net-calls-max` with its
/// reserve, so that only that limit applies.
const REQUESTS_MAX: usize = 1 << 17;
/// Maximum attempts to resume an interrupted event stream.
const RESUMES_MAX: usize = 2;
/// Limits on sending a request again after a 429. The total wait is below a run's default time limit.
const RETRIES_MAX: u32 = 3;
const RETRY_WAIT_MAX: Duration = Duration::from_secs(15);
/// Shorter parts of the URL and the headers are not treated as credentials.
const CREDENTIAL_BYTES_MIN: usize = 6;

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
    #[error("{0}")]
    Status(Box<Refusal>),
    #[error("the response is neither a JSON-RPC message nor an event stream; check `url`")]
    NotMcp,
    #[error("its event stream has no `endpoint` event; check `url` and `type`")]
    NoMessageEndpoint,
    #[error(
        "its `endpoint` event names another origin, to which no credentials are sent; check `url`"
    )]
    ForeignMessageEndpoint,
    #[error(transparent)]
    OAuth(#[from] OAuthError),
}

impl HttpFailure {
    /// Classifies the failure of a call by whether the server may have run the tool.
    pub fn kind(&self) -> ErrorKind {
        let reason = self.to_string();
        match self {
            Self::Http(HttpError::TooLong { bytes_max }) => ErrorKind::TooLarge {
                bytes_max: *bytes_max,
            },
            Self::Http(HttpError::Connect(_))
            | Self::Secret
            | Self::NoMessageEndpoint
            | Self::ForeignMessageEndpoint
            | Self::OAuth(_) => ErrorKind::Unavailable { reason },
            Self::Status(refusal) if !refusal.status.is_server_error() => {
                ErrorKind::Unavailable { reason }
            }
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
    /// Numbers the pings that test a session.
    probes: Arc<AtomicU64>,
    /// The address for messages with the HTTP+SSE transport, whose replies arrive on its event stream.
    message_url: Option<Arc<Url>>,
}

/// Creates the transport. Nothing is sent before the handshake.
pub(crate) async fn transport(
    server: &Arc<Server>,
    settings: &HttpServer,
) -> Result<StreamableHttpClientTransport<Endpoint>, HttpFailure> {
    let endpoint = Endpoint::new(server, settings).await?;
    let mut resumes = ExponentialBackoff::default();
    resumes.max_times = Some(RESUMES_MAX);
    // rmcp only logs this value and passes it back, so it gets the name instead of the URL.
    let mut config = StreamableHttpClientTransportConfig::with_uri(server.config.name.as_str());
    config.max_concurrent_requests = REQUESTS_MAX;
    config.retry_config = Arc::new(resumes);
    Ok(StreamableHttpClientTransport::with_client(endpoint, config))
}

pub(crate) fn url_of(server: &Server, settings: &HttpServer) -> Result<Url, HttpFailure> {
    Url::parse(server.render(&settings.url).reveal()).map_err(|_| HttpFailure::Secret)
}

fn uri_of(url: &Url) -> Result<Uri, HttpFailure> {
    url.as_str().parse().map_err(|_| HttpFailure::Secret)
}

impl Endpoint {
    async fn new(server: &Arc<Server>, settings: &HttpServer) -> Result<Self, HttpFailure> {
        let uri = uri_of(&url_of(server, settings)?)?;
        let client = server.host.http.persistent(&uri).await;
        Ok(Self {
            server: Arc::clone(server),
            settings: Arc::new(settings.clone()),
            client: client.map_err(HttpError::from)?,
            probes: Arc::default(),
            message_url: None,
        })
    }

    /// Sends a request. Secrets are filled in each time, so that a rotated value takes effect at once.
    async fn send_once(
        &self,
        method: &Method,
        headers: &HeaderMap,
        body: &Bytes,
        call: Option<&OutgoingCall>,
    ) -> Result<Response<Incoming>, HttpFailure> {
        let send_to = |uri: Uri| {
            let mut request = Request::new(body.clone());
            *request.method_mut() = method.clone();
            *request.uri_mut() = uri;
            *request.headers_mut() = headers.clone();
            match call {
                Some(call) => self
                    .client
                    .send_when(request, call.clone().writable().boxed())
                    .boxed(),
                None => self.client.send(request).boxed(),
            }
        };
        let url = match &self.message_url {
            Some(url) => Url::clone(url),
            None => url_of(&self.server, &self.settings)?,
        };
        let mut response = send_to(uri_of(&url)?).await.map_err(HttpFailure::Http)?;
        if let Some(target) = same_origin_redirect(&url, &response) {
            response = send_to(uri_of(&target)?).await.map_err(HttpFailure::Http)?;
        }
        Ok(response)
    }

    async fn parse(&self, body: Bytes) -> Option<ServerJsonRpcMessage> {
        let bytes = body.len();
        let parsing = self
            .server
            .offload(bytes, move |server| incoming::parse(server, &body));
        parsing.await
    }

    /// Reads an error response to the request `id`. Also returns the body if that is a JSON-RPC message.
    async fn refusal(
        &self,
        response: Response<Incoming>,
        id: Option<&RequestId>,
    ) -> (Box<Refusal>, Option<ServerJsonRpcMessage>) {
        let status = response.status();
        let headers = response.headers().clone();
        let body = read_body(response, self.bytes_max()).await.ok();
        let message = match &body {
            Some(body) => self.parse(body.clone()).await,
            None => None,
        };
        let is_reply = match &message {
            Some(ServerJsonRpcMessage::Error(reply)) => {
                reply.id.is_some() && reply.id.as_ref() == id
            }
            Some(_) => true,
            // A body that could not be read proves nothing.
            None => body.is_none(),
        };
        let body = body.unwrap_or_default();
        let refusal = Refusal::new(&self.server, status, &headers, &body, is_reply, &|text| {
            excerpt(&self.server, &self.settings, text)
        });
        (Box::new(refusal), message)
    }

    /// Whether a request was refused because the server does not know its session, and so did not run.
    async fn has_expired(&self, session_id: &str, headers: &Headers, refusal: &Refusal) -> bool {
        if refusal.proves_expired_session() {
            return true;
        }
        if !refusal.suggests_expired_session() {
            return false;
        }
        let id = format!("probe-{}", self.probes.fetch_add(1, Ordering::Relaxed));
        let ping = json!({"jsonrpc": "2.0", "id": id, "method": "ping"}).to_string();
        match self
            .send(
                Method::POST,
                Some(session_id),
                headers.clone(),
                ping.into(),
                None,
            )
            .await
        {
            Ok(response) if response.status() == refusal.status => self
                .refusal(response, None)
                .await
                .0
                .suggests_expired_session(),
            _ => false,
        }
    }

    /// Reads a successful response. `id` is absent for a message that needs no reply.
    async fn reply(
        &self,
        response: Response<Incoming>,
        id: Option<RequestId>,
    ) -> Result<StreamableHttpPostResponse, TransportError> {
        if id.is_none() || self.message_url.is_some() {
            return Ok(StreamableHttpPostResponse::Accepted);
        }
        let session_id = response.headers().get(SESSION_ID);
        let session_id = session_id.and_then(|id| Some(id.to_str().ok()?.to_owned()));
        if is_event_stream(&response) {
            return Ok(StreamableHttpPostResponse::Sse(
                self.events(response, id),
                session_id,
            ));
        }
        let body = read_body(response, self.bytes_max())
            .await
            .map_err(HttpFailure::Http)?;
        let reply = match self.parse(body).await {
            Some(ServerJsonRpcMessage::Error(reply)) => {
                ServerJsonRpcMessage::error(reply.error, id)
            }
            Some(reply @ ServerJsonRpcMessage::Response(_)) => reply,
            _ => return Err(HttpFailure::NotMcp.into()),
        };
        Ok(StreamableHttpPostResponse::Json(reply, session_id))
    }

    /// Parses an event stream. An oversized event ends the stream, and becomes the error reply to `request`.
    fn events(&self, response: Response<Incoming>, request: Option<RequestId>) -> EventStream {
        let server = Arc::clone(&self.server);
        let bytes_max = self.bytes_max();
        let may_have_address = request.is_none();
        let mut parser = EventParser::default();
        let chunks = response.into_body().into_data_stream();
        let batches = chunks.scan(false, move |has_failed, chunk| {
            let parsed = match chunk {
                _ if *has_failed => return future::ready(None),
                Ok(chunk) => parser.feed(&chunk, bytes_max),
                Err(error) => {
                    *has_failed = true;
                    return future::ready(Some(vec![Err(SseError::Body(Box::new(error)))]));
                }
            };
            *has_failed = parsed.iter().any(Result::is_err);
            let events =
                parsed.into_iter().map(|event| match (event, &request) {
                    (Ok(event), _) => Ok(event),
                    (Err(_), Some(id)) => Ok(Sse::default()
                        .data(json!(incoming::oversized_reply(id.clone())).to_string())),
                    (Err(error), None) => Err(SseError::Body(Box::new(error))),
                });
            future::ready(Some(events.collect::<Vec<_>>()))
        });
        let rewrite = move |event: Result<Sse, SseError>| {
            let server = Arc::clone(&server);
            async move {
                let mut event = event?;
                let is_address =
                    may_have_address && event.event.as_deref() == Some(sse::ENDPOINT_EVENT);
                if !is_address && let Some(data) = event.data.take() {
                    let bytes = data.len();
                    let work = move |server: &Server| incoming::rewrite(server, data.as_bytes());
                    event.data = server.offload(bytes, work).await;
                }
                Ok(event)
            }
        };
        batches
            .flat_map(futures::stream::iter)
            .then(rewrite)
            .boxed()
    }

    fn headers(&self, session_id: Option<&str>, extra: Headers) -> Result<HeaderMap, HttpFailure> {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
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

/// An error page may quote the request, whose URL and headers can hold credentials that are not secrets.
pub(crate) fn excerpt(server: &Server, settings: &HttpServer, text: &[u8]) -> String {
    let mut text = String::from_utf8_lossy(&server.redact(text.to_vec())).into_owned();
    let mut hide = |part: &str| {
        if part.len() >= CREDENTIAL_BYTES_MIN {
            text = text.replace(part, "…");
        }
    };
    if let Ok(url) = url_of(server, settings) {
        url[url::Position::BeforePath..]
            .split(['/', '?', '&', '='])
            .for_each(&mut hide);
        url.query_pairs().for_each(|(_, value)| hide(&value));
    }
    for (_, value) in &settings.headers {
        hide(
            server
                .render(value)
                .reveal()
                .rsplit(' ')
                .next()
                .unwrap_or_default(),
        );
    }
    server.excerpt(text.as_bytes())
}

/// Many servers redirect `/mcp` to `/mcp/`. Credentials never follow a redirect to another origin.
pub(crate) fn same_origin_redirect(url: &Url, response: &Response<Incoming>) -> Option<Url> {
    if !matches!(response.status().as_u16(), 307 | 308) {
        return None;
    }
    let location = response.headers().get(LOCATION)?.to_str().ok()?;
    let target = url.join(location).ok()?;
    (target.origin() == url.origin()).then_some(target)
}

pub(crate) fn is_event_stream(response: &Response<Incoming>) -> bool {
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
        mut headers: Headers,
    ) -> Result<StreamableHttpPostResponse, TransportError> {
        // rmcp adds this header only once it knows the protocol version, but a gateway may route by it.
        if let ClientJsonRpcMessage::Request(envelope) = &message
            && matches!(envelope.request, ClientRequest::InitializeRequest(_))
        {
            headers.insert(MCP_METHOD, HeaderValue::from_static("initialize"));
        }
        let id = match &message {
            ClientJsonRpcMessage::Request(request) => Some(request.id.clone()),
            _ => None,
        };
        let (body, call) = outgoing::encode(message)?;
        let body = Bytes::from(body);
        let mut retries = 0;
        let mut patience = RETRY_WAIT_MAX.min(self.server.call_timeout() / 2);
        let (refusal, reply) = loop {
            let sending = self.send(
                Method::POST,
                session_id.as_deref(),
                headers.clone(),
                body.clone(),
                call.as_ref().zip(id.as_ref()),
            );
            let response = sending.await?;
            if response.status().is_success() {
                return self.reply(response, id).await;
            }
            let (refusal, reply) = self.refusal(response, id.as_ref()).await;
            let Some(delay) = refusal
                .retry_delay()
                .filter(|delay| *delay <= patience && retries < RETRIES_MAX)
            else {
                break (refusal, reply);
            };
            retries += 1;
            patience -= delay;
            tokio::time::sleep(delay).await;
        };
        if let Some(session_id) = &session_id
            && Box::pin(self.has_expired(session_id, &headers, &refusal)).await
        {
            return Err(TransportError::SessionExpired);
        }
        match reply {
            // The error belongs to this request, even if the server could not read the id.
            Some(ServerJsonRpcMessage::Error(reply))
                if id.is_some()
                    && self.message_url.is_none()
                    && !matches!(refusal.status.as_u16(), 401 | 403 | 429) =>
            {
                Ok(StreamableHttpPostResponse::Json(
                    ServerJsonRpcMessage::error(reply.error, id),
                    None,
                ))
            }
            _ => Err(HttpFailure::Status(refusal).into()),
        }
    }

    async fn delete_session(
        &self,
        _uri: Arc<str>,
        session_id: Arc<str>,
        _auth_header: Option<String>,
        headers: Headers,
    ) -> Result<(), TransportError> {
        // Servers need not support this, so the status is irrelevant.
        let sending = self.send(
            Method::DELETE,
            Some(&session_id),
            headers,
            Bytes::new(),
            None,
        );
        sending.await?;
        Ok(())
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
        let sending = self.send(
            Method::GET,
            session_id.as_deref(),
            headers,
            Bytes::new(),
            None,
        );
        let response = match sending.await {
            Err(HttpFailure::Status(_)) => return Err(TransportError::ServerDoesNotSupportSse),
            response => response?,
        };
        match response.status() {
            StatusCode::NOT_FOUND if session_id.is_some() => Err(TransportError::SessionExpired),
            status if status.is_server_error() => {
                Err(HttpFailure::Status(self.refusal(response, None).await.0).into())
            }
            status if status.is_success() && is_event_stream(&response) => {
                Ok(self.events(response, None))
            }
            _ => Err(TransportError::ServerDoesNotSupportSse),
        }
    }
}
