//! Errors from restoring a cluster.

use std::path::PathBuf;

use base::ids::ClusterId;

use super::LogChunkError;
use crate::membership::{DirectoryError, MarkerError};
use crate::state::{OpenError, StoreError};

/// Why a cluster could not be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data directory cannot be opened.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The directory's marker file cannot be read or written.
    #[error(transparent)]
    Marker(#[from] MarkerError),
    /// The directory already belongs to a node.
    #[error(
        "{} already belongs to a node: restore the cluster into an empty directory",
        path.display()
    )]
    NotEmpty {
        /// The directory.
        path: PathBuf,
        /// The cluster that the directory belongs to, if any.
        cluster_id: Option<ClusterId>,
    },
    /// The directory does not belong to a cluster member.
    #[error("{} is not the directory of a member of a cluster", path.display())]
    NoMember {
        /// The directory.
        path: PathBuf,
    },
    /// A file or directory cannot be deleted or created.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory involved.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The state cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The snapshot is invalid, or the state cannot be read or written.
    #[error("cannot restore the state: {0}")]
    State(#[from] StoreError),
    /// A log chunk is invalid.
    #[error(transparent)]
    Piece(#[from] LogChunkError),
    /// The log cannot be opened.
    #[error(transparent)]
    OpenLog(#[from] crate::log::OpenError),
    /// The log cannot be read or written.
    #[error(transparent)]
    Log(#[from] crate::log::LogError),
    /// Entries are missing before a log chunk.
    #[error(
        "log entries are missing: the state ends at {applied}, but the next chunk starts at {next}"
    )]
    Gap {
        /// The index of the last applied entry.
        applied: u64,
        /// The index of the next available entry.
        next: u64,
    },
    /// No snapshot or log entry was restored.
    #[error("there is no state to restore")]
    Nothing,
    /// The state rejected one of the commands that convert it to a new cluster.
    #[error(
        "the restored state rejected a command needed to form the new cluster (reason {reason})"
    )]
    Refused {
        /// The numeric value of the protocol's `Reason`.
        reason: i32,
    },
}
