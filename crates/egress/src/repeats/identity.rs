//! Decides whether two calls are the same request.
//!
//! Libraries change a request when they retry it: they count attempts in headers, sign it again and choose a new
//! multipart boundary. So only the method, the URL and the body identify it.

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use common::util::hex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use worker_protocol::Operation;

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
    /// Equal for a request and its repeats.
    pub request: String,
    /// The headers that a repeat would not change.
    pub headers: String,
    /// The idempotency key that the code has set.
    pub own_key: Option<String>,
    /// Whether network rules apply to the call.
    pub is_http: bool,
}

impl RequestIdentity {
    pub fn of(operation: i32, request: &str, body: &[u8], effect: &Effect) -> Self {
        let is_fetch = operation == i32::from(Operation::Fetch);
        let Some(http) = is_fetch
            .then(|| OutgoingRequest::read(request).ok())
            .flatten()
        else {
            return Self {
                request: digest([&operation.to_be_bytes()[..], request.as_bytes(), body]),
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
        Self {
            request: digest(
                target
                    .into_iter()
                    .chain(without_boundaries(&http.headers, body)),
            ),
            headers: digest(
                headers
                    .into_iter()
                    .flat_map(|(name, value)| [name.as_bytes(), value]),
            ),
            own_key,
            is_http: true,
        }
    }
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
