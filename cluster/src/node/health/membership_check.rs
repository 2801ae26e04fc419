//! Checks with the peers that this node still belongs to the cluster, at startup and whenever it has no leader.
//!
//! Otherwise a node that was removed while it was down, or that was given another cluster's data directory, would wait
//! forever: no peer contacts it, and it may not vote.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::membership::{PeerInfo, discover, identify_request};
use crate::node::core::Core;
use crate::node::phase::Failure;

/// Interval between checks while there is no leader.
const PERIOD: Duration = Duration::from_secs(2);

/// Fails the node when its peers report that it is not a member of their cluster.
pub(in crate::node) async fn membership_check_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    // Check the configured peers once even if there is a leader: a node with another cluster's directory may find a
    // leader in that cluster.
    let named: BTreeSet<String> = configured_peers(&core).collect();
    let mut confirmed = named.is_empty();
    loop {
        if confirmed {
            tokio::time::sleep(PERIOD).await;
            // A learner remembers its last leader forever, so only recent contact counts.
            if core.leader().is_some() {
                continue;
            }
        }
        let request = identify_request(&core.home.marker());
        let is_in_doubt = !confirmed || member.leader.known().is_none();
        let addresses: Vec<String> = if confirmed {
            addresses(&core).into_iter().collect()
        } else {
            named.iter().cloned().collect()
        };
        for peer in discover(&core.peers, &addresses, &request).await.found {
            if !peer.member {
                continue;
            }
            if let Some(failure) = proven_removal(&core, &peer) {
                return core.stop_as_removed(failure).await;
            }
            if is_in_doubt && let Some(failure) = foreign_cluster(&core, &peer) {
                return core.fail(failure);
            }
            confirmed = true;
        }
        if !confirmed {
            tokio::time::sleep(PERIOD).await;
        }
    }
}

/// The addresses in `--peers` and `--join`, without this node's own.
pub(in crate::node) fn configured_peers(core: &Core) -> impl Iterator<Item = String> {
    let peers = core.options.peers.iter().map(|peer| peer.address.clone());
    let all = peers.chain(core.options.join.iter().cloned());
    all.filter(|address| !address.is_empty() && *address != core.address)
}

fn addresses(core: &Core) -> BTreeSet<String> {
    let members = core
        .status()
        .members
        .into_iter()
        .filter(|member| !member.compute)
        .map(|member| member.address);
    members
        .chain(configured_peers(core))
        .filter(|address| !address.is_empty() && *address != core.address)
        .collect()
}

/// Returns the failure, if the peer has applied this node's removal.
fn proven_removal(core: &Core, peer: &PeerInfo) -> Option<Failure> {
    let marker = core.home.marker();
    if peer.cluster_id != marker.cluster_id() || !peer.asker_is_removed {
        return None;
    }
    let name = marker.name;
    Some(match peer.asker {
        Some((node, _)) => Failure::Known { name, node },
        None => Failure::Removed { name },
    })
}

/// Returns the failure, if the peer belongs to another cluster.
fn foreign_cluster(core: &Core, peer: &PeerInfo) -> Option<Failure> {
    let own = core.home.marker().cluster_id()?;
    let found = peer.cluster_id?;
    (found != own).then(|| Failure::Foreign {
        own,
        peer: peer.name.clone(),
        found,
    })
}
