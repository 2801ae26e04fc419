//! The few requests that commands make to a server: plain HTTP/1, one connection each.

use std::io;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use axum::http::uri::InvalidUri;
use axum::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::environment::{OWNER, TOKEN};
use super::session::escaped;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A session's file may be of any size, but it is in memory here.
const REPLY_BYTES_MAX: usize = 2 << 30;

/// Why there is no reply.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL can't be parsed.
    #[error("{url} is no URL (http://localhost:8080 is one)")]
    Url {
        /// The URL.
        url: String,
        /// What is wrong with it.
        source: InvalidUri,
    },
    /// The URL is not one that can be called.
    #[error("{url} can't be called: only http://HOST[:PORT] can")]
    Scheme {
        /// The URL.
        url: String,
    },
    /// Nobody listens there.
    #[error("can't connect to {authority}: {source}")]
    Connect {
        /// The host and port.
        authority: String,
        /// What went wrong.
        source: io::Error,
    },
    /// The request could not be sent, or the reply not be read.
    #[error("the server at {authority} gave no whole reply: {source}")]
    Exchange {
        /// The host and port.
        authority: String,
        /// What went wrong.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// A whole reply.
#[derive(Debug)]
pub struct Reply {
    /// Its status.
    pub status: StatusCode,
    /// Its headers.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Bytes,
}

/// Sends JSON to `path` of the server at `base` when there is some, else asks for `path`.
pub async fn call(base: &str, path: &str, json: Option<Bytes>) -> Result<Reply, Error> {
    match json {
        Some(json) => send(base, Method::POST, path, Some(("application/json", json))).await,
        None => send(base, Method::GET, path, None).await,
    }
}

/// A variable that says something.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

/// The path of a request about what belongs to the owner that the environment names, if it does.
fn about_owner(path: &str) -> String {
    match variable(OWNER) {
        None => path.to_owned(),
        Some(owner) => {
            let mark = if path.contains('?') { '&' } else { '?' };
            format!("{path}{mark}owner={}", escaped(&owner))
        }
    }
}

/// Sends a request, with a body of a type or none.
pub async fn send(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Bytes)>,
) -> Result<Reply, Error> {
    let body = body.map(|(kind, bytes)| (kind, bytes.into()));
    whole(base, open(base, method, path, body).await?).await
}

/// All of a reply of the server at `base`.
pub async fn whole(base: &str, reply: Response<Incoming>) -> Result<Reply, Error> {
    let (head, body) = reply.into_parts();
    let body = Limited::new(body, REPLY_BYTES_MAX).collect().await;
    let authority = base.to_owned();
    Ok(Reply {
        status: head.status,
        headers: head.headers,
        body: body
            .map_err(|source| Error::Exchange { authority, source })?
            .to_bytes(),
    })
}

/// As [`send`], for bodies that are not in memory as a whole.
pub async fn open(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Body)>,
) -> Result<Response<Incoming>, Error> {
    // People type what a server printed, or a host and a port.
    let scheme = if base.contains("://") { "" } else { "http://" };
    let path = &about_owner(path);
    let url = format!("{scheme}{}{path}", base.trim_end_matches('/'));
    let uri: Uri = url.parse().map_err(|source| Error::Url {
        url: url.clone(),
        source,
    })?;
    let (Some("http"), Some(authority), Some(host)) =
        (uri.scheme_str(), uri.authority(), uri.host())
    else {
        return Err(Error::Scheme { url });
    };
    let authority = authority.to_string();
    let exchange = |source| Error::Exchange {
        authority: authority.clone(),
        source,
    };
    let address = (host.trim_matches(['[', ']']), uri.port_u16().unwrap_or(80));
    let tcp = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .unwrap_or_else(|late| Err(late.into()))
        .map_err(|source| Error::Connect {
            authority: authority.clone(),
            source,
        })?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(tcp))
        .await
        .map_err(|error| exchange(error.into()))?;
    // The connection ends with its sender, or with an error that the sender gets too.
    tokio::spawn(connection);
    let mut request = Request::builder().method(method).uri(path);
    let (kind, body) = body.unzip();
    if let Some(kind) = kind {
        request = request.header(CONTENT_TYPE, kind);
    }
    if let Some(token) = variable(TOKEN) {
        let shown = HeaderValue::try_from(format!("Bearer {token}"));
        let mut shown = shown.map_err(|error| exchange(error.into()))?;
        shown.set_sensitive(true);
        request = request.header(AUTHORIZATION, shown);
    }
    let request = request
        .header(HOST, &authority)
        .body(body.unwrap_or_default())
        .map_err(|error| exchange(error.into()))?;
    let reply = sender.send_request(request).await;
    reply.map_err(|error| exchange(error.into()))
}
