//! The reasons why a heap's values cannot be carried.

use crate::run;

/// A part of carrying that runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// In the old engine.
    Reading,
    /// In the new engine.
    Rebuilding,
}

impl std::fmt::Display for Stage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Reading => "reading",
            Self::Rebuilding => "rebuilding",
        })
    }
}

/// Why no heap was built. The messages reach operators, so they quote nothing from the heap.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A script did not complete.
    #[error("{stage} its values ended with the status {}", status.as_str())]
    Script {
        /// Where the script ran.
        stage: Stage,
        /// The status of its run.
        status: run::Status,
    },
    /// A script's result, or a listing of files, is invalid or too large.
    #[error("{0} its values gave an invalid result")]
    Malformed(Stage),
    /// The old engine is from before files or the listing of variables.
    #[error("its engine cannot list variables and files")]
    Unsupported,
    /// A worker would not list all variables.
    #[error("it has {count_max} or more variables")]
    TooManyVariables {
        /// The size of a worker's list.
        count_max: usize,
    },
    /// Each attempt to load Python's values found another one that fails.
    #[error("more than {rounds} of its Python variables failed to load")]
    TooManyFailures {
        /// The number of attempts.
        rounds: usize,
    },
    /// A run was refused, or the cluster failed.
    #[error(transparent)]
    Run(#[from] run::Error),
}

impl Error {
    /// Whether higher limits or fewer values may help.
    pub fn is_limit(&self) -> bool {
        matches!(
            self,
            Self::Script {
                status: run::Status::TimedOut | run::Status::OutOfMemory,
                ..
            }
        )
    }
}

impl From<sessions::Error> for Error {
    fn from(error: sessions::Error) -> Self {
        Self::Run(error.into())
    }
}
