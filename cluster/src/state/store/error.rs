//! Errors from opening, reading and writing the state.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::raft::ConvertError;
use crate::state::hash::{MalformedHash, StateHash};

/// The state cannot be read or written. Only [`StoreError::NoRoom`] and [`StoreError::NoInodes`] are worth
/// retrying.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// sled returned an error.
    #[error("state database error")]
    Database(#[from] sled::Error),
    /// A file or directory operation failed.
    #[error("I/O error in the state database's files")]
    Io(#[source] Arc<io::Error>),
    /// A row cannot be decoded, because it is corrupt or was written by a newer version.
    #[error("state row {key:02x?} is damaged")]
    RowMalformed {
        /// The row's key.
        key: Vec<u8>,
        /// The decoding error.
        source: prost::DecodeError,
    },
    /// A block of index entries cannot be decoded.
    #[error("an index in the node's state database is damaged: replace the node")]
    IndexDamaged,
    /// The header or the membership lacks a required field.
    #[error("the header of the node's state database is damaged")]
    Header(#[from] ConvertError),
    /// The state hash in the header has the wrong length.
    #[error("the header of the node's state database is damaged")]
    HeaderHash(#[from] MalformedHash),
    /// The database has an unsupported format, normally because a newer version wrote it.
    #[error(
        "the state database has format {found}, but this version only reads formats up to {known}"
    )]
    Format {
        /// The database's format.
        found: u32,
        /// The newest supported format.
        known: u32,
    },
    /// A command or state has a feature level that this version would misinterpret.
    #[error(
        "written by a newer version of this program (level {found}; this version supports {known}): start that version"
    )]
    Newer {
        /// The level of the command or state.
        found: u32,
        /// The highest supported level.
        known: u32,
    },
    /// sled has moved a value to a separate file, which it never syncs.
    #[error("{path} is not empty: values stored there are not durable")]
    Unsynced {
        /// sled's directory of large values.
        path: PathBuf,
    },
    /// A snapshot does not match its header, digest or hash.
    #[error("the snapshot is damaged: {0}")]
    Snapshot(SnapshotFault),
    /// A snapshot was not written because the disk has too little free space.
    #[error(
        "not enough disk space: a copy of the state needs at least {} MiB",
        needed_bytes >> 20
    )]
    NoRoom {
        /// A lower bound on the free space needed, in bytes.
        needed_bytes: u64,
    },
    /// The disk has no space for another file.
    #[error(
        "cannot create a file for a copy of the state: the disk has no free inodes or blocks (see `df -i`)"
    )]
    NoInodes,
    /// The rows that a compaction copied do not match the state hash.
    #[error(
        "the copied rows hash to {found}, expected {expected}: if this repeats, the state is damaged and the node must be replaced"
    )]
    CopyDiffers {
        /// The hash of the copied rows.
        found: StateHash,
        /// The state hash.
        expected: StateHash,
    },
    /// A compaction was told to stop.
    #[error("the copy was discarded because the disk is almost full or the node is stopping")]
    CopyStopped,
    /// An entry does not directly follow the last applied one.
    #[error("entry {index} is out of order: the last applied entry is {applied:?}")]
    OutOfOrder {
        /// The index of the rejected entry.
        index: u64,
        /// The index of the last applied entry.
        applied: Option<u64>,
    },
    /// The thread that writes the state has exited.
    #[error("the state database's writer thread has stopped")]
    Stopped,
    /// A blocking operation was interrupted by a panic or by shutdown.
    #[error("reading the state database was interrupted by a panic or shutdown")]
    Interrupted,
}

/// The ways in which a snapshot can be invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotFault {
    /// The magic bytes or the format version are wrong.
    #[error("the file is not a snapshot in a supported format")]
    NoSnapshot,
    /// The file is truncated or has trailing data.
    #[error("the file is truncated or has trailing data")]
    Length,
    /// The file's digest differs from the one computed when it was written.
    #[error("digest mismatch")]
    Digest,
    /// The header is malformed or differs from the metadata given to openraft.
    #[error("the snapshot's header is malformed or describes another snapshot")]
    Header,
    /// The rows do not match the stored state hash.
    #[error("the rows hash to {found}, expected {written}")]
    Hash {
        /// The hash of the rows that were read.
        found: StateHash,
        /// The hash stored in the snapshot.
        written: StateHash,
    },
    /// A row is oversized, out of order, or in an unknown table.
    #[error("the snapshot contains an invalid row")]
    Row,
}

impl StoreError {
    pub(in crate::state) fn malformed(key: &[u8], source: prost::DecodeError) -> Self {
        Self::RowMalformed {
            key: key.to_vec(),
            source,
        }
    }
}

impl From<io::Error> for StoreError {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

impl From<SnapshotFault> for StoreError {
    fn from(fault: SnapshotFault) -> Self {
        Self::Snapshot(fault)
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        Self::other(error)
    }
}

const REBUILD_REMEDY: &str =
    "move the whole `state` directory away, and the node rebuilds it from its snapshot and log";

/// The state cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The database is damaged.
    #[error(
        "the state in {path} is damaged; remove this node from the cluster, empty its directory and \
         let it join as a new one"
    )]
    Corrupt {
        /// The database's directory.
        path: PathBuf,
        /// The underlying error, or `None` if sled panicked.
        source: Option<StoreError>,
    },
    /// Databases exist, but there is no `CURRENT` file to name the active one.
    #[error("{path} contains databases but no CURRENT file: put it back, or {REBUILD_REMEDY}")]
    CurrentMissing {
        /// The state directory.
        path: PathBuf,
    },
    /// `CURRENT` does not contain a number.
    #[error("CURRENT in {path} is damaged: {REBUILD_REMEDY}")]
    CurrentMalformed {
        /// The state directory.
        path: PathBuf,
    },
    /// The database that `CURRENT` names is missing, or its data file.
    #[error("{path} is missing: put it back, or {REBUILD_REMEDY}")]
    DatabaseMissing {
        /// The missing directory or file.
        path: PathBuf,
    },
    /// The state lacks entries that neither the log nor a snapshot has.
    #[error(
        "the state in {path} is missing or outdated, and the log and `snapshots` cannot rebuild it: put it back, or \
         else replace the node or restore a backup"
    )]
    Lost {
        /// The state directory.
        path: PathBuf,
    },
    /// Any other failure, such as an I/O error or a lock held by another process.
    #[error("cannot open the state")]
    Store(#[from] StoreError),
}
