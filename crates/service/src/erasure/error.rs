//! The errors of erasures.

use cluster::node::{ProposeError, ReadError};
use cluster::proto::{Reason, Refused};
use cluster::state::StoreError;
use common::caller::Owner;

use crate::id_prefix;

/// Why an erasure could not be planned, started or continued.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request does not name a valid target.
    #[error("the request has no valid {expected}")]
    Invalid {
        /// What is missing or malformed.
        expected: &'static str,
    },
    /// The target is the default owner.
    #[error("the owner `admin` cannot be erased as a whole: erase its sessions and tasks instead")]
    DefaultOwner,
    /// The task has a different owner than the request says.
    #[error("the task belongs to {owner}: correct or omit --owner")]
    OtherOwner {
        /// The task's owner.
        owner: Owner,
    },
    /// The task is part of an agent, whose conversation has the same data.
    #[error("the task belongs to an agent: erase the agent's session, {session}, instead")]
    AgentTask {
        /// The agent's workspace.
        session: String,
    },
    /// Too many erasures are unfinished.
    #[error("too many erasures are unfinished: `mcp-v8 admin erase list` shows what they wait for")]
    Full,
    /// The state machine refused a command.
    #[error("the cluster refused a step of the erasure: {reason:?}")]
    Refused {
        /// The reason.
        reason: Reason,
    },
    /// The remaining heaps cannot be deleted yet.
    #[error("an import in progress needs some of the heaps; the erasure continues when it ends")]
    Pinned,
    /// An abbreviated task id could not be expanded.
    #[error(transparent)]
    Prefix(#[from] id_prefix::Error),
    /// A write failed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node could not read its state.
    #[error(transparent)]
    State(#[from] StoreError),
}

impl Error {
    pub(super) fn refused(refused: &Refused) -> Self {
        match refused.reason() {
            Reason::Full => Self::Full,
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            reason => Self::Refused { reason },
        }
    }
}
