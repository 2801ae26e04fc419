//! Parses and validates the HTTP requests that the worker sends.

use std::borrow::Cow;

use axum::http::header::{
    ACCEPT, ACCEPT_ENCODING, ACCEPT_LANGUAGE, CONNECTION, CONTENT_LENGTH, EXPECT, HOST,
    PROXY_AUTHORIZATION, RANGE, TRANSFER_ENCODING, UPGRADE, USER_AGENT,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use common::util::bounded;
use serde::{Deserialize, Deserializer};
use url::{Position, Url};

use super::certificate_rules::CertificateRules;
use super::connection::Target;
use super::fault::invalid;
use crate::Failure;
use crate::policy::Destination;

const AGENT: &str = concat!("mcp-v8/", env!("CARGO_PKG_VERSION"));
/// `HeaderMap` panics when it cannot grow any further, which colliding names can cause well before it is full.
const HEADERS_MAX: usize = 4096;

/// A `fetch` request, in the JSON form that the worker sends.
#[derive(Deserialize)]
struct FetchRequest<'a> {
    #[serde(borrow)]
    method: Cow<'a, str>,
    #[serde(borrow)]
    url: Cow<'a, str>,
    #[serde(borrow, default, deserialize_with = "counted_headers")]
    headers: Headers<'a>,
    /// The length of the body in bytes, if known.
    length: Option<u64>,
    /// The number of redirects followed so far.
    #[serde(default)]
    hop: u32,
    /// The client reads a socket, so it may verify a checksum of the bytes that it receives.
    #[serde(default)]
    may_verify_checksum: bool,
    #[serde(default)]
    certificate_rules: CertificateRules,
}

/// Header names and values. Each character of a value represents one byte (Latin-1).
pub type Headers<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// Reads headers, and stops after the most that a request may have.
pub(crate) fn counted_headers<'de, D: Deserializer<'de>, Text: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<(Text, Text)>, D::Error> {
    bounded::list::<_, _, HEADERS_MAX>(deserializer)
        .map_err(|error| serde::de::Error::custom(format!("invalid or too many headers: {error}")))
}

/// A validated outbound request, without its body.
pub struct OutgoingRequest {
    pub method: Method,
    pub url: Url,
    pub to: Destination,
    /// The host and optional port as written in the URL, for logs and error messages.
    pub host: String,
    pub headers: HeaderMap,
    pub length: Option<u64>,
    pub hop: u32,
    pub may_verify_checksum: bool,
    pub certificate_rules: CertificateRules,
}

impl OutgoingRequest {
    /// Parses a `fetch` request and adds the default headers.
    ///
    /// # Errors
    /// The request is malformed, or has a method or header that scripts may not use.
    pub fn read(request: &str) -> Result<Self, Failure> {
        let parsed: FetchRequest<'_> = serde_json::from_str(request)
            .map_err(|error| invalid(format!("the request can't be read: {error}")))?;
        let method = Method::from_bytes(parsed.method.as_bytes())
            .ok()
            .filter(|method| !matches!(*method, Method::CONNECT | Method::TRACE))
            .ok_or_else(|| {
                invalid(format!(
                    "{} is not an allowed request method",
                    parsed.method
                ))
            })?;
        let mut outgoing = Self::to(method, &parsed.url, parsed.headers)?;
        let headers = &mut outgoing.headers;
        // A range of a compressed body could not be decoded.
        let codings = match headers.contains_key(RANGE) {
            true => "identity",
            false => "gzip, br, zstd, deflate",
        };
        let defaults = [
            (ACCEPT, "*/*"),
            (ACCEPT_LANGUAGE, "*"),
            (ACCEPT_ENCODING, codings),
        ];
        for (name, value) in defaults {
            headers
                .entry(name)
                .or_insert(HeaderValue::from_static(value));
        }
        // Only the script can know the length of a streamed body, so it may declare it.
        let declared = headers.remove(CONTENT_LENGTH);
        let declared = declared.and_then(|declared| declared.to_str().ok()?.parse().ok());
        if let (Some(declared), Some(length)) = (declared, parsed.length)
            && declared != length
        {
            let message = format!(
                "the body is {length} bytes, but its `content-length` header is {declared}"
            );
            return Err(invalid(message));
        }
        outgoing.length = parsed.length.or(declared);
        outgoing.hop = parsed.hop;
        outgoing.may_verify_checksum = parsed.may_verify_checksum;
        outgoing.certificate_rules = parsed.certificate_rules.bounded()?;
        Ok(outgoing)
    }

