//! `admin status`: collects each node's status and diagnoses problems. It also works without a quorum.

use std::collections::BTreeMap;

use cluster::proto::NodeStatusReply;
use common::util::hex;
use serde::Serialize;
use wire::diagnosis::{ClusterProblem, StateHash, voters};

use super::args::OutputFormat;
use super::connection::Connection;
use super::engine_move::Moving;
use super::engine_usage::{self, EngineUsage};
use super::erase::ErasureReport;
use super::error::AdminError;
use super::members::{MemberRow, rows};
use super::print::{columns, print};
use super::survey::Survey;
use crate::cli::Exit;

/// How long to wait for the usage of an engine while a node is building its indexes.
const INDEX_WAIT: std::time::Duration = std::time::Duration::from_secs(1);

/// The status of the cluster, based on the nodes that responded.
#[derive(Serialize)]
struct ClusterStatus {
    cluster_id: String,
    leader: Option<Leader>,
    voters: usize,
    voters_answering: usize,
    /// How many more voters can fail before the cluster loses its quorum.
    failures_tolerated: usize,
    nodes: Vec<NodeRow>,
    members: Vec<MemberRow>,
    /// Human-readable problem descriptions; empty if the cluster is healthy.
    problems: Vec<String>,
    problem_details: Vec<ClusterProblem>,
    /// The engines that are suspended or older than a node's own. They do not change the exit code.
    engines: Vec<EngineRow>,
    /// Every voter has all the blobs that it should hold.
    copies_complete: bool,
    /// The unfinished erasures.
    erasures: Vec<ErasureReport>,
    /// The time since the last complete scheduled backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup_age_secs: Option<u64>,
}

#[derive(Serialize)]
struct EngineRow {
    id: String,
    v8_version: String,
    suspended: bool,
    /// The nodes that have a newer engine.
    older_than: Vec<String>,
    /// Null if no endpoint could report it.
    usage: Option<EngineUsage>,
    /// Null unless `admin engines move` is in effect.
    moving: Option<Moving>,
    #[serde(skip)]
    awaits_indexes: bool,
}

#[derive(Serialize)]
struct Leader {
    node: u64,
    name: String,
}

