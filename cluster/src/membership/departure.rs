//! A node's own departure from the cluster: leaving at shutdown, and learning of its removal.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::bootstrap::marker_failure;
use crate::node::{Core, Failure, MemberParts, Phase};
use crate::peers::Purpose;
use crate::proto::LeaveRequest;
use crate::proto::peer_client::PeerClient;

/// Time that a stopping compute node spends on leaving. If that fails, the leader removes it later.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);

impl Core {
    /// Leaves the cluster if this is a compute node. Call this after the node's last write.
    pub async fn leave(&self) {
        let has_failed = matches!(*self.phase.borrow(), Phase::Failed(_));
        let Some(member) = self
            .member
            .get()
            .filter(|_| self.options.compute && !has_failed)
        else {
            return;
        };
        self.is_leaving.store(true, Ordering::Relaxed);
        let attempts = async {
            while !self.request_leave(member).await && !self.home.marker().removed {
                tokio::time::sleep(RETRY).await;
            }
        };
        if tokio::time::timeout(LEAVE_TIMEOUT, attempts).await.is_err() {
            tracing::warn!(
                "no leader confirmed that this node has left: it will be removed after --remove-after-secs"
            );
            return;
        }
        match self.home.mark_removed().await {
            Ok(()) => tracing::info!("left the cluster"),
            Err(error) => {
                tracing::warn!(%error, "cannot record that this node has left the cluster")
            }
        }
    }

    async fn request_leave(&self, member: &MemberParts) -> bool {
        let Some(leader) = member.leader.known() else {
            return false;
        };
        let Ok(channel) = self.peers.channel(leader.node, Purpose::Forward) else {
            return false;
        };
        let request = LeaveRequest { node: member.node };
        let reply = PeerClient::new(channel).leave(request).await;
        reply
            .inspect_err(|status| tracing::debug!(%status, "cannot leave the cluster yet"))
            .is_ok()
    }

    /// Stops this node, whose removal is committed. A node with automatic membership prepares to join again at its next
    /// start. Any other node reports `failure` and waits for an operator.
    pub async fn stop_as_removed(&self, failure: Failure) {
        if !self.options.rejoins() {
            return self.fail(failure);
        }
        if let Err(error) = self.home.mark_removed().await {
            return self.fail(marker_failure(error));
        }
        if !self.is_leaving.load(Ordering::Relaxed) {
            let name = self.home.marker().name;
            self.fail(Failure::MustRejoin { name });
        }
    }
}
