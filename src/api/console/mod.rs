//! Serves the web console's static files, which are embedded in the binary. `console/DESIGN.md` describes the console.

mod assets;

use axum::Router;
use axum::extract::{Path, Request};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use common::error_code::ErrorCode;

use super::Problem;

/// Scripts, styles and requests are limited to this origin, and Trusted Types disable every API that parses a string
/// as HTML. Pictures from users are shown through `data:` URLs, which have an opaque origin.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// The console's routes. They need no authentication, because the files contain no data.
pub fn router() -> Router {
    // The redirects are relative, so that they also work below a reverse proxy's path prefix.
    Router::new()
        .route("/ui", get(async || Redirect::temporary("ui/")))
        .route("/ui/", get(index))
        .route("/ui/{*path}", get(file))
}

/// Makes `/` redirect browsers to the console. Apply this outside authentication.
pub fn with_redirect(routes: Router) -> Router {
    routes.layer(from_fn(redirect_browsers))
}

async fn redirect_browsers(request: Request, next: Next) -> Response {
    if request.uri().path() != "/" || !matches!(*request.method(), Method::GET | Method::HEAD) {
        return next.run(request).await;
    }
    let mut response = match prefers_html(request.headers()) {
        true => Redirect::temporary("ui/").into_response(),
        false => next.run(request).await,
    };
    let accept = HeaderValue::from_static("accept");
    response.headers_mut().append(header::VARY, accept);
    response
}

/// Whether `Accept` ranks HTML above plain text, which is what `/` otherwise returns.
fn prefers_html(headers: &HeaderMap) -> bool {
    let rank = |ranges: [&str; 3]| {
        let mut ranges = ranges.into_iter();
        let found = ranges.find_map(|range| quality(headers, header::ACCEPT, range));
        found.unwrap_or(0.0)
    };
    rank(["text/html", "text/*", "*/*"]) > rank(["text/plain", "text/*", "*/*"])
}

/// The `q` value that a header such as `Accept` gives to exactly this item, or `None` if it does not list the item.
fn quality(headers: &HeaderMap, name: header::HeaderName, item: &str) -> Option<f32> {
    let values = headers.get_all(name).into_iter();
    let mut entries = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    entries.find_map(|entry| {
        let mut parts = entry.split(';').map(str::trim);
        parts.next().filter(|it| it.eq_ignore_ascii_case(item))?;
        let weight = parts.find_map(|part| part.strip_prefix("q="));
        Some(weight.map_or(1.0, |weight| weight.parse().unwrap_or(0.0)))
    })
}

async fn index(headers: HeaderMap) -> Result<Response, Problem> {
    serve("index.html", &headers)
}

async fn file(Path(path): Path<String>, headers: HeaderMap) -> Result<Response, Problem> {
    serve(&path, &headers)
}

fn serve(path: &str, request: &HeaderMap) -> Result<Response, Problem> {
    let asset = assets::find(path).ok_or_else(|| {
        let detail = format!("the console has no file {path:?}");
        Problem::new(ErrorCode::NotFound, detail).hint("the console is at /ui/")
    })?;
    let headers = [
        (header::CONTENT_TYPE, asset.content_type),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // Browsers revalidate every file, so an upgrade takes effect at the next page load.
        (header::CACHE_CONTROL, "no-cache"),
        (header::VARY, "accept-encoding"),
        (header::ETAG, &asset.etag[..]),
    ];
    let cached = request.get(header::IF_NONE_MATCH);
    if cached.is_some_and(|etag| etag == &asset.etag[..]) {
        return Ok((StatusCode::NOT_MODIFIED, headers).into_response());
    }
    let accepts_gzip = quality(request, header::ACCEPT_ENCODING, "gzip").is_some_and(|q| q > 0.0);
    Ok(match accepts_gzip {
        true => (headers, [(header::CONTENT_ENCODING, "gzip")], asset.gzip()).into_response(),
        false => (headers, asset.text).into_response(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clients_that_rank_html_first_are_redirected() {
        for (accept, expected) in [
            ("text/html,application/xml;q=0.9,*/*;q=0.8", true),
            ("TEXT/HTML", true),
            ("text/plain;q=0.5, text/*", true),
            ("*/*", false),
            ("text/html, */*", false),
            ("text/html;q=0.5, text/plain", false),
            ("text/html;q=0", false),
            ("text/html;q=many", false),
            ("application/json", false),
            ("", false),
        ] {
            let headers =
                HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
            assert_eq!(prefers_html(&headers), expected, "{accept}");
        }
    }
}
