//! A point-in-time view of a node and its cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use base::ids::NodeName;

use super::disk::DiskLevel;
use super::phase::Phase;

/// A node's view of the cluster. It is read from memory without any request, so it is available without a quorum.
#[derive(Clone, Debug)]
pub struct Status {
    /// The node's name.
    pub name: NodeName,
    /// The node's incarnation.
    pub incarnation: u64,
    /// The node's lifecycle phase.
    pub phase: Phase,
    /// The node's Raft role, or `None` while it is not a member.
    pub role: Option<Role>,
    /// Raft's term.
    pub term: u64,
    /// The id of the current leader.
    pub leader: Option<u64>,
    /// On a leader, the time since a majority last acknowledged it.
    pub quorum_silent_for: Option<Duration>,
    /// The index of the last entry in the local log.
    pub last_log_index: u64,
    /// The last index known to be committed.
    pub committed_index: u64,
    /// The last index applied to the state.
    pub applied_index: u64,
    /// The last index whose state is synced to disk.
    pub synced_index: u64,
    /// The last index that the latest snapshot covers.
    pub snapshot_index: u64,
    /// The last index purged from the log.
    pub purged_index: u64,
    /// All members, according to the local log.
    pub members: Vec<MemberStatus>,
    /// Whether a change of voters is uncommitted, or between the two steps of joint consensus.
    pub joint: bool,
    /// Bytes of log on disk.
    pub log_bytes: u64,
    /// Bytes of state on disk.
    pub state_bytes: u64,
    /// Free bytes on the disk of the data directory.
    pub disk_free_bytes: u64,
    /// Free inodes on that disk, or `None` if its file system reports no count.
    pub disk_free_inodes: Option<u64>,
    /// Whether the inodes alone make the disk low or full.
    pub disk_lacks_inodes: bool,
    /// Whether the free space is sufficient, low or exhausted.
    pub disk: DiskLevel,
    /// The voters that the node cannot connect to.
    pub unreachable: BTreeSet<u64>,
    /// See [`super::Cluster::is_isolated`].
    pub isolated: bool,
}

/// A member's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Orders and replicates writes.
    Leader,
    /// Replicates the log and votes.
    Follower,
    /// Is running for election.
    Candidate,
    /// Replicates the log but does not vote.
    Learner,
}

impl Role {
    /// The name shown to operators.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
        }
    }
}

/// A member, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node id.
    pub node: u64,
    /// The member's name.
    pub name: String,
    /// The host:port of the member's cluster port.
    pub address: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether the member is a compute node.
    pub compute: bool,
    /// The member's registered incarnation, or 0 if it has never started.
    pub incarnation: u64,
    /// Whether the cluster considers the member alive.
    pub alive: bool,
    /// Whether the member is draining, and so accepts no new work.
    pub draining: bool,
    /// The version of the member's binary.
    pub version: String,
    /// The host:port of the member's HTTP listener.
    pub http_address: String,
    /// On the leader, the last index known to be replicated to the member.
    pub matched_index: Option<u64>,
}
