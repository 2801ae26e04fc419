//! `mcp-v8 admin blobs`: the status of each node's blob copies.

use std::collections::BTreeSet;

use bytesize::ByteSize;
use cluster::proto::{BlobRound, BlobStandingReply, BlobStandingRequest, DeclareBlobsLostRequest};
use serde::Serialize;
use storage::BlobId;
use stored_data::blobs::CENSUS_BLOBS_MAX;
use wire::rfc3339;

use super::args::OutputFormat;
use super::connection::Connection;
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

const NAMES_SHOWN_MAX: usize = 20;

#[derive(Default, Serialize)]
struct Blobs {
    blobs: u64,
    bytes: u64,
    in_bucket: u64,
    too_few: u64,
    /// Blobs whose only copy is in a storage class that does not allow reads.
    cold: u64,
    lost_blobs: BTreeSet<String>,
    unreachable_blobs: BTreeSet<String>,
    affected_sessions: BTreeSet<String>,
    nodes: Vec<Node>,
}

#[derive(Serialize)]
struct Node {
    node: String,
    #[serde(flatten)]
    standing: Option<NodeBlobStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize)]
struct NodeBlobStatus {
    copies: u64,
    bytes: u64,
    missing: u64,
    unknown: u64,
    damaged: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_check: Option<Check>,
}

#[derive(Serialize)]
struct Check {
    ended_at: String,
    read: u64,
    damaged: u64,
    fetched: u64,
    uploaded: u64,
    removed: u64,
    missing: u64,
}

/// Prints each node's blob status, after running a blob check on each node if `looks_after` is set.
///
/// The exit code is 1 if a node lacks a copy that it should have, a blob has too few copies or is cold, or a node does not
/// respond.
pub async fn blobs(
    connection: &Connection,
    form: OutputFormat,
    looks_after: bool,
) -> Result<Exit, AdminError> {
    let report = survey(connection, looks_after).await?;
    let is_complete = |node: &Node| {
        node.standing
            .as_ref()
            .is_some_and(|status| status.missing == 0)
    };
    let is_healthy =
        report.too_few == 0 && report.cold == 0 && report.nodes.iter().all(is_complete);
    print(form, &report, text)?;
    Ok(if is_healthy {
        Exit::Completed
    } else {
        Exit::Failed
    })
}

/// Declares the given blobs lost or, with `unreachable`, all that only unresponsive members may have.
pub async fn declare_lost(
    connection: &Connection,
    form: OutputFormat,
    ids: &[BlobId],
    unreachable: bool,
) -> Result<Exit, AdminError> {
    #[derive(Serialize)]
    struct Declaration {
        declared: Vec<String>,
    }
    let declared: Vec<_> = if unreachable {
        survey(connection, false)
            .await?
            .unreachable_blobs
            .into_iter()
            .collect()
    } else {
        ids.iter().map(ToString::to_string).collect()
    };
    for batch in declared.chunks(CENSUS_BLOBS_MAX) {
        let request = DeclareBlobsLostRequest {
            blobs: batch.to_vec(),
        };
        connection
            .call(request, async |mut client, request| {
                client.declare_blobs_lost(request).await
            })
            .await?;
    }
    print(form, &Declaration { declared }, |report| {
        format!("blobs declared lost: {}", report.declared.len())
    })?;
    Ok(Exit::Completed)
}

