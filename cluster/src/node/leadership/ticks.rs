//! Stops Raft's timer in a cluster of one node.

use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;

use crate::node::core::Core;

/// Runs Raft's heartbeat timer only if this node may have followers, so that an idle single node wakes up less often.
pub(in crate::node) async fn tick_switch_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let metrics = member.raft.server_metrics();
    let mut leadership = member.leader.clone();
    loop {
        let leads_alone = {
            let current = metrics.borrow_watched();
            current.state == ServerState::Leader && current.membership_config.nodes().count() == 1
        };
        member.raft.runtime_config().tick(!leads_alone);
        leadership.changed().await;
    }
}
