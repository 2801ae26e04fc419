//! The shared secret that authenticates requests between the nodes of a cluster.

use std::fmt;
use std::str::FromStr;

use http::HeaderValue;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

/// Minimum secret length, in bytes. The token is a plain hash, so a short secret could be found by brute force.
pub const SECRET_BYTES_MIN: usize = 16;
/// Maximum secret length, in bytes.
pub const SECRET_BYTES_MAX: usize = 1024;

/// Domain separator, which makes the token differ from any other hash of the same secret.
const LABEL: &[u8] = b"mcp-v8 cluster token 1\0";

/// The cluster secret. Only the derived token is stored, and `Debug` prints `***`.
#[derive(Clone)]
pub struct ClusterSecret {
    // 64 hexadecimal digits.
    token: HeaderValue,
    /// Includes a secondary secret's tokens, so that the nodes can change their secret one at a time.
    accepted_tokens: Vec<HeaderValue>,
}

/// The secret is too short or too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster secret has {bytes} bytes, but must have {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX}: \
    generate one with `openssl rand -hex 32`"
)]
pub struct MalformedSecret {
    /// The secret's length.
    pub bytes: usize,
}

impl FromStr for ClusterSecret {
    type Err = MalformedSecret;

    fn from_str(text: &str) -> Result<Self, MalformedSecret> {
        // A file or an environment variable often ends with an unintended newline.
        let text = text.trim();
        if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&text.len()) {
            return Err(MalformedSecret { bytes: text.len() });
        }
        // To 0.4.0, a file's byte order mark is part of the secret. The token that is sent therefore covers the mark,
        // and tokens are accepted with and without it.
        let unmarked = text.trim_start_matches('\u{feff}').trim_start();
        let marked = format!("\u{feff}{unmarked}");
        Ok(Self {
            token: derive_token(text),
            accepted_tokens: [text, unmarked, marked.as_str()].map(derive_token).into(),
        })
    }
}

fn derive_token(secret: &str) -> HeaderValue {
    let digest = Sha256::new()
        .chain_update(LABEL)
        .chain_update(secret)
        .finalize();
    let mut token = HeaderValue::try_from(format!("{digest:x}"))
        .expect("hexadecimal digits are a valid header value");
    token.set_sensitive(true);
    token
}

impl ClusterSecret {
    /// Also accepts `secondary`.
    #[must_use]
    pub fn with_secondary(mut self, secondary: Self) -> Self {
        self.accepted_tokens.extend(secondary.accepted_tokens);
        self
    }

    /// The token to send with requests.
    pub fn token(&self) -> HeaderValue {
        self.token.clone()
    }

    /// Whether `token` was derived from this secret or the secondary one. Compares in constant time.
    pub fn accepts(&self, token: &HeaderValue) -> bool {
        self.accepted_tokens
            .iter()
            .any(|accepted| accepted.as_bytes().ct_eq(token.as_bytes()).into())
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_own_token_and_redacts_debug() {
        let secret: ClusterSecret = "correct horse battery staple\n".parse().unwrap();
        let same: ClusterSecret = "correct horse battery staple".parse().unwrap();
        let other: ClusterSecret = "correct horse battery stable".parse().unwrap();
        assert!(secret.accepts(&same.token()));
        assert!(!secret.accepts(&other.token()));
        assert!(!secret.accepts(&HeaderValue::from_static("")));
        assert!(!secret.accepts(&HeaderValue::from_static("correct horse battery staple")));
        assert_eq!(format!("{secret:?} {:?}", secret.token()), "*** Sensitive");
    }

    #[test]
    fn byte_order_mark_is_ignored_but_sent_as_older_nodes_expect() {
        let text = "\u{feff}correct horse battery staple";
        let marked: ClusterSecret = text.parse().unwrap();
        let plain: ClusterSecret = "correct horse battery staple".parse().unwrap();
        assert!(marked.accepts(&plain.token()));
        assert!(plain.accepts(&marked.token()));
        assert_eq!(marked.token(), derive_token(text));
    }

    #[test]
    fn short_secrets_are_refused() {
        assert_eq!(
            "123456789012345 ".parse::<ClusterSecret>().unwrap_err(),
            MalformedSecret { bytes: 15 }
        );
        assert!("1234567890123456".parse::<ClusterSecret>().is_ok());
    }
}
