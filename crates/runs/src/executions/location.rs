//! Locates an execution from its id, which names a node and one of that node's incarnations.

use std::time::{Duration, Instant};

use cluster::node::Cluster;

use crate::run::{Error, ExecutionId};

/// Time limit for catching up with the cluster to learn of another node's new incarnation.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The node that can answer queries about an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExecutionLocation {
    /// This node.
    Here,
    /// The node that the execution's id names, which is alive.
    There,
}

/// Determines which node can answer queries about an execution.
pub(super) async fn of(cluster: &Cluster, id: &ExecutionId) -> Result<ExecutionLocation, Error> {
    let here = cluster.node().ok_or(Error::NotMember)?;
    if id.node == here {
        return check_incarnation(id, cluster.incarnation(), true)
            .map(|()| ExecutionLocation::Here);
    }
    let mut record = cluster.state().known_node(id.node);
    if record
        .as_ref()
        .is_none_or(|known| known.incarnation < id.incarnation)
    {
        // This node may not have applied the record of a new incarnation yet.
        // Boxed because this path is rare and its future is large.
        let caught_up = Box::pin(cluster.linearizable(Instant::now() + CATCH_UP_TIMEOUT));
        if let Err(error) = caught_up.await {
            tracing::debug!(%error, node = id.node, "failed to refresh another node's record");
        }
        record = cluster.state().known_node(id.node);
    }
    match record {
        Some(record) => check_incarnation(id, record.incarnation, record.alive)
            .map(|()| ExecutionLocation::There),
        // Node ids are never reused, so the node was removed and its executions are lost.
        None if was_assigned(cluster, id.node).await => Err(Error::Lost { id: *id }),
        None => Err(Error::NotFound { id: *id }),
    }
}

/// Returns whether this node id was ever assigned, according to the local state.
async fn was_assigned(cluster: &Cluster, node: u64) -> bool {
    match cluster.state().next_node().await {
        Ok(next) => node > 0 && node < next,
        Err(error) => {
            tracing::warn!(%error, "failed to read which node ids were assigned");
            false
        }
    }
}

/// Checks that the incarnation in `id` is still running, given the node's newest known incarnation.
fn check_incarnation(id: &ExecutionId, newest: u64, alive: bool) -> Result<(), Error> {
    if id.incarnation > newest {
        Err(Error::NotFound { id: *id })
    } else if id.incarnation < newest || !alive {
        Err(Error::Lost { id: *id })
    } else {
        Ok(())
    }
}

/// Resolves a node name or id. Returns `None` if it refers to this node.
pub(super) fn resolve_node(cluster: &Cluster, name: &str) -> Result<Option<u64>, Error> {
    let records = cluster.state().known_nodes();
    let record = records
        .iter()
        .find(|record| record.name == name)
        .or_else(|| records.iter().find(|record| record.id.to_string() == name));
    let record = record.ok_or_else(|| Error::NodeNotFound {
        name: name.to_owned(),
    })?;
    Ok((Some(record.id) != cluster.node()).then_some(record.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn execution_is_lost_with_its_incarnation() {
        let id = ExecutionId::new(2, 100);
        assert_eq!(check_incarnation(&id, 100, true), Ok(()));
        assert_eq!(check_incarnation(&id, 100, false), Err(Error::Lost { id }));
        assert_eq!(check_incarnation(&id, 101, true), Err(Error::Lost { id }));
        assert_eq!(
            check_incarnation(&id, 99, true),
            Err(Error::NotFound { id })
        );
    }
}
