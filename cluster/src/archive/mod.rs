//! The archived form of a cluster, and restoring a new cluster from it.
//!
//! An archive consists of state snapshots, in the format that nodes send each other, and chunks of the log that follow
//! them. [`Restore`] uses these to turn an empty directory into the first node of a new cluster. The new log continues
//! where the old one ended, and none of the old nodes is a member.

mod chunk;
mod contents;
mod peer_check;
mod restore;
mod restore_error;
mod survivor;

pub use self::chunk::{LogAfter, LogChunk, LogChunkError};
pub use self::contents::SnapshotSummary;
pub use self::peer_check::majority_is_empty;
pub use self::restore::{LocalBlob, Restore, RestoredCluster, RestoredTasks};
pub use self::restore_error::RestoreError;
pub use self::survivor::SurvivorDirectory;
