//! Transfers the leadership to another voter.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;

use super::change::Members;
use super::change_error::ChangeError;
use crate::types::RaftMetrics;

/// Maximum time for the target to become the leader.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of attempts to contact the target before it counts as down.
const CONTACT_ATTEMPTS: u32 = 2;

impl Members {
    /// Transfers the leadership to `to`, or by default to the most up-to-date voter. Returns the new leader.
    ///
    /// # Errors
    /// This node is not the leader or is the only voter, the target is unknown, down or a learner, or the transfer
    /// does not complete in time.
    pub async fn transfer_leader(
        &self,
        to: Option<u64>,
        deadline: Instant,
    ) -> Result<u64, ChangeError> {
        let member = self.require_leader()?.parts;
        let metrics = member.raft.metrics().borrow_watched().clone();
        let wanted = to;
        let to = match to {
            Some(to) if to == member.node => return Ok(to),
            Some(to) => {
                self.require_candidate(&metrics, to).await?;
                to
            }
            None => self
                .best_voter(&metrics, &self.0.distant_voters(member))
                .ok_or_else(|| ChangeError::LastVoter {
                    name: self.name_of(member.node),
                })?,
        };
        let failed = || ChangeError::NotHandedOver {
            name: self.name_of(member.node),
        };
        member
            .raft
            .trigger()
            .transfer_leader(to)
            .await
            .map_err(|_| failed())?;
        let mut metrics = member.raft.server_metrics();
        let taken = async {
            while metrics
                .borrow_watched()
                .current_leader
                .is_none_or(|leader| leader == member.node)
            {
                if metrics.changed().await.is_err() {
                    return None;
                }
            }
            metrics.borrow_watched().current_leader
        };
        let until = deadline.min(Instant::now() + LEADER_TRANSFER_TIMEOUT);
        tokio::time::timeout_at(until.into(), taken)
            .await
            .ok()
            .flatten()
            // A voter other than the target may have won the election.
            .filter(|leader| wanted.is_none_or(|wanted| wanted == *leader))
            .ok_or_else(failed)
    }

    /// Checks that a node is a reachable voter.
    pub(super) async fn require_candidate(
        &self,
        metrics: &RaftMetrics,
        node: u64,
    ) -> Result<(), ChangeError> {
        let name = self.name_of(node);
        self.require_member(metrics, node)?;
        if metrics.membership_config.voter_ids().all(|it| it != node) {
            return Err(ChangeError::NoVote { name });
        }
        // Contact the node, because the state still lists a node that has just died as alive.
        let Some(route) = self.0.peers.route(node) else {
            return Err(ChangeError::Down { name });
        };
        for _ in 0..CONTACT_ATTEMPTS {
            if self.identify_peer(route.clone()).await.is_ok() {
                return Ok(());
            }
        }
        Err(ChangeError::Down { name })
    }

    pub(super) fn name_of(&self, node: u64) -> String {
        self.0.peers.name_of(node)
    }

    /// Picks another voter. Prefers live voters, then voters that are not drained, then those that are not `distant`,
    /// then the longest replicated log.
    fn best_voter(&self, metrics: &RaftMetrics, distant: &BTreeSet<u64>) -> Option<u64> {
        let rating = |voter: &u64| {
            let to = metrics.replication.as_ref();
            let matched = to.and_then(|to| to.get(voter).copied().flatten());
            let record = self.0.state.known_node(*voter).unwrap_or_default();
            let matched = matched.map(|log_id| log_id.index);
            (
                record.alive,
                !record.draining,
                !distant.contains(voter),
                matched,
            )
        };
        metrics
            .membership_config
            .voter_ids()
            .filter(|voter| *voter != metrics.id)
            .max_by_key(rating)
    }
}
