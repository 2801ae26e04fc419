//! The authorization error for an authenticated caller.

use super::Role;
use crate::error_code::{CallerError, ErrorCode};
use crate::hint::{Hint, HintName};

/// The caller is authenticated but not allowed to perform the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Forbidden {
    /// The caller's role is insufficient.
    #[error("role {needed} required, but your role is {role}", needed = needed.as_str(), role = role.as_str())]
    Role {
        /// The caller's role.
        role: Role,
        /// The minimum role required.
        needed: Role,
    },
    /// The caller specified another owner without being an admin.
    #[error("only an admin may act on another owner's resources")]
    Owner,
}

impl CallerError for Forbidden {
    fn code(&self) -> ErrorCode {
        ErrorCode::Forbidden
    }

    fn hint(&self) -> Option<Hint> {
        Some(HintName::ShowRole.into())
    }
}
