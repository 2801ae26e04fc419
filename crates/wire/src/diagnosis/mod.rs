//! Finds a cluster's problems in the statuses of its nodes, for `admin status`, `GET /api/cluster`, the console,
//! `/health?verbose` and the metrics.

mod catalog;
mod data;
mod forecast;
mod members;

use cluster::proto::{AdminMember, NodeStatusReply};

pub use self::catalog::{ClusterProblem, PROBLEM_KINDS};
pub use self::forecast::DiskForecastBody;

/// A leader that a majority has not acknowledged for this long may have been replaced.
const QUORUM_SILENT_MS_MAX: u64 = 2000;

/// The statuses of the nodes that responded.
pub struct ClusterReport<'a> {
    /// The status from the best-informed node: the leader, if there is one.
    pub overview: &'a NodeStatusReply,
    /// One status for each node that responded.
    pub statuses: Vec<&'a NodeStatusReply>,
}

/// A node's state hash at a log index that all responding members have applied.
pub struct StateHash {
    /// The node's name.
    pub name: String,
    /// The hash.
    pub hash: Vec<u8>,
}

impl<'a> ClusterReport<'a> {
    /// The confirmed leader. If several nodes claim to be leader, the one with the highest term wins.
    pub fn leader(&self) -> Option<&'a NodeStatusReply> {
        let statuses = self.statuses.iter().copied();
        statuses
            .filter(|status| status.role == "leader" && is_confirmed(status))
            .max_by_key(|status| status.term)
    }

    /// The status of the named member, if it responded.
    pub fn status(&self, name: &str) -> Option<&'a NodeStatusReply> {
        self.statuses.iter().copied().find(|it| it.name == name)
    }

    /// The status of a running member. A node that has lost its disk answers under the member's name, but not with its id.
    pub fn member_status(&self, member: &AdminMember) -> Option<&'a NodeStatusReply> {
        self.status(&member.name)
            .filter(|status| status.node == member.node && status.phase == "member")
    }

    /// Whether a member is running, but too busy to have responded.
    fn is_too_busy(&self, member: &AdminMember) -> bool {
        let mut statuses = self.statuses.iter();
        self.status(&member.name).is_none()
            && statuses.any(|status| status.busy_peers.contains(&member.node))
    }

    /// The number of voters that the cluster should have.
    pub fn voters_target(&self) -> usize {
        voters(self.overview)
            .count()
            .max(self.overview.voters_target as usize)
    }

    /// Whether every voter reports that it has all the blobs that it should hold.
    pub fn has_complete_copies(&self) -> bool {
        self.leader().is_some()
            && voters(self.overview).all(|voter| {
                let blobs = self
                    .member_status(voter)
                    .and_then(|status| status.blobs.as_ref());
                blobs.is_some_and(|blobs| {
                    blobs.known && blobs.missing == 0 && blobs.lost == 0 && blobs.cold == 0
                })
            })
    }

    /// How many more voters can fail before the cluster loses its quorum; 0 if it has none.
    pub fn failures_tolerated(&self) -> usize {
        let all = voters(self.overview).count();
        let can_commit = |voter: &&AdminMember| {
            self.member_status(voter).is_some_and(|status| {
                !status.isolated
                    && status.disk != "full"
                    && all.saturating_sub(status.unreachable.len()) > all / 2
            })
        };
        let healthy = voters(self.overview).filter(can_commit).count();
        // During a change, the set that lacks one of these voters needs a majority too.
        let changing = usize::from(self.overview.joint);
        healthy.saturating_sub((all + changing) / 2 + 1)
    }

    /// Describes each problem and its remedy. The list is empty if the cluster is healthy.
    pub fn problems(&self, hashes: &[StateHash]) -> Vec<ClusterProblem> {
        let mut problems = members::problems(self);
        problems.extend(data::problems(self, hashes));
        problems
    }
}

/// Whether a node's view of the leader can be trusted. A partitioned leader keeps reporting itself as the leader.
pub fn is_confirmed(status: &NodeStatusReply) -> bool {
    let silent = status.quorum_silent_ms;
    silent.is_none_or(|silent| silent < QUORUM_SILENT_MS_MAX)
}

/// The voters among the members that a node knows.
pub fn voters(overview: &NodeStatusReply) -> impl Iterator<Item = &AdminMember> {
    overview.members.iter().filter(|member| member.voter)
}

fn rough_duration(secs: u64) -> String {
    common::util::duration::rounded(secs.saturating_mul(1000))
}
