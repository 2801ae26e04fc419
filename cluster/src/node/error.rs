//! The errors of node startup, writes and reads.

use std::net::SocketAddr;

use super::phase::Failure;
use crate::membership::DirectoryError;

/// Why a node can't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The Raft log cannot be opened.
    #[error(transparent)]
    Log(#[from] crate::log::OpenError),
    /// The data directory lacks something without which the node must not run.
    #[error(transparent)]
    Failure(#[from] Failure),
    /// The state cannot be opened.
    #[error(transparent)]
    State(#[from] crate::state::OpenError),
    /// `node.json` cannot be updated.
    #[error(transparent)]
    Marker(#[from] crate::membership::MarkerError),
    /// The cluster port or the admin socket cannot be bound.
    #[error(transparent)]
    Listen(#[from] crate::peers::ListenError),
    /// The Raft timings are invalid.
    #[error(transparent)]
    Timings(#[from] base::cluster_settings::TimingsError),
    /// The node listens on a wildcard address and has no address to advertise.
    #[error(
        "other nodes cannot connect to the wildcard address {address}: set --advertise-addr HOST:PORT"
    )]
    NoAdvertise {
        /// The listen address.
        address: SocketAddr,
    },
    /// The node needs peers but has no cluster port.
    #[error(
        "a node with --peers, --join or --standby needs --cluster-addr, so that other nodes can connect to it"
    )]
    NoAddress,
}

/// Why a write was not confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The node is not a cluster member yet. Nothing was written.
    #[error("this node is starting and has not joined its cluster yet")]
    NotMember,
    /// No leader could be reached in time. Nothing was written.
    #[error("the cluster has no leader that this node can reach")]
    NoLeader,
    /// The write would wait too long behind others. Nothing was written.
    #[error("too many writes are in progress: retry in a moment")]
    Overloaded,
    /// The leader, or too many voters, are low on disk space. Nothing was written.
    #[error("the cluster is low on disk space: writes are refused until space is freed")]
    DiskFull,
    /// The command exceeds the maximum entry size. Nothing was written.
    #[error("the write is {bytes} bytes, which exceeds the limit of {bytes_max}")]
    TooLarge {
        /// The size of the encoded command.
        bytes: usize,
        /// The maximum size of an entry.
        bytes_max: usize,
    },
    /// A member runs a version that does not support the command. Nothing was written.
    #[error(
        "a member runs an older version that does not support this write: upgrade all nodes first (`mcp-v8 admin \
         members` lists their versions)"
    )]
    OlderMember {
        /// The id of that member.
        node: u64,
    },
    /// The write concerns the target of an erasure. It had no effect.
    #[error("an operator is erasing this data, so the write was refused: retry after the erasure")]
    Erasing,
    /// The deadline passed after the write was sent to a leader. The write may have been committed, or may still be.
    #[error("the write was not confirmed in time: it may or may not have taken effect")]
    Unknown,
}

/// Why a linearizable read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The node is not a cluster member yet.
    #[error("this node is starting and has not joined its cluster yet")]
    NotMember,
    /// No leader returned a read index in time.
    #[error("the cluster has no leader that this node can reach")]
    NoLeader,
    /// This node did not catch up in time.
    #[error("this node lags behind the cluster")]
    Lagging,
}
