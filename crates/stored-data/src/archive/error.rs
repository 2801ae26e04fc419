//! Errors from archiving to the bucket and restoring from it.

use cluster::archive::RestoreError;
use cluster::log::LogError;
use cluster::node::{ProposeError, ReadError};
use cluster::state::StoreError;
use storage::{BlobError, BucketError, ClaimError, RetainedBlobsError};

/// Why archiving to the bucket or restoring from it failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A bucket operation failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The claim could not be confirmed, for example because the bucket belongs to another cluster.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// The bucket's blobs could not be listed.
    #[error(transparent)]
    Blobs(#[from] BlobError),
    /// The list of retained blobs could not be read or changed.
    #[error(transparent)]
    Retained(#[from] RetainedBlobsError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The cluster did not confirm a write.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// This node's Raft log could not be read.
    #[error("failed to read the Raft log: {0}")]
    Log(#[from] LogError),
    /// This node's cluster state could not be read.
    #[error("failed to read the cluster state: {0}")]
    State(#[from] StoreError),
    /// The archive in the bucket could not be restored.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// A running cluster is using the bucket.
    #[error(
        "cluster {cluster_id} is running and uses this bucket: join it with --join, or give the new cluster its own \
         bucket or --s3-prefix"
    )]
    Alive {
        /// The running cluster.
        cluster_id: String,
    },
    /// The archiver did not reach an entry while this node was the leader.
    #[error(
        "the log was not archived up to entry {index}: the leader has changed, or the bucket is failing"
    )]
    NotArchived {
        /// The entry's index.
        index: u64,
    },
    /// The archived log has a gap.
    #[error(
        "entries {first} to {last} of the log are missing in the bucket, so the later entries cannot be restored. \
         Put the missing object back, or recover from a node's data directory or a backup. As a last resort, copy the \
         prefix without claim.json and the later log objects, and start with that --s3-prefix"
    )]
    Hole {
        /// Index of the first missing entry.
        first: u64,
        /// Index of the last missing entry.
        last: u64,
    },
    /// The archived log ends before the index in the claim.
    #[error(
        "entries {first} to {last} at the end of the log are missing in the bucket. Put the missing object back, or \
         recover from a node's data directory or a backup. As a last resort, delete claim.json to recover without them"
    )]
    Truncated {
        /// Index of the first missing entry.
        first: u64,
        /// Index of the last entry that is known to have been archived.
        last: u64,
    },
    /// The cluster that uses the prefix has no state snapshot.
    #[error(
        "cluster {cluster_id} has used the bucket, but its state snapshot is missing, so nothing can be restored. Put \
         the missing object back, recover from a node's data directory or a backup, or start an empty cluster with \
         another --s3-prefix"
    )]
    NoState {
        /// The cluster.
        cluster_id: String,
    },
    /// The prefix has blobs or superseded archives, but nothing to restore.
    #[error(
        "the bucket holds a cluster's data, but its claim.json and its folder in archive/ are missing, so nothing can be \
         restored. Put them back, recover from a node's data directory or a backup, or start an empty cluster with \
         another --s3-prefix. To recover an earlier cluster that is still in archive/, delete the object `left` in its folder"
    )]
    NoCurrentArchive,
    /// No claim says which of several archives is current.
    #[error(
        "the bucket has the archives of clusters {}, and no claim.json says which is current. Put claim.json back, or \
         move the other clusters' folders out of archive/", cluster_ids.join(" and ")
    )]
    Ambiguous {
        /// The clusters.
        cluster_ids: Vec<String>,
    },
    /// An earlier archive has entries that its successor never saw.
    #[error(
        "cluster {later} continues cluster {earlier} from entry {index}, but the bucket now has later entries of both. To \
         recover {later}, move archive/{earlier}/ out of the prefix. To recover {earlier}, move claim.json, \
         archive/{earlier}/left and the later clusters' folders in archive/ out of it"
    )]
    Diverged {
        /// The predecessor.
        earlier: String,
        /// The current cluster.
        later: String,
        /// Index of the last entry that they share.
        index: u64,
    },
    /// The prefix has the archive of another cluster, which this one has not superseded.
    #[error(
        "the bucket holds the archive of cluster {cluster_id}: start with empty data directories to recover that cluster, \
         or give this one its own --s3-prefix"
    )]
    Occupied {
        /// The other cluster.
        cluster_id: String,
    },
    /// The archive has entries of this cluster that its nodes lack.
    #[error(
        "the bucket has this cluster's log up to entry {index}, but the data directories are from an earlier time, so \
         nothing is archived or deleted: start with empty data directories to recover from the bucket, or use another \
         --s3-prefix"
    )]
    RolledBack {
        /// Index of the last archived entry.
        index: u64,
    },
}

impl Error {
    /// Whether a request to the bucket failed.
    pub(super) fn is_bucket_failure(&self) -> bool {
        matches!(
            self,
            Self::Bucket(_)
                | Self::Claim(ClaimError::Bucket(_))
                | Self::Blobs(BlobError::Bucket(_))
                | Self::Retained(RetainedBlobsError::Bucket(_))
        )
    }
}
