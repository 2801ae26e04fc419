//! Verification keys and the checking of token signatures.

use std::collections::HashSet;
use std::str::FromStr as _;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use common::config::SecretText;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use url::Url;

use super::error::{StartError, TokenError, excerpt};
use super::keys_error::KeysError;

/// Maximum number of keys in a JWKS. Issuers have two or three, and all may be tried for a token without a key id.
const KEYS_MAX: usize = 64;

/// A token's untrusted header. It selects which keys are tried, but cannot make a key accept another algorithm.
pub struct Header {
    algorithm: Option<Algorithm>,
    algorithm_name: String,
    key: Option<String>,
}

/// A set of keys for verifying signatures.
pub struct Keys(Vec<Key>);

struct Key {
    /// The key id. A key without one is tried for every token.
    id: Option<String>,
    /// The algorithms that the key may be used with, regardless of the token's header.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

/// The result of checking a token's signature against a key set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureCheck {
    /// One of the keys signed the token.
    Given,
    /// The key that the token names did not sign it.
    Refuted,
    /// The token may be signed by a key that is not in the set.
    NoKey,
}

impl Header {
    /// Parses a token's header.
    pub fn of(token: &str) -> Result<Self, TokenError> {
        #[derive(Deserialize)]
        struct Fields {
            alg: String,
            kid: Option<String>,
        }
        let encoded = token.split('.').next().unwrap_or_default();
        let json = BASE64_URL_SAFE_NO_PAD.decode(encoded);
        let json = json.map_err(|_| TokenError::Malformed)?;
        let fields: Fields = serde_json::from_slice(&json).map_err(|_| TokenError::Malformed)?;
        Ok(Self {
            algorithm: Algorithm::from_str(&fields.alg).ok(),
            algorithm_name: fields.alg,
            key: fields.kid,
        })
    }

    /// Whether the algorithm uses a public key.
    pub(crate) fn is_public(&self) -> bool {
        let is_hmac = |algorithm| {
            use Algorithm::{HS256, HS384, HS512};
            matches!(algorithm, HS256 | HS384 | HS512)
        };
        self.algorithm.is_some_and(|algorithm| !is_hmac(algorithm))
    }

    /// The error for an algorithm that no configured key supports.
    pub(crate) fn unsupported_algorithm(&self) -> TokenError {
        TokenError::Algorithm {
            algorithm: excerpt(&self.algorithm_name),
        }
    }

    /// The error for a key that the issuer does not have.
    pub(crate) fn no_key(&self) -> TokenError {
        TokenError::UnknownKey {
            key: self.key.as_deref().map(excerpt).unwrap_or_default(),
            algorithm: excerpt(&self.algorithm_name),
        }
    }
}

impl Keys {
    /// Creates a key set from a shared secret, for HS256 only.
    pub(crate) fn of_secret(secret: &SecretText) -> Result<Self, StartError> {
        let key = DecodingKey::from_secret(secret.reveal().as_bytes());
        Ok(Self(vec![Key {
            id: None,
            algorithms: vec![Algorithm::HS256],
            key: key.map_err(|_| StartError::EmptySecret)?,
        }]))
    }

