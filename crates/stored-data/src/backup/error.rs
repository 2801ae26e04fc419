//! Errors from taking, verifying and restoring backups.

use std::path::{Path, PathBuf};

use cluster::archive::RestoreError;
use cluster::proto::BackupLosses;
use cluster::state::StoreError;
use common::util::record_file::FileError;
use storage::{BlobError, BlobId, BucketError, ObjectUrl};

use crate::blobs;

/// Why taking or restoring a backup failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node has not joined a cluster yet.
    #[error("this node is still starting and has not joined its cluster yet; retry later")]
    NotMember,
    /// The cluster state could not be read.
    #[error("failed to read the cluster state: {0}")]
    State(#[from] StoreError),
    /// A blob could not be fetched from the cluster.
    #[error(transparent)]
    Blobs(#[from] blobs::Error),
    /// A blob store operation failed.
    #[error(transparent)]
    Storage(#[from] BlobError),
    /// A bucket operation failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The file is not a backup, or is damaged.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file is intact, but a blob that its state references is missing.
    #[error("the backup is missing blob {id}, which its state references")]
    Incomplete {
        /// The blob.
        id: BlobId,
    },
    /// Members that may have a blob do not answer.
    #[error(
        "blob {id} can only be on members that do not answer: {}; start them, or run `mcp-v8 admin blobs declare-lost \
         --unreachable` to back up everything else", members.join(", ")
    )]
    Unreachable {
        /// The blob.
        id: BlobId,
        /// The members' names.
        members: Vec<String>,
    },
    /// A blob was garbage collected before the backup had read it.
    #[error("blob {id} was garbage collected during the backup; retry")]
    Collected {
        /// The blob.
        id: BlobId,
    },
    /// The backup would lack an engine.
    #[error("an engine is not stored in the cluster yet (see `mcp-v8 admin engines`); retry")]
    EnginesPending,
    /// The backup is partial, and the caller did not allow that.
    #[error("{}; restore a complete backup, or pass --allow-partial to restore the rest", describe_losses(.0))]
    Partial(BackupLosses),
    /// One of several files is not a readable backup.
    #[error("cannot read {} as a backup: {source}", path.display())]
    InFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: FileError,
    },
    /// A directory has neither blobs nor backups.
    #[error("{} has neither blobs nor backups; pass a data directory, a backup or a directory of backups", path.display())]
    NoBlobs {
        /// The directory.
        path: PathBuf,
    },
    /// A shared blob next to the backup file is missing or damaged.
    #[error("the backup needs {}, which is missing or damaged", path.display())]
    Beside {
        /// The blob.
        id: BlobId,
        /// The blob's expected path.
        path: PathBuf,
    },
    /// The backup object does not exist.
    #[error("the backup {url} does not exist")]
    NoObject {
        /// The object's URL.
        url: ObjectUrl,
    },
    /// The prefix is a cluster's own storage.
    #[error(
        "{url} holds a cluster's data, whose garbage collection would damage the backup; use another prefix"
    )]
    ClaimedPrefix {
        /// The prefix.
        url: ObjectUrl,
    },
    /// The backups and a node would delete each other's blobs.
    #[error("{} is a node's data directory; use another directory for backups", path.display())]
    DataDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// A node would take the blobs of these backups for its own garbage.
    #[error("{} holds incremental backups, whose blobs a node would delete; use another data directory", path.display())]
    BackupDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// The cluster could not be restored from the backup.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// A file operation failed.
    #[error("failed to access {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
}

impl Error {
    /// Adds the path to an error about a file's contents.
    pub(super) fn in_file(self, path: &Path) -> Self {
        match self {
            Self::File(source) => Self::InFile {
                path: path.to_owned(),
                source,
            },
            error => error,
        }
    }
}

pub(super) fn at(path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    move |source| Error::Io {
        path: path.to_owned(),
        source,
    }
}

/// Says in one line what a partial backup lacks.
pub fn describe_losses(losses: &BackupLosses) -> String {
    const NAMES_MAX: usize = 10;
    let names = &losses.sessions[..losses.sessions.len().min(NAMES_MAX)];
    let sessions = match losses.session_count.saturating_sub(names.len() as u64) {
        0 if names.is_empty() => "none".to_owned(),
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    };
    let engines = match losses.engines {
        0 => String::new(),
        count => format!(
            "engines that are not stored, whose sessions open only in their own version: {count}; "
        ),
    };
    format!(
        "the backup is partial (lost blobs: {}; {engines}affected sessions: {sessions})",
        losses.blobs
    )
}
