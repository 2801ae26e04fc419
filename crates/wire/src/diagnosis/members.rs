//! Problems of the quorum, of the network and of single nodes.

use std::collections::BTreeMap;

use base::clock::OFFSET_MS_MAX;
use cluster::proto::{AdminMember, NodeStatusReply};

use super::catalog::*;
use super::{ClusterReport, rough_duration, voters};

/// A certificate that expires sooner is a problem, unless its node reports a later time for its renewal.
const CERTIFICATE_SECS_MIN: i64 = 14 * 86_400;

pub(super) fn problems(report: &ClusterReport<'_>) -> Vec<ClusterProblem> {
    let mut problems = quorum_problems(report);
    problems.extend(slow_links(report));
    for status in &report.statuses {
        let found = [
            phase_problem(report, status),
            overload(status),
            isolation(status),
            failing_connections(report, status),
            low_disk(status),
            failing_bucket(status),
            damaged_archive(status),
            unusable_certificate(status),
            unshared_state(status),
            failing_audit_log(status),
            clock_offset(status),
            expiring_certificate(
                status,
                "cluster certificate or CA",
                status.certificate_expires_in_secs,
                status.certificate_renewal_in_secs,
            ),
            expiring_certificate(
                status,
                "HTTPS certificate",
                status.http_certificate_expires_in_secs,
                status.http_certificate_renewal_in_secs,
            ),
        ];
        problems.extend(found.into_iter().flatten());
    }
    let members = report.overview.members.iter();
    for AdminMember { name, .. } in members.filter(|member| report.is_too_busy(member)) {
        let message =
            format!("{name} is overloaded: it runs, but did not report its status in time");
        problems.push(OVERLOADED.on_node(name, message));
    }
    for member in report
        .overview
        .members
        .iter()
        .filter(|member| member.draining)
    {
        let name = &member.name;
        problems.push(DRAINED.on_node(
            name,
            format!("{name} is drained, and accepts no work even after a restart"),
        ));
    }
    problems
}

fn list<'a>(members: impl Iterator<Item = &'a AdminMember>) -> String {
    let entries: Vec<_> = members
        .map(|member| format!("{} ({})", member.name, member.address))
        .collect();
    entries.join(", ")
}

fn quorum_problems(report: &ClusterReport<'_>) -> Vec<ClusterProblem> {
    let all = || voters(report.overview);
    let not_busy = || all().filter(|voter| !report.is_too_busy(voter));
    let missing = || not_busy().filter(|voter| report.member_status(voter).is_none());
    let count = all().count();
    if count == 0 {
        // A new member knows no voters until a leader has sent it the log. Other phases have their own problem.
        let is_member = report.overview.phase == "member";
        return Vec::from_iter(is_member.then(|| NO_LEADER.in_general()));
    }
    let answering = count - missing().count();
    let majority = count / 2 + 1;
    let mut problems = Vec::new();
    if answering < majority {
        problems.push(NO_QUORUM.in_cluster(format!(
            "no quorum: {answering} of {count} voters answer and {majority} are needed, so no writes can be \
             committed until you start {} of {}",
            majority - answering,
            list(missing())
        )));
    } else {
        let silent = list(not_busy().filter(|voter| report.status(&voter.name).is_none()));
        if !silent.is_empty() {
            problems.push(VOTER_DOWN.in_cluster(format!("no answer from {silent}")));
        }
        let is_leader_busy =
            all().any(|voter| voter.node == report.overview.leader && report.is_too_busy(voter));
        if report.leader().is_none() && !is_leader_busy {
            problems.push(NO_LEADER.in_general());
        }
    }
    let target = report.voters_target();
    if count < target {
        problems.push(TOO_FEW_VOTERS.in_cluster(format!(
            "the cluster has {count} of the {target} voters that --voters asks for"
        )));
    }
    if report.overview.joint {
        problems.push(MEMBERSHIP_CHANGE.in_general());
    }
    problems
}

fn phase_problem(report: &ClusterReport<'_>, status: &NodeStatusReply) -> Option<ClusterProblem> {
    let NodeStatusReply {
        name,
        phase,
        reason,
        ..
    } = status;
    let is_emptied = matches!(phase.as_str(), "waiting" | "member")
        && voters(report.overview)
            .any(|voter| voter.name == *name && voter.incarnation > 0 && voter.node != status.node);
    if is_emptied {
        return Some(VOTER_EMPTIED.on_node(
            name,
            format!("{name} is running without the data directory that it had as a voter"),
        ));
    }
    let separator = if reason.is_empty() { "" } else { ": " };
    (phase != "member")
        .then(|| NOT_MEMBER.on_node(name, format!("{name} is {phase}{separator}{reason}")))
}

