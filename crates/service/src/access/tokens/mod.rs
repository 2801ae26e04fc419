//! Authenticates callers by JWT (RFC 7519), signed either with the operator's shared secret or by an issuer.
//!
//! * [`Tokens`]: turns a token into an [`Identity`]. Results are cached (`cache`).
//! * `validation`: checks the issuer, audience and validity period. `person`: reads the user, role and team.
//! * `keys`: the verification keys and their algorithms.
//! * `issuer`: fetches and refreshes an issuer's keys; `discovery`: finds their URL; `web`: downloads documents.
//! * `TokenError`: why a token is rejected. The sender learns the reason only if the token is authentic.

mod cache;
mod discovery;
mod error;
mod issuer;
mod keys;
mod keys_error;
mod person;
mod validation;
mod web;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::SystemTime;

use common::caller::Identity;
use common::config::TokensConfig;
use common::net::http_client::HttpClient;
use common::net::proxy::Proxies;
use common::util::clock;
use jsonwebtoken::dangerous::insecure_decode_claims;
use serde_json::{Map, Value};

use self::cache::TokenCache;
pub(crate) use self::error::{StartError, TokenError};
use self::issuer::{Issuer, KeySource, RefreshPolicy};
use self::keys::{Header, Keys, SignatureCheck};
pub(crate) use self::keys_error::KeysError;
use self::person::PersonClaims;
use self::validation::ClaimRequirements;
use self::web::DocumentClient;

/// Maximum size of a token. Tokens that list a user's groups can be several kilobytes long.
const TOKEN_BYTES_MAX: usize = 64 << 10;

type Claims = Map<String, Value>;

/// Verifies tokens. Cheap to clone.
#[derive(Clone)]
pub struct Tokens(Arc<Inner>);

struct Inner {
    secret: Option<Keys>,
    issuer: Option<Arc<Issuer>>,
    terms: ClaimRequirements,
    person: PersonClaims,
    seen: TokenCache,
}

/// The identity in a verified token, and its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The caller's identity.
    pub identity: Identity,
    /// When the token stops being accepted, including the leeway for clock skew.
    pub expires_at: SystemTime,
}

impl Tokens {
    /// Creates the verifier. Keys are fetched on first use, so a node can start while the issuer is down.
    ///
    /// # Errors
    /// The secret is empty, or keys are fetched over HTTPS and a proxy variable is invalid.
    pub fn new(config: &TokensConfig) -> Result<Self, StartError> {
        let proxies = Proxies::from_environment();
        let keys_url = config.keys_url.as_ref().or(config.issuer_url.as_ref());
        if keys_url.is_some_and(|url| url.scheme() == "https") {
            proxies.validate()?;
        }
        Self::with(
            config,
            HttpClient::new(proxies, Vec::new()),
            RefreshPolicy::default(),
        )
    }

    fn with(
        config: &TokensConfig,
        client: HttpClient,
        pace: RefreshPolicy,
    ) -> Result<Self, StartError> {
        let secret = config.secret.as_ref();
        let source = KeySource::of(config);
        Ok(Self(Arc::new(Inner {
            secret: secret.map(Keys::of_secret).transpose()?,
            issuer: source.map(|source| Issuer::new(source, DocumentClient::new(client), pace)),
            terms: ClaimRequirements::new(config),
            person: PersonClaims::new(config),
            seen: TokenCache::default(),
        })))
    }

    /// Verifies a token and returns its identity. A cached token takes microseconds.
    ///
    /// # Errors
    /// The token is rejected, or the issuer's keys are unavailable (`TokenError::is_server_fault`).
    pub async fn identify(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::TooLong {
                bytes: token.len(),
                max: TOKEN_BYTES_MAX,
            });
        }
        let seen = TokenCache::key(token);
        if let Some(identified) = self.0.seen.get(&seen) {
            return Ok(identified);
        }
        let header = Header::of(token)?;
        // The claims are not verified yet. Checking them first avoids a key fetch and gives the log a more specific
        // reason.
        let claims: Claims = insecure_decode_claims(token).map_err(|_| TokenError::Malformed)?;
        let expires_at = self.0.terms.check(&claims, clock::now())?;
        self.0.verify_signature(token, &header).await?;
        let identified = VerifiedToken {
            identity: self.0.person.identity(&claims)?,
            expires_at,
        };
        self.0.seen.insert(seen, &identified);
        Ok(identified)
    }
}

impl Inner {
    /// Verifies the signature with the shared secret or the issuer's keys.
    async fn verify_signature(&self, token: &str, header: &Header) -> Result<(), TokenError> {
        // The secret and the public keys have no algorithm in common, and each key accepts only its own algorithms.
        if let Some(secret) = self
            .secret
            .as_ref()
            .filter(|it| it.supports_algorithm(header))
        {
            return match secret.verify(token, header) {
                SignatureCheck::Given => Ok(()),
                SignatureCheck::Refuted | SignatureCheck::NoKey => Err(TokenError::Signature),
            };
        }
        let Some(issuer) = self.issuer.as_ref().filter(|_| header.is_public()) else {
            return Err(header.unsupported_algorithm());
        };
        let keys = issuer.keys().await?;
        let proof = match keys.verify(token, header) {
            SignatureCheck::NoKey => match issuer.keys_after(&keys).await? {
                Some(keys) => keys.verify(token, header),
                None => SignatureCheck::NoKey,
            },
            proof => proof,
        };
        match proof {
            SignatureCheck::Given => Ok(()),
            SignatureCheck::Refuted => Err(TokenError::Signature),
            SignatureCheck::NoKey => Err(header.no_key()),
        }
    }
}
