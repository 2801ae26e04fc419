//! Completes a change of voters that a previous leader left unfinished.
//!
//! Adding or removing one voter takes one log entry. A leader of 0.5.0 or earlier takes two steps instead: to a joint
//! configuration of the old and new voters, then to the new voters alone. If it fails in between and no node takes the
//! second step, every commit needs both majorities forever.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::Precondition;
use openraft::{ChangeMembers, ServerState};

use crate::node::{Core, MemberParts};
use crate::types::RaftMetrics;

/// Delay before a rejected second step is retried. The first step may not be committed yet.
const RETRY: Duration = Duration::from_millis(300);

/// On the leader, leaves a joint configuration that an earlier leader entered.
pub(crate) async fn finish_joint_consensus_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut leadership = member.leader.clone();
    loop {
        if finish_if_due(member).await {
            leadership.changed().await;
        } else {
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Whether a change of voters is unfinished. Raft uses a membership as soon as it is in the log, although the next
/// leader may discard it.
pub(crate) fn are_voters_changing(metrics: &RaftMetrics) -> bool {
    let effective = metrics.membership_config.membership().get_joint_config();
    let committed = metrics
        .committed_membership_config
        .membership()
        .get_joint_config();
    // A node that has just been initialized knows no committed voters.
    effective.len() > 1 || (effective != committed && !committed.is_empty())
}

/// Takes the second step if it is due. Returns false if the caller must check again.
async fn finish_if_due(member: &MemberParts) -> bool {
    let metrics = member.raft.server_metrics().borrow_watched().clone();
    let found = &metrics.membership_config;
    let Some(log_id) = found.log_id() else {
        return true;
    };
    let is_joint = found.membership().get_joint_config().len() > 1;
    let begun_here = log_id.leader_id.term == metrics.vote.leader_id.term;
    if metrics.state != ServerState::Leader || !is_joint || begun_here {
        return true;
    }
    // An empty change only moves from the joint configuration to the new voters.
    let change = ChangeMembers::AddVoterIds(BTreeSet::new());
    let unless_changed = Precondition::LastMembershipLogId {
        last_membership_log_id: Some(*log_id),
    };
    let changed = member
        .raft
        .change_membership_if(change, true, [unless_changed]);
    match changed.await {
        Ok(_) => tracing::info!("completed a change of voters that an earlier leader started"),
        Err(error) => tracing::info!(%error, "cannot complete the change of voters; will retry"),
    }
    // Check the membership again, whatever the outcome.
    false
}
