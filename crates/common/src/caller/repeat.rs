//! The `Idempotency-Repeat` header, with which a caller lets a retry repeat the side effects of a lost run.

use super::HeaderMap;
use crate::error_code::{CallerError, ErrorCode};

/// The value of the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepeatHeader {
    /// The request has no such header.
    Absent,
    /// `allow`.
    Allow,
    /// `deny`.
    Deny,
    /// Another value, or several.
    Invalid,
}

/// The header is neither `allow` nor `deny`.
#[derive(Debug, thiserror::Error)]
#[error("the Idempotency-Repeat header must be either `allow` or `deny`")]
pub struct InvalidRepeatHeader;

impl RepeatHeader {
    /// The header's name.
    pub const NAME: &str = "idempotency-repeat";

    pub(super) fn of(headers: &HeaderMap) -> Self {
        let mut values = headers
            .get_all(Self::NAME)
            .iter()
            .map(|value| value.as_bytes());
        match (values.next(), values.next()) {
            (None, _) => Self::Absent,
            (Some(value), None) if value.eq_ignore_ascii_case(b"allow") => Self::Allow,
            (Some(value), None) if value.eq_ignore_ascii_case(b"deny") => Self::Deny,
            _ => Self::Invalid,
        }
    }

    /// Whether a repeat is allowed, which it is not without the header.
    ///
    /// # Errors
    /// The header is invalid.
    pub fn is_allowed(self) -> Result<bool, InvalidRepeatHeader> {
        match self {
            Self::Allow => Ok(true),
            Self::Absent | Self::Deny => Ok(false),
            Self::Invalid => Err(InvalidRepeatHeader),
        }
    }
}

impl CallerError for InvalidRepeatHeader {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidRequest
    }

    fn field(&self) -> Option<&'static str> {
        Some(RepeatHeader::NAME)
    }
}
