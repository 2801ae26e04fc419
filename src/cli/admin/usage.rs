//! `mcp-v8 admin usage`: what occupies the nodes' disks.

use bytesize::ByteSize;
use cluster::proto::{DiskUsageReply, DiskUsageRequest, NamedBytes, Target};
use serde_json::{Value, json};

use super::args::OutputFormat;
use super::connection::{Connection, target};
use super::error::AdminError;
use super::print::{columns, print};
use crate::cli::Exit;

type NodeUsage = (String, Result<DiskUsageReply, AdminError>);

/// Prints each node's files, and the cluster's data as the leader measures it.
pub async fn usage(
    connection: &Connection,
    form: OutputFormat,
    top: u32,
) -> Result<Exit, AdminError> {
    let overview = connection.overview().await?;
    let cluster = measure(connection, target(&overview.name), Some(top)).await?;
    let nodes = connection
        .ask_each_member(&overview.members, async |connection, node| {
            measure(connection, node, None).await
        })
        .await;
    print(form, &to_json(&cluster, &nodes), |_| {
        to_text(&cluster, &nodes)
    })?;
    Ok(Exit::Completed)
}

async fn measure(
    connection: &Connection,
    node: Target,
    largest_sessions: Option<u32>,
) -> Result<DiskUsageReply, AdminError> {
    let name = node.node.clone();
    let request = DiskUsageRequest {
        target: Some(node),
        largest_sessions,
    };
    connection
        .call_long(&name, request, async |mut client, request| {
            client.disk_usage(request).await
        })
        .await
}

fn to_json(cluster: &DiskUsageReply, nodes: &[NodeUsage]) -> Value {
    let by_name = |sizes: &[NamedBytes]| -> Value {
        sizes
            .iter()
            .map(|size| (size.name.clone(), size.bytes))
            .collect()
    };
    let nodes = nodes.iter().map(|(node, usage)| match usage {
        Ok(usage) => {
            json!({"node": node, "bytes": by_name(&usage.files), "free_bytes": usage.free_bytes})
        }
        Err(error) => json!({"node": node, "error": error.to_string()}),
    });
    let sessions = cluster
        .sessions
        .iter()
        .map(|session| json!({"name": session.name, "bytes": session.bytes}));
    json!({
        "nodes": nodes.collect::<Value>(),
        "data_bytes": by_name(&cluster.data),
        "largest_sessions": sessions.collect::<Value>(),
        "reclaimable_bytes": cluster.reclaimable_bytes,
    })
}

fn mib(bytes: u64) -> String {
    format!("{:.2}", bytes as f64 / f64::from(1 << 20))
}

fn size_table(title: &str, sizes: &[NamedBytes]) -> String {
    let rows: Vec<_> = sizes
        .iter()
        .map(|size| vec![size.name.clone(), mib(size.bytes)])
        .collect();
    columns(&[title, "MIB"], &rows)
}

fn to_text(cluster: &DiskUsageReply, nodes: &[NodeUsage]) -> String {
    let parts: Vec<_> = cluster
        .files
        .iter()
        .map(|part| part.name.to_uppercase())
        .collect();
    let mut head = vec!["NODE (MIB)"];
    head.extend(parts.iter().map(String::as_str).chain(["FREE"]));
    let mut rows = Vec::new();
    let mut failures = String::new();
    for (node, usage) in nodes {
        match usage {
            Ok(usage) => {
                let sizes = usage
                    .files
                    .iter()
                    .map(|part| part.bytes)
                    .chain([usage.free_bytes]);
                rows.push(
                    std::iter::once(node.clone())
                        .chain(sizes.map(mib))
                        .collect(),
                );
            }
            Err(error) => failures.push_str(&format!("\n{node}: {error}")),
        }
    }
    format!(
        "{}{failures}\n\n{}\n\n{}\n\n`mcp-v8 admin reclaim` would delete {} from each copy of the data, and \
         shorten the logs.",
        columns(&head, &rows),
        size_table("DATA (ONE COPY)", &cluster.data),
        size_table("LARGEST SESSIONS", &cluster.sessions),
        ByteSize(cluster.reclaimable_bytes)
    )
}
