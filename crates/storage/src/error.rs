//! The error type of blob stores.

use std::io;
use std::path::PathBuf;

use super::{BlobId, BucketError};

/// An error while storing or reading a blob.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// A file system operation failed.
    #[error("cannot access {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Free disk space is below the required minimum.
    #[error("not enough free disk space on this node to store a blob")]
    NoRoom,
    /// The file's contents do not match the blob id. The file has been quarantined.
    #[error("blob {id} is damaged: hash mismatch in {bytes} bytes; moved to {}", moved_to.display())]
    Damaged {
        /// The blob's id.
        id: BlobId,
        /// The file's size in bytes.
        bytes: usize,
        /// The path of the quarantined file.
        moved_to: PathBuf,
    },
    /// The contents of the object in the bucket do not match the blob id.
    #[error("blob {id} is damaged in the bucket: its {bytes} bytes have another hash")]
    DamagedInBucket {
        /// The blob's id.
        id: BlobId,
        /// The object's size in bytes.
        bytes: usize,
    },
    /// A bucket request failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
}

impl BlobError {
    /// Whether the blob's object is in a storage class that does not allow reads.
    pub fn is_cold(&self) -> bool {
        matches!(self, Self::Bucket(BucketError::ColdStorage { .. }))
    }
}
