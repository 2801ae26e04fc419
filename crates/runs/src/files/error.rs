//! Errors of the file service, with their error codes and hints.

use std::ffi::OsString;

use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;

use crate::run;
use crate::workspace::{Failure, FilePath, MalformedPath, Refusal};

/// The reason that a file could not be read or written. The workspace is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The path is invalid.
    #[error(transparent)]
    Path(#[from] MalformedPath),
    /// A path in the archive is invalid.
    #[error("the archive contains the invalid path {name:?}: {}", in_archive(*.why))]
    InArchive {
        /// The path as it appears in the archive.
        name: String,
        /// Why the path is invalid.
        why: MalformedPath,
    },
    /// A path or a link's target in the archive is not UTF-8.
    #[error("the name {name:?} is not valid UTF-8, so no file was stored")]
    NotUtf8 {
        /// The name as it appears in the archive.
        name: OsString,
    },
    /// The archive has a sparse file in a format that cannot be read.
    #[error("the archive entry {path:?} is a sparse file in pax format, which is not supported")]
    Sparse {
        /// The entry's path.
        path: FilePath,
    },
    /// The request body was truncated or is not a valid archive.
    #[error("failed to read the request body: {why}")]
    Body {
        /// The reader's error message.
        why: String,
    },
    /// The upload exceeds the size limit of a workspace.
    #[error("the upload exceeds the workspace limit of {bytes_max} bytes")]
    TooLarge {
        /// The limit in bytes.
        bytes_max: u64,
    },
    /// The archive has too many entries, or too many bytes of paths, for a workspace.
    #[error(
        "the archive has more than {entries_max} entries, or the total length of its paths is too large"
    )]
    TooMany {
        /// The maximum number of entries.
        entries_max: usize,
    },
    /// Too many uploads are in progress.
    #[error("this node is already handling {uploads_max} uploads")]
    Busy {
        /// The maximum number of concurrent uploads.
        uploads_max: usize,
    },
    /// One side of a diff names neither a point in the history nor a session.
    #[error(
        "invalid `{field}`: {given:?} is not `head`, a run number, a heap id or the name of a session"
    )]
    UnknownState {
        /// The request field.
        field: &'static str,
        /// The value received.
        given: String,
    },
    /// SQLite cannot read the file or the requested table.
    #[error("cannot preview {path:?} as a SQLite database: {why}")]
    Database {
        /// The file's path.
        path: FilePath,
        /// SQLite's error message, or the limit that was exceeded.
        why: String,
    },
    /// The run did not return this file.
    #[error("the run has not returned a file {path:?}")]
    NotReturned {
        /// The requested path.
        path: String,
    },
    /// The workspace rejected the operation.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The file's contents are unavailable.
    #[error("failed to read the file: {0}")]
    Unread(Failure),
    /// The run that performs the operation failed.
    #[error("the operation on {path:?} failed: {why}")]
    BrokeOff {
        /// The path of the operation.
        path: FilePath,
        /// The run's error code.
        code: ErrorCode,
        /// A human-readable explanation.
        why: String,
    },
    /// The session is missing or unavailable.
    #[error(transparent)]
    Session(#[from] sessions::Error),
    /// The run that performs the operation could not be executed.
    #[error(transparent)]
    Run(#[from] run::Error),
}

/// Unlike a request, an archive cannot name `/workspace` or `/tmp`.
fn in_archive(why: MalformedPath) -> String {
    match why {
        MalformedPath::Names => "a path must be relative, and must not contain `..`".to_owned(),
        MalformedPath::Long => why.to_string(),
    }
}

impl Error {
    /// Converts the error of a run that was meant to change a file.
    pub(super) fn of_run(path: FilePath, error: run::ExecutionError) -> Self {
        let why = error.message;
        match error.code {
            ErrorCode::HeapLimit
            | ErrorCode::ArrayBufferLimit
            | ErrorCode::MemoryLimit
            | ErrorCode::DeltaLimit
            | ErrorCode::PagesLimit
            | ErrorCode::MappingsLimit
            | ErrorCode::AddressLimit
            | ErrorCode::PageTablesLimit => Refusal::Full { path, why }.into(),
            code => Self::BrokeOff { path, code, why },
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        let why = error.to_string();
        Self::Body { why }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Path(_)
            | Self::UnknownState { .. }
            | Self::InArchive { .. }
            | Self::NotUtf8 { .. }
            | Self::Sparse { .. }
            | Self::Body { .. } => ErrorCode::InvalidRequest,
            Self::TooLarge { .. } | Self::TooMany { .. } => ErrorCode::BodyTooLarge,
            Self::NotReturned { .. } => ErrorCode::FileNotFound,
            Self::Database { .. } => ErrorCode::FileConflict,
            Self::Busy { .. } => ErrorCode::QueueFull,
            Self::Refused(refusal) => refusal.code(),
            Self::Unread(_) => ErrorCode::Unavailable,
            // Script errors map to HTTP 200, which must not be the status of a failed file request.
            Self::BrokeOff { code, .. } if code.http_status() == 200 => ErrorCode::Unavailable,
            Self::BrokeOff { code, .. } => *code,
            Self::Session(error) => error.code(),
            Self::Run(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::Path(_) => Some("use a path such as out/chart.svg or /tmp/data.csv".into()),
            Self::InArchive { .. } => Some("create the archive from inside its directory, for example with `tar -C DIRECTORY -c .`".into()),
            Self::NotUtf8 { .. } => Some("convert the names to UTF-8 first, for example with `convmv -r -f cp1252 -t utf8 --notest DIRECTORY`".into()),
            Self::Sparse { .. } => Some("create the archive without --sparse, or with --format=gnu; with BSD tar, add --no-read-sparse".into()),
            Self::Body { .. } => {
                Some("send the complete body; an archive must be tar, optionally gzipped".into())
            }
            Self::TooLarge { .. } => Some("an operator can raise --workspace-mb".into()),
            Self::TooMany { .. } => Some("omit the files that the code does not need".into()),
            Self::Database { .. } => Some("download the file, or query it with `node:sqlite`".into()),
            Self::NotReturned { .. } => {
                Some("the session's log lists the `returned_files` of each run".into())
            }
            Self::UnknownState { .. } => None,
            Self::Refused(refusal) => refusal.hint(),
            Self::Busy { .. } | Self::Unread(_) | Self::BrokeOff { .. } => {
                Some("retry the request in a moment".into())
            }
            Self::Session(error) => error.hint(),
            Self::Run(error) => error.hint(),
        }
    }

    fn errno(&self) -> Option<&'static str> {
        match self {
            Self::Path(MalformedPath::Names) => Some("EINVAL"),
            Self::Path(MalformedPath::Long) => Some("ENAMETOOLONG"),
            Self::NotUtf8 { .. } => Some("EILSEQ"),
            Self::TooLarge { .. } | Self::TooMany { .. } => Some("ENOSPC"),
            Self::Refused(refusal) => refusal.errno(),
            Self::Unread(failure) => Some(failure.code),
            Self::Run(error) => error.errno(),
            _ => None,
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Path(_) => Some("path"),
            Self::UnknownState { field, .. } => Some(field),
            Self::Session(error) => error.field(),
            Self::Run(error) => error.field(),
            _ => None,
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::Session(error) => error.retry_after_ms(),
            Self::Run(error) => error.retry_after_ms(),
            error => error.code().retryable().then_some(1000),
        }
    }
}