fn overload(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let signs = [
        (status.refuses_requests, "refuses some requests"),
        (status.is_starved, "is short of CPU time"),
        (status.is_starved && status.isolated, "runs no sessions"),
    ];
    let signs: Vec<_> = (signs.into_iter())
        .filter_map(|(holds, sign)| holds.then_some(sign))
        .collect();
    let name = &status.name;
    (!signs.is_empty()).then(|| {
        let signs = signs.join(" and ");
        OVERLOADED.on_node(name, format!("{name} is overloaded: it {signs}"))
    })
}

fn isolation(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let name = &status.name;
    // The loss of the bucket and overload have their own problems.
    let has_other_cause =
        status.is_starved || (status.bucket_fails && status.unreachable.is_empty());
    (status.isolated && !has_other_cause).then(|| {
        ISOLATED.on_node(
            name,
            format!("{name} is isolated from the leader or from a majority, and runs no sessions"),
        )
    })
}

/// The connections from one node that fail although their targets are running.
fn failing_connections(
    report: &ClusterReport<'_>,
    from: &NodeStatusReply,
) -> Option<ClusterProblem> {
    // A probe also goes unanswered if either node gets no CPU.
    let is_network_at_fault = |to: &NodeStatusReply| {
        from.connection_errors.contains_key(&to.node) || !(from.is_starved || to.is_starved)
    };
    let failing = || {
        from.members.iter().filter(|to| {
            from.unreachable.contains(&to.node)
                && report.member_status(to).is_some_and(is_network_at_fault)
        })
    };
    let targets = list(failing());
    let cause = failing()
        .find_map(|to| from.connection_errors.get(&to.node))
        .map_or_else(String::new, |error| format!(" ({error})"));
    (!targets.is_empty()).then(|| {
        CONNECTION_FAILS.in_cluster(format!("{} cannot connect to {targets}{cause}", from.name))
    })
}

/// The links between running voters over which neither could lead the other.
fn slow_links(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let running = || voters(report.overview).filter_map(|voter| report.member_status(voter));
    let mut links = BTreeMap::new();
    let mut limit_ms = u64::MAX;
    for from in running() {
        for to in running() {
            if let Some(&ms) = from.round_trips_ms.get(&to.node)
                && ms >= from.round_trip_ms_max
            {
                let mut names = [from.name.as_str(), to.name.as_str()];
                names.sort_unstable();
                let slowest_ms = links.entry(names).or_insert(ms);
                *slowest_ms = ms.max(*slowest_ms);
                limit_ms = limit_ms.min(from.round_trip_ms_max);
            }
        }
    }
    let descriptions: Vec<_> = links
        .iter()
        .map(|([first, second], ms)| format!("{ms} ms between {first} and {second}"))
        .collect();
    (!descriptions.is_empty()).then(|| {
        SLOW_LINKS.in_cluster(format!(
            "a round trip takes {}, but the Raft timings need less than {limit_ms} ms",
            descriptions.join(", ")
        ))
    })
}

fn low_disk(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let NodeStatusReply { name, disk, .. } = status;
    let effect = match disk.as_str() {
        "low" => "writes are refused while it is the leader",
        "full" => "it accepts no data",
        _ => return None,
    };
    let free_mb = status.disk_free_bytes >> 20;
    if !status.disk_lacks_inodes {
        return Some(DISK_LOW.in_cluster(format!(
            "the disk of {name} is {disk}, with {free_mb} MiB free, so {effect}"
        )));
    }
    let mut problem = DISK_LOW.in_cluster(format!(
        "the disk of {name} is {disk}, with {} inodes and {free_mb} MiB free, so {effect}",
        status.disk_free_inodes()
    ));
    problem.remedy = "each file takes an inode (see `df -i`): delete other programs' files, or delete sessions and run \
                      `mcp-v8 admin reclaim`, or enlarge the file system".to_owned();
    Some(problem)
}

fn failing_bucket(status: &NodeStatusReply) -> Option<ClusterProblem> {
    status.bucket_fails.then(|| {
        let mut problem = BUCKET_FAILS.in_cluster(format!(
            "{} cannot write to the bucket, which is {} entries behind the log ({})",
            status.name, status.bucket_behind_entries, status.bucket_failure
        ));
        if status.bucket_is_foreign {
            problem.remedy = "restart a restored backup or a second cluster with its own --s3-prefix; if the other cluster has \
                              replaced this one, stop this node".to_owned();
        }
        problem
    })
}

