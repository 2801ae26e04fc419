//! Bootstraps an empty node: it forms a cluster, is adopted by the node that forms one, or joins an existing one.
//!
//! * Without `--peers`, `--join` or `--standby`, the node immediately forms a single-node cluster.
//! * Only the first node in `--peers` by name, the founder, forms the cluster, so two clusters cannot arise. A majority
//!   of the peers, including the founder, must report that they are empty. The founder stores its plan, sends it to all
//!   planned members, and starts only after each has stored it. Until then the founder may revise the plan, and the
//!   other nodes accept a revision only from the same founder. They start once they see that the cluster exists.
//! * A node that finds a member of a cluster asks to join, and never forms a cluster. Neither does a node that `--peers`
//!   does not list, or one that was removed from a cluster.
//! * If the node's name is registered with another data directory, that directory was lost or swapped, along with the
//!   votes and entries that the node had promised to retain. The node never takes over that identity: it either
//!   replaces the member under a new id (`automatic.rs`), or is rejected.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::ids::{ClusterId, NodeName};

use super::discover::{Discovery, PeerInfo, discover, identify_request, refuse_old_peers};
use super::marker::{Marker, MarkerError, MembershipState, Plan, PlannedMember};
use super::shared_directory::SharedDirectory;
use crate::node::{Failure, Options, Phase};
use crate::peers::Peers;
use crate::proto::peer_client::PeerClient;
use crate::proto::{AdoptRequest, JoinRequest};

/// Interval between two rounds of contacting the peers.
const ROUND_INTERVAL: Duration = Duration::from_millis(300);
/// How long a majority of the configured peers waits for the rest before it forms a cluster without them.
const GRACE: Duration = Duration::from_secs(3);
/// Planned members that have not accepted the plan within this time are left out of the next plan.
const ADOPTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a `Join` call, which has to commit log entries.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of bootstrapping.
#[derive(Debug)]
pub(crate) struct BootstrapOutcome {
    /// The node's cluster.
    pub cluster_id: ClusterId,
    /// The node's id.
    pub node: u64,
    /// Set if this node forms the cluster: the members to initialize Raft with.
    pub founder: Option<Plan>,
}

/// The inputs for bootstrapping a node.
pub(crate) struct Bootstrap<'a> {
    /// The node's data directory.
    pub home: &'a SharedDirectory,
    /// The node's startup options.
    pub options: &'a Options,
    /// The host:port at which other nodes reach this node, or empty if it has no cluster port.
    pub address: &'a str,
    /// The connections to other nodes.
    pub peers: &'a Peers,
    /// Publishes the node's phase.
    pub tell: &'a (dyn Fn(Phase) + Send + Sync),
}

/// The state that discovery carries from one round to the next.
#[derive(Default)]
struct DiscoveryProgress {
    /// Since when a majority of the configured peers has been empty.
    majority_since: Option<Instant>,
    /// The number of rounds that found a member of a cluster.
    join_attempts: usize,
    /// Why the last attempt to join failed. Only changes are logged.
    last_refusal: String,
}

