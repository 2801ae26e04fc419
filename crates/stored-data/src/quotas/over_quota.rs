//! The error for an exceeded quota on sessions, tasks or stored bytes.

use cluster::proto::{OwnerQuota, Refused};
use common::error_code::{CallerError, ErrorCode};

/// The retry delay suggested to an owner whose garbage cannot be discarded yet.
const GARBAGE_RETRY_MS: u64 = 30_000;

/// An owner has reached a quota on the cluster state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverQuota {
    /// The quota on sessions.
    #[error("quota `sessions` exceeded: you have {has} sessions; delete some to create more")]
    Sessions {
        /// The current number of sessions.
        has: u64,
    },
    /// The quota on unfinished tasks.
    #[error(
        "quota `tasks` exceeded: you have {has} tasks that are unfinished; wait for some to finish, or cancel them"
    )]
    Tasks {
        /// The current number of unfinished tasks.
        has: u64,
    },
    /// The quota on stored bytes.
    #[error(
        "quota `stored-mb` exceeded: you store {:.1} MiB, and this request would go over your limit (your quota, or \
         your share of a nearly full disk); delete some data, which counts until it expires or you purge it for good \
         (`mcp-v8 session purge`, `POST /api/purge`)",
        *has as f64 / f64::from(1 << 20)
    )]
    StoredBytes {
        /// The number of bytes currently stored.
        has: u64,
    },
    /// The same quota, applied to data that is not referenced.
    #[error(
        "quota `stored-mb` exceeded: {} MiB of your unfinished, refused or purged writes are still on disk; retry \
         when your other uploads and any backup have ended",
        has >> 20
    )]
    Garbage {
        /// The size of that data, in bytes.
        has: u64,
    },
}

impl OverQuota {
    /// Converts the cluster's refusal of a command that would exceed a quota.
    pub fn of(refused: &Refused) -> Self {
        let has = refused.actual;
        match refused.quota() {
            OwnerQuota::Sessions => Self::Sessions { has },
            OwnerQuota::Tasks => Self::Tasks { has },
            OwnerQuota::StoredBytes | OwnerQuota::Unspecified => Self::StoredBytes { has },
        }
    }
}

impl CallerError for OverQuota {
    fn code(&self) -> ErrorCode {
        ErrorCode::QuotaExceeded
    }

    fn retry_after_ms(&self) -> Option<u64> {
        matches!(self, Self::Garbage { .. }).then_some(GARBAGE_RETRY_MS)
    }
}
