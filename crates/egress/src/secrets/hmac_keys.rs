//! Computes HMACs with the secrets that have `sign = "hmac"`, and compares values with them. The worker's side is
//! `worker/src/node/internal/crypto/secrets.js`.
//!
//! Code learns only results that depend on the whole value, so it cannot guess the value part by part.

use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use base::erased::spawn_blocking;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use bytes::Bytes;
use common::config::SecretLocation;
use common::util::hex;
use futures::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use supervisor::BlockingResult;
use worker_protocol::BlockingCall;
use zeroize::Zeroizing;

use super::Secrets;
use super::placeholder::{key_placeholder, placeholder};

/// Libraries remove these before they decode a key, so a placeholder begins with them too.
const KEY_PREFIXES: [&str; 2] = ["whsec_", "v1,whsec_"];
const REQUEST_BYTES_MAX: usize = 64 << 10;
const KEY_PARTS_MAX: usize = 16;

/// A worker's blocking call. Its body is the message, or the value to compare with.
#[derive(Deserialize)]
struct Request {
    key: Vec<KeyPart>,
    /// The hash function of an HMAC. A comparison has none.
    hash: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum KeyPart {
    Bytes(Vec<u8>),
    Secret { name: String, encoding: Encoding },
}

/// How the code has decoded a placeholder.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Encoding {
    Text,
    Base64,
    Hex,
}

#[derive(Debug, thiserror::Error)]
enum SigningError {
    #[error("the key is too long or has too many placeholders; use the secret alone as the key")]
    Malformed,
    #[error(
        "this node has no secret {name} with `sign = \"hmac\"`; add it to the node's configuration"
    )]
    NoKey { name: String },
    #[error(
        "the code decodes {name} as {encoding}, but its value is not {encoding}; use it as text, or correct the value"
    )]
    Encoding {
        name: String,
        encoding: &'static str,
    },
    #[error("an HMAC with a secret needs SHA-1, SHA-224, SHA-256, SHA-384 or SHA-512")]
    Hash,
}

impl Secrets {
    /// The settings of the worker's feature `secrets`, with which it recognises placeholders.
    pub fn announcement(&self) -> Option<Value> {
        let values = self.0.values.known();
        let secrets = self.0.values.secrets().iter().zip(values.iter());
        let secrets = secrets.filter(|(secret, _)| !secret.is_login);
        let entries = secrets.map(|(secret, value)| {
            let name = &secret.name;
            let (prefix, placeholder, sign) = if secret.is_hmac_key {
                let (prefix, _) = split_prefix(value.now.reveal());
                (prefix, key_placeholder(name), Some("hmac"))
            } else {
                let sign = secret.aws4_key_id.as_ref().map(|_| "aws4");
                ("", placeholder(name), sign)
            };
            json!({
                "name": name,
                "prefix": prefix,
                "placeholder": placeholder,
                "sign": sign,
                "is_in_bodies": secret.places.contains(&SecretLocation::Body),
            })
        });
        let entries: Vec<_> = entries.collect();
        (!entries.is_empty()).then_some(Value::Array(entries))
    }

