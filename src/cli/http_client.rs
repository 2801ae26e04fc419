//! Sends the HTTP requests of client commands, with the credentials and the owner from the environment.

use std::path::Path;

use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::uri::InvalidUri;
use axum::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use bytes::Bytes;
use common::net::authorities::{CaFileError, read_ca_file};
use common::net::http_client::{ConnectError, HttpClient, HttpError};
use common::net::proxy::Proxies;
use hyper::body::Incoming;
use tokio::sync::OnceCell;

use super::environment::{CA_FILE, OWNER, TOKEN};
use super::overload::open_patiently;
use super::session::percent_encode;

/// Maximum size of a buffered response. An exported session can be of any size, but it is held in memory here.
const REPLY_BYTES_MAX: usize = 2 << 30;

/// Why a request produced no response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL can't be parsed.
    #[error("{url} is not a valid URL (example: http://localhost:8080)")]
    Url {
        /// The URL.
        url: String,
        /// The parse error.
        source: InvalidUri,
    },
    /// The URL's scheme is not supported.
    #[error("unsupported URL {url}: it must begin with http:// or https://")]
    Scheme {
        /// The URL.
        url: String,
    },
    /// The token cannot be sent in a header.
    #[error("{TOKEN} contains a control character; set it to the key or token alone")]
    Token,
    /// The file of trusted certificates cannot be used.
    #[error(transparent)]
    CaFile(#[from] CaFileError),
    /// The connection failed, so the request was not sent.
    #[error("can't connect to {authority}: {reason}{}", tls_hint(.reason))]
    Connect {
        /// The host and port.
        authority: String,
        /// The underlying error.
        reason: ConnectError,
    },
    /// Sending the request or reading the response failed.
    #[error("no complete response from the server at {authority}: {source}")]
    Exchange {
        /// The host and port.
        authority: String,
        /// The underlying error.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

fn tls_hint(error: &ConnectError) -> String {
    match error {
        ConnectError::Certificate(_) => format!(
            "; the certificate must be current and name the URL's host; to trust a private CA, set {CA_FILE} to its PEM file"
        ),
        ConnectError::Tls(_) => "; if the server has no TLS, use http://".to_owned(),
        _ => String::new(),
    }
}

/// Whether a request failed because the server's certificate was rejected, which a retry does not change.
pub fn is_untrusted(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref::<Error>(),
        Some(Error::Connect {
            reason: ConnectError::Certificate(_),
            ..
        })
    )
}

/// A fully buffered response.
#[derive(Debug)]
pub struct Reply {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    /// The response body.
    pub body: Bytes,
}

/// The server responded with an error.
#[derive(Debug, thiserror::Error)]
#[error("the server refused the request with status {}", .0.status)]
pub struct Refused(pub Reply);

/// The response ended early or did not arrive in time.
#[derive(Debug, thiserror::Error)]
#[error("no complete response from the server: the request may or may not have taken effect")]
pub struct ConnectionLost;

/// Buffers a response. An error response becomes [`Refused`], and an incomplete one [`ConnectionLost`].
pub async fn read_accepted(response: Response<Body>) -> anyhow::Result<Reply> {
    let (parts, body) = response.into_parts();
    let body = axum::body::to_bytes(body, REPLY_BYTES_MAX).await;
    let reply = Reply {
        status: parts.status,
        headers: parts.headers,
        body: body.map_err(|_| ConnectionLost)?,
    };
    if reply.status.is_success() {
        Ok(reply)
    } else {
        Err(Refused(reply).into())
    }
}

/// Sends a POST with `json` to `path` on the server at `base`, or a GET if `json` is `None`.
pub async fn call(base: &str, path: &str, json: Option<Bytes>) -> Result<Reply, Error> {
    match json {
        Some(json) => send(base, Method::POST, path, Some(("application/json", json))).await,
        None => send(base, Method::GET, path, None).await,
    }
}

/// The value of an environment variable, unless it is unset or empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

/// Appends the `owner` query parameter to `path` if `MCP_V8_OWNER` is set.
fn with_owner_query(path: &str) -> String {
    match variable(OWNER) {
        None => path.to_owned(),
        Some(owner) => {
            let mark = if path.contains('?') { '&' } else { '?' };
            format!("{path}{mark}owner={}", percent_encode(&owner))
        }
    }
}

/// Sends a request, again if the server is overloaded, and buffers the response. `body` is a content type and the content.
pub async fn send(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Bytes)>,
) -> Result<Reply, Error> {
    buffer(base, open_patiently(base, method, path, body, &[]).await?).await
}

