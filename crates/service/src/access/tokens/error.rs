//! The errors of token verification.

use std::sync::Arc;

use common::util::shorten;

use super::KeysError;

/// Why token verification could not be initialized.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The signing secret is empty, so anyone could forge tokens.
    #[error("the secret for tokens is empty: set --jwt-secret to a long random value")]
    EmptySecret,
    /// The issuer's keys would be fetched through a proxy whose URL is invalid.
    #[error(transparent)]
    Proxy(#[from] common::net::proxy::ProxyError),
}

/// Why a token was not accepted. The sender learns the reason only if [`Self::is_forbidden`].
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The token exceeds the size limit.
    #[error("the token is {bytes} bytes long; the maximum is {max}")]
    TooLong {
        /// The token's length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        max: usize,
    },
    /// The token is not a JWT.
    #[error(
        "the token is not a JWT (three parts separated by dots, the first two being base64url-encoded JSON); some \
         issuers only issue JWTs when the client requests an audience"
    )]
    Malformed,
    /// No key is configured for the token's algorithm.
    #[error(
        "the signing algorithm {algorithm:?} is not accepted: HS256 requires --jwt-secret; RS, PS, ES (256, 384) and \
         EdDSA require --oauth-issuer or --jwks-url"
    )]
    Algorithm {
        /// The `alg` header.
        algorithm: String,
    },
    /// The issuer has no such key.
    #[error("the token's signing key {key:?} for {algorithm} is not among the issuer's keys")]
    UnknownKey {
        /// The `kid` header, or empty if there is none.
        key: String,
        /// The `alg` header.
        algorithm: String,
    },
    /// The token was signed with another key, or was modified.
    #[error("the token's signature is invalid")]
    Signature,
    /// The token is from another issuer.
    #[error("the token's issuer (`iss`) is {given:?}, but --oauth-issuer is {expected:?}")]
    Issuer {
        /// The token's issuer, or empty if it has none.
        given: String,
        /// The configured issuer.
        expected: String,
    },
    /// The token is for another audience.
    #[error(
        "the token's audience (`{claim}`) is {given:?}, but --oauth-audience is {expected:?}; if the issuer uses \
         another claim, such as `client_id`, set --audience-claim"
    )]
    Audience {
        /// The claim that was read.
        claim: String,
        /// The token's audiences.
        given: Vec<String>,
        /// The accepted audiences.
        expected: Vec<String>,
    },
    /// The token would never expire.
    #[error("the token has no expiry time: the `exp` claim is required")]
    NoEnd,
    /// The token has expired.
    #[error("the token expired {seconds} s ago")]
    Expired {
        /// Seconds since it expired.
        seconds: u64,
    },
    /// The token's `nbf` time is in the future.
    #[error(
        "the token is not valid for another {seconds} s: if it was just issued, check the clocks of this node and the \
         issuer"
    )]
    NotYetValid {
        /// Seconds until it becomes valid.
        seconds: u64,
    },
    /// A time claim is invalid.
    #[error("the token's claim `{claim}` is not a valid timestamp in seconds")]
    Time {
        /// The claim's name.
        claim: &'static str,
    },
    /// The claim that identifies the user is missing, empty or not a string.
    #[error(
        "the token's claim {claim:?} does not identify a user: set --person-claim to a claim that does"
    )]
    NoPerson {
        /// The claim's name.
        claim: String,
    },
    /// The user name is reserved or invalid.
    #[error(
        "{name:?} is not a valid user name: `admin` and the prefixes `team:` and `open-webui:` are reserved, and a \
         name must not be too long or contain control characters"
    )]
    Person {
        /// The rejected name.
        name: String,
    },
    /// The email address is unverified, so anyone could have claimed it.
    #[error(
        "the issuer has not verified the token's email address {address:?} (`email_verified` is false)"
    )]
    Unverified {
        /// The unverified address.
        address: String,
    },
    /// The token lists several teams, but a resource can have only one owner.
    #[error(
        "the token lists {count} teams in {claim:?}: set --team-claim to a claim that contains only one"
    )]
    Teams {
        /// The claim's name.
        claim: String,
        /// The number of teams.
        count: usize,
    },
    /// The team name is invalid.
    #[error("the token's claim {claim:?} is not a valid team name")]
    Team {
        /// The claim's name.
        claim: String,
    },
    /// No value of the role claim maps to a role.
    #[error("the token's claim {claim:?} names no role: --role-names maps claim values to roles")]
    NoRole {
        /// The claim's name.
        claim: String,
    },
    /// The token could not be verified because the issuer's keys are unavailable.
    #[error("cannot fetch the issuer's keys: {0}")]
    Keys(#[from] Arc<KeysError>),
}

impl TokenError {
    /// Whether the failure is on the server's side, so that the same token may be accepted later.
    pub fn is_server_fault(&self) -> bool {
        matches!(self, Self::Keys(_))
    }

    /// Whether the token is authentic and current, but grants no access. Signing in again would not help.
    pub fn is_forbidden(&self) -> bool {
        matches!(
            self,
            Self::NoPerson { .. }
                | Self::Person { .. }
                | Self::Unverified { .. }
                | Self::Teams { .. }
                | Self::Team { .. }
                | Self::NoRole { .. }
        )
    }
}

/// Truncates untrusted text to a length that is suitable for a log line.
pub fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    shorten::ellipsize_chars(text, CHARACTERS_MAX)
}
