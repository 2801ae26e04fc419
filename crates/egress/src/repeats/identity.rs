//! Decides whether two calls are the same request.
//!
//! Libraries change a request when they retry it: they count attempts in headers, sign it again and choose a new
//! multipart boundary. So only the method, the URL and the body identify it, without the current time.

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use common::util::hex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use url::Position;
use worker_protocol::Operation;

use super::times::CurrentTime;
use crate::Effect;
use crate::net::OutgoingRequest;

/// Parts of the names of the headers in which hosts commonly accept an idempotency key.
const KEY_HEADERS: [&str; 3] = ["idempoten", "paypal-request-id", "repeatability-request-id"];
/// Parts of the names of the headers that describe one attempt, and not what it asks for.
const ATTEMPT_HEADERS: [&str; 11] = [
    "attempt",
    "authorization",
    "content-",
    "date",
    "request-id",
    "retry",
    "sdk",
    "signature",
    "telemetry",
    "time",
    "trace",
];

/// Hashes of the parts of a request. Steps store them, so neither the names nor the hashed bytes may change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RequestIdentity {
    /// Equal for a request and its exact repeats.
    pub request: String,
    /// The same without the current time, if the query or the body states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timeless: Option<String>,
    /// The headers that a repeat would not change.
    pub headers: String,
    /// The idempotency key that the code has set.
    pub own_key: Option<String>,
    /// Whether network rules apply to the call.
    pub is_http: bool,
}

impl RequestIdentity {
    pub fn of(operation: i32, request: &str, body: &[u8], effect: &Effect, now_ms: u64) -> Self {
        let is_fetch = operation == i32::from(Operation::Fetch);
        let Some(http) = is_fetch
            .then(|| OutgoingRequest::read(request).ok())
            .flatten()
        else {
            return Self {
                request: digest([&operation.to_be_bytes()[..], request.as_bytes(), body]),
                timeless: timeless_digest(&[], &[request.as_bytes(), body], now_ms),
                headers: String::new(),
                own_key: None,
                is_http: false,
            };
        };
        let is_key = |name: &str| match &effect.rule.idempotency {
            Some(rule) => rule.header == name,
            None => KEY_HEADERS.iter().any(|part| name.contains(part)),
        };
        let mut headers: Vec<_> = http
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        headers.sort_unstable();
        let own_key = headers
            .iter()
            .find(|(name, _)| is_key(name))
            .map(|(_, value)| digest([*value]));
        headers.retain(|(name, _)| !ATTEMPT_HEADERS.iter().any(|part| name.contains(part)));
        let target = [
            http.method.as_str().as_bytes(),
            http.url.as_str().as_bytes(),
        ];
        let mut parts = without_boundaries(&http.headers, body);
        let request = digest(target.into_iter().chain(parts.iter().copied()));
        parts.push(http.url.query().unwrap_or_default().as_bytes());
        // A time in the path names a resource.
        let resource = [target[0], http.url[..Position::AfterPath].as_bytes()];
        Self {
            request,
            timeless: timeless_digest(&resource, &parts, now_ms),
            headers: digest(
                headers
                    .into_iter()
                    .flat_map(|(name, value)| [name.as_bytes(), value]),
            ),
            own_key,
            is_http: true,
        }
    }

    /// Whether nothing differs but the headers that describe an attempt.
    pub fn is_identical(&self, other: &Self) -> bool {
        self.request == other.request
            && self.headers == other.headers
            && self.own_key == other.own_key
    }

    pub fn is_same_request(&self, other: &Self) -> bool {
        self.request == other.request
            || (self.timeless.is_some() && self.timeless == other.timeless)
    }
}

/// Returns `None` unless one of `parts` states the current time.
fn timeless_digest(exact: &[&[u8]], parts: &[&[u8]], now_ms: u64) -> Option<String> {
    let now = CurrentTime::at(now_ms);
    let pieces: Vec<&[u8]> = parts.iter().flat_map(|part| now.split(part)).collect();
    (pieces.len() > parts.len()).then(|| digest(exact.iter().copied().chain(pieces)))
}

fn without_boundaries<'a>(headers: &HeaderMap, body: &'a [u8]) -> Vec<&'a [u8]> {
    let mut parts = Vec::new();
    let mut start = 0;
    if let Some(boundary) = boundary(headers) {
        let delimiter = format!("--{boundary}");
        for position in memchr::memmem::find_iter(body, &delimiter) {
            parts.push(&body[start..position]);
            start = position + delimiter.len();
        }
    }
    parts.push(&body[start..]);
    parts
}

fn boundary(headers: &HeaderMap) -> Option<&str> {
    let (_, rest) = headers
        .get(CONTENT_TYPE)?
        .to_str()
        .ok()?
        .split_once("boundary=")?;
    Some(rest.split(';').next()?.trim().trim_matches('"'))
}

fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(&hash.finalize()[..12])
}
