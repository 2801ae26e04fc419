//! The parts of a network rule that decide whether a request may be retried.

use std::time::Duration;

use axum::http::HeaderName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::util::duration;

/// How a rule treats requests that may have side effects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Whether the requests are free of side effects regardless of their method.
    pub safe: bool,
    /// Set if the host deduplicates requests by an idempotency key.
    pub idempotency: Option<Idempotency>,
    /// What to do if it is unknown whether the host processed a request.
    pub unknown: Option<OnUnknown>,
}

/// A host's support for idempotency keys: `idempotency = { header = "Idempotency-Key", for = "24h" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "IdempotencyTable", into = "IdempotencyTable")]
pub struct Idempotency {
    /// The header that carries the key.
    pub header: HeaderName,
    /// How long the host remembers a key.
    pub lasts: Duration,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a table such as { header = 'Idempotency-Key', for = '24h' }"
)]
pub(super) struct IdempotencyTable {
    /// The header that carries the key. Default: `Idempotency-Key`.
    header: Option<String>,
    /// How long the host remembers a key, such as `24h`. Required.
    #[serde(rename = "for")]
    lasts: String,
}

impl From<Idempotency> for IdempotencyTable {
    fn from(idempotency: Idempotency) -> Self {
        Self {
            header: Some(idempotency.header.to_string()),
            lasts: format!("{}s", idempotency.lasts.as_secs().min(u32::MAX.into())),
        }
    }
}

impl TryFrom<IdempotencyTable> for Idempotency {
    type Error = Box<dyn std::error::Error>;

    fn try_from(written: IdempotencyTable) -> Result<Self, Self::Error> {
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

/// How to handle a request whose response was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnUnknown {
    /// Suspend the program until a person decides. A run that cannot wait fails the request.
    Ask,
    /// Send the request again.
    Again,
    /// Fail the request.
    Reject,
}
