//! Detects a lost Raft log. A member without its log has lost its vote and acknowledged entries, so it must stop.

use crate::log::LogError;
use crate::membership::{Directory, MembershipState, marker_failure};
use crate::node::core::Core;
use crate::node::error::StartError;
use crate::node::phase::Failure;
use crate::types::Vote;

/// Fails if the member's log has no files. Runs before the log is opened, because a new segment would conflict with
/// the lost ones when they are put back.
pub(in crate::node) fn require_log_files(directory: &Directory) -> Result<(), StartError> {
    let marker = directory.marker();
    let had_log = matches!(
        marker.standing,
        MembershipState::Member {
            log_begun: true,
            ..
        }
    );
    if had_log && !crate::log::exists(&directory.path().join("raft"))? {
        let name = marker.name.clone();
        return Err(Failure::LogLost { name }.into());
    }
    Ok(())
}

/// Fails if the member had a log and lost it; otherwise records that the log exists. Runs before Raft starts.
pub(in crate::node) async fn require_log(core: &Core) -> Result<(), Failure> {
    let marker = core.home.marker();
    let MembershipState::Member {
        cluster_id,
        node,
        log_begun,
        founding_level,
    } = marker.standing
    else {
        // The node is still forming the cluster, so no peer relies on its log yet.
        return Ok(());
    };
    let unusable = |error: LogError| Failure::Fatal {
        reason: error.to_string(),
    };
    let is_empty = core.log.is_empty().map_err(unusable)?;
    match (log_begun, is_empty) {
        (true, true) => return Err(Failure::LogLost { name: marker.name }),
        (true, false) => return Ok(()),
        (false, true) => {
            // Save openraft's initial vote first, so that the log is not empty after a power loss at any later point.
            let vote = core.log.save_vote(Vote::new(0, node)).await;
            vote.map_err(unusable)?;
        }
        (false, false) => {}
    }
    let member = MembershipState::Member {
        cluster_id,
        node,
        log_begun: true,
        founding_level,
    };
    let step = core
        .home
        .transition(move |_| Ok::<_, ()>(Some(member)))
        .await;
    step.map_err(marker_failure)?
        .expect("this transition is unconditional");
    Ok(())
}
