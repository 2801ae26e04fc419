//! The HTTP client for the CLI and for fetching token keys. Requests of user code go through `egress::net` instead,
//! which connects only to addresses that it has checked.
//!
//! Except with a [`PersistentClient`], each request has its own HTTP/1.1 connection, so none fails because of a stale
//! one. `https://` requests use the proxy of the environment; `http://` requests always connect directly.
//!
//! `reqwest` would still need our TLS settings, choice of proxy and kinds of errors, and its TLS adds a verifier to the
//! build. It also resolves `..` in a path, even if percent-encoded, and so could address another resource.

use std::error::Error as StdError;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use base::erased::{boxed, spawn_blocking};
use base::tls::{describe_tls_failure, is_certificate_error};
use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use hyper::http::uri::Scheme;
use hyper::{Request, Response, Uri};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tower::{Service as _, service_fn};
use url::Host;

use crate::net::authorities::client_config;
use crate::net::proxy::{Proxies, Proxy};
use crate::util::error_chain::error_chain;

/// Covers name resolution, the TCP connection, the proxy's tunnel and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an idle connection is reused. Many servers close theirs after 5 s, which would fail a request in flight.
const KEEP_ALIVE: Duration = Duration::from_secs(4);

/// A TCP connection to the server, or a tunnel through a proxy that may itself use TLS.
type Transport = MaybeHttpsStream<TokioIo<TcpStream>>;

/// Why there is no connection. The request was not sent.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    /// The server cannot be reached.
    #[error("{0}")]
    Unreachable(String),
    /// The proxy cannot be reached, or refuses the tunnel.
    #[error("the proxy failed (check HTTPS_PROXY and NO_PROXY): {0}")]
    Proxy(String),
    /// The TLS handshake failed.
    #[error("the TLS handshake failed: {0}")]
    Tls(String),
    /// The server's certificate is untrusted, expired or for another name, so a retry will not help.
    #[error("the TLS handshake failed: {0}")]
    Certificate(String),
}

/// Why a request has no complete response.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// There is no connection.
    #[error("cannot connect: {0}")]
    Connect(#[from] ConnectError),
    /// The connection broke, or the response is not HTTP. The server may have received the request.
    #[error("{0}")]
    Exchange(String),
    /// The response body exceeds the caller's limit.
    #[error("the response has more than {bytes_max} bytes")]
    TooLong {
        /// The limit.
        bytes_max: usize,
    },
}

/// Sends HTTP and HTTPS requests. It does not follow redirects.
pub struct HttpClient {
    proxies: Proxies,
    extra_roots: Vec<CertificateDer<'static>>,
    /// Built on first use, because reading the system's roots is slow.
    tls: OnceCell<Arc<ClientConfig>>,
}

impl HttpClient {
    /// A client that trusts `extra_roots` in addition to the system's roots.
    pub fn new(proxies: Proxies, extra_roots: Vec<CertificateDer<'static>>) -> Self {
        Self {
            proxies,
            extra_roots,
            tls: OnceCell::new(),
        }
    }

    /// A client that uses no proxy, and the given TLS configuration.
    pub fn direct(tls: ClientConfig) -> Self {
        Self {
            proxies: Proxies::default(),
            extra_roots: Vec::new(),
            tls: OnceCell::from(Arc::new(tls)),
        }
    }

    /// Sends a request with an absolute URI, and returns when the response headers have arrived.
    ///
    /// # Errors
    /// There is no connection, or no response.
    pub async fn send(&self, request: Request<Body>) -> Result<Response<Incoming>, HttpError> {
        let client = Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(0)
            .build(self.connector(request.uri()).await?);
        client.request(request).await.map_err(request_error)
    }

    /// Creates a client for the origin of `uri` that reuses its connections.
    ///
    /// # Errors
    /// TLS or the proxy cannot be set up.
    #[boxed]
    pub async fn persistent(&self, uri: &Uri) -> Result<PersistentClient, ConnectError> {
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(KEEP_ALIVE)
            .build(self.connector(uri).await?);
        Ok(PersistentClient(client))
    }

    async fn connector(&self, uri: &Uri) -> Result<Connector, ConnectError> {
        Ok(Connector(match uri.scheme() == Some(&Scheme::HTTPS) {
            true => Some((self.tls().await?, self.proxy_for(uri)?)),
            false => None,
        }))
    }

    async fn tls(&self) -> Result<Arc<ClientConfig>, ConnectError> {
        let build = || async {
            let extra = self.extra_roots.clone();
            let config = spawn_blocking(|| client_config(extra)).await?;
            config.map(Arc::new).map_err(io::Error::other)
        };
        let config = self.tls.get_or_try_init(build).await;
        config
            .cloned()
            .map_err(|error: io::Error| ConnectError::Tls(error.to_string()))
    }

    fn proxy_for(&self, uri: &Uri) -> Result<Option<Proxy>, ConnectError> {
        let host = Host::parse(uri.host().unwrap_or_default())
            .map_err(|error| ConnectError::Unreachable(error.to_string()))?;
        let proxy = self
            .proxies
            .select(true, &host, uri.port_u16().unwrap_or(443));
        proxy.map_err(|error| ConnectError::Proxy(error.to_string()))
    }
}

/// Sends requests to one origin over reused connections. A request that may have been received is never repeated.
#[derive(Clone)]
pub struct PersistentClient(Client<Connector, Body>);

