//! Re-signs requests with AWS Signature Version 4. The script's SDK signs with a placeholder instead of the real key.
//!
//! The signing parameters are read from the request itself, so this works with any SDK and any service.
//! `aws-sigv4` signs only new requests: it adjusts the list of signed headers, which here must stay as the SDK wrote it,
//! and does not erase its copies of the key.

use aws_lc_rs::hmac;
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, HOST};
use common::config::SecretText;
use common::util::hex;
use percent_encoding::percent_decode_str;
use sha2::{Digest as _, Sha256};
use url::Url;
use zeroize::Zeroizing;

use super::forms::encode_strict;
use crate::policy::Destination;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const CONTENT_SHA256: &str = "x-amz-content-sha256";

/// Why a request cannot be re-signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SigningError {
    /// The request uses another algorithm, which derives its keys differently.
    #[error(
        "it is signed with {0}, but only AWS4-HMAC-SHA256 is supported: configure the SDK to use it"
    )]
    Algorithm(String),
    /// A part of the signature is missing.
    #[error("its signature has no {0}")]
    Without(&'static str),
    /// A signed header is missing from the request.
    #[error("its signature covers the header {0:?}, which it does not have")]
    NoHeader(String),
    /// Each chunk of the body has its own signature.
    #[error(
        "its body is signed in chunks, which is not supported: configure the SDK to sign the whole body or to leave \
         it unsigned (`UNSIGNED-PAYLOAD`)"
    )]
    Chunks,
    /// The body is streamed and the request does not declare its hash.
    #[error(
        "its body is streamed and it has no `x-amz-content-sha256` header: set it to the body's hash, or to \
         `UNSIGNED-PAYLOAD` if the service accepts that"
    )]
    NoHash,
}

/// The parts of a request that the signature covers.
pub struct SignedRequest<'a> {
    pub method: &'a str,
    pub to: &'a Destination,
    pub url: &'a Url,
    pub headers: &'a HeaderMap,
    /// The complete body, or `None` if it is streamed.
    pub body: Option<&'a [u8]>,
}

/// The parameters of a signature: `Credential`, `SignedHeaders` and the timestamp.
pub struct SignatureParams {
    /// The access key id.
    pub key_id: String,
    /// The credential scope: date, region, service and a fixed terminator.
    scope: String,
    headers: Vec<String>,
    time: String,
    /// Whether the parameters are in the query string rather than in the `Authorization` header.
    pub is_in_url: bool,
}

impl SignatureParams {
    /// Reads the parameters from the `Authorization` header or the query. Returns `None` if the request is not signed.
    pub fn of(url: &Url, headers: &HeaderMap) -> Option<Result<Self, SigningError>> {
        let in_header = headers
            .get(AUTHORIZATION)
            .and_then(|value| value.to_str().ok());
        let in_header = in_header.and_then(|text| text.trim().split_once(' '));
        if let Some((algorithm, fields)) = in_header.filter(|(it, _)| it.starts_with("AWS4-")) {
            if algorithm != ALGORITHM {
                return Some(Err(SigningError::Algorithm(algorithm.to_owned())));
            }
            let field = |name: &str| {
                let mut fields = fields
                    .split(',')
                    .filter_map(|field| field.trim().split_once('='));
                fields
                    .find(|(field, _)| *field == name)
                    .map(|(_, value)| value.to_owned())
            };
            let time = headers
                .get("x-amz-date")
                .and_then(|value| value.to_str().ok());
            let time = time.map(str::to_owned);
            return Some(Self::new(
                field("Credential"),
                field("SignedHeaders"),
                time,
                false,
            ));
        }
        let parameter = |name: &str| {
            let mut pairs = url.query_pairs();
            pairs
                .find(|(found, _)| found == name)
                .map(|(_, value)| value.into_owned())
        };
        let algorithm = parameter("X-Amz-Algorithm")?;
        if algorithm != ALGORITHM {
            return Some(Err(SigningError::Algorithm(algorithm)));
        }
        let [credential, signed, time] =
            ["X-Amz-Credential", "X-Amz-SignedHeaders", "X-Amz-Date"].map(parameter);
        Some(Self::new(credential, signed, time, true))
    }

    fn new(
        credential: Option<String>,
        headers: Option<String>,
        time: Option<String>,
        is_in_url: bool,
    ) -> Result<Self, SigningError> {
        let credential = credential.ok_or(SigningError::Without("Credential"))?;
        let (key_id, scope) = credential
            .split_once('/')
            .filter(|(_, scope)| scope.split('/').count() == 4)
            .ok_or(SigningError::Without(
                "Credential with day, region and service",
            ))?;
        let headers = headers.ok_or(SigningError::Without("SignedHeaders"))?;
        Ok(Self {
            key_id: key_id.to_owned(),
            scope: scope.to_owned(),
            headers: headers.split(';').map(str::to_ascii_lowercase).collect(),
            time: time.ok_or(SigningError::Without("X-Amz-Date"))?,
            is_in_url,
        })
    }