    /// Parses an issuer's JWKS (RFC 7517). Keys that are not for signatures are ignored.
    pub(crate) fn of_document(json: &[u8], url: &Url) -> Result<Self, KeysError> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }
        let document = serde_json::from_slice::<Document>(json);
        let keys = document.map_err(|source| KeysError::Malformed {
            url: url.clone(),
            expected: "a key set (JWKS)",
            source,
        })?;
        let keys = keys.keys;
        if keys.len() > KEYS_MAX {
            return Err(KeysError::TooMany {
                url: url.clone(),
                count: keys.len(),
                max: KEYS_MAX,
            });
        }
        let keys: Vec<_> = keys.into_iter().filter_map(Key::public).collect();
        match keys.is_empty() {
            true => Err(KeysError::NoKeys { url: url.clone() }),
            false => Ok(Self(keys)),
        }
    }

    /// Whether any key supports the token's algorithm.
    pub(crate) fn supports_algorithm(&self, header: &Header) -> bool {
        let is_for = |key: &Key| {
            header
                .algorithm
                .is_some_and(|it| key.algorithms.contains(&it))
        };
        self.0.iter().any(is_for)
    }

    /// Checks whether one of the keys signed the token.
    pub fn verify(&self, token: &str, header: &Header) -> SignatureCheck {
        let mut proof = SignatureCheck::NoKey;
        for key in &self.0 {
            let is_named = key.id.is_some() && key.id == header.key;
            let may_be_meant = is_named || key.id.is_none() || header.key.is_none();
            if may_be_meant && key.has_signed(token) {
                return SignatureCheck::Given;
            }
            if is_named {
                proof = SignatureCheck::Refuted;
            }
        }
        proof
    }
}

impl Key {
    /// Parses a public signature key. Symmetric keys are ignored, because a published secret proves nothing.
    fn public(mut json: Value) -> Option<Self> {
        normalize_numbers(&mut json);
        let jwk = Jwk::deserialize(json).ok()?;
        let is_for_signatures = match (&jwk.common.public_key_use, &jwk.common.key_operations) {
            (Some(purpose), _) => *purpose == PublicKeyUse::Signature,
            (None, Some(operations)) => operations.contains(&KeyOperations::Verify),
            (None, None) => true,
        };
        let mut algorithms = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => vec![
                Algorithm::RS256,
                Algorithm::RS384,
                Algorithm::RS512,
                Algorithm::PS256,
                Algorithm::PS384,
                Algorithm::PS512,
            ],
            AlgorithmParameters::EllipticCurve(key) => match key.curve {
                EllipticCurve::P256 => vec![Algorithm::ES256],
                EllipticCurve::P384 => vec![Algorithm::ES384],
                _ => Vec::new(),
            },
            AlgorithmParameters::OctetKeyPair(_) => vec![Algorithm::EdDSA],
            _ => Vec::new(),
        };
        if let Some(only) = jwk.common.key_algorithm {
            algorithms.retain(|&algorithm| only == algorithm.into());
        }
        if !is_for_signatures || algorithms.is_empty() {
            return None;
        }
        Some(Self {
            key: DecodingKey::from_jwk(&jwk).ok()?,
            id: jwk.common.key_id,
            algorithms,
        })
    }

    fn has_signed(&self, token: &str) -> bool {
        // The claims are validated elsewhere, with more specific errors for the log.
        let validation = Validation {
            algorithms: self.algorithms.clone(),
            required_spec_claims: HashSet::new(),
            validate_exp: false,
            validate_aud: false,
            ..Validation::default()
        };
        decode::<IgnoredAny>(token, &self.key, &validation).is_ok()
    }
}

/// Rewrites a key's numbers as RFC 7518 requires. Some issuers pad the base64 or use its standard alphabet, and Java's
/// `BigInteger` adds a sign byte and drops leading zeros.
fn normalize_numbers(jwk: &mut Value) {
    let coordinate_bytes = match jwk["crv"].as_str() {
        Some("P-256" | "Ed25519") => 32,
        Some("P-384") => 48,
        _ => 0,
    };
    for (name, bytes_min) in [
        ("n", 0),
        ("e", 0),
        ("x", coordinate_bytes),
        ("y", coordinate_bytes),
    ] {
        let Some(Value::String(text)) = jwk.get_mut(name) else {
            continue;
        };
        let url_safe = text
            .trim_end_matches('=')
            .replace('+', "-")
            .replace('/', "_");
        let Ok(bytes) = BASE64_URL_SAFE_NO_PAD.decode(url_safe) else {
            continue;
        };
        let digits = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
        let mut number = vec![0; usize::saturating_sub(bytes_min, digits.len())];
        number.extend_from_slice(digits);
        *text = BASE64_URL_SAFE_NO_PAD.encode(number);
    }
}
