//! Adapts responses to a reverse proxy: links keep its path prefix, and it does not buffer event streams.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_TYPE, LOCATION};
use axum::http::{HeaderValue, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;

use super::public_url::forwarded_prefix;

/// The path under which the client reaches this server, such as `/js`. Empty at the root.
#[derive(Clone, Default)]
pub struct PathPrefix(pub Arc<str>);

/// Adds the middleware around all routes.
pub(super) fn apply(routes: Router, public_url: Option<&str>) -> Router {
    let url = public_url.and_then(|url| url.parse::<Uri>().ok());
    let prefix = url.map(|url| PathPrefix(url.path().trim_end_matches('/').into()));
    // Only an outer router's middleware runs before the routing.
    let has_prefix = prefix.as_ref().is_some_and(|prefix| !prefix.0.is_empty());
    let routes = if has_prefix {
        Router::new().fallback_service(routes)
    } else {
        routes
    };
    routes.layer(from_fn_with_state(prefix, adapt))
}

async fn adapt(
    State(configured): State<Option<PathPrefix>>,
    mut request: Request,
    next: Next,
) -> Response {
    if let Some(uri) = configured
        .as_ref()
        .and_then(|prefix| without_prefix(request.uri(), &prefix.0))
    {
        *request.uri_mut() = uri;
    }
    let prefix =
        configured.or_else(|| Some(PathPrefix(forwarded_prefix(request.headers())?.into())));
    if let Some(prefix) = &prefix {
        request.extensions_mut().insert(prefix.clone());
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    if headers
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"))
    {
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    }
    if let Some(PathPrefix(prefix)) = prefix
        && let Some(location) = headers
            .get_mut(LOCATION)
            .filter(|location| location.as_bytes().starts_with(b"/"))
        && let Ok(prefixed) =
            HeaderValue::from_bytes(&[prefix.as_bytes(), location.as_bytes()].concat())
    {
        *location = prefixed;
    }
    response
}

/// Removes the prefix from a link that this server has issued, for a client that follows it without the proxy.
fn without_prefix(uri: &Uri, prefix: &str) -> Option<Uri> {
    // With `/open-webui` in the public URL, Open WebUI's people would otherwise reach the whole API.
    if super::open_webui::is_under_prefix(uri.path()) {
        return None;
    }
    let rest = uri.path_and_query()?.as_str().strip_prefix(prefix)?;
    let is_link =
        !prefix.is_empty() && (rest.starts_with("/api/") || rest.starts_with("/message?"));
    is_link.then(|| rest.parse().ok())?
}
