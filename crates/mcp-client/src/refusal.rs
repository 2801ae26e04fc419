//! An HTTP error response from a server: what it says, and whether it shows that the tool did not run.

use std::fmt;
use std::time::Duration;

use common::config::OAuthGrant;
use hyper::header::WWW_AUTHENTICATE;
use hyper::{HeaderMap, StatusCode};
use rmcp::transport::auth::WWWAuthenticateParams;
use url::Url;

use crate::server::Server;

/// The delay after a 429 without `Retry-After`.
const RETRY_DELAY_DEFAULT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Refusal {
    pub status: StatusCode,
    /// The body is the JSON-RPC reply to the request, so a handler may have processed it.
    pub is_reply: bool,
    remedy: String,
    retry_after: Option<Duration>,
    challenge: String,
    body: String,
}

impl Refusal {
    /// `excerpt` makes the server's text fit for a message.
    pub fn new(
        server: &Server,
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
        is_reply: bool,
        excerpt: &dyn Fn(&[u8]) -> String,
    ) -> Self {
        let challenge = headers
            .get(WWW_AUTHENTICATE)
            .map(|value| excerpt(value.as_bytes()));
        Self {
            status,
            is_reply,
            remedy: remedy(server, status, headers),
            retry_after: egress::net::retry_after(headers),
            challenge: challenge.unwrap_or_default(),
            body: excerpt(body),
        }
    }

    /// How long to wait before sending the request again, if a rate limiter stopped it.
    pub fn retry_delay(&self) -> Option<Duration> {
        let is_limited = self.status == StatusCode::TOO_MANY_REQUESTS && !self.is_reply;
        is_limited.then(|| self.retry_after.unwrap_or(RETRY_DELAY_DEFAULT))
    }

    /// Whether this is the protocol's response to an unknown session.
    pub fn proves_expired_session(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && !self.is_reply
    }

    /// Many servers report an unknown session with 400 and no specific code. Their wording is only a hint, which a
    /// `ping` must confirm.
    pub fn suggests_expired_session(&self) -> bool {
        let body = self.body.to_ascii_lowercase();
        matches!(self.status.as_u16(), 400 | 404)
            && (body.contains("session") || body.contains("not initialized"))
    }
}

fn remedy(server: &Server, status: StatusCode, headers: &HeaderMap) -> String {
    match status.as_u16() {
        401 | 403 => credentials_remedy(server, missing_scopes(headers)),
        300..=399 => "; set `url` to the address that it redirects to".to_owned(),
        404 | 405 => "; `url` must be a streamable HTTP endpoint (usually /mcp) or an SSE endpoint"
            .to_owned(),
        _ => String::new(),
    }
}

fn credentials_remedy(server: &Server, missing_scopes: Option<String>) -> String {
    let Some(oauth) = server.config.oauth() else {
        return "; check the credentials in `headers`".to_owned();
    };
    let name = &server.config.name;
    match (
        oauth.grant,
        missing_scopes.map(|scopes| server.excerpt(scopes.as_bytes())),
    ) {
        (OAuthGrant::ClientCredentials, Some(scopes)) => {
            format!("; add {scopes} to `oauth.scopes`")
        }
        (OAuthGrant::ClientCredentials, None) => {
            "; check the client's permissions and `oauth.scopes`".to_owned()
        }
        _ if server.host.logins.get().is_none() => {
            "; check the credentials in `headers`, or pass --url to use a node's OAuth login"
                .to_owned()
        }
        (_, Some(scopes)) => {
            format!("; an operator must run `mcp-v8 admin login {name} --scope {scopes}`")
        }
        (_, None) => format!(
            "; an operator must run `mcp-v8 admin login {name}`, or check the credentials in `headers`"
        ),
    }
}

/// The comma-separated scopes of an `insufficient_scope` challenge, if they are safe to paste into a shell.
fn missing_scopes(headers: &HeaderMap) -> Option<String> {
    // The base only resolves the metadata URL, which is not used here.
    let base = Url::parse("http://localhost").ok()?;
    let challenge =
        WWWAuthenticateParams::parse(headers.get(WWW_AUTHENTICATE)?.to_str().ok()?, &base);
    let scopes = challenge
        .scope
        .as_deref()?
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(",");
    let is_plain = scopes
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || ",.:/_-".contains(letter));
    (challenge.is_insufficient_scope() && is_plain && !scopes.is_empty()).then_some(scopes)
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "it responded with HTTP {}{}",
            self.status, self.remedy
        )?;
        if let Some(delay) = self.retry_after {
            write!(formatter, "; retry after {} s", delay.as_secs())?;
        }
        for (label, text) in [("WWW-Authenticate", &self.challenge), ("body", &self.body)] {
            if !text.is_empty() {
                write!(formatter, "; {label}: {text}")?;
            }
        }
        Ok(())
    }
}
