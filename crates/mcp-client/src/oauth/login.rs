//! A login's credentials. Their JSON is stored, encrypted, so its fields must keep their meanings. The types do not
//! implement `Debug`, which keeps them out of logs.

use common::util::clock::now_ms;
use hyper::header::HeaderValue;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A token is replaced this long before it expires, or after half of a shorter lifetime.
const REFRESH_MARGIN_MS: u64 = 60_000;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Login {
    /// The time of the login, which also identifies it across refreshes.
    pub created_ms: u64,
    /// The server's URL without its query. The tokens are sent to no other server.
    pub url: String,
    pub scopes: Vec<String>,
    pub client: Registration,
    pub access: AccessToken,
    pub refresh_token: Option<String>,
    /// The latest refresh did not rotate the refresh token, so sending it twice is harmless.
    pub is_reusable: bool,
    pub refresh: RefreshState,
}

/// The client's identity at the authorization server that issued the tokens.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Registration {
    pub id: String,
    pub secret: Option<String>,
    pub sends_secret_in_body: bool,
    pub token_endpoint: String,
    pub revocation_endpoint: Option<String>,
    /// The resource indicator (RFC 8707) of the authorization request.
    pub resource: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RefreshState {
    Idle,
    /// This node may have sent the refresh token.
    Claimed {
        node: u64,
        incarnation: u64,
        since_ms: u64,
    },
    /// The refresh token was sent, and no usable response arrived.
    Lost,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AccessToken {
    pub(super) value: String,
    issued_ms: u64,
    lifetime_ms: Option<u64>,
}

impl AccessToken {
    /// Reads a token endpoint's response.
    pub(super) fn from_response(response: &Value) -> Option<Self> {
        let lifetime = &response["expires_in"];
        let lifetime_secs = lifetime
            .as_u64()
            .or_else(|| lifetime.as_str()?.parse().ok());
        let token = Self {
            value: text_field(response, "access_token")?,
            issued_ms: now_ms(),
            // Some servers write 0 for a token that does not expire.
            lifetime_ms: lifetime_secs
                .filter(|secs| *secs > 0)
                .map(|secs| secs.saturating_mul(1000)),
        };
        token.header().is_some().then_some(token)
    }

    /// The value of the `Authorization` header.
    pub fn header(&self) -> Option<HeaderValue> {
        let mut header = HeaderValue::try_from(format!("Bearer {}", self.value)).ok()?;
        header.set_sensitive(true);
        Some(header)
    }

    pub(super) fn has_expired(&self) -> bool {
        self.expires_within(0)
    }

    pub(super) fn needs_refresh(&self) -> bool {
        self.expires_within(REFRESH_MARGIN_MS)
    }

    fn expires_within(&self, margin_ms: u64) -> bool {
        let age_ms = now_ms().saturating_sub(self.issued_ms);
        self.lifetime_ms
            .is_some_and(|lifetime_ms| age_ms >= lifetime_ms - margin_ms.min(lifetime_ms / 2))
    }
}

/// A string member, unless it is empty.
pub(super) fn text_field(object: &Value, name: &str) -> Option<String> {
    object[name]
        .as_str()
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn stored_format_is_stable() {
        let stored = json!({
            "created_ms": 1, "url": "u", "scopes": ["s"], "refresh_token": "r", "is_reusable": false,
            "client": {"id": "i", "secret": "s", "sends_secret_in_body": true, "token_endpoint": "t",
                       "revocation_endpoint": null, "resource": "u"},
            "access": {"value": "a", "issued_ms": 2, "lifetime_ms": 3},
            "refresh": {"claimed": {"node": 4, "incarnation": 5, "since_ms": 6}},
        });
        assert_eq!(json!(Login::deserialize(&stored).unwrap()), stored);
    }

    #[test]
    fn tokens_are_refreshed_before_they_expire() {
        for (lifetime, age_secs, expected) in [
            (json!(3600), 3000, (false, false)),
            (json!("3600"), 3541, (true, false)),
            (json!(3600), 3600, (true, true)),
            (json!(60), 0, (false, false)),
            (json!(0), 9999, (false, false)),
            (json!(u64::MAX), 9999, (false, false)),
        ] {
            let response = json!({"access_token": "a", "expires_in": lifetime});
            let mut token = AccessToken::from_response(&response).unwrap();
            token.issued_ms -= age_secs * 1000;
            assert_eq!(
                (token.needs_refresh(), token.has_expired()),
                expected,
                "{response}"
            );
        }
        assert!(AccessToken::from_response(&json!({"access_token": "a\n"})).is_none());
    }
}
