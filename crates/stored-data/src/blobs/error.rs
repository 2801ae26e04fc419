//! Errors of the blob service.

use cluster::node::{ProposeError, ReadError};
use cluster::state::StoreError;
use storage::{BlobError, BlobId, BucketError, RetainedBlobsError};

use super::BLOB_BYTES_MAX;
use crate::quotas::OverQuota;

/// The reason that a blob could not be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The blob exceeds the size limit.
    #[error("a blob of {bytes} bytes is over the limit of {BLOB_BYTES_MAX}")]
    TooLarge {
        /// The blob's size in bytes.
        bytes: usize,
    },
    /// Neither the bucket nor a majority of the nodes stored the blob in time.
    #[error("blob {id} is not durable: neither a majority of the nodes nor a bucket has it")]
    NotDurable {
        /// The blob's id.
        id: BlobId,
    },
    /// Another cluster has claimed the bucket.
    #[error(
        "the bucket belongs to another cluster now, so data stored there may be deleted at any time; a restored backup \
         needs a new --s3-prefix"
    )]
    ForeignBucket,
    /// A node did not finish its pending blob writes in time.
    #[error("node {node} has not finished its pending blob writes; retry in a minute")]
    Unsettled {
        /// The node's name.
        node: String,
    },
    /// The nodes that may have the blob did not reply. A later attempt may succeed.
    #[error("blob {id} is on nodes that cannot be reached: {}", holders.join(", "))]
    Unreachable {
        /// The blob's id.
        id: BlobId,
        /// The names of the holders that did not reply.
        holders: Vec<String>,
    },
    /// Every member replied that it has no intact copy, or an operator declared the blob lost.
    #[error("no node has an intact copy of blob {id}; it was stored on [{}]", holders.join(", "))]
    Missing {
        /// The blob's id.
        id: BlobId,
        /// The names of the nodes that should have the blob.
        holders: Vec<String>,
    },
    /// The cluster has no record of the blob.
    #[error("the cluster has no blob {id}; `admin blobs` lists the unreachable ones")]
    Unrecorded {
        /// The blob's id.
        id: BlobId,
    },
    /// A blob cannot be declared lost, because it can be read.
    #[error("blob {id} is not lost: an intact copy is available")]
    Available {
        /// The blob's id.
        id: BlobId,
    },
    /// The owner has too much garbage on the disks.
    #[error(transparent)]
    OverQuota(#[from] OverQuota),
    /// The local disk or the bucket failed.
    #[error(transparent)]
    Store(#[from] BlobError),
    /// The list of the blobs that must stay in the bucket could not be read.
    #[error(transparent)]
    Retained(#[from] RetainedBlobsError),
    /// The cluster did not confirm the write.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The local cluster state could not be read.
    #[error("failed to read the cluster state")]
    State(#[from] StoreError),
    /// The cluster refused for a reason that this version does not know.
    #[error("the cluster refused the blob (reason {reason})")]
    Refused {
        /// The reason's numeric code in the protocol.
        reason: i32,
    },
}

impl Error {
    /// Whether the bucket will keep refusing until an operator acts.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::ForeignBucket | Self::Retained(RetainedBlobsError::Unreadable) => true,
            Self::Store(BlobError::Bucket(error))
            | Self::Retained(RetainedBlobsError::Bucket(error)) => {
                error.is_permanent()
                    || matches!(
                        error,
                        BucketError::Refused { .. } | BucketError::ColdStorage { .. }
                    )
            }
            _ => false,
        }
    }

    /// Whether the only copy that a read found is in a storage class that does not allow reads.
    pub fn is_cold(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_cold())
    }

    /// Whether a read proved that the blob is gone or damaged. After any other error a later read may succeed.
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::Missing { .. } | Self::Store(BlobError::DamagedInBucket { .. })
        )
    }
}