/// The status of one node that responded.
#[derive(Serialize)]
struct NodeRow {
    node: u64,
    name: String,
    phase: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
    role: String,
    term: u64,
    leader: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    quorum_silent_ms: Option<u64>,
    last_log_index: u64,
    committed_index: u64,
    applied_index: u64,
    synced_index: u64,
    snapshot_index: u64,
    purged_index: u64,
    log_bytes: u64,
    state_bytes: u64,
    executions_running: u64,
    executions_queued: u64,
    proposals_open: u64,
    disk_free_bytes: u64,
    /// `None` if the file system reports no count.
    disk_free_inodes: Option<u64>,
    disk: String,
    /// The long operations in progress, such as a snapshot.
    operations: Vec<String>,
    disk_forecast: Option<wire::diagnosis::DiskForecastBody>,
    /// The ids of the voters that the node cannot connect to.
    unreachable: Vec<u64>,
    isolated: bool,
    /// The last attempt to write to the bucket failed.
    bucket_fails: bool,
    bucket_behind_entries: u64,
    /// A hash of the node's network policy.
    #[serde(skip_serializing_if = "String::is_empty")]
    net_policy: String,
    version: String,
    /// The number of blobs that the node has yet to fetch. Absent if it does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    blobs_missing: Option<u64>,
    /// The node is to hold every blob, rather than rely on the bucket or on a majority.
    holds_all_blobs: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock_offset_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate_expires_in_secs: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    http_certificate_expires_in_secs: Option<i64>,
    /// Unlike problems, these do not change the exit code, which a rolling upgrade waits for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// Queries every discoverable node and prints the cluster status.
pub async fn status(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let survey = Survey::collect(connection).await?;
    let hashes = survey.state_hashes().await;
    let mut status = summary(&survey, &hashes);
    // The answer would wait for the indexes, whose progress is shown instead.
    let awaits_indexes = survey.statuses().any(|node| node.lacks_list_indexes);
    let patience = if awaits_indexes {
        INDEX_WAIT
    } else {
        engine_usage::TIMEOUT
    };
    for engine in &mut status.engines {
        engine.usage =
            EngineUsage::fetch_within(survey.channels_with_leader(), &engine.id, patience).await;
        engine.moving = engine.usage.as_mut().and_then(|usage| usage.moving.take());
        engine.awaits_indexes = awaits_indexes;
    }
    print(form, &status, table)?;
    Ok(if status.problems.is_empty() {
        Exit::Completed
    } else {
        Exit::Failed
    })
}

fn summary(survey: &Survey, hashes: &[StateHash]) -> ClusterStatus {
    let overview = &survey.overview;
    let leader = survey.leader();
    let voters: Vec<_> = voters(overview).collect();
    let answering = voters
        .iter()
        .filter(|voter| survey.report().member_status(voter).is_some())
        .count();
    let problems = survey.report().problems(hashes);
    ClusterStatus {
        cluster_id: hex::encode(&overview.cluster_id),
        leader: leader.map(|leader| Leader {
            node: leader.node,
            name: leader.name.clone(),
        }),
        voters: voters.len(),
        voters_answering: answering,
        failures_tolerated: survey.report().failures_tolerated(),
        nodes: survey.statuses().map(row).collect(),
        members: rows(survey),
        problems: problems.iter().map(ToString::to_string).collect(),
        problem_details: problems,
        engines: engine_rows(survey),
        copies_complete: survey.report().has_complete_copies(),
        erasures: overview
            .erasures
            .iter()
            .map(|status| ErasureReport::new(status.clone(), None))
            .collect(),
        backup_age_secs: overview.backups.as_ref().map(|backups| backups.age_secs),
    }
}

fn engine_rows(survey: &Survey) -> Vec<EngineRow> {
    let mut engines = BTreeMap::new();
    for status in survey.statuses() {
        for notice in &status.engine_notices {
            let row = engines.entry(&notice.id).or_insert_with(|| EngineRow {
                id: notice.id.clone(),
                v8_version: notice.v8_version.clone(),
                suspended: false,
                older_than: Vec::new(),
                usage: None,
                moving: None,
                awaits_indexes: false,
            });
            row.suspended |= notice.suspended;
            if notice.older {
                row.older_than.push(status.name.clone());
            }
        }
    }
    engines.into_values().collect()
}

fn engine_warnings(engine: &EngineRow) -> String {
    let id = &engine.id;
    let subject = format!("\n\nwarning: engine {id:.16} (V8 {})", engine.v8_version);
    let mut text = String::new();
    let sessions = engine.usage.as_ref().map(|usage| usage.sessions.count);
    if !engine.older_than.is_empty() {
        let nodes = engine.older_than.join(", ");
        let advice = match (&engine.moving, sessions) {
            (_, Some(0)) => {
                format!("resolve anything below, and run `mcp-v8 admin engines retire {id:.16}`")
            }
            (Some(_), _) => "retire it once its sessions have moved".to_owned(),
            (None, _) => {
                format!("run `mcp-v8 admin engines move {id:.16} --carry-values`, then retire it")
            }
        };
        text += &format!("{subject} is older than that of {nodes}: {advice}");
    }
    if engine.suspended {
        text +=
            &format!("{subject} is suspended until you run `mcp-v8 admin engines resume {id:.16}`");
    }
    text += "\n  ";
    if let Some((moving, sessions)) = engine.moving.as_ref().zip(sessions) {
        text += &format!("{}\n  ", moving.line(sessions));
    }
    match &engine.usage {
        Some(usage) => text += &usage.lines().join("\n  "),
        None if engine.awaits_indexes => {
            text += "what uses it is unknown until the indexes are built"
        }
        None => {
            text += "what uses it is unknown: that needs a leader, and an upgraded node among --endpoints"
        }
    }
    text
}

fn row(answer: &NodeStatusReply) -> NodeRow {
    let blobs = answer.blobs.as_ref().filter(|blobs| blobs.known);
    NodeRow {
        node: answer.node,
        name: answer.name.clone(),
        phase: answer.phase.clone(),
        reason: answer.reason.clone(),
        role: answer.role.clone(),
        term: answer.term,
        leader: answer.leader,
        quorum_silent_ms: answer.quorum_silent_ms,
        last_log_index: answer.last_log_index,
        committed_index: answer.committed_index,
        applied_index: answer.applied_index,
        synced_index: answer.synced_index,
        snapshot_index: answer.snapshot_index,
        purged_index: answer.purged_index,
        log_bytes: answer.log_bytes,
        state_bytes: answer.state_bytes,
        executions_running: answer.executions_running,
        executions_queued: answer.executions_queued,
        proposals_open: answer.proposals_open,
        disk_free_bytes: answer.disk_free_bytes,
        disk_free_inodes: answer.disk_free_inodes,
        disk: answer.disk.clone(),
        operations: answer.operations.iter().map(ToString::to_string).collect(),
        disk_forecast: answer.disk_forecast.as_ref().map(Into::into),
        unreachable: answer.unreachable.clone(),
        isolated: answer.isolated,
        bucket_fails: answer.bucket_fails,
        bucket_behind_entries: answer.bucket_behind_entries,
        net_policy: answer.net_policy.clone(),
        version: answer.version.clone(),
        blobs_missing: blobs.map(|blobs| blobs.missing),
        holds_all_blobs: blobs.is_some_and(|blobs| blobs.holds_all),
        clock_offset_ms: answer.clock_offset_ms,
        certificate_expires_in_secs: answer.certificate_expires_in_secs,
        http_certificate_expires_in_secs: answer.http_certificate_expires_in_secs,
        warnings: answer.warnings.clone(),
    }
}

fn copies(status: &ClusterStatus) -> String {
    let behind: Vec<_> = status
        .nodes
        .iter()
        .filter_map(|node| {
            let missing = node.blobs_missing.filter(|missing| *missing > 0)?;
            Some(format!("{} lacks {missing}", node.name))
        })
        .collect();
    let holders = status
        .nodes
        .iter()
        .filter(|node| node.holds_all_blobs)
        .count();
    if status.copies_complete && holders >= status.voters {
        "complete on every voter".to_owned()
    } else if status.copies_complete {
        "complete in the bucket or on a majority".to_owned()
    } else if behind.is_empty() {
        "not confirmed by every voter".to_owned()
    } else {
        format!("incomplete ({})", behind.join(", "))
    }
}

fn table(status: &ClusterStatus) -> String {
    let head = [
        "ID",
        "NAME",
        "ROLE",
        "TERM",
        "LOG",
        "COMMITTED",
        "APPLIED",
        "SNAPSHOT",
        "LOG MIB",
        "STATE MIB",
        "FREE MIB",
        "RUNNING",
        "QUEUED",
        "FREE INODES",
    ];
    let mib = |bytes: u64| format!("{:.1}", bytes as f64 / f64::from(1 << 20));
    let rows: Vec<_> = status
        .nodes
        .iter()
        .map(|node| {
            let role = if node.role.is_empty() {
                node.phase.as_str()
            } else if status
                .members
                .iter()
                .any(|member| member.is_compute_node(node.node))
            {
                "compute"
            } else {
                node.role.as_str()
            };
            vec![
                node.node.to_string(),
                node.name.clone(),
                role.to_owned(),
                node.term.to_string(),
                node.last_log_index.to_string(),
                node.committed_index.to_string(),
                node.applied_index.to_string(),
                node.snapshot_index.to_string(),
                mib(node.log_bytes),
                mib(node.state_bytes),
                mib(node.disk_free_bytes),
                node.executions_running.to_string(),
                node.executions_queued.to_string(),
                node.disk_free_inodes
                    .map_or_else(|| "-".to_owned(), |count| count.to_string()),
            ]
        })
        .collect();
    let leader = status.leader.as_ref().map_or("none", |leader| &leader.name);
    let cluster_id = match status.cluster_id.as_str() {
        "" => "none yet",
        id => id,
    };
    let mut text = format!(
        "cluster {cluster_id}, leader {leader}, {} of {} voters answer\nvoter failures tolerated now: {}\n\
         copies of blobs: {}\n\n{}",
        status.voters_answering,
        status.voters,
        status.failures_tolerated,
        copies(status),
        columns(&head, &rows)
    );
    let forecasts: Vec<_> = status
        .nodes
        .iter()
        .filter_map(|node| {
            Some(format!(
                "disk of {}: {}",
                node.name,
                node.disk_forecast.as_ref()?.summary
            ))
        })
        .collect();
    if !forecasts.is_empty() {
        text.push_str(&format!("\n\n{}", forecasts.join("\n")));
    }
    for node in &status.nodes {
        for operation in &node.operations {
            text.push_str(&format!("\n\n{} is {operation}", node.name));
        }
        for warning in &node.warnings {
            text.push_str(&format!("\n\nwarning: {}: {warning}", node.name));
        }
    }
    text.extend(status.engines.iter().map(engine_warnings));
    for erasure in &status.erasures {
        text.push_str(&format!("\n\n{}", erasure.summary()));
    }
    for problem in &status.problems {
        text.push_str(&format!("\n\n! {problem}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use cluster::proto::AdminMember;

    use super::*;

    fn node(name: &str, role: &str) -> NodeStatusReply {
        let member = |node: u64| AdminMember {
            node,
            name: format!("n{node}"),
            address: format!("h:{node}"),
            voter: true,
            ..AdminMember::default()
        };
        NodeStatusReply {
            name: name.to_owned(),
            node: name[1..].parse().unwrap(),
            phase: "member".to_owned(),
            role: role.to_owned(),
            members: (1..=3).map(member).collect(),
            ..NodeStatusReply::default()
        }
    }

    fn problems_for_roles(nodes: &[(&str, &str)]) -> Vec<String> {
        let statuses = nodes.iter().map(|(name, role)| node(name, role));
        summary(&Survey::from_statuses(statuses.collect()), &[]).problems
    }

    // Creating a channel requires a runtime, even if the channel is never used.
    #[tokio::test]
    async fn reports_quorum_problems_with_remedies() {
        assert!(
            problems_for_roles(&[("n1", "leader"), ("n2", "follower"), ("n3", "follower")])
                .is_empty()
        );
        let one_down = problems_for_roles(&[("n1", "leader"), ("n2", "follower")]);
        assert_eq!(
            one_down,
            ["no answer from n3 (h:3): start the node, or check its log and its network"]
        );
        let alone = problems_for_roles(&[("n1", "follower")]);
        assert!(
            alone[0].contains("1 of 3 voters answer and 2 are needed"),
            "{alone:?}"
        );
        assert!(
            alone[0].contains("start 1 of n2 (h:2), n3 (h:3)"),
            "{alone:?}"
        );
        let no_leader =
            problems_for_roles(&[("n1", "follower"), ("n2", "candidate"), ("n3", "follower")]);
        assert!(no_leader[0].contains("has no leader"), "{no_leader:?}");
    }

    #[tokio::test]
    async fn only_healthy_voters_add_fault_tolerance() {
        let tolerated = |change: fn(&mut NodeStatusReply)| {
            let mut nodes = [1, 2, 3].map(|id| NodeStatusReply {
                node: id,
                ..node(&format!("n{id}"), "follower")
            });
            nodes[0].role = "leader".to_owned();
            change(&mut nodes[0]);
            summary(&Survey::from_statuses(nodes.to_vec()), &[]).failures_tolerated
        };
        assert_eq!(tolerated(|_| {}), 1);
        assert_eq!(tolerated(|status| status.node = 4), 0);
        assert_eq!(tolerated(|status| status.isolated = true), 0);
        assert_eq!(tolerated(|status| status.joint = true), 0);
        assert_eq!(tolerated(|status| status.disk = "full".to_owned()), 0);
    }

    #[tokio::test]
    async fn reports_non_fatal_problems() {
        let mut nodes = ["n1", "n2", "n3"].map(|name| node(name, "follower"));
        nodes[0].role = "leader".to_owned();
        nodes[0].bucket_fails = true;
        nodes[0].bucket_behind_entries = 17;
        nodes[0].members[1].draining = true;
        for (node, policy) in nodes.iter_mut().zip(["ab", "", "cd"]) {
            node.net_policy = policy.to_owned();
        }
        let hash = |name: &str, hash: &[u8]| StateHash {
            name: name.to_owned(),
            hash: hash.to_owned(),
        };
        let hashes = [hash("n1", b"a"), hash("n2", b"b"), hash("n3", b"a")];
        let reports = summary(&Survey::from_statuses(nodes.to_vec()), &hashes).problems;
        for (reports, part) in reports.iter().zip([
            "17 entries",
            "undrain n2",
            "n1, n3 against n2",
            "n1 against n3",
        ]) {
            assert!(reports.contains(part), "{reports}");
        }
        assert_eq!(reports.len(), 4, "{reports:?}");
        let agreeing = summary(&Survey::from_statuses(nodes.to_vec()), &hashes[..1]);
        assert_eq!(agreeing.problems.len(), 3);
    }
}
