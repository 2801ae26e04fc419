//! A node's startup options.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use base::cluster_settings::Peer;
use base::cluster_settings::RaftTimings;
use base::credentials::Credentials;
use base::ids::NodeName;
use base::runtime_thread::RuntimeThread;

use super::ArchiveWait;
use crate::architecture::Architecture;
use crate::state::LEVEL;

/// A node's startup options.
#[derive(Clone)]
pub struct Options {
    /// The data directory, which holds everything that the node stores.
    pub directory: PathBuf,
    /// The node's name. Defaults to the name stored in the data directory.
    pub name: Option<NodeName>,
    /// The address to listen on for other nodes and operators. With `None`, the node has only its Unix socket.
    pub listen: Option<SocketAddr>,
    /// The host:port at which other nodes reach this node. Defaults to its entry in `peers`, then to `listen`.
    pub advertise: Option<String>,
    /// The initial members. A node that is not among them joins through them. Empty for a single-node cluster.
    pub peers: Vec<Peer>,
    /// Addresses of members of an existing cluster to join.
    pub join: Vec<String>,
    /// Remain a learner until an operator promotes the node.
    pub stay_learner: bool,
    /// Join as a compute node, which never votes and leaves the cluster at shutdown.
    pub compute: bool,
    /// The target number of voters. Setting it also enables the automatic replacement and removal of members.
    pub voters: Option<usize>,
    /// How long a member that can be removed automatically may be down.
    pub remove_after: Duration,
    /// Wait for `members add` instead of forming or joining a cluster.
    pub standby: bool,
    /// The credentials that the node presents to its peers and requires from them.
    pub credentials: Credentials,
    /// Raft's heartbeat and election timeouts.
    pub timings: RaftTimings,
    /// How long a node may go without reporting before the leader marks it down.
    pub lease: Duration,
    /// A snapshot is taken when the log since the last snapshot exceeds both this size and the size of the state.
    pub snapshot_log_bytes: u64,
    /// Size of a log segment, in bytes. Segments are deleted as a whole.
    pub log_segment_bytes: u64,
    /// Runs at the start of the log writer thread, which every write waits for.
    pub on_log_thread_start: fn(),
    /// A thread that does no work for users. It keeps the node's lease, and runs Raft if the node has a cluster port.
    /// With `None`, everything runs on the runtime that starts the node.
    pub urgent_thread: Option<RuntimeThread>,
    /// How long an unreferenced heap is retained.
    pub heap_ttl: Duration,
    /// How long an unused session is retained. `None` retains sessions forever.
    pub session_idle: Option<Duration>,
    /// Minimum free disk space, in bytes, below which writes are rejected. 0 disables the check.
    pub disk_free_min: u64,
    /// Set if a caller's write may have to be archived outside the nodes before it is acknowledged.
    pub outside: Option<ArchiveWait>,
    /// How long a finished task is retained.
    pub task_ttl: Duration,
    /// Maximum number of finished tasks to retain.
    pub tasks_kept_max: u64,
    /// The number of scheduled, queued and running tasks at which schedules skip their occurrences.
    pub tasks_live_max: u64,
    /// The same for suspended tasks.
    pub tasks_waiting_max: u64,
    /// Interval between two checks of the snapshot and the rows.
    pub scrub_interval: Duration,
    /// Maximum rate at which that check reads the snapshot. Must not be 0.
    pub scrub_bytes_per_sec: u64,
    /// The highest feature level that the node supports. Tests lower it to act as an older version.
    pub level: u32,
    /// The details that the node registers with the cluster.
    pub facts: NodeDetails,
}

/// The details that a node registers with the cluster at startup.
#[derive(Clone, Debug, Default)]
pub struct NodeDetails {
    /// The version of the binary.
    pub version: String,
    /// The CPU features that the node's engine requires.
    pub cpu_baseline: String,
    /// The id of the node's built-in engine.
    pub engine_id: Vec<u8>,
    /// The host:port of the node's HTTP listener, or empty if it has none.
    pub http_address: String,
}

impl NodeDetails {
    /// The architecture of the node's engine.
    pub fn architecture(&self) -> Architecture {
        Architecture::of_baseline(&self.cpu_baseline)
    }
}

impl Options {
    /// Whether the node joins again as a new member after it was removed.
    pub(crate) fn rejoins(&self) -> bool {
        (self.compute || self.voters.is_some()) && !(self.peers.is_empty() && self.join.is_empty())
    }

    /// The number of voters up to which the node `name` asks for promotion. By default, a node that joins through
    /// `peers` adds no voter to them.
    pub(crate) fn voter_target(&self, name: &NodeName) -> Option<usize> {
        let is_unlisted =
            !self.peers.is_empty() && self.peers.iter().all(|peer| peer.name != *name);
        self.voters.or(is_unlisted.then_some(self.peers.len()))
    }

    /// Default options for a single-node cluster in `directory`.
    pub fn single(directory: PathBuf) -> Self {
        Self {
            directory,
            name: None,
            listen: None,
            advertise: None,
            peers: Vec::new(),
            join: Vec::new(),
            stay_learner: false,
            compute: false,
            voters: None,
            remove_after: Duration::from_secs(300),
            standby: false,
            credentials: Credentials::default(),
            timings: RaftTimings::default(),
            lease: Duration::from_secs(5),
            snapshot_log_bytes: 256 << 20,
            log_segment_bytes: 64 << 20,
            on_log_thread_start: || {},
            urgent_thread: None,
            heap_ttl: Duration::from_secs(7 * 24 * 3600),
            session_idle: None,
            disk_free_min: 256 << 20,
            outside: None,
            task_ttl: Duration::from_secs(7 * 24 * 3600),
            tasks_kept_max: 1_000_000,
            tasks_live_max: 100_000,
            tasks_waiting_max: 1_000_000,
            scrub_interval: Duration::from_secs(24 * 3600),
            scrub_bytes_per_sec: 16 << 20,
            level: LEVEL,
            facts: NodeDetails::default(),
        }
    }
}
