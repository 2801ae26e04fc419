//! Errors that callers get when a request cannot read or write a workspace file.

use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use common::old_engine::EngineCapability;
use serde::Deserialize;

use super::FilePath;

/// Why a workspace could not read or write a file for a request. The workspace is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The path does not exist.
    #[error("there is no file {path:?} in the workspace")]
    NotFound {
        /// The requested path.
        path: FilePath,
    },
    /// The path or one of its parents has the wrong type, such as a directory instead of a file.
    #[error("{path:?}: {why}")]
    Kind {
        /// The requested path.
        path: FilePath,
        /// The error message of the file operation.
        why: String,
        /// The name of its `errno` value.
        errno: &'static str,
    },
    /// The file does not satisfy the request's preconditions.
    #[error("{path:?} does not match the precondition of the request")]
    Changed {
        /// The requested path.
        path: FilePath,
    },
    /// The workspace has no space for the file.
    #[error("{path:?} does not fit: {why}")]
    Full {
        /// The requested path.
        path: FilePath,
        /// The limit that was reached.
        why: String,
    },
    /// The worker returned no valid response about files.
    #[error("{}", EngineCapability::Files.missing())]
    NoFiles,
    /// The worker returned no valid response to a move.
    #[error("{}", EngineCapability::FileMoves.missing())]
    NoMoves,
}

/// The form in which a worker reports the error.
#[derive(Deserialize)]
struct WorkerFileError {
    path: FilePath,
    code: String,
    why: String,
}

// The derived implementation would borrow `errno` from the input.
impl<'de> Deserialize<'de> for Refusal {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        WorkerFileError::deserialize(deserializer).map(Self::from)
    }
}

/// Recognizes the name of an `errno` value that a worker or another node has sent.
pub(crate) fn errno_name(text: &str) -> Option<&'static str> {
    let names = "EACCES EBUSY EEXIST EFBIG EINVAL EIO EISDIR ELOOP ENAMETOOLONG ENOENT ENOSPC ENOTDIR ENOTEMPTY EPERM";
    names.split(' ').find(|name| *name == text)
}

impl From<WorkerFileError> for Refusal {
    fn from(WorkerFileError { path, code, why }: WorkerFileError) -> Self {
        match &code[..] {
            "ENOENT" => Self::NotFound { path },
            "ENOSPC" => Self::Full { path, why },
            "changed" => Self::Changed { path },
            _ => Self::Kind {
                path,
                why,
                errno: errno_name(&code).unwrap_or("EIO"),
            },
        }
    }
}

impl CallerError for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound { .. } => ErrorCode::FileNotFound,
            Self::Kind { .. } => ErrorCode::FileConflict,
            Self::Changed { .. } => ErrorCode::FileChanged,
            Self::Full { .. } => ErrorCode::WorkspaceFull,
            Self::NoFiles | Self::NoMoves => ErrorCode::EngineUnavailable,
        }
    }

    fn errno(&self) -> Option<&'static str> {
        match self {
            Self::NotFound { .. } => Some("ENOENT"),
            Self::Kind { errno, .. } => Some(errno),
            Self::Full { .. } => Some("ENOSPC"),
            Self::Changed { .. } | Self::NoFiles | Self::NoMoves => None,
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self {
            Self::NotFound { .. } => return Some(HintName::ListFiles.into()),
            Self::Kind {
                errno: "EEXIST", ..
            } => "use another path, or remove the existing entry; a move can also set `overwrite`",
            Self::Kind {
                errno: "EINVAL", ..
            } => "use another path",
            Self::Kind { .. } => "remove the conflicting file or directory, or use another path",
            Self::Changed { .. } => "read the file again, then retry if the change still applies",
            Self::Full { .. } => "remove unneeded files, for example with `fs.rmSync`",
            Self::NoFiles | Self::NoMoves => return None,
        };
        Some(text.into())
    }
}