    /// Computes the signature of `request` with these parameters.
    ///
    /// # Errors
    /// A signed header is missing, the body is signed in chunks, or the hash of a streamed body is not declared.
    pub fn sign(
        &self,
        request: &SignedRequest<'_>,
        key: &SecretText,
    ) -> Result<String, SigningError> {
        let canonical = [
            request.method,
            &self.path(request.url),
            &query(request.url),
            &self.signed_headers(request)?,
            &self.headers.join(";"),
            &self.content(request)?,
        ]
        .join("\n");
        let hash = hex::encode(&Sha256::digest(canonical));
        let text = [ALGORITHM, &self.time, &self.scope, &hash].join("\n");
        let mut signing = Zeroizing::new(format!("AWS4{}", key.reveal()).into_bytes());
        for part in self.scope.split('/') {
            signing = Zeroizing::new(hmac_sha256(&signing, part.as_bytes()).as_ref().to_vec());
        }
        Ok(hex::encode(hmac_sha256(&signing, text.as_bytes()).as_ref()))
    }

    /// Returns the `Authorization` header with its signature replaced.
    pub fn in_header(&self, signature: &str, header: &str) -> String {
        let Some((before, old)) = header.split_once("Signature=") else {
            return format!("{header}, Signature={signature}");
        };
        let after = old.find(',').map_or("", |at| &old[at..]);
        format!("{before}Signature={signature}{after}")
    }

    /// Replaces the signature in the URL's query.
    pub fn put_in_url(&self, signature: &str, url: &mut Url) {
        let pairs = url.query().unwrap_or_default().split('&');
        let others = pairs.filter(|pair| !pair.starts_with("X-Amz-Signature="));
        let signature = format!("X-Amz-Signature={signature}");
        let query = others.chain([signature.as_str()]).collect::<Vec<_>>();
        let query = query.join("&");
        url.set_query(Some(&query));
    }

    /// Returns the canonical path. S3 encodes the path once; all other services encode it twice.
    fn path(&self, url: &Url) -> String {
        let is_s3 = self
            .scope
            .split('/')
            .nth(2)
            .is_some_and(|service| service.starts_with("s3"));
        let parts = url.path().split('/');
        if is_s3 {
            let parts = parts.map(|part| {
                let part = part.replace('+', " ");
                encode_strict(&percent_decode_str(&part).collect::<Vec<_>>())
            });
            return parts.collect::<Vec<_>>().join("/");
        }
        let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
        let end = if url.path().ends_with('/') && !parts.is_empty() {
            "/"
        } else {
            ""
        };
        let parts = parts.iter().map(|part| encode_strict(part.as_bytes()));
        format!("/{}{end}", parts.collect::<Vec<_>>().join("/"))
    }

    fn signed_headers(&self, request: &SignedRequest<'_>) -> Result<String, SigningError> {
        let mut lines = String::new();
        for name in &self.headers {
            let found = request.headers.get_all(name).iter();
            let found = found.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
            let mut values: Vec<String> = found.collect();
            if values.is_empty() {
                values.push(match (name.as_str(), request.body) {
                    (host, _) if host == HOST.as_str() => request.to.to_string(),
                    (length, Some(body)) if length == CONTENT_LENGTH.as_str() => {
                        body.len().to_string()
                    }
                    _ => return Err(SigningError::NoHeader(name.clone())),
                });
            }
            let values = values
                .iter()
                .map(|value| value.split_whitespace().collect::<Vec<_>>().join(" "));
            lines += &format!("{name}:{}\n", values.collect::<Vec<_>>().join(","));
        }
        Ok(lines)
    }

    fn content(&self, request: &SignedRequest<'_>) -> Result<String, SigningError> {
        let declared = request
            .headers
            .get(CONTENT_SHA256)
            .and_then(|value| value.to_str().ok());
        let mut pairs = request.url.query_pairs();
        let in_url = pairs.find(|(name, _)| name.eq_ignore_ascii_case(CONTENT_SHA256));
        let declared = declared
            .map(str::to_owned)
            .or(in_url.map(|(_, value)| value.into_owned()));
        match (declared, request.body) {
            (Some(declared), _) if declared.starts_with("STREAMING-AWS4") => {
                Err(SigningError::Chunks)
            }
            (Some(declared), _) => Ok(declared),
            (None, _) if self.is_in_url && self.scope.contains("/s3/") => {
                Ok("UNSIGNED-PAYLOAD".to_owned())
            }
            (None, Some(body)) => Ok(hex::encode(&Sha256::digest(body))),
            (None, None) => Err(SigningError::NoHash),
        }
    }
}

fn query(url: &Url) -> String {
    let pairs = url
        .query_pairs()
        .filter(|(name, _)| name != "X-Amz-Signature");
    let mut pairs: Vec<_> = pairs
        .map(|(name, value)| {
            (
                encode_strict(name.as_bytes()),
                encode_strict(value.as_bytes()),
            )
        })
        .collect();
    pairs.sort();
    let pairs = pairs.iter().map(|(name, value)| format!("{name}={value}"));
    pairs.collect::<Vec<_>>().join("&")
}

fn hmac_sha256(key: &[u8], text: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text)
}
