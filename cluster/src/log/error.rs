//! Errors from opening and using the log.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::format::VERSION;

/// The log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file system operation failed.
    #[error("could not {operation} {}", path.display())]
    Io {
        /// The operation that failed.
        operation: Operation,
        /// The file or directory involved.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// Another process, or another store in this process, holds the directory lock.
    #[error("{} is in use by another process", directory.display())]
    InUse {
        /// The log's directory.
        directory: PathBuf,
    },
    /// Data that was known to be durable is damaged. The node may have acknowledged that data, so it must not rejoin
    /// the cluster.
    #[error(
        "{} is damaged at byte {offset}, in data that was already synced: this node's data can no \
         longer be trusted; replace the node. If it is the only one, move its `raft` directory away and run \
         `mcp-v8 admin unsafe-recover`, which lacks the writes of the last second before a crash",
        segment.display()
    )]
    Corrupt {
        /// The damaged segment file.
        segment: PathBuf,
        /// The byte offset of the damage.
        offset: u64,
    },
    /// The newest segment, or one that holds unpurged entries, is missing.
    #[error(
        "{} is missing from this node's log: put it back and start again, or else replace the node. If it is the \
         only one, move its `raft` directory away and run `mcp-v8 admin unsafe-recover`, which lacks the writes of \
         the last second before a crash",
        segment.display()
    )]
    Missing {
        /// The missing segment file.
        segment: PathBuf,
    },
    /// A newer release wrote the segment.
    #[error("{} has format {version}, but this release only supports format {VERSION}", segment.display())]
    Version {
        /// The segment file.
        segment: PathBuf,
        /// The segment's format version.
        version: u32,
    },
}

/// The operation named in an I/O error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Create a file or directory.
    Create,
    /// Open a file or directory.
    Open,
    /// Take the lock on the directory.
    Lock,
    /// List the directory.
    List,
    /// Read a file.
    Read,
    /// Write a file.
    Write,
    /// Preallocate disk space for a file.
    Allocate,
    /// Sync a file or directory to disk.
    Sync,
    /// Give a file its final name.
    Rename,
    /// Remove a file.
    Remove,
    /// Start the writer thread.
    StartThread,
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Open => "open",
            Self::Lock => "lock",
            Self::List => "list",
            Self::Read => "read",
            Self::Write => "write",
            Self::Allocate => "allocate",
            Self::Sync => "sync",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::StartThread => "start the writer thread for",
        })
    }
}

/// A call on an open log failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    /// A write or sync failed, in this call or an earlier one. The contents of the disk are unknown after that, so
    /// nothing is retried.
    #[error("could not {operation} the log; it accepts no further operations")]
    Failed {
        /// The operation that failed first.
        operation: Operation,
        /// The underlying error.
        #[source]
        source: Arc<io::Error>,
    },
    /// The log has been closed.
    #[error("the log is closed")]
    Closed,
    /// The entries do not directly follow the last one.
    #[error("non-consecutive log entry: got index {index}, expected {expected}")]
    NotConsecutive {
        /// The index that must come next.
        expected: u64,
        /// The index that was received.
        index: u64,
    },
    /// An entry exceeds the size limit.
    #[error("log entry of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
    EntryTooLarge {
        /// The entry's size.
        bytes: u64,
        /// The maximum size.
        bytes_max: u64,
    },
    /// An entry could not be read.
    #[error("could not read entry {index}")]
    Unreadable {
        /// The entry's index.
        index: u64,
        /// The underlying error.
        #[source]
        source: Arc<io::Error>,
    },
    /// An entry on disk is corrupt.
    #[error("entry {index} is damaged on disk: replace the node")]
    Damaged {
        /// The entry's index.
        index: u64,
    },
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        let kind = match &error {
            LogError::Failed { source, .. } | LogError::Unreadable { source, .. } => source.kind(),
            LogError::Closed => io::ErrorKind::BrokenPipe,
            LogError::NotConsecutive { .. } | LogError::EntryTooLarge { .. } => {
                io::ErrorKind::InvalidInput
            }
            LogError::Damaged { .. } => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}