impl PersistentClient {
    /// Sends a request with an absolute URI, and returns when the response headers have arrived.
    ///
    /// # Errors
    /// There is no connection, or no response.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Incoming>, HttpError> {
        let response = self.0.request(request.map(Body::from)).await;
        response.map_err(request_error)
    }

    /// Like [`Self::send`], but awaits `gate` after connecting, directly before the body is written.
    ///
    /// # Errors
    /// There is no connection or no response, or `gate` fails.
    pub async fn send_when(
        &self,
        request: Request<Bytes>,
        gate: BoxFuture<'static, io::Result<()>>,
    ) -> Result<Response<Incoming>, HttpError> {
        let (mut head, bytes) = request.into_parts();
        head.headers.insert(CONTENT_LENGTH, bytes.len().into());
        let body = Body::from_stream(gate.map(move |opened| opened.map(|()| bytes)).into_stream());
        self.0
            .request(Request::from_parts(head, body))
            .await
            .map_err(request_error)
    }
}

/// Opens connections, with the TLS settings and proxy of an `https://` origin.
#[derive(Clone)]
struct Connector(Option<(Arc<ClientConfig>, Option<Proxy>)>);

impl tower::Service<Uri> for Connector {
    type Response = MaybeHttpsStream<Transport>;
    type Error = ConnectError;
    type Future = BoxFuture<'static, Result<Self::Response, ConnectError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = timeout(CONNECT_TIMEOUT, connect(uri, self.0.clone()));
        let timed_out = |_| {
            let seconds = CONNECT_TIMEOUT.as_secs();
            Err(ConnectError::Unreachable(format!(
                "timed out after {seconds} s"
            )))
        };
        connecting
            .map(move |result| result.unwrap_or_else(timed_out))
            .boxed()
    }
}

fn request_error(error: hyper_util::client::legacy::Error) -> HttpError {
    match error
        .source()
        .and_then(|it| it.downcast_ref::<ConnectError>())
    {
        Some(error) => HttpError::Connect(error.clone()),
        None => HttpError::Exchange(error_chain(error.source().unwrap_or(&error))),
    }
}

/// Reads a whole response body of at most `bytes_max`.
///
/// # Errors
/// The body is incomplete or too long.
pub async fn read_body(response: Response<Incoming>, bytes_max: usize) -> Result<Bytes, HttpError> {
    let (head, mut body) = response.into_parts();
    let is_framed = [CONTENT_LENGTH, TRANSFER_ENCODING]
        .iter()
        .any(|name| head.headers.contains_key(name));
    let mut bytes = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let data = match frame {
            Ok(frame) => frame.into_data().unwrap_or_default(),
            // Many servers end such a body by closing the socket, without TLS's `close_notify`.
            Err(error) if !is_framed && is_unexpected_eof(&error) => break,
            Err(error) => return Err(HttpError::Exchange(error_chain(&error))),
        };
        if bytes.len() + data.len() > bytes_max {
            return Err(HttpError::TooLong { bytes_max });
        }
        bytes.extend_from_slice(&data);
    }
    Ok(bytes.freeze())
}

fn is_unexpected_eof(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof)
}

async fn connect(
    uri: Uri,
    secure: Option<(Arc<ClientConfig>, Option<Proxy>)>,
) -> Result<MaybeHttpsStream<Transport>, ConnectError> {
    let Some((tls, proxy)) = secure else {
        return connect_directly(uri).await.map(MaybeHttpsStream::Http);
    };
    let proxy_tls = Arc::clone(&tls);
    let transport = service_fn(move |uri| match proxy.clone() {
        Some(proxy) => open_tunnel(uri, proxy, Arc::clone(&proxy_tls)).boxed(),
        None => connect_directly(uri).boxed(),
    });
    // These connectors are always ready, so they are called without `poll_ready`.
    let connecting = HttpsConnector::from((transport, tls)).call(uri);
    connecting
        .await
        .map_err(|error| match error.downcast::<ConnectError>() {
            Ok(error) => *error,
            Err(error) => {
                let reason = describe_tls_failure(&*error).unwrap_or_else(|| error_chain(&*error));
                if is_certificate_error(&*error) {
                    ConnectError::Certificate(reason)
                } else {
                    ConnectError::Tls(reason)
                }
            }
        })
}

fn tcp_connector() -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    let keepalive = super::keepalive::Keepalive::default();
    connector.set_keepalive(Some(Duration::from_secs(keepalive.idle_secs.into())));
    connector.set_keepalive_interval(Some(Duration::from_secs(keepalive.interval_secs.into())));
    connector.set_keepalive_retries(Some(keepalive.probes));
    connector
}

async fn connect_directly(uri: Uri) -> Result<Transport, ConnectError> {
    let stream = tcp_connector().call(uri).await;
    stream
        .map(MaybeHttpsStream::Http)
        .map_err(|error| ConnectError::Unreachable(error_chain(error.source().unwrap_or(&error))))
}

async fn open_tunnel(
    uri: Uri,
    proxy: Proxy,
    tls: Arc<ClientConfig>,
) -> Result<Transport, ConnectError> {
    let scheme = if proxy.is_secure { "https" } else { "http" };
    let address = format!("{scheme}://{}:{}", proxy.host, proxy.port).parse::<Uri>();
    let address = address.map_err(|error| ConnectError::Proxy(error.to_string()))?;
    let mut tunnel = Tunnel::new(address, HttpsConnector::from((tcp_connector(), tls)));
    if let Some(authorization) = proxy.authorization {
        tunnel = tunnel.with_auth(authorization);
    }
    let stream = tunnel.call(uri).await;
    stream.map_err(|error| ConnectError::Proxy(error_chain(&error)))
}
