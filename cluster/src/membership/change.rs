//! Promotes, demotes and removes members. Changes run on the leader, one step at a time, and are safe to retry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::TrackerExt as _;
use base::names::Writer;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use tokio::sync::OwnedSemaphorePermit;

use super::change_error::ChangeError;
use super::copies::CopyCheck;
use super::{are_voters_changing, copies};
use crate::node::{Core, MemberParts};
use crate::proto::RemoveNode;
use crate::proto::command::Kind;
use crate::types::{Member, RaftMetrics, TypeConfig};

/// Maximum number of entries that a learner may lag behind the leader to be promoted. Sending that many is quick.
const LAG_MAX: u64 = 1000;
/// Maximum time that a change waits for earlier changes.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// The API for membership changes, which succeed only on the leader. Cheap to clone.
#[derive(Clone)]
pub struct Members(pub(super) Arc<Core>);

impl Members {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self(core)
    }

    /// Promotes a learner to voter if it has caught up with the log.
    ///
    /// # Errors
    /// This node is not the leader, the member is unknown or a compute node, or the change is not confirmed.
    /// [`ChangeError::NotCaughtUp`] and [`ChangeError::InProgress`] are temporary.
    pub async fn promote(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        self.promote_within(node, None, deadline).await
    }

    /// Like [`Self::promote`], unless the cluster would exceed `target` voters.
    pub(super) async fn promote_within(
        &self,
        node: u64,
        target: Option<usize>,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        // A new leader may not have applied the node's record yet.
        self.require_current_leader(deadline).await?;
        let member = self.require_leader()?.parts;
        let permit = self.begin_change().await?;
        let metrics = member.raft.metrics().borrow_watched().clone();
        self.require_member(&metrics, node)?;
        if let Some(record) = self
            .0
            .state
            .known_node(node)
            .filter(|record| record.compute)
        {
            return Err(ChangeError::ComputeNode { name: record.name });
        }
        if are_voters_changing(&metrics) {
            return Err(ChangeError::InProgress);
        }
        let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
        if voters.contains(&node) {
            return Ok(());
        }
        if let Some(target) = target.filter(|target| !self.0.has_voter_vacancy(node, *target)) {
            return Err(ChangeError::NoVacancy { target });
        }
        let last = metrics.last_log_index.unwrap_or(0);
        let matched = metrics
            .replication
            .as_ref()
            .and_then(|to| to.get(&node).copied().flatten());
        let matched = matched.map_or(0, |log_id| log_id.index);
        if matched + LAG_MAX < last || (matched == 0 && last > 0) {
            return Err(ChangeError::NotCaughtUp {
                name: self.name_of(node),
                matched,
                last,
            });
        }
        self.change(
            member,
            permit,
            ChangeMembers::AddVoterIds(BTreeSet::from([node])),
            true,
            deadline,
        )
        .await
    }

    /// Demotes a voter to learner.
    ///
    /// # Errors
    /// This node is not the leader, the member is unknown or the last voter, the remaining voters would lack a quorum
    /// (unless `force` is set), or the change is not confirmed.
    pub async fn demote(
        &self,
        node: u64,
        force: bool,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        let member = self.require_leader()?.parts;
        let permit = self.begin_change().await?;
        let metrics = member.raft.metrics().borrow_watched().clone();
        self.require_member(&metrics, node)?;
        if are_voters_changing(&metrics) {
            return Err(ChangeError::InProgress);
        }
        if !metrics
            .membership_config
            .voter_ids()
            .any(|voter| voter == node)
        {
            return Ok(());
        }
        self.check_quorum_without(&metrics, node, force).await?;
        if node == member.node {
            return self.hand_over(deadline).await;
        }
        let change = ChangeMembers::RemoveVoters(BTreeSet::from([node]));
        self.change(member, permit, change, true, deadline).await
    }

    /// Permanently removes a member: its vote, its Raft membership and its record. Its id is never reused.
    ///
    /// # Errors
    /// As for [`Self::demote`], plus the temporary [`ChangeError::CopiesNeeded`]. A request to remove the leader only
    /// transfers the leadership and returns [`ChangeError::NotLeader`]; repeat the request on the new leader.
    pub async fn remove(
        &self,
        node: u64,
        force: bool,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        if self.0.voters().contains(&node) {
            self.demote(node, force, deadline).await?;
        }
        let check = if force {
            CopyCheck::Skip
        } else {
            CopyCheck::Full
        };
        self.remove_learner(node, check, deadline).await
    }

    /// Removes a member whose data is gone, without waiting for the blobs that no other member has.
    ///
    /// # Errors
    /// As for [`Self::remove`].
    pub async fn remove_emptied(&self, node: u64, deadline: Instant) -> Result<(), ChangeError> {
        if self.0.voters().contains(&node) {
            self.demote(node, false, deadline).await?;
        }
        self.remove_learner(node, CopyCheck::DiskLost, deadline)
            .await
    }

    /// Removes a member that has no vote. Raft rejects the change if the member has been promoted meanwhile.
    pub(super) async fn remove_learner(
        &self,
        node: u64,
        check: CopyCheck,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        let member = self.require_leader()?.parts;
        let metrics = member.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        if membership.get_node(&node).is_some() {
            let is_compute = self
                .0
                .state
                .known_node(node)
                .is_some_and(|record| record.compute);
            if check != CopyCheck::Skip && !is_compute {
                // Check after the demotion, because from then on new blobs go to a majority of the remaining voters.
                copies::require_replicated(&self.0, node, check, deadline).await?;
            }
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
            let permit = self.begin_change().await?;
            self.change(member, permit, change, false, deadline).await?;
        } else {
            self.0
                .state
                .known_node(node)
                .ok_or_else(|| ChangeError::NoSuchMember {
                    member: node.to_string(),
                })?;
        }
        let name = self.name_of(node);
        self.0
            .propose(
                Kind::RemoveNode(RemoveNode { node }),
                Writer::default(),
                deadline,
            )
            .await?;
        tracing::info!("{name} was removed");
        Ok(())
    }

    /// Transfers the leadership before this node is demoted. Returns an error that redirects to the new leader.
    async fn hand_over(&self, deadline: Instant) -> Result<(), ChangeError> {
        let leader = self.transfer_leader(None, deadline).await?;
        Err(ChangeError::NotLeader {
            leader: Some(leader),
        })
    }

    pub(super) fn require_leader(&self) -> Result<LeaderContext<'_>, ChangeError> {
        let parts = self.0.member.get().ok_or(ChangeError::NotMember)?;
        let metrics = parts.raft.server_metrics().borrow_watched().clone();
        if metrics.state == ServerState::Leader {
            Ok(LeaderContext {
                parts,
                term: metrics.vote.leader_id.term,
            })
        } else {
            Err(ChangeError::NotLeader {
                leader: parts.leader.known().map(|leader| leader.node),
            })
        }
    }

    pub(super) fn require_member(
        &self,
        metrics: &RaftMetrics,
        node: u64,
    ) -> Result<(), ChangeError> {
        let known = metrics
            .membership_config
            .membership()
            .get_node(&node)
            .is_some();
        if known {
            Ok(())
        } else {
            Err(ChangeError::NoSuchMember {
                member: node.to_string(),
            })
        }
    }

    /// Checks that the remaining voters would have a live majority.
    async fn check_quorum_without(
        &self,
        metrics: &RaftMetrics,
        node: u64,
        force: bool,
    ) -> Result<(), ChangeError> {
        let rest: Vec<u64> = metrics
            .membership_config
            .voter_ids()
            .filter(|voter| *voter != node)
            .collect();
        if rest.is_empty() {
            return Err(ChangeError::LastVoter {
                name: self.name_of(node),
            });
        }
        if force {
            return Ok(());
        }
        let mut alive = 0;
        for &voter in &rest {
            let record = self.0.state.known_node(voter);
            let has_lease = record.is_some_and(|record| record.alive);
            // A voter that has just died still has its lease.
            let contact = Box::pin(self.require_candidate(metrics, voter));
            if voter == metrics.id || (has_lease && contact.await.is_ok()) {
                alive += 1;
            }
        }
        if alive <= rest.len() / 2 {
            return Err(ChangeError::WouldLoseQuorum {
                name: self.name_of(node),
                alive,
                voters: rest.len(),
            });
        }
        Ok(())
    }

    /// Waits for earlier changes, so that checks of the membership still hold when the change is appended.
    pub(super) async fn begin_change(&self) -> Result<OwnedSemaphorePermit, ChangeError> {
        let permit = Arc::clone(&self.0.membership_changes).acquire_owned();
        match tokio::time::timeout(QUEUE_TIMEOUT, permit).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_)) | Err(_) => Err(ChangeError::InProgress),
        }
    }

    pub(super) async fn change(
        &self,
        member: &MemberParts,
        permit: OwnedSemaphorePermit,
        change: ChangeMembers<u64, Member>,
        retain: bool,
        deadline: Instant,
    ) -> Result<(), ChangeError> {
        // Spawned so that the permit lasts as long as the change, even if the caller stops waiting.
        let raft = member.raft.clone();
        let changed = async move {
            let _permit = permit;
            raft.change_membership(change, retain).await
        };
        let changed = self.0.tasks.spawn_boxed(changed);
        match tokio::time::timeout_at(deadline.into(), changed).await {
            Ok(Ok(Ok(_))) => Ok(()),
            Ok(Ok(Err(error))) => Err(refused(&error)),
            Ok(Err(_)) | Err(_) => Err(ChangeError::Unknown),
        }
    }
}

pub(super) struct LeaderContext<'a> {
    pub(super) parts: &'a MemberParts,
    pub(super) term: u64,
}

fn refused(error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => ChangeError::NotLeader {
            leader: to.leader_id,
        },
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::LearnerNotFound(missing) => ChangeError::NoSuchMember {
                member: missing.node_id.to_string(),
            },
            _ => ChangeError::InProgress,
        },
        _ => ChangeError::Unknown,
    }
}
