//! Errors of the engine service.

use cluster::node::{ProposeError, ReadError};
use cluster::proto::{Reason, Refused};
use cluster::state::StoreError;
use supervisor::{EngineError, StartError};

use crate::blobs;

/// The reason that an engine could not be started, stored or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The id prefix matches no engine, or more than one.
    #[error("{given:?} matches {found} engines; the id prefix must match exactly one")]
    Ambiguous {
        /// The id prefix.
        given: String,
        /// Number of engines whose id starts with the prefix.
        found: usize,
    },
    /// The engine is not registered in the cluster.
    #[error("the engine is not registered in this cluster")]
    Unknown,
    /// The engine comes from outside the cluster. Its binary is untrusted, so only an operator may add it.
    #[error(
        "the engine is an executable that is not registered in this cluster; an operator can add it by running \
         `mcp-v8 admin engines add FILE` with the session file"
    )]
    Foreign,
    /// The engine was never stored in the cluster, so only nodes of its version have it.
    #[error(
        "the engine is not stored in the cluster yet; start a node of the version that includes it"
    )]
    NotKept,
    /// The engine belongs to another architecture.
    #[error("the engine runs only on {required} nodes")]
    Architecture {
        /// The engine's architecture.
        required: cluster::architecture::Architecture,
    },
    /// The engine is retired and runs no more code.
    #[error("an operator has retired the engine")]
    Retired,
    /// The engine runs no code until an operator resumes it.
    #[error("an operator has suspended the engine; `mcp-v8 admin engines resume` ends that")]
    Suspended,
    /// Suspending the engine would stop all runs on some members.
    #[error(
        "the engine is built into {}, where stateless runs and new sessions would fail too; upgrade first, or use --force",
        nodes.join(", ")
    )]
    BuiltIn {
        /// The names of those members.
        nodes: Vec<String>,
    },
    /// The engine accepts no new sessions.
    #[error("an operator has forbidden new sessions in the engine, or retired it")]
    Closed,
    /// Too many other engines are in use on this node.
    #[error(
        "this node is running {others} other engines, the maximum that --engines-max allows; try again later"
    )]
    TooMany {
        /// Number of other engines in use.
        others: usize,
    },
    /// The engine's blobs could not be read or stored.
    #[error(transparent)]
    Blobs(#[from] blobs::Error),
    /// The engine's data is damaged, or this CPU cannot run the engine.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The engine failed to start.
    #[error("the engine failed to start: {0}")]
    Start(#[from] StartError),
    /// A write was not confirmed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// A linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The local cluster state could not be read.
    #[error("failed to read the cluster state: {0}")]
    State(#[from] StoreError),
    /// The cluster refused for a reason that this version does not know.
    #[error("the cluster refused the write (reason {reason})")]
    Refused {
        /// The reason's numeric code in the protocol.
        reason: i32,
    },
}

impl Error {
    pub(super) fn refused(refused: &Refused) -> Self {
        match refused.reason() {
            Reason::WrongState => Self::Retired,
            // The cluster has not registered this incarnation of the node yet.
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            _ => Self::Refused {
                reason: refused.reason,
            },
        }
    }
}
