//! The errors of membership changes.

use crate::node::ProposeError;

/// Why a membership change or a leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Only the leader can change the membership.
    #[error("this node is not the leader: retry the request")]
    NotLeader {
        /// The leader, as far as this node knows.
        leader: Option<u64>,
    },
    /// The target of a leadership transfer does not answer.
    #[error("{name} is down: it can't lead")]
    Down {
        /// The target's name.
        name: String,
    },
    /// The target of a leadership transfer is a learner.
    #[error(
        "{name} has no vote, so it can't lead: promote it with `mcp-v8 admin members promote {name}`"
    )]
    NoVote {
        /// The target's name.
        name: String,
    },
    /// This node is not a member of a cluster.
    #[error("this node is starting: it is not a cluster member yet")]
    NotMember,
    /// No member has that id or name.
    #[error("no member is called {member}")]
    NoSuchMember {
        /// The requested id or name.
        member: String,
    },
    /// No node that can be added answers at the address.
    #[error("no node that is waiting to join answers at {address}")]
    NotThere {
        /// The address that was contacted.
        address: String,
    },
    /// The node at the address belongs to another cluster.
    #[error("the node at {address} already belongs to cluster {cluster_id}")]
    Taken {
        /// The address that was contacted.
        address: String,
        /// The cluster that the node belongs to.
        cluster_id: base::ids::ClusterId,
    },
    /// The name is registered with a different data directory.
    #[error(
        "{name} is registered in the cluster with another data directory: if that directory is lost, \
        run `mcp-v8 admin members replace {name}` to admit the new one"
    )]
    NameTaken {
        /// The node's name.
        name: String,
        /// The id registered for that name.
        node: u64,
    },
    /// Another node with the joiner's name may still be running.
    #[error(
        "a member named {name} is still up: this node replaces it once it is down. If both should run, give each its \
         own --node-id"
    )]
    NameInUse {
        /// The name of both nodes.
        name: String,
    },
    /// A compute node cannot be promoted.
    #[error(
        "{name} is a compute node, which never votes: start a node without --compute to add a voter"
    )]
    ComputeNode {
        /// The compute node.
        name: String,
    },
    /// Only compute nodes leave at their own request.
    #[error("{name} is not a compute node: remove it with `mcp-v8 admin members remove {name}`")]
    NotCompute {
        /// The member that asked to leave.
        name: String,
    },
    /// A learner asked for a promotion that would exceed the target number of voters.
    #[error("the target of {target} voters leaves no vacancy: raise --voters to add a voter")]
    NoVacancy {
        /// The target number of voters.
        target: usize,
    },
    /// The joining node does not know commands that the cluster uses.
    #[error(
        "{name} is too old to join: its version lacks feature level {required}, which the cluster uses. Start it with \
         the version that the other nodes run"
    )]
    TooOld {
        /// The joining node.
        name: String,
        /// The level that the cluster uses.
        required: u32,
    },
    /// The learner has not caught up with the log yet.
    #[error(
        "{name} has not caught up: its log is at entry {matched}, and the leader's is at {last}"
    )]
    NotCaughtUp {
        /// The learner.
        name: String,
        /// The learner's last replicated index.
        matched: u64,
        /// The leader's last log index.
        last: u64,
    },
    /// The remaining voters would lack a live majority.
    #[error(
        "without {name} only {alive} of {voters} voters would be up, and the cluster would lose its \
        quorum; start the other voters first, or force the change"
    )]
    WouldLoseQuorum {
        /// The member to demote or remove.
        name: String,
        /// The number of remaining voters that are alive.
        alive: usize,
        /// The number of remaining voters.
        voters: usize,
    },
    /// The member was demoted, but cannot be removed while its blob copies are needed.
    #[error(
        "too few voters have the blobs that {name} holds: it remains a learner until they are copied; \
         `admin blobs` lists any that cannot be"
    )]
    CopiesNeeded {
        /// The member to remove.
        name: String,
    },
    /// The last voter cannot be demoted or removed, and has no voter to transfer the leadership to.
    #[error("{name} is the only voter: add or promote another voter first")]
    LastVoter {
        /// The voter's name.
        name: String,
    },
    /// Another membership change is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// The leadership transfer did not complete in time.
    #[error("the leadership transfer from {name} did not complete in time")]
    NotHandedOver {
        /// The leader.
        name: String,
    },
    /// The change was not confirmed in time. Retrying is safe.
    #[error("the change was not confirmed in time and may or may not have taken effect; retry it")]
    Unknown,
    /// The member's record could not be written.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl From<&ChangeError> for tonic::Status {
    fn from(error: &ChangeError) -> Self {
        let text = error.to_string();
        match error {
            ChangeError::NotLeader { .. }
            | ChangeError::NotMember
            | ChangeError::InProgress
            | ChangeError::NotHandedOver { .. } => Self::unavailable(text),
            ChangeError::CopiesNeeded { .. } => Self::aborted(text),
            ChangeError::NoSuchMember { .. } => Self::not_found(text),
            ChangeError::NameTaken { .. }
            | ChangeError::NameInUse { .. }
            | ChangeError::Taken { .. } => Self::already_exists(text),
            ChangeError::NotThere { .. }
            | ChangeError::NotCaughtUp { .. }
            | ChangeError::WouldLoseQuorum { .. }
            | ChangeError::Down { .. }
            | ChangeError::NoVote { .. }
            | ChangeError::TooOld { .. }
            | ChangeError::ComputeNode { .. }
            | ChangeError::NotCompute { .. }
            | ChangeError::NoVacancy { .. }
            | ChangeError::LastVoter { .. } => Self::failed_precondition(text),
            ChangeError::Unknown => Self::deadline_exceeded(text),
            ChangeError::Propose(error) => match error {
                crate::node::ProposeError::Unknown => Self::deadline_exceeded(text),
                _ => Self::unavailable(text),
            },
        }
    }
}
