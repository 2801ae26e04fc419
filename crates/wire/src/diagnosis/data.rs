//! Problems of blobs, backups, tasks and the replicated state.

use std::collections::BTreeMap;

use super::catalog::*;
use super::{ClusterReport, StateHash, rough_duration};

/// Maximum number of sessions that a problem names.
const SESSIONS_NAMED_MAX: usize = 5;
/// Time that a backup may take, however short its interval is.
const BACKUP_SLACK_SECS: u64 = 10;

pub(super) fn problems(report: &ClusterReport<'_>, hashes: &[StateHash]) -> Vec<ClusterProblem> {
    let found = [
        lost_blobs(report),
        cold_blobs(report),
        scarce_blobs(report),
        pending_backup(report),
        overdue_backup(report),
        failed_backup(report),
        paused_tasks(report),
        stuck_tasks(report),
        state_divergence(hashes),
        net_policy_mismatch(report),
    ];
    let mut problems: Vec<_> = found.into_iter().flatten().collect();
    for status in &report.statuses {
        let name = &status.name;
        if let Some(blobs) = &status.blobs
            && blobs.fetching_paused
            && blobs.missing > 0
        {
            problems.push(COPIES_PAUSED.on_node(
                name,
                format!(
                    "{name} has too little space to fetch {} of the blobs",
                    blobs.missing
                ),
            ));
        }
        for failure in &status.webhook_failures {
            problems.push(WEBHOOK_FAILS.on_node(name, format!("{name} is retrying {failure}")));
        }
        if status.log_damaged {
            problems.push(LOG_DAMAGED.on_node(
                name,
                format!("the Raft log of {name} is damaged, so it would not start again"),
            ));
        }
        if !status.state_damage.is_empty() {
            problems.push(STATE_DAMAGED.on_node(
                name,
                format!(
                    "the state database of {name} is damaged ({})",
                    status.state_damage
                ),
            ));
        }
    }
    problems
}

fn lost_blobs(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let reports = report
        .statuses
        .iter()
        .filter_map(|status| status.blobs.as_ref());
    let blobs = reports
        .filter(|blobs| blobs.lost > 0)
        .max_by_key(|blobs| (blobs.lost, blobs.lost_sessions.len()))?;
    let mut message = format!(
        "no member has an intact copy of {} of the blobs",
        blobs.lost
    );
    let sessions = &blobs.lost_sessions;
    if !sessions.is_empty() {
        let named = sessions[..sessions.len().min(SESSIONS_NAMED_MAX)].join(", ");
        let more = if sessions.len() > SESSIONS_NAMED_MAX {
            " and others"
        } else {
            ""
        };
        message.push_str(&format!(" (affected sessions: {named}{more})"));
    }
    Some(BLOBS_LOST.in_cluster(message))
}

fn cold_blobs(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let reports = report
        .statuses
        .iter()
        .filter_map(|status| status.blobs.as_ref());
    let count = reports.map(|blobs| blobs.cold).max()?;
    (count > 0).then(|| {
        BLOBS_COLD.in_cluster(format!(
            "{count} of the blobs are only in a cold storage class, such as Glacier, and cannot be read"
        ))
    })
}

fn scarce_blobs(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let reports = report
        .statuses
        .iter()
        .filter_map(|status| status.blobs.as_ref());
    let count = reports.map(|blobs| blobs.scarce).max()?;
    (count > 0).then(|| {
        BLOBS_SCARCE.in_cluster(format!(
            "no majority of the voters holds {count} of the blobs"
        ))
    })
}

/// The time of the last backup is replicated, so any node with a schedule notices a leader that has none.
fn backup_health<'a>(report: &ClusterReport<'a>) -> Option<&'a cluster::proto::BackupHealth> {
    let scheduled = report
        .statuses
        .iter()
        .copied()
        .filter(|status| status.backups.is_some());
    scheduled
        .max_by_key(|status| status.applied_index)?
        .backups
        .as_ref()
}

fn pending_backup(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let backups = report.leader()?.backups.as_ref()?;
    (backups.awaits_first && backups.failure.is_empty()).then(|| BACKUP_PENDING.in_general())
}

fn overdue_backup(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let backups = backup_health(report)?;
    (backups.age_secs > 2 * backups.interval_secs + BACKUP_SLACK_SECS).then(|| {
        BACKUP_OVERDUE.in_cluster(format!(
            "no complete backup was taken for {}, although one is due every {}",
            rough_duration(backups.age_secs),
            rough_duration(backups.interval_secs)
        ))
    })
}

fn failed_backup(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let failure = &backup_health(report)?.failure;
    (!failure.is_empty())
        .then(|| BACKUP_FAILED.in_cluster(format!("{} ({failure})", BACKUP_FAILED.summary)))
}

fn paused_tasks(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let message = if report.overview.tasks_paused {
        "all tasks and schedules are paused"
    } else if report.overview.restored_tasks_held {
        "the tasks and schedules from before the restore are paused, because they may repeat calls"
    } else {
        return None;
    };
    Some(TASKS_PAUSED.in_cluster(message.to_owned()))
}

fn stuck_tasks(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let count = report.leader()?.programs_hindered;
    (count > 0).then(|| {
        TASKS_STUCK.in_cluster(format!(
            "{count} of the waiting tasks cannot resume and will be retried"
        ))
    })
}

/// All nodes must have the same state hash at the same log index.
fn state_divergence(hashes: &[StateHash]) -> Option<ClusterProblem> {
    let groups = groups(hashes.iter().map(|hash| (&hash.hash[..], &hash.name[..])))?;
    Some(STATES_DIFFER.in_cluster(format!(
        "the nodes have different states ({groups}) and will give different answers"
    )))
}

/// A run can be routed to any node, so all nodes should allow the same access.
fn net_policy_mismatch(report: &ClusterReport<'_>) -> Option<ClusterProblem> {
    let reports = report
        .statuses
        .iter()
        .filter(|status| !status.net_policy.is_empty());
    let groups = groups(reports.map(|status| (&status.net_policy[..], &status.name[..])))?;
    Some(NET_POLICIES_DIFFER.in_cluster(format!("{} ({groups})", NET_POLICIES_DIFFER.summary)))
}

/// Formats the node names grouped by the value that they reported. Returns `None` if all nodes agree.
fn groups<'a, T: Ord>(reports: impl Iterator<Item = (T, &'a str)>) -> Option<String> {
    let mut groups: BTreeMap<T, Vec<&str>> = BTreeMap::new();
    for (value, name) in reports {
        groups.entry(value).or_default().push(name);
    }
    let groups: Vec<_> = groups.values().map(|names| names.join(", ")).collect();
    (groups.len() > 1).then(|| groups.join(" against "))
}