async fn survey(connection: &Connection, looks_after: bool) -> Result<Blobs, AdminError> {
    let overview = connection.overview().await?;
    let mut report = Blobs::default();
    let standing = async |connection: &Connection, target| {
        let request = BlobStandingRequest {
            target: Some(target),
            look_after: looks_after,
        };
        connection
            .call(request, async |mut client, request| {
                client.blob_standing(request).await
            })
            .await
    };
    let mut newest = 0;
    for (node, standing) in connection
        .ask_each_member(&overview.members, standing)
        .await
    {
        if let Ok(standing) = &standing
            && standing.blobs >= newest
        {
            newest = standing.blobs;
            (report.blobs, report.bytes) = (standing.blobs, standing.bytes);
            report.in_bucket = standing.in_bucket;
        }
        if let Ok(status) = &standing {
            report.too_few = report.too_few.max(status.too_few);
            report.cold = report.cold.max(status.cold);
            report.lost_blobs.extend(status.lost_blobs.iter().cloned());
            report
                .unreachable_blobs
                .extend(status.unreachable_blobs.iter().cloned());
            report
                .affected_sessions
                .extend(status.affected_sessions.iter().cloned());
        }
        let (standing, error) = match standing {
            Ok(standing) => (Some(NodeBlobStatus::from(standing)), None),
            Err(error) => (None, Some(error.to_string())),
        };
        report.nodes.push(Node {
            node,
            standing,
            error,
        });
    }
    report
        .unreachable_blobs
        .retain(|id| !report.lost_blobs.contains(id));
    Ok(report)
}

impl From<BlobStandingReply> for NodeBlobStatus {
    fn from(reply: BlobStandingReply) -> Self {
        Self {
            copies: reply.here,
            bytes: reply.here_bytes,
            missing: reply.missing_here,
            unknown: reply.unknown_here,
            damaged: reply.damaged_here,
            last_check: reply.last_round.map(Check::from),
        }
    }
}

impl From<BlobRound> for Check {
    fn from(round: BlobRound) -> Self {
        Self {
            ended_at: rfc3339(round.ended_ms),
            read: round.read,
            damaged: round.damaged,
            fetched: round.fetched,
            uploaded: round.uploaded,
            removed: round.removed,
            missing: round.missing,
        }
    }
}

fn text(report: &Blobs) -> String {
    let rows: Vec<_> = report.nodes.iter().map(row).collect();
    let head = [
        "NODE",
        "COPIES",
        "MIB",
        "MISSING",
        "UNKNOWN",
        "DAMAGED",
        "LAST CHECK",
    ];
    let mut text = format!(
        "{} blobs, {}; {} in the bucket; {} on too few nodes\n\n{}",
        report.blobs,
        ByteSize(report.bytes),
        report.in_bucket,
        report.too_few,
        columns(&head, &rows)
    );
    if report.cold > 0 {
        text += &format!(
            "\n\n! {} blobs are only in a cold storage class, such as Glacier; restore their objects, and run `admin blobs check`",
            report.cold
        );
    }
    for (title, names) in [
        (
            "Lost blobs, which are missing from every node",
            &report.lost_blobs,
        ),
        (
            "Sessions that need them; put the blobs back from a copy, or else reset or delete these and run `admin reclaim`",
            &report.affected_sessions,
        ),
        (
            "Unreachable blobs; start the members that are down, or run `admin blobs declare-lost`",
            &report.unreachable_blobs,
        ),
    ] {
        if !names.is_empty() {
            text += &format!("\n\n! {title}:");
            text.extend(
                names
                    .iter()
                    .take(NAMES_SHOWN_MAX)
                    .map(|name| format!("\n  {name}")),
            );
        }
        if names.len() > NAMES_SHOWN_MAX {
            text += &format!(
                "\n  and {} more, which --json lists",
                names.len() - NAMES_SHOWN_MAX
            );
        }
    }
    text
}

fn row(node: &Node) -> Vec<String> {
    let mut row = vec![node.node.clone()];
    let Some(status) = &node.standing else {
        row.push(node.error.clone().unwrap_or_default());
        return row;
    };
    let checked = |check: &Check| {
        format!(
            "{}: read {}, damaged {}, fetched {}, uploaded {}, removed {}, missing {}",
            check.ended_at,
            check.read,
            check.damaged,
            check.fetched,
            check.uploaded,
            check.removed,
            check.missing
        )
    };
    row.extend([
        status.copies.to_string(),
        (status.bytes >> 20).to_string(),
        status.missing.to_string(),
        status.unknown.to_string(),
        status.damaged.to_string(),
        status
            .last_check
            .as_ref()
            .map_or_else(|| "none since the node started".to_owned(), checked),
    ]);
    row
}
