//! The failures that any service has when it uses the replicated state.

pub use cluster::node::{ProposeError, ReadError};
pub use cluster::state::StoreError;
use common::error_code::ErrorCode;

use crate::cluster_code;
use crate::internal_error::{BrokenInvariant, RecordError};

/// Why a service could not write, read or decode its records.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node could not read the state from its disk.
    #[error("cannot read the cluster state")]
    Store(#[from] StoreError),
    /// A record cannot be decoded.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The service has a bug.
    #[error(transparent)]
    Invariant(#[from] BrokenInvariant),
    /// The cluster refused for a reason that the service does not expect.
    #[error("the cluster refused the write (reason {reason})")]
    Refused {
        /// The reason's number in the protocol.
        reason: i32,
    },
}

impl ClusterError {
    /// The public code. `too_large` is that of an oversized write, which varies by service.
    pub fn code(&self, too_large: ErrorCode) -> ErrorCode {
        match self {
            Self::Propose(error) => cluster_code::of_write(error, too_large),
            Self::Read(error) => cluster_code::of_read(error),
            Self::Store(_) | Self::Record(_) | Self::Invariant(_) | Self::Refused { .. } => {
                ErrorCode::Internal
            }
        }
    }
}

/// Lets `?` convert each cause of a [`ClusterError`] to an error that implements `From<ClusterError>`.
#[macro_export]
macro_rules! from_cluster_errors {
    ($error:ty) => {
        $crate::from_cluster_errors!(
            $error: $crate::cluster_error::ProposeError,
            $crate::cluster_error::ReadError,
            $crate::cluster_error::StoreError,
            $crate::internal_error::RecordError,
            $crate::internal_error::BrokenInvariant
        );
    };
    ($error:ty: $($cause:ty),*) => {$(
        impl From<$cause> for $error {
            fn from(cause: $cause) -> Self {
                $crate::cluster_error::ClusterError::from(cause).into()
            }
        }
    )*};
}
