//! A node's lifecycle phases and fatal failures.

use base::ids::{ClusterId, NodeName};
use base::jobs::JobPanic;

use crate::state::PREVIOUS_RELEASE;

/// A node's lifecycle phase. Only a member serves reads and writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The node has not contacted any peer yet.
    Starting,
    /// The node is waiting for peers to form a cluster, or to be admitted to one.
    Waiting {
        /// The peers that replied.
        answered: Vec<String>,
        /// The peers that did not reply, by name or address.
        missing: Vec<String>,
    },
    /// The node is a member of a cluster.
    Member {
        /// The cluster's id.
        cluster_id: ClusterId,
        /// The node's id in the cluster.
        node: u64,
    },
    /// The node cannot continue, and the process should exit.
    Failed(Failure),
}

/// A failure that stops the node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// A restore into the data directory was interrupted.
    #[error(
        "a cluster restore into this data directory was not finished: run the restore again, or \
        empty the directory"
    )]
    HalfRestored,
    /// The node's name is registered with a different data directory.
    #[error(
        "node {name} is registered in the cluster with another data directory: this \
        directory is empty or belongs elsewhere. Start with the original directory or, if that is lost, run \
        `mcp-v8 admin members replace {name}` and start again"
    )]
    Known {
        /// The node's name.
        name: NodeName,
        /// The id registered for that name.
        node: u64,
    },
    /// The Raft log is missing.
    #[error(
        "the log of node {name} is lost (`raft` in its data directory), including its vote and entries that other \
        nodes rely on. Start with the intact directory, or run `mcp-v8 admin members replace {name}` and start \
        again with an empty directory. If it is the only node, restore a backup, or run `mcp-v8 admin unsafe-recover`, \
        which lacks the writes of the last second before a crash"
    )]
    LogLost {
        /// This node.
        name: NodeName,
    },
    /// This node started forming a cluster while it had a different data directory.
    #[error(
        "this node asked {peer} to form cluster {cluster_id}, but this data directory has no record of that: \
        start with the original directory, or empty the directories of all nodes to start over"
    )]
    Forgotten {
        /// The peer that recorded the request.
        peer: String,
        /// The cluster that the peer was asked to form.
        cluster_id: ClusterId,
    },
    /// The peers belong to another cluster.
    #[error(
        "this node belongs to cluster {own}, but {peer} belongs to cluster {found}: check --peers and --join, or \
        start with a data directory of that cluster"
    )]
    Foreign {
        /// The cluster in `node.json`.
        own: ClusterId,
        /// The peer that replied.
        peer: String,
        /// The peer's cluster.
        found: ClusterId,
    },
    /// Other nodes run a release that would stop at this node's first command.
    #[error(
        "this release cannot work with nodes before {PREVIOUS_RELEASE}, and such nodes are running: {}. Stop all nodes, \
        including compute nodes, and then start them with the new binary. Until then, this node can run its old binary",
        .names.join(", ")
    )]
    OldPeers {
        /// The names of those nodes.
        names: Vec<String>,
    },
    /// An operator removed the node.
    #[error(
        "node {name} was removed from the cluster: to add this machine again, empty its data directory \
         and start it with --join"
    )]
    Removed {
        /// This node.
        name: NodeName,
    },
    /// A node with automatic membership was removed.
    #[error(
        "node {name} was removed from the cluster: start it again, and it joins as a new member"
    )]
    MustRejoin {
        /// This node.
        name: NodeName,
    },
    /// A peer knows that this node once stored committed entries that are now missing.
    #[error(
        "the data directory of node {name} is an old copy: its log ends at entry {has}, but {witness} saw it reach \
        entry {had}. Using it could lose acknowledged writes. Start with the node's most recent directory, \
        or run `mcp-v8 admin members replace {name}` and start again with an empty directory"
    )]
    OldCopy {
        /// This node.
        name: NodeName,
        /// The peer that saw the longer log.
        witness: String,
        /// The log index that the peer saw this node reach.
        had: u64,
        /// The last log index in this directory.
        has: u64,
    },
    /// The other nodes continued without entries that this node has committed.
    #[error(
        "the other nodes have lost entries that were acknowledged, starting at log entry {index}, and node {name} \
        still has them: another node was started with an old copy of its data directory. Keep this directory: \
        `mcp-v8 admin unsafe-recover` creates a cluster from it. To continue with the other nodes' data instead, run \
        `mcp-v8 admin members replace {name}` and start again with an empty directory"
    )]
    Contradicted {
        /// This node.
        name: NodeName,
        /// The first log index that the other nodes lack.
        index: u64,
    },
    /// Log or state failed, or Raft found them inconsistent.
    #[error("the node is stopping because its storage can't be trusted: {reason}")]
    Fatal {
        /// The error from openraft or the log.
        reason: String,
    },
    /// The node can no longer serve other nodes and operators.
    #[error("the cluster port failed: {reason}")]
    Serve {
        /// The server's error.
        reason: String,
    },
    /// A background loop has panicked.
    #[error("{0}. This is a bug: start the node again, and report the error with the log")]
    Panicked(JobPanic),
    /// `node.json` can't be written.
    #[error("{reason}")]
    Directory {
        /// The file's path and the I/O error.
        reason: String,
    },
}
