//! The data that outlives a process: how it is written to the cluster, stored, limited, backed up and restored.
//!
//! Code belongs here if it handles stored data without knowing how a session or a run uses it. The backends, a
//! directory and an S3 bucket, are in `storage`.
//!
//! * `proposal`: writes to the cluster; `cluster_error`, `cluster_code`: the failures of writes and reads, and their codes.
//! * `blobs`: large data, stored in the bucket or on a majority of the voters before a record refers to it.
//! * `history_packs`: moves the deltas, code and responses of older runs from the replicated state to blobs.
//! * `engines`: this node's engine, stored as blobs, and the older engines that sessions need.
//! * `archive`: the cluster's state and log in the bucket; `archive_progress`: what deletions from it wait for.
//! * `backup`: backup of the whole cluster to a file or a repository, and restore.
//! * `quotas`: each owner's usage and quotas.
//! * `internal_error`: undecodable records and broken invariants.

pub mod archive;
pub mod archive_progress;
pub mod backup;
pub mod blobs;
pub mod cluster_code;
pub mod cluster_error;
pub mod engines;
pub mod history_packs;
pub mod internal_error;
pub mod proposal;
pub mod quotas;
