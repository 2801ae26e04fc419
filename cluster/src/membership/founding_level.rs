//! The feature level of a cluster that is formed from different versions.
//!
//! A founding member reports its level only when it comes up, and the others could use a feature that it lacks before
//! then. The founder therefore tells every member the lowest level among them. A node reports at most that level until
//! all members have reported their own, and so holds the cluster back in place of the older member.

use openraft::async_runtime::WatchReceiver as _;

use super::marker::{MarkerError, MembershipState};
use crate::node::Core;

/// The level that this node reports in its `NodeUp`.
pub(crate) fn reported_level(core: &Core) -> u32 {
    let own = core.options.level;
    let cap = core.home.marker().founding_level();
    cap.map_or(own, |cap| cap.min(own))
}

/// Forgets the founding level once every member has reported its own.
///
/// # Errors
/// The marker can't be written.
pub(crate) async fn release(core: &Core) -> Result<(), MarkerError> {
    if core.home.marker().founding_level().is_none() || !have_all_reported(core) {
        return Ok(());
    }
    let step = core.home.transition(|marker| {
        let mut standing = marker.standing.clone();
        if let MembershipState::Member { founding_level, .. } = &mut standing {
            *founding_level = None;
        }
        Ok::<_, ()>(Some(standing))
    });
    step.await.map(drop)
}

fn have_all_reported(core: &Core) -> bool {
    let Some(member) = core.member.get() else {
        return false;
    };
    let metrics = member.raft.server_metrics();
    let config = metrics.borrow_watched().membership_config.clone();
    let has_reported =
        |node| (core.state.known_node(node)).is_some_and(|record| record.incarnation > 0);
    // A node that has not received the membership yet has no record either.
    has_reported(member.node) && config.nodes().all(|(node, _)| has_reported(*node))
}
