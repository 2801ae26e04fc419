//! Keeps each heap on the nodes that can run its engine, in a cluster of mixed architectures.

use cluster::architecture::Architecture;
use cluster::proto::NodeRecord;

use crate::{Error, HeapId, Inner, Sessions};

impl Sessions {
    /// Returns the architecture that an engine needs, if it is that of other nodes.
    pub async fn foreign_architecture(&self, engine: &[u8]) -> Result<Option<Architecture>, Error> {
        self.inner.foreign_architecture(engine).await
    }

    /// Returns the live nodes of an architecture, starting with a random one.
    pub fn nodes_of(&self, architecture: Architecture) -> Vec<u64> {
        self.inner.nodes_of(architecture)
    }

    /// Returns the error for a heap that no node of its architecture has taken.
    pub fn no_node_of(&self, required: Architecture) -> Error {
        self.inner.no_node_of(required)
    }
}

impl Inner {
    /// Returns the architecture that an engine needs, or `None` if all nodes have the same one.
    pub(super) async fn required_architecture(
        &self,
        engine: &[u8],
    ) -> Result<Option<Architecture>, Error> {
        let state = self.cluster.state();
        if state.has_mixed_architectures() {
            Ok(state.engine_architecture(engine).await?)
        } else {
            Ok(None)
        }
    }

    /// Returns the architecture that an engine needs, if it is that of other nodes.
    pub(crate) async fn foreign_architecture(
        &self,
        engine: &[u8],
    ) -> Result<Option<Architecture>, Error> {
        let required = self.required_architecture(engine).await?;
        Ok(required.filter(|required| *required != self.engines.architecture()))
    }

    /// Returns a heap's engine, or `None` if all nodes have the same architecture.
    pub(crate) async fn engine_for_routing(&self, heap: HeapId) -> Result<Option<Vec<u8>>, Error> {
        let state = self.cluster.state();
        if !state.has_mixed_architectures() {
            return Ok(None);
        }
        let mut commit = state.commit(&heap.0).await?;
        if commit.is_none() {
            // Another node may have just committed the heap.
            let deadline = std::time::Instant::now() + crate::CLAIM_TIMEOUT;
            commit = self
                .cluster
                .linearizable(deadline)
                .await?
                .commit(&heap.0)
                .await?;
        }
        Ok(commit.map(|commit| commit.engine_id))
    }

    pub(super) fn has_architecture(&self, node: u64, required: Option<Architecture>) -> bool {
        required.is_none()
            || self
                .cluster
                .state()
                .known_node(node)
                .and_then(|node| node.architecture())
                == required
    }

    pub(crate) fn nodes_of(&self, architecture: Architecture) -> Vec<u64> {
        let fits = |node: &NodeRecord| {
            node.alive && !node.draining && node.architecture() == Some(architecture)
        };
        let nodes = self.cluster.state().known_nodes().into_iter();
        let mut nodes: Vec<u64> = nodes.filter(fits).map(|node| node.id).collect();
        let first = getrandom::u32().unwrap_or_default() as usize % nodes.len().max(1);
        nodes.rotate_left(first);
        nodes
    }

    pub(crate) fn no_node_of(&self, required: Architecture) -> Error {
        let error = Error::Architecture { required };
        match self.cluster.state().has_mixed_architectures() {
            // The cluster has such a member, which may come back.
            true => Error::Unavailable {
                reason: error.to_string().into(),
            },
            false => error,
        }
    }
}
