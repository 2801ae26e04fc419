//! Errors of chats, with their error codes and hints.

use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use runs::workspace::{FilePath, MalformedPath, Refusal};
use runs::{files, run, templates};

/// The reason that a chat's request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The ids of the person and the chat do not form a session's name.
    #[error(
        "the ids of the person and the chat must not be empty, and must form a session name of at most {bytes_max} \
         bytes without control characters"
    )]
    Id {
        /// The maximum length of a session's name.
        bytes_max: usize,
    },
    /// The file is neither text nor an image that the reader accepts.
    #[error("{path:?} is not valid text")]
    NotText {
        /// The file's path.
        path: FilePath,
    },
    /// The file is too large to be returned in one piece.
    #[error("{path:?} has {bytes} bytes, and only files of up to {bytes_max} can be read this way")]
    TooLarge {
        /// The file's path.
        path: FilePath,
        /// Its size.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// The requested lines are not a range.
    #[error("`start_line` must be at least 1, and at most `end_line`")]
    Lines,
    /// A file operation or a run failed.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// The chat's template cannot be described.
    #[error(transparent)]
    Template(#[from] templates::Error),
}

impl From<run::Error> for Error {
    fn from(error: run::Error) -> Self {
        Self::Files(error.into())
    }
}

impl From<sessions::Error> for Error {
    fn from(error: sessions::Error) -> Self {
        Self::Files(error.into())
    }
}

impl From<Refusal> for Error {
    fn from(error: Refusal) -> Self {
        Self::Files(error.into())
    }
}

impl From<MalformedPath> for Error {
    fn from(error: MalformedPath) -> Self {
        Self::Files(error.into())
    }
}

impl Error {
    fn source_error(&self) -> Option<&dyn CallerError> {
        match self {
            Self::Files(error) => Some(error),
            Self::Template(error) => Some(error),
            Self::Id { .. } | Self::NotText { .. } | Self::TooLarge { .. } | Self::Lines => None,
        }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Id { .. } | Self::Lines => ErrorCode::InvalidRequest,
            Self::NotText { .. } => ErrorCode::UnsupportedMediaType,
            Self::TooLarge { .. } => ErrorCode::FileConflict,
            Self::Files(error) => error.code(),
            Self::Template(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::NotText { .. } | Self::TooLarge { .. } => {
                Some("read the file with code, or download it".into())
            }
            // The usual hint names a route that Open WebUI cannot reach.
            _ if self.code() == ErrorCode::FileNotFound => {
                Some("list the directory to see which files exist".into())
            }
            _ => self.source_error()?.hint(),
        }
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Lines => Some("start_line"),
            _ => self.source_error()?.field(),
        }
    }

    fn errno(&self) -> Option<&'static str> {
        self.source_error()?.errno()
    }

    fn retry_after_ms(&self) -> Option<u64> {
        self.source_error()?.retry_after_ms()
    }
}
