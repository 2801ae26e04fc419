//! Maintenance commands: snapshot, log purge, compaction, and comparison of the nodes' state hashes.

use cluster::proto::{
    CompactRequest, PurgeLogRequest, StateHashReply, StateHashRequest, TakeSnapshotRequest,
};
use common::util::hex;
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::{Connection, target};
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

#[derive(Serialize)]
struct Index {
    index: u64,
}

#[derive(Serialize)]
struct Hashes {
    equal: bool,
    nodes: Vec<NodeHash>,
}

#[derive(Serialize)]
struct NodeHash {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// Takes a snapshot of one node's state.
pub async fn snapshot(
    connection: &Connection,
    form: OutputFormat,
    member: Option<&str>,
) -> Result<Exit, AdminError> {
    let request = TakeSnapshotRequest {
        target: member.map(target),
    };
    let taken = connection
        .call_long(
            member.unwrap_or_default(),
            request,
            async |mut client, request| client.take_snapshot(request).await,
        )
        .await?;
    let index = taken.index;
    print(form, &Index { index }, |it| {
        format!("took a snapshot up to index {}", it.index)
    })?;
    Ok(Exit::Completed)
}

/// Deletes the log entries that one node's snapshot covers.
pub async fn purge(
    connection: &Connection,
    form: OutputFormat,
    member: Option<&str>,
) -> Result<Exit, AdminError> {
    let request = PurgeLogRequest {
        target: member.map(target),
    };
    let purged = connection
        .call(request, async |mut client, request| {
            client.purge_log(request).await
        })
        .await?;
    let index = purged.index;
    print(form, &Index { index }, |it| {
        format!("purged the log up to index {}", it.index)
    })?;
    Ok(Exit::Completed)
}

#[derive(Serialize)]
struct CompactionReport {
    before_bytes: u64,
    after_bytes: u64,
}

/// Rewrites one node's state to free disk space.
pub async fn compact(
    connection: &Connection,
    form: OutputFormat,
    member: Option<&str>,
) -> Result<Exit, AdminError> {
    let request = CompactRequest {
        target: member.map(target),
    };
    let compacted = connection
        .call_long(
            member.unwrap_or_default(),
            request,
            async |mut client, request| client.compact(request).await,
        )
        .await?;
    let compacted = CompactionReport {
        before_bytes: compacted.before_bytes,
        after_bytes: compacted.after_bytes,
    };
    print(form, &compacted, |it| {
        format!(
            "compacted the state to {} bytes (was {})",
            it.after_bytes, it.before_bytes
        )
    })?;
    Ok(Exit::Completed)
}

/// Compares the state hashes of all nodes at one log index.
pub async fn hash(
    connection: &Connection,
    form: OutputFormat,
    scan: bool,
) -> Result<Exit, AdminError> {
    let overview = connection.overview().await?;
    // Every live node eventually applies what the leader has applied.
    let index = if scan { 0 } else { overview.applied_index };
    let hash = async |connection: &Connection, target: cluster::proto::Target| {
        let name = target.node.clone();
        let request = StateHashRequest {
            target: Some(target),
            index,
            scan,
        };
        connection
            .call_long(&name, request, async |mut client, request| {
                client.state_hash(request).await
            })
            .await
    };
    let mut nodes = Vec::new();
    for (name, hashed) in connection.ask_each_member(&overview.members, hash).await {
        nodes.push(match hashed {
            Ok(StateHashReply { index, hash }) => NodeHash {
                name,
                index: Some(index),
                hash: Some(hex::encode(&hash)),
                error: None,
            },
            Err(error) => NodeHash {
                name,
                index: None,
                hash: None,
                error: Some(error.to_string()),
            },
        });
    }
    let hashes = Hashes {
        equal: equal(&nodes),
        nodes,
    };
    print(form, &hashes, table)?;
    Ok(if hashes.equal {
        Exit::Completed
    } else {
        Exit::Failed
    })
}

/// Whether all nodes that report the same log index also report the same hash.
fn equal(nodes: &[NodeHash]) -> bool {
    let known = || nodes.iter().filter(|node| node.hash.is_some());
    known().all(|one| known().all(|other| one.index != other.index || one.hash == other.hash))
}

fn table(hashes: &Hashes) -> String {
    let row = |node: &NodeHash| {
        let index = node
            .index
            .map(|index| index.to_string())
            .unwrap_or_default();
        let hash = node.hash.clone().or(node.error.clone()).unwrap_or_default();
        vec![node.name.clone(), index, hash]
    };
    let rows: Vec<_> = hashes.nodes.iter().map(row).collect();
    let verdict = match hashes.equal {
        true => "hashes are equal on all nodes at the same index",
        false => {
            "DIFFERENT: remove the node whose hash differs, empty its data directory, and let it rejoin"
        }
    };
    format!(
        "{}\n\n{verdict}",
        columns(&["NAME", "INDEX", "HASH"], &rows)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_hashes_only_at_same_index() {
        let node = |index, hash: &str| NodeHash {
            name: String::new(),
            index: Some(index),
            hash: Some(hash.to_owned()),
            error: None,
        };
        assert!(equal(&[node(1, "a"), node(2, "b")]));
        assert!(!equal(&[node(1, "a"), node(2, "b"), node(1, "c")]));
    }
}
