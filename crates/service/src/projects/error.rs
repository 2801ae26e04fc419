//! Errors of the project service, with their codes and hints.

use std::io;

use common::error_code::{CallerError, ErrorCode};

use crate::files;

/// Maximum number of paths that a conflict names.
const PATHS_SHOWN_MAX: usize = 10;

/// Why an operation on a project failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node has no projects directory.
    #[error("this server has no projects: start it with PROJECTS_PATH or --projects-path")]
    NotConfigured,
    /// The project does not exist.
    #[error("there is no project {name:?}")]
    NotFound {
        /// The requested name.
        name: String,
    },
    /// The project or the changes exceed the size limit.
    #[error("{what} exceed the limit of {} MiB", bytes_max >> 20)]
    TooLarge {
        /// What is too large.
        what: &'static str,
        /// The limit.
        bytes_max: u64,
    },
    /// Files have changed in the project since they were copied.
    #[error(
        "nothing was written, because {} of the files changed in the project meanwhile: {:?}",
        paths.len(),
        &paths[..paths.len().min(PATHS_SHOWN_MAX)]
    )]
    Conflict {
        /// The paths of those files.
        paths: Vec<String>,
    },
    /// A file of the project cannot be read or written. The project is unchanged.
    #[error("cannot access {path:?} in the project: {source}")]
    Io {
        /// The path.
        path: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// Writing failed, and so did restoring the previous files.
    #[error("{cause}; the project is partly changed, and its previous files are in {directory}")]
    PartlyWritten {
        /// Why writing failed.
        cause: Box<Error>,
        /// The directory in the project that holds the replaced files.
        directory: String,
    },
    /// The workspace cannot be read or written.
    #[error(transparent)]
    Files(#[from] files::Error),
}

impl Error {
    pub(super) fn io(path: &str, source: impl Into<io::Error>) -> Self {
        let (path, source) = (path.to_owned(), source.into());
        Self::Io { path, source }
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NotConfigured | Self::NotFound { .. } => ErrorCode::ProjectNotFound,
            Self::TooLarge { .. } => ErrorCode::ProjectTooLarge,
            Self::Conflict { .. } | Self::Io { .. } => ErrorCode::ProjectConflict,
            Self::PartlyWritten { .. } => ErrorCode::Internal,
            Self::Files(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::NotFound { .. } => "a project is a directory directly under PROJECTS_PATH",
            Self::TooLarge { .. } => {
                "list large files in .gitignore, or raise `project-mb` in the [agents] table"
            }
            Self::Conflict { .. } => "merge the agent's diff yourself, such as with `git apply -3`",
            Self::Io { .. } => "check the permissions of the server's user; nothing was changed",
            Self::Files(error) => return error.hint(),
            Self::NotConfigured | Self::PartlyWritten { .. } => return None,
        })
    }
}
