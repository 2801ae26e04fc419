//! The operator's additional headers for a provider.

use hyper::HeaderMap;
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue, TRANSFER_ENCODING};

/// Adds a header, or replaces it. Returns `None` if it is malformed or would change the request's framing.
pub(crate) fn insert(headers: &mut HeaderMap, name: &str, value: &str) -> Option<()> {
    let name = HeaderName::try_from(name.trim()).ok()?;
    if name == CONTENT_LENGTH || name == TRANSFER_ENCODING {
        return None;
    }
    let mut value = HeaderValue::try_from(value.trim()).ok()?;
    value.set_sensitive(true);
    headers.try_insert(name, value).ok().map(drop)
}

/// Parses lines of the form `name: value`.
pub(crate) fn parse(text: &str) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let (name, value) = line.split_once(':')?;
        insert(&mut headers, name, value)?;
    }
    Some(headers)
}
