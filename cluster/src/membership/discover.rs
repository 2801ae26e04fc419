//! Queries the identity of other nodes with the `Identify` call.

use std::collections::BTreeSet;
use std::time::Duration;

use base::ids::{ClusterId, DirectoryId};
use futures::future::join_all;
use tonic::Code;

use super::marker::Marker;
use crate::node::Failure;
use crate::peers::{Peers, Route};
use crate::proto::peer_client::PeerClient;
use crate::proto::{IdentifyReply, IdentifyRequest};
use crate::state::LEVEL_MIN;

/// Timeout for one `Identify` call.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's reply to `Identify`.
#[derive(Clone, Debug)]
pub(crate) struct PeerInfo {
    /// The route at which the peer answered.
    pub route: Route,
    /// The peer's node id, or 0 if it is not a member.
    pub node: u64,
    /// Whether the peer was started as a compute node.
    pub compute: bool,
    /// The peer's name.
    pub name: String,
    /// The id of the peer's data directory, or `None` if the reply has no valid id.
    pub directory_id: Option<DirectoryId>,
    /// The cluster that the peer belongs to or has agreed to form.
    pub cluster_id: Option<ClusterId>,
    /// Whether the peer has started as a member.
    pub member: bool,
    /// Whether the peer is the leader of its cluster.
    pub leads: bool,
    /// The node id and directory id that the peer's cluster has registered for the caller's name.
    pub asker: Option<(u64, Option<DirectoryId>)>,
    /// Whether the member with the caller's name has no vote.
    pub asker_is_learner: bool,
    /// Whether the peer has applied the caller's removal.
    pub asker_is_removed: bool,
    /// The highest command level that the node knows, or 0 if its release is too old to report one.
    pub level: u32,
}

impl PeerInfo {
    fn new(route: Route, reply: IdentifyReply) -> Self {
        let directory = |bytes: &[u8]| DirectoryId::try_from(bytes).ok();
        Self {
            route,
            node: reply.node,
            compute: reply.compute,
            asker_is_learner: reply.your_node_is_learner,
            asker_is_removed: reply.you_are_removed == Some(true),
            name: reply.name,
            directory_id: directory(&reply.directory_id),
            cluster_id: directory(&reply.cluster_id),
            member: reply.member,
            leads: reply.node != 0 && reply.leader == reply.node,
            asker: (reply.your_node != 0)
                .then(|| (reply.your_node, directory(&reply.your_directory_id))),
            level: reply.level,
        }
    }

    /// Whether the peer's release cannot share a cluster with this one.
    pub fn is_too_old(&self) -> bool {
        self.level < LEVEL_MIN
    }
}

/// Checks that this node can share a cluster with all of `peers`.
///
/// # Errors
/// Some of them are too old.
pub(crate) fn refuse_old_peers(peers: &[PeerInfo]) -> Result<(), Failure> {
    let old = peers.iter().filter(|peer| peer.is_too_old());
    let names: BTreeSet<String> = old.map(|peer| peer.name.clone()).collect();
    match names.is_empty() {
        true => Ok(()),
        false => Err(Failure::OldPeers {
            names: Vec::from_iter(names),
        }),
    }
}

/// Why an `Identify` call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdentifyError {
    /// The peer did not answer.
    Silent,
    /// The peer rejected this node's secret or certificate.
    Refuses,
}

/// The request with which the node of `marker` introduces itself.
pub(crate) fn identify_request(marker: &Marker) -> IdentifyRequest {
    IdentifyRequest {
        name: marker.name.to_string(),
        directory_id: marker.directory_id.to_vec(),
        node: marker.node().unwrap_or_default(),
    }
}

/// Identifies the node at the end of `route`.
pub(crate) async fn identify(
    peers: &Peers,
    route: Route,
    request: IdentifyRequest,
) -> Result<PeerInfo, IdentifyError> {
    let query = async {
        let channel = peers
            .connect_through(&route)
            .map_err(|_| IdentifyError::Silent)?;
        match PeerClient::new(channel).identify(request).await {
            Ok(reply) => Ok(PeerInfo::new(route.clone(), reply.into_inner())),
            Err(status) => {
                tracing::debug!(%route, %status, "cannot identify the peer");
                Err(match status.code() {
                    Code::Unauthenticated | Code::PermissionDenied => IdentifyError::Refuses,
                    _ => IdentifyError::Silent,
                })
            }
        }
    };
    let answer = tokio::time::timeout(IDENTIFY_TIMEOUT, query).await;
    answer.unwrap_or(Err(IdentifyError::Silent))
}

/// Identifies several nodes concurrently. The results are in the order of `addresses`.
pub(crate) async fn identify_all(
    peers: &Peers,
    addresses: &[String],
    request: &IdentifyRequest,
) -> Vec<Result<PeerInfo, IdentifyError>> {
    join_all(
        addresses
            .iter()
            .map(|address| identify(peers, Route::to(address), request.clone())),
    )
    .await
}

/// The result of [`discover`].
#[derive(Default)]
pub(crate) struct Discovery {
    /// The other nodes that answered, each once.
    pub found: Vec<PeerInfo>,
    /// Describes the addresses at which no other node answered.
    pub missing: Vec<String>,
}

/// Identifies the nodes at every IP address of every entry in `addresses`.
pub(crate) async fn discover(
    peers: &Peers,
    addresses: &[String],
    request: &IdentifyRequest,
) -> Discovery {
    let mut searches = Vec::new();
    for address in addresses {
        searches.push(async move {
            let mut calls = Vec::new();
            for route in Route::resolve(address).await {
                calls.push(identify(peers, route, request.clone()));
            }
            (address, join_all(calls).await)
        });
    }
    let own_directory = DirectoryId::try_from(&request.directory_id[..]).ok();
    let mut discovery = Discovery::default();
    for (address, replies) in join_all(searches).await {
        let is_refused = replies
            .iter()
            .any(|reply| matches!(reply, Err(IdentifyError::Refuses)));
        let mut others: Vec<_> = replies.into_iter().flatten().collect();
        others.retain(|peer| peer.directory_id != own_directory);
        if others.is_empty() {
            let reason = if is_refused {
                " (it refuses this node's secret or certificate)"
            } else {
                ""
            };
            discovery.missing.push(format!("{address}{reason}"));
        }
        for peer in others {
            if discovery
                .found
                .iter()
                .all(|known| known.directory_id != peer.directory_id)
            {
                discovery.found.push(peer);
            }
        }
    }
    discovery
}
