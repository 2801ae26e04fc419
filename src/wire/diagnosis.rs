//! Describes a cluster's problems from the statuses of its nodes, for `admin status` and `GET /api/cluster`.

use std::collections::BTreeMap;

use cluster::proto::{AdminMember, NodeStatusReply};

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

    /// How many more voters can fail before the cluster loses its quorum; 0 if it has none.
    pub fn failures_tolerated(&self) -> usize {
        let can_commit = |voter: &&AdminMember| {
            // A node that has lost its disk answers under the voter's name, but not with its id.
            self.status(&voter.name).is_some_and(|status| {
                status.node == voter.node
                    && status.phase == "member"
                    && !status.isolated
                    && status.disk != "full"
            })
        };
        let healthy = voters(self.overview).filter(can_commit).count();
        let all = voters(self.overview).count();
        // During a change, the set that lacks one of these voters needs a majority too.
        let changing = usize::from(self.overview.joint);
        healthy.saturating_sub((all + changing) / 2 + 1)
    }

    /// Describes each problem and its remedy. The list is empty if the cluster is healthy.
    pub fn problems(&self, hashes: &[StateHash]) -> Vec<String> {
        cluster_problems(self, hashes)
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

fn cluster_problems(report: &ClusterReport<'_>, hashes: &[StateHash]) -> Vec<String> {
    let overview = report.overview;
    let mut problems = Vec::new();
    for answer in &report.statuses {
        problems.extend(problems_of(answer));
        problems.extend(failing_connections(report, answer));
    }
    for member in overview.members.iter().filter(|member| member.draining) {
        let name = &member.name;
        problems.push(format!(
            "{name} is drained: it accepts no work, even after a restart, until you run `mcp-v8 admin undrain {name}`"
        ));
    }
    let voters: Vec<_> = voters(overview).collect();
    let silent: Vec<_> = voters
        .iter()
        .filter(|voter| report.status(&voter.name).is_none())
        .map(|voter| format!("{} ({})", voter.name, voter.address))
        .collect();
    let answering = voters.len() - silent.len();
    let majority = voters.len() / 2 + 1;
    if !voters.is_empty() && answering < majority {
        problems.push(format!(
            "no quorum: {answering} of {} voters answer and {majority} are needed, so no writes can be \
             committed; start {} of {}",
            voters.len(),
            majority - answering,
            silent.join(", ")
        ));
    } else if !silent.is_empty() {
        problems.push(format!("no answer from {}", silent.join(", ")));
    }
    if report.leader().is_none() && answering >= majority {
        problems.push("the cluster has no leader; an election takes about a second".to_owned());
    }
    if overview.joint {
        problems.push("a membership change is in progress".to_owned());
    }
    if let Some(count @ 1..) = report.leader().map(|it| it.programs_hindered) {
        problems.push(format!(
            "{count} of the waiting tasks cannot resume and will be retried: `mcp-v8 task list --status running` lists \
             them, and `mcp-v8 task show ID` shows the reason"
        ));
    }
    problems.extend(state_divergence(hashes));
    problems.extend(net_policy_mismatch(report));
    problems
}

/// The connections from one node that fail although their targets are running.
fn failing_connections(report: &ClusterReport<'_>, from: &NodeStatusReply) -> Option<String> {
    let members = from.members.iter();
    let targets: Vec<_> = members
        .filter(|to| from.unreachable.contains(&to.node) && report.status(&to.name).is_some())
        .map(|to| format!("{} ({})", to.name, to.address))
        .collect();
    (!targets.is_empty()).then(|| {
        format!(
            "{} cannot connect to {}: check firewalls, routes and --advertise-addr",
            from.name,
            targets.join(", ")
        )
    })
}

/// Reports differing network policies. A run can be routed to any node, so all nodes should allow the same access.
fn net_policy_mismatch(report: &ClusterReport<'_>) -> Option<String> {
    let reports = report
        .statuses
        .iter()
        .filter(|answer| !answer.net_policy.is_empty());
    let groups = groups(reports.map(|answer| (&answer.net_policy[..], &answer.name[..])))?;
    Some(format!(
        "the nodes allow different hosts or have different secrets ({groups}): start them with the same \
         --allow-net and the same tables in the --config file"
    ))
}

/// Formats the node names grouped by the value that they reported. Returns `None` if all nodes agree.
fn groups<'a, T: Ord>(reports: impl Iterator<Item = (T, &'a str)>) -> Option<String> {
    let mut groups: BTreeMap<T, Vec<&str>> = BTreeMap::new();
    for (message, name) in reports {
        groups.entry(message).or_default().push(name);
    }
    let groups: Vec<_> = groups.values().map(|names| names.join(", ")).collect();
    (groups.len() > 1).then(|| groups.join(" against "))
}

/// The problems that a node reports about itself.
fn problems_of(answer: &NodeStatusReply) -> Vec<String> {
    let mut problems = Vec::new();
    let name = &answer.name;
    if answer.phase != "member" {
        let reason = match answer.reason.as_str() {
            "" => String::new(),
            reason => format!(": {reason}"),
        };
        problems.push(format!("{name} is {}{reason}", answer.phase));
    }
    if answer.isolated {
        problems.push(format!(
            "{name} is isolated from the leader or from a majority, and runs no sessions until the network is repaired"
        ));
    }
    let disk = match answer.disk.as_str() {
        "low" => Some("writes are refused while it is the leader"),
        "full" => Some("it accepts no data until space is freed"),
        _ => None,
    };
    if let Some(reports) = disk {
        problems.push(format!(
            "the disk of {name} is {}, with {} MiB free: {reports}; free up space, or lower --disk-free-min-mb",
            answer.disk,
            answer.disk_free_bytes >> 20
        ));
    }
    if answer.bucket_fails {
        problems.push(format!(
            "{name} cannot write to the bucket, which is {} entries behind the log: {}",
            answer.bucket_behind_entries, answer.bucket_failure
        ));
    }
    problems
}

/// Reports diverged state. All nodes must have the same state hash at the same log index.
fn state_divergence(hashes: &[StateHash]) -> Option<String> {
    let groups = groups(hashes.iter().map(|hash| (&hash.hash[..], &hash.name[..])))?;
    Some(format!(
        "the nodes have different states ({groups}) and will give different answers: stop the node that differs, run \
         `mcp-v8 admin members replace` for it, and restart it with an empty directory"
    ))
}
