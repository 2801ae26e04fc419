//! `mcp-v8 admin reclaim`: frees disk space on all nodes immediately.

use bytesize::ByteSize;
use cluster::proto::{ReclaimReply, ReclaimRequest, ReclaimedNode};
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::Connection;
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

#[derive(Serialize)]
struct ReclaimReport {
    /// Number of unreferenced heaps and blobs that were deleted.
    forgotten: u64,
    /// Total bytes freed on all nodes.
    bytes: u64,
    nodes: Vec<Node>,
}

#[derive(Serialize)]
struct Node {
    node: String,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    gave: Option<FreedSpace>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Serialize)]
struct FreedSpace {
    bytes: u64,
    blob_bytes: u64,
    log_bytes: u64,
    state_bytes: u64,
    disk_free_bytes: u64,
}

/// Makes all nodes delete unreferenced data. The exit code is 1 if any node fails to.
pub async fn reclaim(connection: &Connection, form: OutputFormat) -> Result<Exit, AdminError> {
    let request = ReclaimRequest::default();
    let reply = connection
        .call(request, async |mut client, request| {
            client.reclaim(request).await
        })
        .await?;
    let reclaimed = ReclaimReport::from(reply);
    print(form, &reclaimed, text)?;
    let all = reclaimed.nodes.iter().all(|node| node.error.is_none());
    Ok(if all { Exit::Completed } else { Exit::Failed })
}

impl From<ReclaimReply> for ReclaimReport {
    fn from(reply: ReclaimReply) -> Self {
        let nodes: Vec<_> = reply.nodes.into_iter().map(Node::from).collect();
        let gave = nodes.iter().filter_map(|node| node.gave.as_ref());
        Self {
            forgotten: reply.forgotten,
            bytes: gave.map(|gave| gave.bytes).sum(),
            nodes,
        }
    }
}

impl From<ReclaimedNode> for Node {
    fn from(node: ReclaimedNode) -> Self {
        let gave = FreedSpace {
            bytes: node.blob_bytes + node.log_bytes + node.state_bytes,
            blob_bytes: node.blob_bytes,
            log_bytes: node.log_bytes,
            state_bytes: node.state_bytes,
            disk_free_bytes: node.free_bytes,
        };
        Self {
            node: node.name,
            gave: node.error.is_empty().then_some(gave),
            error: Some(node.error).filter(|error| !error.is_empty()),
        }
    }
}

fn text(report: &ReclaimReport) -> String {
    let head = ["NODE", "FREED MIB", "BLOBS", "LOG", "STATE", "FREE NOW"];
    let mib = |bytes: u64| (bytes >> 20).to_string();
    let rows = report.nodes.iter().map(|node| {
        let mut row = vec![node.node.clone()];
        match &node.gave {
            Some(gave) => row.extend([
                mib(gave.bytes),
                mib(gave.blob_bytes),
                mib(gave.log_bytes),
                mib(gave.state_bytes),
                mib(gave.disk_free_bytes),
            ]),
            None => row.extend(node.error.clone()),
        }
        row
    });
    let rows: Vec<_> = rows.collect();
    format!(
        "deleted {} unreferenced heaps and blobs; freed {}\n\n{}",
        report.forgotten,
        ByteSize(report.bytes),
        columns(&head, &rows)
    )
}
