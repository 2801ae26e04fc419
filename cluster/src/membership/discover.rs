//! Queries the identity of other nodes with the `Identify` call.

use std::time::Duration;

use futures::future::join_all;
use tonic::Code;

use crate::architecture::Architecture;
use crate::ids::{ClusterId, DirectoryId};
use crate::peers::Peers;
use crate::proto::peer_client::PeerClient;
use crate::proto::{IdentifyReply, IdentifyRequest};

/// Timeout for one `Identify` call.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's reply to `Identify`.
#[derive(Clone, Debug)]
pub(crate) struct PeerInfo {
    /// The address that was contacted.
    pub address: String,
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
    /// The highest command level that the node knows; `None` for releases before 0.3.0.
    pub level: Option<u32>,
    /// The peer's architecture.
    pub architecture: Architecture,
}

impl PeerInfo {
    fn new(address: String, reply: IdentifyReply) -> Self {
        let directory = |bytes: &[u8]| DirectoryId::try_from(bytes).ok();
        Self {
            address,
            name: reply.name,
            directory_id: directory(&reply.directory_id),
            cluster_id: directory(&reply.cluster_id),
            member: reply.member,
            leads: reply.node != 0 && reply.leader == reply.node,
            asker: (reply.your_node != 0)
                .then(|| (reply.your_node, directory(&reply.your_directory_id))),
            level: (reply.level > 0).then_some(reply.level),
            architecture: Architecture::of_baseline(&reply.cpu_baseline),
        }
    }

    /// Returns whether the peer's version can be in one cluster with a node of `architecture`.
    pub fn works_with(&self, architecture: Architecture) -> bool {
        self.level.unwrap_or_default() >= architecture.required_level()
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

/// Identifies the node at `address`.
pub(crate) async fn identify(
    peers: &Peers,
    address: &str,
    request: IdentifyRequest,
) -> Result<PeerInfo, IdentifyError> {
    let query = async {
        let channel = peers.connect(address).map_err(|_| IdentifyError::Silent)?;
        match PeerClient::new(channel).identify(request).await {
            Ok(reply) => Ok(PeerInfo::new(address.to_owned(), reply.into_inner())),
            Err(status) => {
                tracing::debug!(address, %status, "cannot identify the peer");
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
            .map(|address| identify(peers, address, request.clone())),
    )
    .await
}
