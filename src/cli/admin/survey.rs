//! Queries the status of all nodes concurrently. A node that hangs is left out and costs at most one timeout.

use std::collections::BTreeMap;

use cluster::peers::PeerChannel;
use cluster::proto::admin_client::AdminClient;
use cluster::proto::{AdminMember, NodeStatusReply, StateHashRequest};
use futures::future::join_all;
use wire::diagnosis::{ClusterReport, StateHash};

use super::connection::{Connection, STATUS_TIMEOUT, target};
use super::error::AdminError;

/// The statuses of all nodes that responded.
pub struct Survey {
    /// The status from the best-informed node: the leader, if there is one.
    pub overview: NodeStatusReply,
    /// The responses, by node name.
    answers: BTreeMap<String, NodeResponse>,
}

/// A node's status, and the route over which it was obtained.
struct NodeResponse {
    status: NodeStatusReply,
    channel: PeerChannel,
    /// The member to which the endpoint relayed the request; empty if the node was queried directly.
    relayed_to: String,
}

impl Survey {
    /// Queries each endpoint directly, and every other member through the endpoints.
    pub async fn collect(connection: &Connection) -> Result<Self, AdminError> {
        let direct = connection.channels().map(async |channel| {
            let status = connection.status_of(channel.clone(), "").await.ok()?;
            Some(NodeResponse {
                status,
                channel,
                relayed_to: String::new(),
            })
        });
        let all = async {
            let overview = connection.overview().await?;
            // Members that are endpoints are queried directly.
            let members = overview.members.iter();
            let members = members.filter(|member| !connection.has_endpoint(&member.address));
            let relayed = members.map(async |member| query_via_endpoint(connection, member).await);
            let relayed = join_all(relayed).await;
            Ok::<_, AdminError>((overview, relayed))
        };
        let (direct, all) = tokio::join!(join_all(direct), all);
        let (overview, relayed) = all?;
        // Direct responses come last, so that they replace relayed ones.
        let found = relayed.into_iter().chain(direct).flatten();
        Ok(Self {
            overview,
            answers: found
                .map(|answer| (answer.status.name.clone(), answer))
                .collect(),
        })
    }

    /// The status of each node that responded.
    pub fn statuses(&self) -> impl Iterator<Item = &NodeStatusReply> {
        self.answers.values().map(|answer| &answer.status)
    }

    /// The channels over which the nodes that follow the confirmed leader responded.
    pub fn channels_with_leader(&self) -> impl Iterator<Item = PeerChannel> {
        let leader = self.leader().map(|leader| leader.node);
        self.answers
            .values()
            .filter(move |answer| Some(answer.status.leader) == leader && !answer.status.isolated)
            .map(|answer| answer.channel.clone())
    }

    /// The responses in the form that the diagnosis takes.
    pub fn report(&self) -> ClusterReport<'_> {
        ClusterReport {
            overview: &self.overview,
            statuses: self.statuses().collect(),
        }
    }

    /// The confirmed leader.
    pub fn leader(&self) -> Option<&NodeStatusReply> {
        self.report().leader()
    }

    /// The status of the named member, if it responded.
    pub fn status(&self, name: &str) -> Option<&NodeStatusReply> {
        self.answers.get(name).map(|answer| &answer.status)
    }

    /// The state hashes of all responding members, at the last log index that all of them have applied. A member that
    /// no longer retains the hash for that index is omitted.
    pub async fn state_hashes(&self) -> Vec<StateHash> {
        let members = || {
            let answers = self.answers.iter();
            answers.filter(|(_, answer)| answer.status.phase == "member")
        };
        let applied = members().map(|(_, answer)| answer.status.applied_index);
        let Some(index) = applied.min().filter(|index| *index > 0) else {
            return Vec::new();
        };
        let hashes = members().map(async |(name, answer)| {
            let request = StateHashRequest {
                target: Some(target(&answer.relayed_to)),
                index,
                scan: false,
            };
            let mut client = AdminClient::new(answer.channel.clone());
            let hashed = tokio::time::timeout(STATUS_TIMEOUT, client.state_hash(request)).await;
            Some(StateHash {
                name: name.clone(),
                hash: hashed.ok()?.ok()?.into_inner().hash,
            })
        });
        join_all(hashes).await.into_iter().flatten().collect()
    }
}

/// Queries a member through whichever endpoint reaches it first.
async fn query_via_endpoint(connection: &Connection, member: &AdminMember) -> Option<NodeResponse> {
    let (channel, status) = connection.first_status_of(&member.name).await?;
    Some(NodeResponse {
        status,
        channel,
        relayed_to: member.name.clone(),
    })
}

#[cfg(test)]
impl Survey {
    /// Builds a survey in which nodes responded with these statuses.
    pub fn from_statuses(statuses: Vec<NodeStatusReply>) -> Self {
        use base::credentials::Credentials;
        let answer = |status: &NodeStatusReply| NodeResponse {
            status: status.clone(),
            channel: PeerChannel::connect("127.0.0.1:1", &Credentials::default())
                .expect("the address is valid"),
            relayed_to: String::new(),
        };
        let answers = statuses.iter();
        Self {
            overview: statuses[0].clone(),
            answers: answers
                .map(|status| (status.name.clone(), answer(status)))
                .collect(),
        }
    }
}
