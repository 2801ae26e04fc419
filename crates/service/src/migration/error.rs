//! The reasons why a migration does not start, or leaves a session in its engine.

use runs::{files, run};
use stored_data::engines;

/// Why no session of an engine can be migrated.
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
    #[error(
        "run {number} has a different response; `mcp-v8 session migrate` shows it, and accepts it with --force"
    )]
    ResponseDiffers {
        /// The run's number.
        number: u64,
    },
    /// Two replays leave different values, so neither can be trusted to have the original one.
    #[error(
        "the {kind} {name:?} differs between two replays; `mcp-v8 session migrate --force` accepts a new value"
    )]
    StateDiffers {
        /// `variable` or `file`.
        kind: &'static str,
        /// The start of its name.
        name: String,
    },
    /// The replays agree, but the code uses the clock or random numbers, so both may differ from the original.
    #[error(
        "run {number} {cause}, so its values may have changed; `mcp-v8 session migrate --force` accepts that"
    )]
    MayDiffer {
        /// The run's number.
        number: u64,
        /// The evidence, as a predicate such as "uses `Date.now`".
        cause: String,
    },
    /// No replay can show that a Python session keeps its values.
    #[error(
        "Python always reads the clock and random numbers, so a replay may change its values; `mcp-v8 session migrate --force` accepts that"
    )]
    Python,
    /// The session would not receive the final heap of its program.
    #[error(
        "it has an unfinished durable program, whose steps cannot be replayed; use `mcp-v8 admin engines move ENGINE --carry-values`, which moves it once that has finished"
    )]
    UnfinishedProgram,
    /// The history cannot be replayed.
    #[error(
        "run {number} cannot be replayed, because {reason}; `mcp-v8 admin engines move ENGINE --carry-values` copies its values, and `mcp-v8 session cp OLD: NEW:` its files"
    )]
    NotReplayable {
        /// The run's number.
        number: u64,
        /// The cause.
        reason: &'static str,
    },
    /// An agent's diff and turns refer to heaps that a migration would leave in the old engine.
    #[error(
        "it is the workspace of agent {agent}; apply the agent's changes, and delete the agent"
    )]
    Workspace {
        /// The agent's id.
        agent: String,
    },
    /// The session was reset or replaced, or received runs faster than they were replayed.
    #[error(
        "the session changed during its migration; repeat the command, or suspend the engine first"
    )]
    Changed,
    /// The replay took longer than a move may.
    #[error("its replay takes too long")]
    Slow,
    /// The states of the two replays could not be read.
    #[error(
        "the replays could not be compared: {0}; repeat the command, or use `mcp-v8 session migrate`"
    )]
    NotCompared(#[from] files::Error),
    /// A replay or a cluster operation failed.
    #[error("{0}; repeat the command")]
    Failed(#[from] run::Error),
}

/// Fills in the engine of the command that an obstacle's text advises. That text may come from an earlier release.
pub fn with_engine_id(reason: &str, engine: &str) -> String {
    reason.replace("move ENGINE", &format!("move {engine:.16}"))
}

impl Obstacle {
    /// Why a replay is not exact, without a remedy, and without anything from the session's heap.
    pub(super) fn cause(&self) -> String {
        match self {
            Self::ResponseDiffers { number } => format!("run {number} has a different response"),
            Self::StateDiffers { kind, .. } => format!("a {kind} differs between two replays"),
            Self::MayDiffer { number, cause } => format!("run {number} {cause}"),
            Self::Python => "Python cannot be replayed exactly".to_owned(),
            Self::NotReplayable { number, reason } => {
                format!("run {number} cannot be replayed, because {reason}")
            }
            Self::Slow => self.to_string(),
            Self::UnfinishedProgram
            | Self::Workspace { .. }
            | Self::Changed
            | Self::NotCompared(_)
            | Self::Failed(_) => "its replay could not be checked".to_owned(),
        }
    }

    /// The reason to store with the session. It is short, and names nothing from the session's heap. `None` if the
    /// cluster state already shows the obstacle.
    pub(super) fn summary(&self) -> Option<String> {
        Some(match self {
            Self::UnfinishedProgram | Self::Workspace { .. } => return None,
            Self::StateDiffers { kind, .. } => format!(
                "a {kind} differs between two replays; `mcp-v8 session migrate --force` accepts a new value"
            ),
            Self::Changed | Self::Slow | Self::NotCompared(_) | Self::Failed(_) => {
                "its migration failed; repeat `mcp-v8 admin engines migrate`".to_owned()
            }
            Self::Python
            | Self::ResponseDiffers { .. }
            | Self::MayDiffer { .. }
            | Self::NotReplayable { .. } => self.to_string(),
        })
    }
}

impl From<sessions::Error> for Obstacle {
    fn from(error: sessions::Error) -> Self {
        Self::Failed(error.into())
    }
}
