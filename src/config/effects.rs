use std::time::Duration;

use axum::http::HeaderName;
use serde::Deserialize;

use crate::duration;

/// What a rule says of requests that may change something.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// They change nothing, whatever their method.
    pub safe: bool,
    /// The host does a request once, however often it gets it with the same key.
    pub idempotency: Option<Idempotency>,
    /// What is done where nobody knows whether the host has done one.
    pub unknown: Option<OnUnknown>,
}

/// `idempotency = { header = "Idempotency-Key", for = "24h" }`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Written")]
pub struct Idempotency {
    /// Where the host looks for a key.
    pub header: HeaderName,
    /// How long it remembers one.
    pub lasts: Duration,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    header: Option<String>,
    #[serde(rename = "for")]
    lasts: String,
}

impl TryFrom<Written> for Idempotency {
    type Error = Box<dyn std::error::Error>;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        Ok(Self {
            header: written
                .header
                .as_deref()
                .unwrap_or("idempotency-key")
                .parse()?,
            lasts: duration::parse(&written.lasts)?,
        })
    }
}

/// What becomes of a request whose answer is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnUnknown {
    /// The program waits for a person.
    Ask,
    /// It is sent again.
    Again,
    /// It fails.
    Reject,
}
