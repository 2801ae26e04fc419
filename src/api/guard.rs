//! The `Origin` check, which stops a web page from calling a server of another origin, and CORS.
//!
//! A page that has pointed its own domain at this server (DNS rebinding) passes this check. It has no credentials,
//! so `locality` refuses it.
//!
//! A foreign origin gets 403 and not 401. MCP requires that status, and a key would not help: a browser sends none
//! until a preflight request has allowed the origin.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use common::config::HttpConfig;
use common::error_code::ErrorCode;

use super::{Problem, openapi};

/// The allowed origins.
#[derive(Clone, Debug)]
pub struct Guard {
    origins: Arc<[String]>,
    serves_tls: bool,
}

/// Routes exempt from the checks. They are harmless, and load balancers request them with arbitrary host names.
const UNGUARDED: [&str; 3] = ["/health", "/livez", "/readyz"];

impl Guard {
    /// Creates a guard from the HTTP configuration.
    pub fn new(config: &HttpConfig) -> Self {
        let lower = |names: &[String]| -> Arc<[String]> {
            names
                .iter()
                .map(|name| name.trim().trim_end_matches('/').to_ascii_lowercase())
                .collect()
        };
        Self {
            origins: lower(&config.allowed_origins),
            serves_tls: config.tls.is_some(),
        }
    }

    fn origin_is_allowed(&self, origin: &str, host: &Authority) -> bool {
        let origin = origin.to_ascii_lowercase();
        // A plain port may be behind a TLS proxy, but a page without TLS is never the origin of a TLS port.
        let own = origin
            .split_once("://")
            .filter(|(scheme, _)| !self.serves_tls || *scheme == "https")
            .is_some_and(|(_, authority)| authority == host.as_str().to_ascii_lowercase());
        own || self.lists(&origin)
    }

    /// Whether `--allowed-origins` covers an origin.
    pub(super) fn lists(&self, origin: &str) -> bool {
        let mut origins = self.origins.iter();
        origins.any(|known| known == "*" || known.eq_ignore_ascii_case(origin))
    }

    fn check(&self, request: &Request) -> Result<Option<HeaderValue>, Problem> {
        let host = authority(request).ok_or_else(|| {
            Problem::new(
                ErrorCode::HostNotAllowed,
                "the request has no valid Host header",
            )
            .with_field(Some("host".into()))
        })?;
        let Some(origin) = request.headers().get(header::ORIGIN) else {
            return Ok(None);
        };
        let allowed = origin
            .to_str()
            .is_ok_and(|text| self.origin_is_allowed(text, &host));
        if !allowed {
            let detail =
                format!("requests from the origin {origin:?} are not allowed by this server");
            let hint = "an operator can add the origin with --allowed-origins, which a key does not replace; \
                        a page on another machine also needs a key from `mcp-v8 key create NAME`";
            return Err(Problem::new(ErrorCode::OriginNotAllowed, detail)
                .hint(hint)
                .with_field(Some("origin".into())));
        }
        Ok(Some(origin.clone()))
    }
}

/// The request's target host. HTTP/2 sends it in the URI, and HTTP/1 in the `Host` header.
pub(super) fn authority(request: &Request) -> Option<Authority> {
    if let Some(authority) = request.uri().authority() {
        return Some(authority.clone());
    }
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let host = hosts.next()?;
    if hosts.next().is_some() {
        return None;
    }
    let host = Authority::try_from(host.as_bytes()).ok()?;
    (!host.as_str().contains('@')).then_some(host)
}

/// Rejects requests with an invalid host or a disallowed origin. For allowed origins, answers CORS preflight requests and adds
/// the CORS response headers.
pub async fn check(State(guard): State<Guard>, request: Request, next: Next) -> Response {
    if UNGUARDED.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let origin = match guard.check(&request) {
        Ok(origin) => origin,
        Err(problem) => return problem.into_response(),
    };
    let Some(origin) = origin else {
        return next.run(request).await;
    };
    let asks_first = request.method() == Method::OPTIONS
        && request
            .headers()
            .contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
    let mut response = if asks_first {
        preflight(request.headers())
    } else {
        next.run(request).await
    };
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static(
            "location, retry-after, preference-applied, idempotency-replayed, x-request-id, \
             mcp-session-id, mcp-protocol-version, www-authenticate, allow, etag, accept-ranges, \
             content-range, content-disposition, x-mcp-encoding",
        ),
    );
    response
}

/// The methods used by the documented routes, which include all that MCP needs.
static METHODS: LazyLock<HeaderValue> = LazyLock::new(|| {
    let methods = openapi::summaries().into_iter();
    let methods: BTreeSet<_> = methods.map(|(method, ..)| method.to_uppercase()).collect();
    let methods = Vec::from_iter(methods).join(", ");
    HeaderValue::try_from(methods).expect("methods are ASCII")
});

/// Answers a preflight request from a trusted origin, allowing every route's method and all requested headers.
fn preflight(request: &HeaderMap) -> Response {
    const MAX_AGE_SECS: HeaderName = header::ACCESS_CONTROL_MAX_AGE;
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS.clone());
    if let Some(names) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    headers.insert(MAX_AGE_SECS, HeaderValue::from_static("600"));
    response
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn guard(origins: &[&str]) -> Guard {
        Guard::new(&HttpConfig {
            allowed_origins: origins.iter().map(|&origin| origin.to_owned()).collect(),
            ..HttpConfig::default()
        })
    }

    fn code(guard: &Guard, host: &str, origin: Option<&str>) -> u16 {
        let mut request = Request::builder().uri("/api/exec").header("host", host);
        if let Some(origin) = origin {
            request = request.header("origin", origin);
        }
        let request = request.body(Body::empty()).expect("a request");
        match guard.check(&request) {
            Ok(_) => 200,
            Err(problem) => problem.into_response().status().as_u16(),
        }
    }

    #[test]
    fn allows_only_the_own_origin_by_default() {
        let guard = guard(&[]);
        assert_eq!(code(&guard, "any.example", None), 200);
        assert_eq!(
            code(&guard, "any.example", Some("https://any.example")),
            200
        );
        assert_eq!(
            code(&guard, "any.example", Some("https://evil.example")),
            403
        );
        assert_eq!(code(&guard, "any.example", Some("null")), 403);
    }

    #[test]
    fn allows_listed_origins() {
        let listed = guard(&["https://App.example/"]);
        assert_eq!(
            code(&listed, "localhost:1", Some("https://app.example")),
            200
        );
        assert_eq!(
            code(&listed, "localhost:1", Some("http://app.example")),
            403
        );
        assert_eq!(
            code(&listed, "localhost:1", Some("http://localhost:2")),
            403
        );
        assert_eq!(code(&guard(&["*"]), "[::1]", Some("null")), 200);
    }

    #[test]
    fn rejects_missing_or_duplicate_host() {
        let guard = guard(&[]);
        let request = Request::builder()
            .uri("/")
            .body(Body::empty())
            .expect("a request");
        assert!(guard.check(&request).is_err());
        let request = Request::builder()
            .uri("/")
            .header("host", "localhost")
            .header("host", "evil.example")
            .body(Body::empty())
            .expect("a request");
        assert!(guard.check(&request).is_err());
    }
}
