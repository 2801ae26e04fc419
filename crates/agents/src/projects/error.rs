//! Errors of the project service, with their codes and hints.

use std::io;

use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use runs::files;

use super::lock::LOCK_DIRECTORY;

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
    /// The ignored files to copy are too many to search for or to record.
    #[error(
        "copying the project's ignored files involves {count} separate paths, which is too many"
    )]
    TooManyIgnored {
        /// The number of paths.
        count: usize,
    },
    /// The changes overlap with the project's own.
    #[error(
        "nothing was written, because the project has overlapping changes in {} of the files: {:?}",
        paths.len(),
        &paths[..paths.len().min(PATHS_SHOWN_MAX)]
    )]
    Conflict {
        /// The paths of those files.
        paths: Vec<String>,
    },
    /// The project's edits overlap with the workspace's.
    #[error(
        "the workspace is unchanged, because the project has overlapping changes in {} of the files: {:?}",
        paths.len(),
        &paths[..paths.len().min(PATHS_SHOWN_MAX)]
    )]
    RefreshConflict {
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
    /// A file changed between the merge and its replacement, or something else is in its place.
    #[error(
        "nothing was written, because {path:?} changed during the request, or another file or directory is in its way"
    )]
    Contested {
        /// The path.
        path: String,
    },
    /// Another request holds the project's lock, or has taken it over.
    #[error("nothing was written, because another request is changing the project")]
    Busy,
    /// No apply is recorded, or the last one is already undone.
    #[error(
        "the agent has no apply to undo: only the last one can be undone, only once, and not after a refresh"
    )]
    NothingToUndo,
    /// An unfinished change cannot be rolled back.
    #[error(
        "the project is partly changed, and restoring its files from {LOCK_DIRECTORY} failed: {source}"
    )]
    PartlyWritten {
        /// Why the rollback failed.
        source: io::Error,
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
            Self::TooLarge { .. } | Self::TooManyIgnored { .. } => ErrorCode::ProjectTooLarge,
            Self::Conflict { .. }
            | Self::RefreshConflict { .. }
            | Self::Contested { .. }
            | Self::Io { .. } => ErrorCode::ProjectConflict,
            Self::Busy => ErrorCode::ProjectBusy,
            Self::NothingToUndo => ErrorCode::AgentState,
            Self::PartlyWritten { .. } => ErrorCode::Internal,
            Self::Files(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self {
            Self::NotFound { .. } => "a project is a directory directly under PROJECTS_PATH",
            Self::TooLarge { .. } => {
                "list large files in .gitignore, or raise `project-mb` in the [agents] table"
            }
            Self::TooManyIgnored { .. } => {
                "in `copy-ignored` of [agents.environments], name whole directories, or exclude files with `!`"
            }
            Self::Conflict { .. } => {
                "let the agent resolve them after `agent refresh --mark-conflicts`, edit the project, or undo the apply that wrote them"
            }
            Self::RefreshConflict { .. } => {
                "`--mark-conflicts` (`conflicts=mark`) writes conflict markers into text files; other files must first agree on both sides"
            }
            Self::Contested { .. } => "check that path in the project, and retry",
            Self::Busy => "retry in a moment",
            Self::PartlyWritten { .. } => {
                "correct the cause and leave that directory in place; the server retries by itself"
            }
            Self::Io { .. } => "check the permissions of the server's user; nothing was changed",
            Self::Files(error) => return error.hint(),
            Self::NotConfigured | Self::NothingToUndo => return None,
        };
        Some(text.into())
    }
}