impl Bootstrap<'_> {
    /// Resumes from the membership state in the data directory, and returns once the node is a member.
    pub async fn complete(&self) -> Result<BootstrapOutcome, Failure> {
        let mut progress = DiscoveryProgress::default();
        loop {
            let marker = self.home.marker();
            match marker.standing.clone() {
                MembershipState::Member {
                    cluster_id, node, ..
                } => {
                    return Ok(BootstrapOutcome {
                        cluster_id,
                        node,
                        founder: None,
                    });
                }
                MembershipState::Forming(plan) => {
                    if let Some(arrived) = self.distribute_plan(&marker, plan).await? {
                        return Ok(arrived);
                    }
                }
                MembershipState::Adopted {
                    cluster_id, from, ..
                } => {
                    self.wait_for_start(&marker, cluster_id, &from).await?;
                }
                MembershipState::Restoring => return Err(Failure::HalfRestored),
                MembershipState::Empty if self.is_alone() => {
                    let me = self.planned(&marker, 1);
                    self.plan(vec![me], Vec::new(), None).await?;
                }
                MembershipState::Empty if self.options.standby => {
                    (self.tell)(Phase::Waiting {
                        answered: vec![],
                        missing: vec![],
                    });
                    self.home
                        .wait(|marker| marker.standing != MembershipState::Empty)
                        .await;
                }
                MembershipState::Empty => self.discover_peers(&marker, &mut progress).await?,
            }
        }
    }

    fn is_alone(&self) -> bool {
        self.options.peers.is_empty() && self.options.join.is_empty() && !self.options.standby
    }

    /// Runs one discovery round: joins a cluster if there is one, or plans one if enough peers are empty.
    async fn discover_peers(
        &self,
        marker: &Marker,
        progress: &mut DiscoveryProgress,
    ) -> Result<(), Failure> {
        let mut addresses = Vec::new();
        for address in self.others().chain(self.options.join.iter().cloned()) {
            if address != self.address && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let Discovery {
            mut found,
            mut missing,
        } = discover(self.peers, &addresses, &identify_request(marker)).await;
        if self.home.marker().standing != MembershipState::Empty {
            // Another node adopted this one during the calls, so the peers are expected to know its name.
            return Ok(());
        }
        let has_member = found.iter().any(|peer| peer.member);
        // An old node that is not a member cannot get in, so it does not keep this one from joining.
        found.retain(|peer| !has_member || peer.member || !peer.is_too_old());
        refuse_old_peers(&found)?;
        if self.is_founder() && has_member && !marker.removed {
            self.home
                .mark_cluster_found()
                .await
                .map_err(marker_failure)?;
        } else if self.is_founder() && !has_member && marker.removed {
            missing.push("a member of the earlier cluster (to form a new one instead, empty this node's directory)".to_owned());
        }
        (self.tell)(Phase::Waiting {
            answered: found.iter().map(|peer| peer.name.clone()).collect(),
            missing,
        });
        let mut members: Vec<_> = found.iter().filter(|peer| peer.member).collect();
        members.sort_by_key(|peer| !peer.leads);
        // Followers may not have applied a removal yet, so the leader's reply takes precedence.
        for peer in &members {
            self.refuse_if_known(marker, peer)?;
            if peer.leads {
                break;
            }
        }
        if !members.is_empty() {
            // Rotate, because a member that answers may be cut off from the leader.
            let peer = members[progress.join_attempts % members.len()];
            progress.join_attempts += 1;
            if self.join(marker, peer, &mut progress.last_refusal).await? {
                return Ok(());
            }
        } else if self.is_founder() && progress.join_attempts == 0 && !marker.removed {
            if let Some(peer) = found.iter().find(|peer| peer.cluster_id.is_some()) {
                // Only the founder assigns a cluster id, so this node has lost its record of doing so.
                return Err(Failure::Forgotten {
                    peer: peer.name.clone(),
                    cluster_id: peer.cluster_id.expect("checked above"),
                });
            }
            let members = self.candidates(marker, &found);
            let enough = members.len() > self.options.peers.len() / 2;
            let all = members.len() == self.options.peers.len();
            let since = enough.then(|| *progress.majority_since.get_or_insert_with(Instant::now));
            progress.majority_since = since;
            if all || since.is_some_and(|since| since.elapsed() >= GRACE) {
                let founding_level = self.founding_level(&members, &found);
                return self.plan(members, Vec::new(), founding_level).await;
            }
        }
        // Wake up early if this node is adopted.
        let told = self
            .home
            .wait(|marker| marker.standing != MembershipState::Empty);
        let _ = tokio::time::timeout(ROUND_INTERVAL, told).await;
        Ok(())
    }

    /// Whether this node is the founder: the first node in `--peers` by name.
    fn is_founder(&self) -> bool {
        let first = self.options.peers.iter().map(|peer| &peer.name).min();
        first.is_some_and(|first| *first == self.home.marker().name)
    }

    fn others(&self) -> impl Iterator<Item = String> + '_ {
        let own = self.home.marker().name;
        let others = self
            .options
            .peers
            .iter()
            .filter(move |peer| peer.name != own);
        others.map(|peer| peer.address.clone())
    }

    /// Whether this node may replace a voter of its name that has lost its data directory.
    fn replaces_voter(&self) -> bool {
        self.options.voters.is_some() && !self.options.compute
    }

    fn refuse_if_known(&self, marker: &Marker, peer: &PeerInfo) -> Result<(), Failure> {
        let can_replace = peer.asker_is_learner || self.replaces_voter();
        match peer.asker {
            Some((node, directory)) if directory != Some(marker.directory_id) && !can_replace => {
                Err(Failure::Known {
                    name: marker.name.clone(),
                    node,
                })
            }
            _ => Ok(()),
        }
    }

    fn planned(&self, marker: &Marker, node: u64) -> PlannedMember {
        PlannedMember {
            node,
            name: marker.name.clone(),
            address: self.address.to_owned(),
            directory_id: marker.directory_id,
        }
    }

    /// The configured peers that replied, plus this node, numbered by their position in the sorted list of names.
    fn candidates(&self, marker: &Marker, found: &[PeerInfo]) -> Vec<PlannedMember> {
        let mut named: Vec<_> = self.options.peers.iter().collect();
        named.sort_by(|a, b| a.name.cmp(&b.name));
        let numbered = (1..).zip(named);
        numbered
            .filter_map(|(node, peer)| {
                if peer.name == marker.name {
                    return Some(self.planned(marker, node));
                }
                let answer = found
                    .iter()
                    .find(|found| found.name == peer.name.as_str())?;
                Some(PlannedMember {
                    node,
                    name: peer.name.clone(),
                    address: peer.address.clone(),
                    directory_id: answer.directory_id?,
                })
            })
            .collect()
    }

    /// The lowest feature level of the planned members, if their levels differ.
    fn founding_level(&self, members: &[PlannedMember], found: &[PeerInfo]) -> Option<u32> {
        let is_planned = |peer: &&PeerInfo| {
            members
                .iter()
                .any(|member| member.name.as_str() == peer.name)
        };
        let mut levels: BTreeSet<u32> = (found.iter().filter(is_planned))
            .map(|peer| peer.level)
            .collect();
        levels.insert(self.options.level);
        levels.first().copied().filter(|_| levels.len() > 1)
    }

    async fn plan(
        &self,
        members: Vec<PlannedMember>,
        supersedes: Vec<ClusterId>,
        founding_level: Option<u32>,
    ) -> Result<(), Failure> {
        let plan = Plan {
            cluster_id: ClusterId::random(),
            supersedes,
            members,
            founding_level,
        };
        tracing::info!(cluster_id = %plan.cluster_id, members = plan.members.len(), "forming a cluster");
        let step = self
            .home
            .transition(move |_| Ok::<_, ()>(Some(MembershipState::Forming(plan))));
        step.await.map_err(marker_failure).map(drop)
    }

    /// Sends the plan to all other planned members. Returns `None` if some do not accept it in time.
    async fn distribute_plan(
        &self,
        marker: &Marker,
        plan: Plan,
    ) -> Result<Option<BootstrapOutcome>, Failure> {
        let mut waiting: Vec<_> = plan
            .members
            .iter()
            .filter(|member| member.name != marker.name)
            .cloned()
            .collect();
        let started = Instant::now();
        while !waiting.is_empty() {
            let mut left = Vec::new();
            for member in waiting {
                if !adopt(self.peers, &member, &plan, &marker.name, self.options.level).await {
                    left.push(member);
                }
            }
            waiting = left;
            if waiting.is_empty() {
                break;
            }
            let missing: Vec<_> = waiting
                .iter()
                .map(|member| member.name.to_string())
                .collect();
            (self.tell)(Phase::Waiting {
                answered: vec![],
                missing,
            });
            if started.elapsed() >= ADOPTION_TIMEOUT {
                return self.plan_without(&plan, &waiting).await.map(|()| None);
            }
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
        let me = plan
            .members
            .iter()
            .find(|member| member.name == marker.name);
        let node = me.expect("a plan includes its founder").node;
        Ok(Some(BootstrapOutcome {
            cluster_id: plan.cluster_id,
            node,
            founder: Some(plan),
        }))
    }

    async fn plan_without(&self, plan: &Plan, gone: &[PlannedMember]) -> Result<(), Failure> {
        let rest: Vec<_> = plan
            .members
            .iter()
            .filter(|member| !gone.contains(member))
            .cloned()
            .collect();
        if rest.len() <= self.options.peers.len() / 2 {
            return Ok(());
        }
        let mut supersedes = plan.supersedes.clone();
        supersedes.push(plan.cluster_id);
        self.plan(rest, supersedes, plan.founding_level).await
    }

    /// Checks once whether the planned cluster has started. If not, waits one round for the founder to revise the plan.
    async fn wait_for_start(
        &self,
        marker: &Marker,
        adopted: ClusterId,
        founder: &NodeName,
    ) -> Result<(), Failure> {
        let addresses: Vec<_> = self
            .others()
            .chain(self.options.join.iter().cloned())
            .collect();
        let Discovery { found, missing } =
            discover(self.peers, &addresses, &identify_request(marker)).await;
        let started = found
            .iter()
            .any(|peer| peer.member && peer.cluster_id == Some(adopted));
        // The founder leaves out a node whose acceptance it has not received. That node has never voted, and can join.
        let is_left_out = !started
            && found
                .iter()
                .any(|peer| peer.member && peer.name == founder.as_str());
        if started || is_left_out {
            let step = self.home.transition(move |marker| match marker.standing {
                MembershipState::Adopted {
                    cluster_id,
                    node,
                    founding_level,
                    ..
                } if cluster_id == adopted => Ok(Some(if started {
                    MembershipState::member(cluster_id, node, founding_level)
                } else {
                    MembershipState::Empty
                })),
                _ => Err(()),
            });
            return step.await.map_err(marker_failure).map(drop);
        }
        (self.tell)(Phase::Waiting {
            answered: found.iter().map(|peer| peer.name.clone()).collect(),
            missing,
        });
        let told = marker.standing.clone();
        let changed = self.home.wait(|marker| marker.standing != told);
        let _ = tokio::time::timeout(ROUND_INTERVAL, changed).await;
        Ok(())
    }

    async fn join(
        &self,
        marker: &Marker,
        through: &PeerInfo,
        last_refusal: &mut String,
    ) -> Result<bool, Failure> {
        let request = JoinRequest {
            name: marker.name.to_string(),
            address: self.address.to_owned(),
            directory_id: marker.directory_id.to_vec(),
            cluster_id: Vec::new(),
            forwarded: false,
            replaces_voter: self.replaces_voter(),
        };
        let Ok(channel) = self.peers.connect_through(&through.route) else {
            return Ok(false);
        };
        let mut client = PeerClient::new(channel);
        let reply = match tokio::time::timeout(JOIN_TIMEOUT, client.join(request)).await {
            Ok(Ok(reply)) => reply.into_inner(),
            Ok(Err(status)) => {
                let reason = status.message();
                if last_refusal.as_str() != reason {
                    tracing::warn!(
                        through = through.name,
                        reason,
                        "cannot join the cluster yet; will retry"
                    );
                    reason.clone_into(last_refusal);
                }
                return Ok(false);
            }
            Err(_) => return Ok(false),
        };
        let Ok(cluster_id) = ClusterId::try_from(&reply.cluster_id[..]) else {
            return Ok(false);
        };
        let member = MembershipState::member(cluster_id, reply.node, reply.founding_level);
        let wants_vote = !self.options.stay_learner && !self.options.compute;
        self.home
            .set_wants_vote(wants_vote)
            .await
            .map_err(marker_failure)?;
        let step = self.home.transition(move |marker| match marker.standing {
            MembershipState::Empty => Ok(Some(member)),
            _ => Err(()),
        });
        step.await.map_err(marker_failure).map(|step| step.is_ok())
    }
}

/// Sends the plan to one planned member, and returns whether the member accepted it.
async fn adopt(
    peers: &Peers,
    member: &PlannedMember,
    plan: &Plan,
    from: &NodeName,
    level: u32,
) -> bool {
    let request = AdoptRequest {
        cluster_id: plan.cluster_id.to_vec(),
        supersedes: plan.supersedes.iter().map(|id| id.to_vec()).collect(),
        node: member.node,
        name: member.name.to_string(),
        from: from.to_string(),
        start: false,
        stay_learner: false,
        level,
        founding_level: plan.founding_level,
    };
    let Ok(channel) = peers.connect(&member.address) else {
        return false;
    };
    let mut client = PeerClient::new(channel);
    match tokio::time::timeout(JOIN_TIMEOUT / 10, client.adopt(request)).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => {
            tracing::warn!(peer = %member.name, %status, "a peer has not accepted the plan for the new cluster");
            false
        }
        Err(_) => false,
    }
}

pub(crate) fn marker_failure(error: MarkerError) -> Failure {
    Failure::Directory {
        reason: error.to_string(),
    }
}
