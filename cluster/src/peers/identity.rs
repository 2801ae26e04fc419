//! This node's name and, once it is a member, its cluster id and node id.

use std::sync::{Arc, PoisonError, RwLock};

use base::ids::{ClusterId, NodeName};
use http::HeaderValue;

/// This node's identity. Cheap to clone; all clones share their state.
#[derive(Clone)]
pub struct Identity(Arc<Inner>);

struct Inner {
    name: NodeName,
    standing: RwLock<Option<Arc<MemberIdentity>>>,
}

/// A member's cluster id and node id, with their precomputed header values.
pub(super) struct MemberIdentity {
    pub(super) cluster_id: ClusterId,
    pub(super) node: u64,
    pub(super) cluster_header: HeaderValue,
    pub(super) node_header: HeaderValue,
}

impl Identity {
    /// Creates the identity of a node that is not a member yet.
    pub fn new(name: NodeName) -> Self {
        Self(Arc::new(Inner {
            name,
            standing: RwLock::new(None),
        }))
    }

    /// The node's name.
    pub fn name(&self) -> &NodeName {
        &self.0.name
    }

    /// Sets the cluster id and node id.
    pub fn set(&self, cluster_id: ClusterId, node: u64) {
        let status = MemberIdentity {
            cluster_id,
            node,
            cluster_header: HeaderValue::try_from(cluster_id.to_string())
                .expect("hexadecimal digits are a valid header value"),
            node_header: HeaderValue::from(node),
        };
        *self
            .0
            .standing
            .write()
            .unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(status));
    }

    /// The cluster id and node id, or `None` while the node is not a member.
    pub fn get(&self) -> Option<(ClusterId, u64)> {
        self.member_identity()
            .map(|status| (status.cluster_id, status.node))
    }

    /// The id of the node's cluster.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.get().map(|(cluster_id, _)| cluster_id)
    }

    /// The node's Raft id.
    pub fn node(&self) -> Option<u64> {
        self.get().map(|(_, node)| node)
    }

    pub(super) fn member_identity(&self) -> Option<Arc<MemberIdentity>> {
        self.0
            .standing
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}
