//! A single HTTP/1.1 keep-alive connection. There is no pool, so that measurements reflect the server.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, RETRY_AFTER};
use hyper::http::request::Builder;
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::error::LoadError;
use crate::tls::TlsClient;

/// Response timeout. It exceeds the server's longest wait for a run with default limits, so a later response is lost.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The environment variable with the bearer token. If it is unset, requests are unauthenticated.
const TOKEN: &str = "MCP_V8_TOKEN";

/// The server, path and credentials for requests.
#[derive(Debug, Clone)]
pub struct Target {
    authority: Arc<str>,
    path: Arc<str>,
    authorization: Option<Arc<str>>,
    tls: Option<TlsClient>,
}

impl Target {
    /// Parses `http[s]://host:port/path`.
    pub fn parse(url: &str) -> Result<Self, LoadError> {
        let bad = || LoadError::Address { url: url.into() };
        let uri: Uri = url.parse().map_err(|_| bad())?;
        let authority = uri.authority().ok_or_else(bad)?;
        let tls = match (uri.scheme_str(), authority.port_u16()) {
            (Some("http"), Some(_)) => None,
            (Some("https"), Some(_)) => Some(TlsClient::new(authority.host())?),
            _ => return Err(bad()),
        };
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        Ok(Self {
            tls,
            authority: authority.as_str().into(),
            path: path.into(),
            authorization: std::env::var(TOKEN)
                .ok()
                .map(|token| format!("Bearer {token}").into()),
        })
    }

    /// Returns a target for another path on the same server.
    pub fn at(&self, path: &str) -> Self {
        Self {
            path: path.into(),
            ..self.clone()
        }
    }

    /// Starts a request for the target's path, with its credentials.
    pub fn request(&self, method: Method, content_type: &str) -> Builder {
        let request = Request::builder()
            .method(method)
            .uri(&*self.path)
            .header(HOST, &*self.authority)
            .header(CONTENT_TYPE, content_type);
        match &self.authorization {
            Some(authorization) => request.header(AUTHORIZATION, &**authorization),
            None => request,
        }
    }
}

/// An HTTP response.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The header `Retry-After`, if it is a number.
    pub retry_after_secs: Option<u64>,
    /// The complete body.
    pub body: Bytes,
}

/// A connection that stays open between requests.
#[derive(Debug)]
pub struct Connection {
    target: Target,
    sender: SendRequest<Full<Bytes>>,
}

impl Connection {
    /// Connects to `target`.
    pub async fn open(target: &Target) -> Result<Self, LoadError> {
        let stream = TcpStream::connect(&*target.authority)
            .await
            .map_err(LoadError::Connection)?;
        stream.set_nodelay(true).map_err(LoadError::Connection)?;
        let Some(tls) = &target.tls else {
            return Self::start_http(target, stream).await;
        };
        let stream = tokio::time::timeout(RESPONSE_TIMEOUT, tls.connect(stream)).await;
        let stream = stream.map_err(|elapsed| LoadError::Connection(elapsed.into()))?;
        Self::start_http(target, stream.map_err(LoadError::Tls)?).await
    }

    async fn start_http(
        target: &Target,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<Self, LoadError> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        // The task's error can be ignored, because the in-flight request also reports it.
        tokio::spawn(connection);
        Ok(Self {
            target: target.clone(),
            sender,
        })
    }

    /// Sends a POST request and reads the whole response.
    pub async fn post(
        &mut self,
        content_type: &str,
        body: Bytes,
    ) -> Result<HttpResponse, LoadError> {
        let request = self.target.request(Method::POST, content_type);
        self.exchange(request, body).await
    }

    /// Sends a GET request for the target's path.
    pub async fn get(&mut self) -> Result<HttpResponse, LoadError> {
        let request = self.target.request(Method::GET, "application/json");
        self.exchange(request, Bytes::new()).await
    }

    /// Returns whether the connection can take another request. After an early response, that is known only once the
    /// rest of the request has been written.
    pub async fn is_reusable(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    /// Sends a request and reads the whole response.
    pub async fn exchange(
        &mut self,
        request: Builder,
        body: Bytes,
    ) -> Result<HttpResponse, LoadError> {
        let request = request.body(Full::new(body))?;
        let exchange = async {
            self.sender.ready().await?;
            let response = self.sender.send_request(request).await?;
            let status = response.status().as_u16();
            let retry_after_secs = response
                .headers()
                .get(RETRY_AFTER)
                .and_then(|value| value.to_str().ok()?.parse().ok());
            let body = response.into_body().collect().await?.to_bytes();
            Ok(HttpResponse {
                status,
                retry_after_secs,
                body,
            })
        };
        tokio::time::timeout(RESPONSE_TIMEOUT, exchange)
            .await
            .unwrap_or(Err(LoadError::NoAnswer {
                limit_ms: RESPONSE_TIMEOUT.as_millis().try_into().unwrap_or(u64::MAX),
            }))
    }
}

/// Returns whether `bytes` contains `text`.
pub fn contains_text(bytes: &[u8], text: &str) -> bool {
    text.is_empty()
        || bytes
            .windows(text.len())
            .any(|window| window == text.as_bytes())
}
