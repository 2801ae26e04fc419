//! The error for an exceeded run, CPU or call quota.

use std::fmt;

use common::error_code::{CallerError, ErrorCode};

/// A per-owner quota that the nodes count themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quota {
    /// Concurrent runs.
    Runs,
    /// CPU time per hour.
    CpuSecs,
    /// External calls per hour.
    Calls,
}

impl Quota {
    /// The quota's name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Runs => "runs",
            Self::CpuSecs => "cpu-secs",
            Self::Calls => "calls",
        }
    }

    /// The quota's unit, for error messages.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Runs => "concurrent runs",
            Self::CpuSecs => "CPU seconds per hour",
            Self::Calls => "external calls per hour",
        }
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An owner has used up a quota. Scripts see the message when a call is refused, so `session migrate` must know
/// every earlier wording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("quota exceeded: used {used} of {max} {unit} (quota `{quota}`)")]
pub struct QuotaError {
    /// The exceeded quota.
    pub quota: Quota,
    /// The amount used.
    pub used: u64,
    /// The limit.
    pub max: u64,
    /// The unit of `used` and `max`.
    pub unit: &'static str,
    /// Time until the quota is expected to be available again.
    pub retry_after_ms: u64,
}

impl CallerError for QuotaError {
    fn code(&self) -> ErrorCode {
        ErrorCode::QuotaExceeded
    }

    fn retry_after_ms(&self) -> Option<u64> {
        Some(self.retry_after_ms)
    }
}