/// Buffers a response from the server at `base`.
pub async fn read_reply(base: &str, reply: Response<Incoming>) -> Result<Reply, Error> {
    buffer(base, reply.map(Body::new)).await
}

/// Like [`read_reply`], for any body.
pub async fn buffer(base: &str, reply: Response<Body>) -> Result<Reply, Error> {
    let (status, headers) = (reply.status(), reply.headers().clone());
    let body = axum::body::to_bytes(reply.into_body(), REPLY_BYTES_MAX).await;
    let body = body.map_err(|error| Error::Exchange {
        authority: base.to_owned(),
        source: error.into(),
    })?;
    Ok(Reply {
        status,
        headers,
        body,
    })
}

/// The process's client. It is shared so that a command that polls reads the root certificates once.
async fn client() -> Result<&'static HttpClient, CaFileError> {
    static CLIENT: OnceCell<HttpClient> = OnceCell::const_new();
    let build = || async {
        let roots = variable(CA_FILE).map(|path| read_ca_file(CA_FILE, Path::new(&path)));
        let roots = roots.transpose()?.unwrap_or_default();
        Ok(HttpClient::new(Proxies::from_environment(), roots))
    };
    CLIENT.get_or_try_init(build).await
}

/// The URI of `path` on the server at `base`.
pub fn resolve(base: &str, path: &str) -> Result<Uri, Error> {
    let parse = |url: String| {
        url.parse::<Uri>()
            .map_err(|source| Error::Url { url, source })
    };
    // Accept a bare `host:port` as well as the URL that the server printed.
    let scheme = if base.contains("://") { "" } else { "http://" };
    let server = parse(format!("{scheme}{base}"))?;
    let (Some(scheme @ ("http" | "https")), Some(authority)) =
        (server.scheme_str(), server.authority())
    else {
        return Err(Error::Scheme {
            url: base.to_owned(),
        });
    };
    // A reverse proxy may serve the node under a path, and another application at the root.
    let prefix = server.path().trim_end_matches('/');
    let prefix = ["/mcp", "/sse", "/ui", "/api/exec"]
        .into_iter()
        .find_map(|endpoint| prefix.strip_suffix(endpoint))
        .unwrap_or(prefix);
    parse(format!("{scheme}://{authority}{prefix}{path}"))
}

/// Like [`send`], but sends the request once, and streams its body and that of the response.
pub async fn open(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Body)>,
) -> Result<Response<Incoming>, Error> {
    open_with_headers(base, method, path, body, &[]).await
}

/// Like [`open`], with additional request headers.
pub async fn open_with_headers(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Body)>,
    headers: &[(&str, &str)],
) -> Result<Response<Incoming>, Error> {
    let uri = resolve(base, &with_owner_query(path))?;
    let authority = uri.authority().map(ToString::to_string).unwrap_or_default();
    let exchange = |source| Error::Exchange {
        authority: authority.clone(),
        source,
    };
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let (kind, body) = body.unzip();
    if let Some(kind) = kind {
        request = request.header(CONTENT_TYPE, kind);
    }
    if let Some(token) = variable(TOKEN) {
        // A token that was read from a file often ends in a line break.
        let shown = HeaderValue::try_from(format!("Bearer {}", token.trim()));
        let mut shown = shown.map_err(|_| Error::Token)?;
        shown.set_sensitive(true);
        request = request.header(AUTHORIZATION, shown);
    }
    let request = request
        .body(body.unwrap_or_default())
        .map_err(|error| exchange(error.into()))?;
    match client().await?.send(request).await {
        Ok(reply) => Ok(reply),
        Err(HttpError::Connect(reason)) => Err(Error::Connect { authority, reason }),
        Err(error) => Err(exchange(error.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_resolved_against_the_server_url() {
        for (base, url) in [
            ("localhost:8080", "http://localhost:8080/api/me"),
            ("http://[::1]:8080/js", "http://[::1]:8080/js/api/me"),
            ("a.test:8080/js/mcp", "http://a.test:8080/js/api/me"),
            ("http://a.test/ui/", "http://a.test/api/me"),
            ("https://a.test/", "https://a.test/api/me"),
            ("https://a.test/mcp", "https://a.test/api/me"),
            ("https://a.test:8443/js/", "https://a.test:8443/js/api/me"),
        ] {
            assert_eq!(resolve(base, "/api/me").expect(base), url);
        }
        assert!(matches!(
            resolve("ftp://a.test", "/"),
            Err(Error::Scheme { .. })
        ));
        assert!(matches!(resolve("http://a b", "/"), Err(Error::Url { .. })));
    }
}