    /// Creates a request without a body for an `http`, `https`, `ws` or `wss` URL.
    ///
    /// # Errors
    /// The URL is invalid or has another scheme, or a header is invalid or may not be set by scripts.
    pub fn to(method: Method, url: &str, headers: Headers<'_>) -> Result<Self, Failure> {
        let url =
            Url::parse(url).map_err(|error| invalid(format!("the URL is invalid: {error}")))?;
        let to = Destination::of(&url)
            .ok_or_else(|| invalid(format!("{}: URLs have no host to connect to", url.scheme())))?;
        let host = url[Position::BeforeHost..Position::AfterPort].to_owned();
        let mut outgoing = Self {
            method,
            to,
            headers: read_headers(headers)?,
            length: None,
            hop: 0,
            may_verify_checksum: false,
            certificate_rules: CertificateRules::default(),
            host,
            url,
        };
        let host = HeaderValue::try_from(&outgoing.host)
            .map_err(|_| invalid("the URL's host is not a valid header value"))?;
        let headers = &mut outgoing.headers;
        headers.entry(HOST).or_insert(host);
        headers
            .entry(USER_AGENT)
            .or_insert(HeaderValue::from_static(AGENT));
        Ok(outgoing)
    }

    /// Returns the URI and the `Host` header to send.
    ///
    /// # Errors
    /// The URL contains invalid characters or is too long.
    pub fn target(&self) -> Result<Target, Failure> {
        let scheme = if self.to.is_secure { "https" } else { "http" };
        let uri = Uri::builder()
            .scheme(scheme)
            .authority(&self.url[Position::BeforeHost..Position::AfterPort])
            .path_and_query(&self.url[Position::BeforePath..Position::AfterQuery])
            .build()
            .map_err(|error| invalid(format!("the URL can't be sent: {error}")))?;
        let host = self.headers.get(HOST).cloned();
        let host = host.ok_or_else(|| invalid("the request has no host"))?;
        Ok(Target { uri, host })
    }
}

fn read_headers(given: Headers<'_>) -> Result<HeaderMap, Failure> {
    if given.len() > HEADERS_MAX {
        return Err(invalid(format!(
            "the request has too many headers; the maximum is {HEADERS_MAX}"
        )));
    }
    let mut headers = HeaderMap::with_capacity(given.len() + 6);
    for (name, value) in given {
        let named = HeaderName::from_bytes(name.as_bytes())
            .map_err(|_| invalid(format!("{name:?} is not a valid header name")))?;
        if !should_forward(&named, &value)? {
            continue;
        }
        let bytes = value.chars().map(|character| u8::try_from(character).ok());
        let bytes: Option<Vec<u8>> = bytes.collect();
        let value = bytes.and_then(|bytes| HeaderValue::from_bytes(&bytes).ok());
        let value =
            value.ok_or_else(|| invalid(format!("the value of the header {name} is invalid")))?;
        headers
            .try_append(named, value)
            .map_err(|_| invalid("the request has too many headers"))?;
    }
    Ok(headers)
}

/// Whether to forward a header. Connection-level headers are rejected, the same ones as in Node.js's `fetch`.
fn should_forward(name: &HeaderName, value: &str) -> Result<bool, Failure> {
    const KEEP_ALIVE: &str = "keep-alive";
    let is_harmless = *name == CONNECTION
        && ["close", KEEP_ALIVE]
            .iter()
            .any(|usual| value.eq_ignore_ascii_case(usual));
    // Proxy headers are dropped because the operator's proxy would interpret them.
    if is_harmless || *name == PROXY_AUTHORIZATION || name.as_str() == "proxy-connection" {
        return Ok(false);
    }
    let is_refused = [CONNECTION, TRANSFER_ENCODING, UPGRADE, EXPECT].contains(name)
        || name.as_str() == KEEP_ALIVE;
    if is_refused {
        let message = format!(
            "the header {name} cannot be set by a script because the node manages connections"
        );
        return Err(invalid(message));
    }
    Ok(true)
}
