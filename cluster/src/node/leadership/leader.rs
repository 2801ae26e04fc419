//! Tracks the current leader as this node sees it, and waits for leader changes.

use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::watch;

use crate::types::TypeConfig;

type Metrics = WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>;

/// Delay before retrying the same leader, which may have been slow or briefly unreachable.
const RETRY: Duration = Duration::from_millis(50);

/// Watches which node Raft considers the leader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LeaderWatch {
    metrics: Metrics,
    notifier: watch::Sender<()>,
    changes: watch::Receiver<()>,
}

/// A leader in a specific term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// The leader's node id.
    pub node: u64,
    /// The term in which the node was elected.
    pub term: u64,
}

impl LeaderWatch {
    /// Watches the server metrics of a Raft instance. Waiting needs a running [`Self::relay_changes`].
    pub fn new(metrics: Metrics) -> Self {
        let (notifier, changes) = watch::channel(());
        Self {
            metrics,
            notifier,
            changes,
        }
    }

    /// Wakes the callers of [`Self::changed`] until Raft stops. On a follower, the metrics change with every append,
    /// which must not wake each request and loop that waits for another leader.
    pub async fn relay_changes(&self) {
        let mut metrics = self.metrics.clone();
        let mut relayed = None;
        loop {
            let mut current = metrics.borrow_watched().clone();
            current.last_leader_contact = None;
            if relayed.as_ref() != Some(&current) {
                relayed = Some(current);
                self.notifier.send_replace(());
            }
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// The leader, if one is known.
    pub fn known(&self) -> Option<Leader> {
        let metrics = self.metrics.borrow_watched();
        let node = metrics.current_leader?;
        // A leader that has lost its vote steps down, but Raft names it until a successor calls. None calls a removed node.
        let has_stepped_down = node == metrics.id && metrics.state != ServerState::Leader;
        if has_stepped_down {
            return None;
        }
        Some(Leader {
            node,
            term: metrics.vote.leader_id.term,
        })
    }

    /// Whether this node is the leader.
    pub fn is_local(&self) -> bool {
        self.metrics.borrow_watched().state == ServerState::Leader
    }

    /// Waits until a leader is known. May never return once Raft has stopped.
    pub async fn wait_known(&mut self) -> Leader {
        loop {
            if let Some(leader) = self.known() {
                return leader;
            }
            self.changed().await;
        }
    }

    /// Waits until the leader changes, or until it is time to retry the same leader.
    pub async fn wait_retry(&self, than: &Leader) {
        // The caller retries in both cases.
        let _ = tokio::time::timeout(RETRY, self.wait_replaced(than)).await;
    }

    /// Waits until a different leader or term is known.
    pub async fn wait_replaced(&self, than: &Leader) {
        let mut watch = self.clone();
        while watch.known().is_none_or(|leader| leader == *than) {
            watch.changed().await;
        }
    }

    /// Waits for a change of the vote, role, leader or membership. Never returns once Raft has stopped.
    pub async fn changed(&mut self) {
        self.changes.changed().await.expect("`self` has a sender");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::type_config::TypeConfigExt as _;

    use super::*;
    use crate::types::Vote;

    #[test]
    fn a_node_that_has_stepped_down_is_not_its_own_leader() {
        let known = |state, leader| {
            let (_sender, metrics) = TypeConfig::watch_channel(RaftServerMetrics {
                id: 1,
                vote: Vote::new_committed(5, leader),
                state,
                current_leader: Some(leader),
                last_leader_contact: None,
                membership_config: Arc::default(),
                committed_membership_config: Arc::default(),
            });
            LeaderWatch::new(metrics).known().map(|leader| leader.node)
        };
        assert_eq!(known(ServerState::Leader, 1), Some(1));
        assert_eq!(known(ServerState::Learner, 2), Some(2));
        assert_eq!(known(ServerState::Learner, 1), None);
    }
}