    /// Answers a worker's blocking call with an HMAC, or with one byte that is 1 if the compared values are equal.
    pub fn answer(&self, call: BlockingCall) -> BoxFuture<'static, BlockingResult> {
        let secrets = Self(Arc::clone(&self.0));
        Box::pin(async move {
            let computed = spawn_blocking(move || secrets.compute(&call.request, &call.body));
            match computed.await {
                Ok(Ok(bytes)) => BlockingResult {
                    reply: "{}".to_owned(),
                    bytes: bytes.into(),
                },
                Ok(Err(error)) => BlockingResult {
                    reply: json!({ "error": { "code": "EINVAL", "message": error.to_string() } })
                        .to_string(),
                    bytes: Bytes::new(),
                },
                Err(_) => BlockingResult::unavailable(),
            }
        })
    }

    fn compute(&self, request: &str, body: &[u8]) -> Result<Vec<u8>, SigningError> {
        let request = Some(request)
            .filter(|text| text.len() <= REQUEST_BYTES_MAX)
            .and_then(|text| serde_json::from_str::<Request>(text).ok())
            .filter(|request| request.key.len() <= KEY_PARTS_MAX)
            .ok_or(SigningError::Malformed)?;
        let mut key = Zeroizing::new(Vec::new());
        for part in request.key {
            match part {
                KeyPart::Bytes(bytes) => key.extend_from_slice(&bytes),
                KeyPart::Secret { name, encoding } => {
                    key.extend_from_slice(&self.hmac_key(name, encoding)?);
                }
            }
        }
        let algorithm = match request.hash.as_deref() {
            None => return Ok(vec![u8::from(verify_slices_are_equal(&key, body).is_ok())]),
            Some("SHA-1") => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Some("SHA-224") => hmac::HMAC_SHA224,
            Some("SHA-256") => hmac::HMAC_SHA256,
            Some("SHA-384") => hmac::HMAC_SHA384,
            Some("SHA-512") => hmac::HMAC_SHA512,
            Some(_) => return Err(SigningError::Hash),
        };
        let tag = hmac::sign(&hmac::Key::new(algorithm, &key), body);
        Ok(tag.as_ref().to_vec())
    }

    /// The bytes that the code would have if it had decoded the value instead of the placeholder.
    fn hmac_key(
        &self,
        name: String,
        encoding: Encoding,
    ) -> Result<Zeroizing<Vec<u8>>, SigningError> {
        let mut secrets = self.0.values.secrets().iter();
        let Some(index) = secrets.position(|secret| secret.is_hmac_key && secret.name == name)
        else {
            return Err(SigningError::NoKey { name });
        };
        let values = self.0.values.current();
        let (_, text) = split_prefix(values[index].now.reveal());
        let decoded = match encoding {
            Encoding::Text => Ok(text.as_bytes().to_vec()),
            Encoding::Base64 => decode_base64(text).ok_or("base64"),
            Encoding::Hex => decode_hex(text).ok_or("hexadecimal"),
        };
        decoded
            .map(Zeroizing::new)
            .map_err(|encoding| SigningError::Encoding { name, encoding })
    }
}

fn split_prefix(value: &str) -> (&'static str, &str) {
    KEY_PREFIXES
        .into_iter()
        .find_map(|prefix| Some((prefix, value.strip_prefix(prefix)?)))
        .unwrap_or(("", value))
}

/// Accepts both alphabets, with or without padding.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let text = text
        .trim_end_matches('=')
        .replace('-', "+")
        .replace('_', "/");
    BASE64_STANDARD_NO_PAD.decode(text).ok()
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let text = text.to_ascii_lowercase();
    let pairs = text.as_bytes().chunks(2);
    pairs
        .map(|pair| hex::decode::<1>(str::from_utf8(pair).ok()?).map(|[byte]| byte))
        .collect()
}

#[cfg(test)]
mod tests {
    use common::config::SecretConfig;

    use super::*;
    use crate::secrets::tests::secret;

    /// A worker is not trusted to ask only about the secrets that were announced as keys.
    #[test]
    fn only_an_hmac_key_signs_or_compares() {
        let key = SecretConfig {
            is_hmac_key: true,
            ..secret("HOOK", "same value", &[])
        };
        let secrets =
            Secrets::new(&[key, secret("TOKEN", "same value", &["a.test"])]).expect("values");
        for hash in [Some("SHA-256"), None] {
            let compute = |name: &str| {
                let key = json!([{ "secret": { "name": name, "encoding": "text" } }]);
                secrets.compute(
                    &json!({ "key": key, "hash": hash }).to_string(),
                    b"same value",
                )
            };
            assert!(compute("HOOK").is_ok());
            assert!(matches!(compute("TOKEN"), Err(SigningError::NoKey { .. })));
        }
    }
}
