//! The reasons why a migration does not start, or leaves a session in its engine.

use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use runs::{files, run};
use stored_data::engines;

/// Why no session of an engine can move.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The source is the engine that the sessions would move to.
    #[error(
        "that is this node's own engine, to which sessions move; name another engine, or use an upgraded node"
    )]
    OwnEngine,
    /// This node's engine accepts no sessions.
    #[error(
        "this node's own engine, to which sessions move, is forbidden, suspended or retired; allow and resume it"
    )]
    TargetClosed,
    /// Sessions would move back and forth.
    #[error(
        "sessions are moving out of this node's own engine; use an upgraded node, or stop that with `--stop`"
    )]
    TargetMoving,
    /// The sweep's share is not a percentage.
    #[error("the sweep's share must be from 0 to 100 percent, not {percent}")]
    SweepShare {
        /// The requested share.
        percent: u32,
    },
    /// The source engine could not be found.
    #[error(transparent)]
    Engine(#[from] engines::Error),
    /// The sessions could not be read.
    #[error(transparent)]
    Sessions(#[from] sessions::Error),
}

/// Why one session stays in its engine. The session is unchanged, unless the outcome of its move is unknown.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
    /// A replay has another response than the original run.
    #[error("run {number} has a different response")]
    ResponseDiffers {
        /// The run's number.
        number: u64,
    },
    /// Two replays leave different values, so neither can be trusted to have the original one.
    #[error("a variable or file differs between two replays")]
    StateDiffers,
    /// The code uses the clock or random numbers, so its values may differ although its response does not.
    #[error("run {number} {cause}")]
    MayDiffer {
        /// The run's number.
        number: u64,
        /// The evidence, as a predicate such as "uses `Date.now`".
        cause: String,
    },
    /// Python always reads the clock and random numbers.
    #[error("Python cannot be replayed exactly")]
    Python,
    /// The session would not receive the final heap of its program.
    #[error("the session has an unfinished durable program")]
    UnfinishedProgram,
    /// The history cannot be replayed.
    #[error("run {number} cannot be replayed, because {reason}")]
    NotReplayable {
        /// The run's number.
        number: u64,
        /// The cause.
        reason: &'static str,
    },
    /// Every replay was discarded, for example at its time limit, so the session would lose everything.
    #[error("the new engine could not commit any run of the session")]
    NothingCommitted,
    /// An agent's diff and turns refer to heaps that a migration would leave in the old engine.
    #[error("the session is the workspace of agent {agent}")]
    Workspace {
        /// The agent's id.
        agent: String,
    },
    /// The session was reset or replaced, or received runs faster than they were replayed.
    #[error("the session changed during its migration, and was not migrated")]
    Changed,
    /// The replay took longer than a move may.
    #[error("its replay takes too long")]
    Slow,
    /// The states of the two replays could not be read.
    #[error("the replays could not be compared: {0}")]
    NotCompared(#[from] files::Error),
    /// A replay or a cluster operation failed.
    #[error(transparent)]
    Failed(#[from] run::Error),
}

impl Obstacle {
    /// The message, without anything from the session's heap, because operators read it.
    pub(super) fn cause(&self) -> String {
        match self {
            Self::NotCompared(_) | Self::Failed(_) => "its replay could not be checked".to_owned(),
            _ => self.to_string(),
        }
    }
}

impl CallerError for Obstacle {
    fn code(&self) -> ErrorCode {
        match self {
            Self::ResponseDiffers { .. }
            | Self::StateDiffers
            | Self::MayDiffer { .. }
            | Self::Python
            | Self::NotReplayable { .. }
            | Self::NothingCommitted
            | Self::Slow => ErrorCode::InvalidRequest,
            Self::UnfinishedProgram => ErrorCode::SessionWaiting,
            Self::Workspace { .. } => ErrorCode::AgentState,
            Self::Changed => ErrorCode::HeapMismatch,
            Self::NotCompared(error) => error.code(),
            Self::Failed(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::UnfinishedProgram => Some("let the task finish, or cancel it".into()),
            Self::Workspace { .. } => Some("apply the agent's changes, and start a new agent".into()),
            Self::Changed => Some("try again when the session is less busy".into()),
            Self::NotCompared(error) => error.hint(),
            Self::Failed(error) => error.hint(),
            _ => Some(
                "the session still works in its engine; an operator can copy its values with `mcp-v8 admin engines move \
                 --carry-values`, or you can copy its files to a new session with `mcp-v8 session cp OLD: NEW:`".into(),
            ),
        }
    }
}

impl From<sessions::Error> for Obstacle {
    fn from(error: sessions::Error) -> Self {
        Self::Failed(error.into())
    }
}
