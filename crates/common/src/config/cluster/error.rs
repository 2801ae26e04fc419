//! Errors in the cluster settings.

use base::cluster_settings::TimingsError;
use base::ids::{MalformedName, NodeName};

/// Invalid cluster settings.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A node name is malformed.
    #[error(transparent)]
    Name(MalformedName),
    /// An entry of `--peers` is malformed.
    #[error("--peers entry {text:?} is not valid: use NAME=HOST:PORT, as in n1=10.0.0.1:7000")]
    Peer {
        /// The entry.
        text: String,
    },
    /// An address is malformed.
    #[error("--{flag} has an invalid address {text:?}: use HOST:PORT")]
    Address {
        /// The flag.
        flag: &'static str,
        /// The address as written.
        text: String,
    },
    /// `--peers` contains a duplicate name.
    #[error("--peers names {name} twice")]
    PeerTwice {
        /// The name.
        name: NodeName,
    },
    /// A compute node has no cluster to join.
    #[error("--compute needs a cluster to join: set --join or --peers")]
    ComputeAlone,
    /// A compute node is one of the initial voters.
    #[error(
        "--peers lists this node as a voter, but a compute node never votes: change --node-id or drop --compute"
    )]
    ComputeAmongPeers,
    /// The initial voters exceed the target.
    #[error(
        "--voters is {voters}, but --peers lists {peers} voters: raise --voters or list fewer nodes"
    )]
    TooFewVoters {
        /// The target number of voters.
        voters: usize,
        /// The number of entries in `--peers`.
        peers: usize,
    },
    /// `--standby` is combined with `--peers` or `--join`.
    #[error(
        "--standby waits for an operator to add the node: do not combine it with --peers or --join"
    )]
    StandbyAlone,
    /// A cluster member has no `--node-id`.
    #[error("a cluster member needs --node-id, a name that stays the same across restarts")]
    NoName,
    /// A cluster member has no `--directory-path`.
    #[error(
        "a cluster member needs --directory-path, because other nodes rely on the data that it stores"
    )]
    NoDirectory,
    /// The Raft timings are invalid.
    #[error("{0} (--heartbeat-ms, --election-ms-min, --election-ms-max)")]
    Timings(TimingsError),
    /// The lease is so short that nodes would be declared dead during an election.
    #[error(
        "--node-lease-secs is {lease_secs}, less than two election timeouts: raise it or lower --election-ms-max"
    )]
    LeaseTooShort {
        /// The configured lease.
        lease_secs: u64,
    },
}
