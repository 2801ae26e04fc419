//! An HTTP error response from a server: what it says, and whether it shows that the tool did not run.

use std::fmt;
use std::time::Duration;

use hyper::header::WWW_AUTHENTICATE;
use hyper::{HeaderMap, StatusCode};

/// The delay after a 429 without `Retry-After`.
const RETRY_DELAY_DEFAULT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Refusal {
    pub status: StatusCode,
    /// The body is the JSON-RPC reply to the request, so a handler may have processed it.
    is_reply: bool,
    retry_after: Option<Duration>,
    challenge: String,
    body: String,
}

impl Refusal {
    /// `excerpt` makes the server's text fit for a message.
    pub fn new(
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

    fn remedy(&self) -> &'static str {
        match self.status.as_u16() {
            401 | 403 => {
                "; check the credentials in `headers` (signing in with OAuth is not supported)"
            }
            300..=399 => "; set `url` to the address that it redirects to",
            404 | 405 => {
                "; `url` must be a streamable HTTP endpoint, usually /mcp (the older SSE transport needs a stdio \
                 bridge such as `npx mcp-remote URL`)"
            }
            _ => "",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "it responded with HTTP {}{}",
            self.status,
            self.remedy()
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
