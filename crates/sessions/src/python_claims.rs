//! Each node's claim: a cluster setting that names the Python template it uses, and says whether it wants to build it.

use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stored_data::proposal::Proposal;

use crate::Error;

const SETTING_PREFIX: &str = "python.node.";
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct StoredClaim {
    template: String,
    incarnation: u64,
    is_building: bool,
    /// The claims that releases up to 0.6.0 stored omit this.
    #[serde(default)]
    is_building_second: bool,
}

/// A queue of nodes that want to build a template. The second template must not delay another node's first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Queue {
    /// For the template that a node needs before it can run Python.
    First,
    /// For the template with SciPy.
    Second,
}

/// The claim of a member of the cluster.
pub struct Claim {
    /// The node's Raft id.
    pub node: u64,
    /// The name of the Python template that the node uses.
    pub template: String,
    /// Whether the process that wrote the claim is still running.
    pub is_live: bool,
    /// The queue that the node is in, and when it joined.
    pub queued_ms: Option<(Queue, u64)>,
}

/// Writes this node's claim. Afterwards, [`read_all`] sees it and all earlier ones.
#[boxed]
pub async fn announce(
    cluster: &Cluster,
    template: &str,
    queue: Option<Queue>,
) -> Result<(), Error> {
    let node = cluster.node().ok_or_else(|| Error::Unavailable {
        reason: "the node has not joined its cluster".into(),
    })?;
    let claim = StoredClaim {
        template: template.to_owned(),
        incarnation: cluster.incarnation(),
        is_building: queue == Some(Queue::First),
        is_building_second: queue == Some(Queue::Second),
    };
    write(
        cluster,
        format!("{SETTING_PREFIX}{node}"),
        json!(claim).to_string(),
    )
    .await
}

/// Deletes this node's claim, if it has one.
#[boxed]
pub async fn withdraw(cluster: &Cluster) -> Result<(), Error> {
    for claim in read_all(cluster).await? {
        if Some(claim.node) == cluster.node() {
            let name = format!("{SETTING_PREFIX}{}", claim.node);
            write(cluster, name, String::new()).await?;
        }
    }
    Ok(())
}

/// Whether another member had Python when it last ran.
pub async fn has_python_peer(cluster: &Cluster) -> Result<bool, Error> {
    let claims = read_all(cluster).await?;
    Ok(claims
        .iter()
        .any(|claim| Some(claim.node) != cluster.node()))
}

/// Reads the claims of all known nodes.
#[boxed]
pub async fn read_all(cluster: &Cluster) -> Result<Vec<Claim>, Error> {
    let mut claims = Vec::new();
    for node in cluster.state().known_nodes() {
        let name = format!("{SETTING_PREFIX}{}", node.id);
        if let Some(setting) = cluster.state().setting(&name).await?
            && let Ok(claim) = serde_json::from_str::<StoredClaim>(&setting.value)
        {
            let is_live = node.alive && node.incarnation == claim.incarnation;
            let queue = match (claim.is_building, claim.is_building_second) {
                (true, _) => Some(Queue::First),
                (_, true) => Some(Queue::Second),
                _ => None,
            };
            claims.push(Claim {
                node: node.id,
                template: claim.template,
                is_live,
                queued_ms: queue
                    .filter(|_| is_live)
                    .map(|queue| (queue, setting.changed_ms)),
            });
        }
    }
    Ok(claims)
}

/// Returns the node that may build now, unless it is this one.
pub async fn other_builder(cluster: &Cluster, queue: Queue) -> Result<Option<u64>, Error> {
    let claims = read_all(cluster).await?;
    let first = claims
        .iter()
        .filter_map(|claim| {
            let (joined, joined_ms) = claim.queued_ms?;
            (joined == queue).then_some((joined_ms, claim.node))
        })
        .min();
    Ok(first
        .map(|(_, node)| node)
        .filter(|node| Some(*node) != cluster.node()))
}

/// Deletes the claims of nodes that have left the cluster.
#[boxed]
pub async fn delete_orphans(cluster: &Cluster) -> Result<(), Error> {
    for setting in cluster.state().settings().await?.rows {
        let node = setting
            .name
            .strip_prefix(SETTING_PREFIX)
            .and_then(|id| id.parse::<u64>().ok());
        if let Some(node) = node
            && cluster.state().is_removed(node).await
        {
            write(cluster, setting.name, String::new()).await?;
        }
    }
    Ok(())
}

async fn write(cluster: &Cluster, name: String, value: String) -> Result<(), Error> {
    let command = Kind::SetSetting(SetSetting { name, value });
    Proposal::internal(cluster, command, Instant::now() + WRITE_TIMEOUT)
        .applied_locally()
        .commit(|refused| Error::Refused {
            reason: refused.reason,
        })
        .await
        .map(drop)
}
