//! The state that accompanies a request from the node that received it to the node that runs it.

use std::time::Duration;

use sessions::SessionId;

use super::id::ExecutionId;

/// What routing and earlier attempts have established about a request. A new request has the default state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoutingState {
    /// Only look up the result of an earlier attempt and never run the code, because that attempt may have made
    /// external calls.
    pub is_lookup_only: bool,
    /// The run was already sent to another node, and is not handed over again.
    pub is_handed_over: bool,
    /// The sender relies on the run committing a marker before its first side effect.
    pub requires_marker: bool,
    /// The execution whose marker this run may replace. The node that runs the code decides this, so it is never sent.
    pub replaces_marker: Option<ExecutionId>,
    /// Set for the node's own run that commits the files of that session's background processes. It is never sent.
    pub commits_files_of: Option<SessionId>,
    /// A caller waits for the reply, so the run is refused if it would wait too long.
    pub is_awaited: bool,
    /// The time that it took to find the run's node.
    pub elapsed: Duration,
}

impl RoutingState {
    /// The state of a new request whose caller waits for the reply.
    pub fn awaited() -> Self {
        Self {
            is_awaited: true,
            ..Self::default()
        }
    }

    /// Whether the run may still be handed over to another node.
    pub(crate) fn allows_handover(&self) -> bool {
        !self.is_handed_over && !self.is_lookup_only
    }
}
