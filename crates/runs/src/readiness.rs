//! The node's readiness state, which `/readyz` reports.

use common::audit::Audit;
use serde::Serialize;
use tokio::sync::watch;
use utoipa::ToSchema;

/// The readiness state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// The node accepts requests.
    Ok,
    /// The node does not accept requests yet: it is starting or waiting for the other nodes of its cluster.
    #[default]
    Starting,
    /// The cluster has had no leader for a while: code runs, but nothing can be written.
    NoLeader,
    /// The node no longer accepts requests: it is shutting down, or an operator is draining it.
    Draining,
    /// The node is cut off from its leader or from a majority, while other nodes can serve requests.
    Isolated,
    /// The node refuses requests because it cannot write its audit log.
    AuditUnavailable,
}

impl NodeState {
    /// Returns the name that `/readyz` reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Starting => "starting",
            Self::NoLeader => "no_leader",
            Self::Draining => "draining",
            Self::Isolated => "isolated",
            Self::AuditUnavailable => "audit_unavailable",
        }
    }
}

/// The shared readiness state, which the server sets and `/readyz` reports.
#[derive(Clone, Debug, Default)]
pub struct Readiness(watch::Sender<Status>);

#[derive(Debug, Default)]
struct Status {
    state: NodeState,
    is_shutting_down: bool,
}

impl Readiness {
    /// Creates the state as [`NodeState::Starting`].
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the state, and wakes waiters if it changed. Has no effect after [`Self::begin_shutdown`].
    pub fn set(&self, state: NodeState) {
        self.0.send_if_modified(|status| {
            !status.is_shutting_down && std::mem::replace(&mut status.state, state) != state
        });
    }

    /// Permanently sets the state to [`NodeState::Draining`].
    ///
    /// Aborting the task that calls [`Self::set`] is not enough: on another thread, it runs until its next `await`.
    pub fn begin_shutdown(&self) {
        self.0.send_replace(Status {
            state: NodeState::Draining,
            is_shutting_down: true,
        });
    }

    /// Waits until the node accepts requests.
    pub async fn ok(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self
            .0
            .subscribe()
            .wait_for(|status| status.state == NodeState::Ok)
            .await;
    }

    /// Returns the current state.
    pub fn get(&self) -> NodeState {
        self.0.borrow().state
    }

    /// Returns the state that health checks report. A failing audit log affects only this state, because the node
    /// still runs the requests that other nodes have admitted.
    pub fn for_clients(&self, audit: Option<&Audit>) -> NodeState {
        match self.get() {
            NodeState::Ok if audit.is_some_and(Audit::refuses_requests) => {
                NodeState::AuditUnavailable
            }
            state => state,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_update_does_not_undo_a_shutdown() {
        let readiness = Readiness::new();
        let tracker = readiness.clone();
        tracker.set(NodeState::Ok);
        readiness.begin_shutdown();
        tracker.set(NodeState::Ok);
        assert_eq!(readiness.get(), NodeState::Draining);
    }

    #[test]
    fn operator_drain_is_reversible() {
        let readiness = Readiness::new();
        readiness.set(NodeState::Draining);
        assert_eq!(readiness.get(), NodeState::Draining);
        readiness.set(NodeState::Ok);
        assert_eq!(readiness.get(), NodeState::Ok);
    }
}
