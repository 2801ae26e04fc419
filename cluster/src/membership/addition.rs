//! Identifies a new node and adds it as a learner.

use std::collections::BTreeMap;
use std::time::Instant;

use base::ids::DirectoryId;
use base::names::Writer;
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;

use super::change::Members;
use super::change_error::ChangeError;
use super::discover::{PeerInfo, identify, identify_request};
use super::joiner_level;
use crate::peers::{Purpose, Route};
use crate::proto::command::Kind;
use crate::proto::peer_client::PeerClient;
use crate::proto::reply::Outcome;
use crate::proto::{AdoptRequest, Reason, RegisterNode};
use crate::types::Member;

/// A node that was added to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddedMember {
    /// The node's id.
    pub node: u64,
}

impl Members {
    /// Adds the empty node at `address` as a learner. The node must have been started with `--standby`.
    ///
    /// # Errors
    /// This node is not the leader, or the change is not confirmed. Or the new node does not answer, belongs to
    /// another cluster, is too old, or has a name that is already registered.
    pub async fn add(
        &self,
        address: &str,
        stay_learner: bool,
        deadline: Instant,
    ) -> Result<AddedMember, ChangeError> {
        let leader = self.require_leader()?;
        let found = self.identify_peer(Route::to(address)).await?;
        if let Some(cluster_id) = found.cluster_id {
            let own = self.0.home.marker().cluster_id();
            if Some(cluster_id) != own {
                return Err(ChangeError::Taken {
                    address: address.to_owned(),
                    cluster_id,
                });
            }
        }
        let Some(directory_id) = found.directory_id else {
            return Err(ChangeError::NotThere {
                address: address.to_owned(),
            });
        };
        let node = self.admit(&found, directory_id, false, deadline).await?;
        let cluster_id = self
            .0
            .home
            .marker()
            .cluster_id()
            .ok_or(ChangeError::NotMember)?;
        let name = found.name;
        let order = AdoptRequest {
            cluster_id: cluster_id.to_vec(),
            supersedes: Vec::new(),
            node,
            name: name.clone(),
            from: self.0.home.marker().name.to_string(),
            start: true,
            level: self.0.options.level,
            founding_level: self.0.home.marker().founding_level(),
            stay_learner,
        };
        let channel = self.0.peers.connect(address);
        let channel = channel.map_err(|_| ChangeError::NotThere {
            address: address.to_owned(),
        })?;
        PeerClient::new(channel)
            .adopt(order)
            .await
            .map_err(|status| {
                tracing::warn!(address, %status, "the node did not accept the request to add it");
                ChangeError::NotThere {
                    address: address.to_owned(),
                }
            })?;
        tracing::info!(address, term = leader.term, "{name} was added");
        Ok(AddedMember { node })
    }

    /// Assigns an id to the node and adds it as a learner. Skips the steps that an earlier attempt completed.
    pub(crate) async fn admit(
        &self,
        joiner: &PeerInfo,
        directory_id: DirectoryId,
        replaces_voter: bool,
        deadline: Instant,
    ) -> Result<u64, ChangeError> {
        let member = self.require_leader()?.parts;
        let (name, address) = (joiner.name.as_str(), joiner.route.address.as_str());
        joiner_level::check(&self.0, joiner)?;
        Box::pin(self.vacate_name(joiner, replaces_voter, deadline)).await?;
        let register = Kind::RegisterNode(RegisterNode {
            name: name.to_owned(),
            address: address.to_owned(),
            directory_id: directory_id.to_vec(),
            node: None,
            compute: joiner.compute,
        });
        let node = match self
            .0
            .propose(register, Writer::default(), deadline)
            .await?
            .reply
            .outcome
        {
            Some(Outcome::NodeRegistered(registered)) => registered.node,
            Some(Outcome::Refused(refused)) if refused.reason == i32::from(Reason::Exists) => {
                return Err(ChangeError::NameTaken {
                    name: name.to_owned(),
                    node: refused.actual,
                });
            }
            _ => {
                return Err(ChangeError::NoSuchMember {
                    member: name.to_owned(),
                });
            }
        };
        let metrics = member.raft.metrics().borrow_watched().clone();
        if metrics
            .membership_config
            .membership()
            .get_node(&node)
            .is_none()
        {
            joiner_level::record(&self.0, node, address, joiner.level, deadline).await?;
            let entry = Member {
                name: name.to_owned(),
                address: address.to_owned(),
            };
            let change = ChangeMembers::AddNodes(BTreeMap::from([(node, entry)]));
            let permit = self.begin_change().await?;
            self.change(member, permit, change, true, deadline).await?;
        }
        Ok(node)
    }

    pub(super) async fn identify_peer(&self, route: Route) -> Result<PeerInfo, ChangeError> {
        let address = route.address.clone();
        let request = identify_request(&self.0.home.marker());
        identify(&self.0.peers, route, request)
            .await
            .map_err(|_| ChangeError::NotThere { address })
    }

    /// Identifies a node that asks to join. Returns `None` unless that node answers at the address that it gave.
    pub(crate) async fn find(&self, address: &str, directory: DirectoryId) -> Option<PeerInfo> {
        let found = self.identify_peer(Route::to(address)).await.ok()?;
        (found.directory_id == Some(directory)).then_some(found)
    }

    /// A client for forwarding join and promotion requests to the leader.
    pub(crate) fn leader_client(
        &self,
        leader: u64,
    ) -> Option<PeerClient<crate::peers::PeerChannel>> {
        self.0
            .peers
            .channel(leader, Purpose::Forward)
            .ok()
            .map(PeerClient::new)
    }
}