fn damaged_archive(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let damage = &status.archive_damage;
    (!damage.is_empty())
        .then(|| ARCHIVE_DAMAGED.in_cluster(format!("{} ({damage})", ARCHIVE_DAMAGED.summary)))
}

fn unusable_certificate(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let name = &status.name;
    let failures = status.certificate_failures.join("; ");
    (!failures.is_empty()).then(|| {
        CERTIFICATE_UNUSABLE.on_node(
            name,
            format!("{name} cannot use its certificate files ({failures})"),
        )
    })
}

fn unshared_state(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let variables = status.ignored_store_variables.join(" and ");
    (!variables.is_empty()).then(|| {
        STATE_NOT_SHARED.in_cluster(format!(
            "{} ignores {variables}, and shares its state with no other node",
            status.name
        ))
    })
}

fn failing_audit_log(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let name = &status.name;
    status.audit_unavailable.then(|| {
        AUDIT_UNAVAILABLE.on_node(
            name,
            format!("{name} cannot write its audit log, so it refuses requests"),
        )
    })
}

fn clock_offset(status: &NodeStatusReply) -> Option<ClusterProblem> {
    let offset_ms = status
        .clock_offset_ms
        .filter(|offset_ms| offset_ms.unsigned_abs() > OFFSET_MS_MAX)?;
    let direction = if offset_ms > 0 { "ahead of" } else { "behind" };
    let offset = rough_duration((offset_ms.unsigned_abs() + 500) / 1000);
    Some(CLOCK_OFFSET.in_cluster(format!(
        "the clock of {} is {offset} {direction} the cluster's time",
        status.name
    )))
}

fn expiring_certificate(
    status: &NodeStatusReply,
    subject: &str,
    left_secs: Option<i64>,
    renewal_in_secs: Option<i64>,
) -> Option<ClusterProblem> {
    let left_secs = left_secs.filter(|left_secs| {
        *left_secs < CERTIFICATE_SECS_MIN && renewal_in_secs.is_none_or(|secs| secs <= 0)
    })?;
    let time = rough_duration(left_secs.unsigned_abs());
    let when = if left_secs > 0 {
        format!("expires in {time}")
    } else {
        format!("expired {time} ago")
    };
    Some(CERTIFICATE_EXPIRES.in_cluster(format!("the {subject} of {} {when}", status.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The problems of three voters, of which the first leads. `change` edits the statuses of those that respond.
    fn codes(change: impl FnOnce(&mut Vec<NodeStatusReply>)) -> Vec<&'static str> {
        let member = |node| AdminMember {
            node,
            name: format!("n{node}"),
            voter: true,
            ..AdminMember::default()
        };
        let status = |node| NodeStatusReply {
            node,
            name: format!("n{node}"),
            phase: "member".to_owned(),
            role: if node == 1 { "leader" } else { "follower" }.to_owned(),
            leader: 1,
            members: [1, 2, 3].map(member).into(),
            ..NodeStatusReply::default()
        };
        let mut statuses = [1, 2, 3].map(status).into();
        change(&mut statuses);
        let found = problems(&ClusterReport {
            overview: &statuses[0],
            statuses: statuses.iter().collect(),
        });
        found.iter().map(|problem| problem.code).collect()
    }

    #[test]
    fn overload_is_not_blamed_on_the_network() {
        assert!(codes(|_| {}).is_empty());
        let refusing = codes(|nodes| nodes[1].refuses_requests = true);
        assert_eq!(refusing, ["overloaded"]);
        let cut_off = |is_starved| {
            codes(|nodes| {
                nodes[0].unreachable = vec![3];
                nodes[2].isolated = true;
                nodes[2].is_starved = is_starved;
            })
        };
        assert_eq!(cut_off(false), ["connection_fails", "isolated"]);
        assert_eq!(cut_off(true), ["overloaded"]);
        let silent_leader = |busy_peers| {
            codes(|nodes| {
                nodes.remove(0);
                nodes[0].busy_peers = busy_peers;
            })
        };
        assert_eq!(silent_leader(vec![]), ["voter_down", "no_leader"]);
        assert_eq!(silent_leader(vec![1]), ["overloaded"]);
    }

    #[test]
    fn a_node_that_knows_no_voters_is_never_healthy() {
        for (phase, expected) in [("member", NO_LEADER), ("waiting", NOT_MEMBER)] {
            let status = NodeStatusReply {
                phase: phase.to_owned(),
                ..NodeStatusReply::default()
            };
            let found = problems(&ClusterReport {
                overview: &status,
                statuses: vec![&status],
            });
            assert!(found.iter().any(|problem| problem.code == expected.code));
        }
    }
}
