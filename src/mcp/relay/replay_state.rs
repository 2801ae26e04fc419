//! The state that the relay needs to continue a client's connection on another node.

use std::collections::HashMap;

use bytes::Bytes;
use rmcp::model::RequestId;

use super::super::transport::{Outline, cancelled_id, check_size};
use super::node_requests::NodeRequests;

/// The client messages that must be replayed to a replacement node.
#[derive(Default)]
pub(super) struct ReplayState {
    /// The `initialize` request, if the client's protocol version uses one.
    initialize: Option<SavedRequest>,
    initialized: Option<Bytes>,
    /// The latest `logging/setLevel` request.
    level: Option<SavedRequest>,
    /// The client's unanswered requests.
    waiting: HashMap<RequestId, PendingRequest>,
    order: u64,
    pub node_requests: NodeRequests,
    /// Code on the current node can reach the network or write to mounts.
    pub node_may_call_out: bool,
}

/// A request that is replayed to every new node, even after it has been answered.
type SavedRequest = (RequestId, Bytes);

/// An unanswered request.
#[derive(Clone)]
pub(super) struct PendingRequest {
    pub id: RequestId,
    pub method: String,
    pub line: Bytes,
    /// A node may have received the whole request.
    pub is_sent: bool,
    /// An earlier node exited while handling the request.
    pub is_repeated: bool,
    /// It was sent to a node whose code can have side effects outside the cluster.
    pub may_have_called_out: bool,
    /// It may have taken effect on an earlier node.
    is_in_doubt: bool,
    order: u64,
}

impl ReplayState {
    /// Records a message from the client. Returns its id if it is a request.
    pub fn record_message(&mut self, outline: &Outline, line: &Bytes) -> Option<RequestId> {
        let method = outline.method.as_deref()?;
        match (method, &outline.id) {
            ("tools/call", _) => {}
            // The node refuses it.
            _ if check_size(line).is_err() => {}
            ("initialize", Some(id)) => self.initialize = Some((id.clone(), line.clone())),
            ("logging/setLevel", Some(id)) => self.level = Some((id.clone(), line.clone())),
            ("notifications/initialized", _) => self.initialized = Some(line.clone()),
            ("notifications/cancelled", _) => {
                // The client no longer expects a response.
                if let Some(id) = cancelled_id(line) {
                    self.waiting.remove(&id);
                }
            }
            _ => {}
        }
        let id = outline.id.clone()?;
        self.order += 1;
        let waiting = PendingRequest {
            id: id.clone(),
            method: method.to_owned(),
            line: line.clone(),
            is_sent: false,
            is_repeated: false,
            may_have_called_out: false,
            is_in_doubt: false,
            order: self.order,
        };
        self.waiting.insert(id.clone(), waiting);
        Some(id)
    }

    /// Records that the whole request was written to a node.
    pub fn mark_sent(&mut self, id: &RequestId) {
        if let Some(waiting) = self.waiting.get_mut(id) {
            waiting.is_sent = true;
            waiting.may_have_called_out |= self.node_may_call_out;
        }
    }

    /// Records that the request is being resent to a new node.
    pub fn mark_repeated(&mut self, id: &RequestId) {
        if let Some(waiting) = self.waiting.get_mut(id) {
            waiting.is_repeated = waiting.is_sent;
            waiting.is_in_doubt |= waiting.is_sent;
        }
    }

    /// Records that the node committed nothing for the request, so it counts as unsent.
    pub fn mark_unsent(&mut self, id: &RequestId) {
        if let Some(waiting) = self.waiting.get_mut(id) {
            waiting.is_sent = false;
        }
    }

    /// Forgets a request that has been answered.
    pub fn mark_answered(&mut self, id: &RequestId) {
        self.waiting.remove(id);
    }

    /// The request with this id, if it may have taken effect on an earlier node.
    pub fn in_doubt(&self, id: &RequestId) -> Option<&PendingRequest> {
        self.waiting.get(id).filter(|waiting| waiting.is_in_doubt)
    }

    /// The handshake messages to replay to a new node, each with its id if it expects a response.
    pub fn handshake(&self) -> Vec<(Option<RequestId>, Bytes)> {
        let Some((id, initialize)) = &self.initialize else {
            return Vec::new();
        };
        if self.waiting.contains_key(id) {
            // The handshake is unfinished, so `initialize` is resent with the other unanswered requests.
            return Vec::new();
        }
        let mut opening = vec![(Some(id.clone()), initialize.clone())];
        opening.extend(self.initialized.iter().map(|line| (None, line.clone())));
        let level = self.level.iter();
        let level = level.filter(|(id, _)| !self.waiting.contains_key(id));
        opening.extend(level.map(|(id, line)| (Some(id.clone()), line.clone())));
        opening
    }

    /// The unanswered requests, in arrival order.
    pub fn pending_requests(&self) -> Vec<PendingRequest> {
        let mut waiting: Vec<_> = self.waiting.values().cloned().collect();
        waiting.sort_by_key(|waiting| waiting.order);
        waiting
    }

    /// Whether the client uses a stateless protocol version, which has no `initialize` handshake.
    pub fn is_modern(&self) -> bool {
        self.initialize.is_none()
    }
}
