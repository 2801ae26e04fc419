//! Errors of the tag service, with their error codes and hints.

use base::names::NAME_BYTES_MAX;
use cluster::node::{ProposeError, ReadError};
use cluster::state::{StoreError, TAG_VALUE_BYTES_MAX};
use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use stored_data::cluster_code;
use stored_data::quotas::OverQuota;

use crate::{DISK_FULL_HINT, HeapId};

/// The reason that a tag could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The tag name is invalid.
    #[error(
        "a tag name must have 1 to {NAME_BYTES_MAX} bytes without control characters; this one has {bytes}"
    )]
    Name {
        /// The name's length in bytes.
        bytes: usize,
    },
    /// Clients would remove the name from a URL's path.
    #[error("a tag name cannot be . or .., because a URL cannot contain that name; choose another")]
    DotName,
    /// The value is too large.
    #[error("the value has {bytes} bytes as JSON; the limit is {TAG_VALUE_BYTES_MAX}")]
    ValueTooLarge {
        /// The value's size in bytes.
        bytes: usize,
    },
    /// The value is not valid JSON.
    #[error("the value is not valid JSON")]
    ValueMalformed,
    /// The requested page size is out of range.
    #[error("limit is {given}, but must be between 1 and {max}")]
    Limit {
        /// The requested page size.
        given: usize,
        /// The maximum page size.
        max: usize,
    },
    /// The tag does not exist.
    #[error("there is no tag {name:?}")]
    NotFound {
        /// The name.
        name: String,
    },
    /// The new owner already has a tag with this name.
    #[error("the new owner already has a tag {name:?}")]
    Exists {
        /// The name.
        name: String,
    },
    /// The heap that the tag should point at does not exist.
    #[error("there is no heap {heap}; it may have been garbage collected")]
    HeapNotFound {
        /// The heap.
        heap: HeapId,
    },
    /// The tag's version does not match `if_version`.
    #[error("{}", mismatch(*actual))]
    VersionMismatch {
        /// The current version, or 0 if the tag does not exist.
        actual: u64,
    },
    /// The owner has reached a quota.
    #[error(transparent)]
    OverQuota(#[from] OverQuota),
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node's local state store failed.
    #[error("failed to read the cluster state")]
    Store(#[from] StoreError),
    /// The cluster refused for a reason that this version does not know.
    #[error("the cluster refused the write (reason {reason})")]
    Refused {
        /// The reason's numeric code in the protocol.
        reason: i32,
    },
}

fn mismatch(actual: u64) -> String {
    match actual {
        0 => "if_version specifies a version, but there is no such tag".to_owned(),
        _ => format!("the tag has version {actual}, which does not match if_version"),
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Name { .. } | Self::DotName | Self::ValueMalformed | Self::Limit { .. } => {
                ErrorCode::InvalidRequest
            }
            Self::ValueTooLarge { .. } => ErrorCode::TagTooLarge,
            Self::NotFound { .. } => ErrorCode::TagNotFound,
            Self::Exists { .. } => ErrorCode::TagExists,
            Self::HeapNotFound { .. } => ErrorCode::HeapNotFound,
            Self::VersionMismatch { .. } => ErrorCode::VersionMismatch,
            Self::OverQuota(error) => error.code(),
            Self::Propose(error) => cluster_code::of_write(error, ErrorCode::TagTooLarge),
            Self::Read(error) => cluster_code::of_read(error),
            Self::Store(_) | Self::Refused { .. } => ErrorCode::Internal,
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self.code() {
            ErrorCode::VersionMismatch => {
                "read the tag again, then decide whether to retry; if_version 0 means that the tag must not exist"
            }
            ErrorCode::TagTooLarge => {
                "tags are for small values: split the value or store it elsewhere"
            }
            ErrorCode::TagNotFound => return Some(HintName::ListTags.into()),
            ErrorCode::TagExists => "delete one of the two tags first",
            ErrorCode::HeapNotFound => return Some(HintName::ListTagTargets.into()),
            ErrorCode::OutcomeUnknown => {
                "read the tag to check; a write with if_version can be retried without being applied twice"
            }
            ErrorCode::DiskFull => DISK_FULL_HINT,
            ErrorCode::QuotaExceeded => return Some(HintName::ShowQuotas.into()),
            ErrorCode::Internal => "see the node's log for details",
            code if code.retryable() => "nothing was changed: retry the request in a moment",
            _ => return None,
        };
        Some(text.into())
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::OverQuota(error) => error.retry_after_ms(),
            _ => self.code().retryable().then_some(1000),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Name { .. } | Self::DotName => Some("name"),
            Self::ValueTooLarge { .. } | Self::ValueMalformed => Some("value"),
            Self::Limit { .. } => Some("limit"),
            Self::HeapNotFound { .. } => Some("heap"),
            Self::VersionMismatch { .. } => Some("if_version"),
            _ => None,
        }
    }
}
