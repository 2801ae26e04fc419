//! Stores this node's engine as blobs, so that it remains available after the node is upgraded.

use std::sync::Arc;
use std::time::Duration;

use cluster::proto::EngineState;
use common::erased::TrackerExt as _;
use supervisor::EngineId;

use super::parts::Parts;
use super::{Engines, Error};

/// Delay before storing the engine, so that the session that triggered its registration runs first.
const DELAY: Duration = Duration::from_secs(5);
/// The delay before a retry doubles from the first of these values to the second.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(60);

impl Engines {
    /// Waits until the cluster has stored an engine that runs here. Any engine other than this node's own was fetched
    /// from the cluster, so it is already stored.
    ///
    /// # Errors
    /// Fails if the engine cannot be compressed or stored.
    pub async fn require_stored(&self, id: EngineId) -> Result<(), Error> {
        if id != self.local().id() || self.0.kept.initialized() {
            return Ok(());
        }
        Box::pin(self.store_own()).await
    }

    /// Whether only compute nodes have this node's engine, as during an upgrade. They can disappear at any time, so no
    /// session may depend on the engine before it is stored.
    pub(super) fn is_only_on_compute_nodes(&self) -> bool {
        let cluster = &self.0.cluster;
        let engine = self.local().id();
        let nodes = cluster.state().known_nodes();
        cluster.is_compute()
            && nodes
                .iter()
                .all(|node| node.compute || node.engine_id != engine.0)
    }

    /// Stores the local engine unless the cluster has it.
    async fn store_own(&self) -> Result<(), Error> {
        let engine = self.local();
        let kept = self.0.kept.get_or_try_init(|| async {
            let record = self.0.cluster.state().engine(&engine.id().0).await?;
            if record.is_none_or(|it| it.worker_blob.is_empty()) {
                let parts = Parts::of(Arc::clone(engine)).await?;
                self.store(engine.id(), parts).await?;
                tracing::info!(engine = %engine.id(), "stored the engine in the cluster");
            }
            Ok(())
        });
        kept.await.copied()
    }

    /// Resumes storing an engine that an earlier incarnation registered. Sessions may depend on it, and this node may
    /// have the only copy.
    pub fn resume(&self) {
        let stop = self.0.stop.clone();
        let engines = self.clone();
        self.0.tasks.spawn_boxed(async move {
            let resuming = async {
                tokio::time::sleep(DELAY).await;
                // Adopt the cluster's engine ahead of the first session.
                if engines.published().await?.is_some() {
                    return engines.register().await;
                }
                let id = engines.local().id();
                let record = engines.0.cluster.state().engine(&id.0).await?;
                if record.is_some_and(|it| it.state() != EngineState::Retired) {
                    engines.register().await?;
                }
                Ok::<_, Error>(())
            };
            tokio::select! {
                () = stop.cancelled() => {}
                resumed = resuming => if let Err(error) = resumed {
                    tracing::warn!(%error, "failed to register the engine; the next session will retry");
                },
            }
        });
    }
}

/// Starts a background task that runs until the engine is stored or the node stops.
pub(super) fn begin(engines: &Engines) {
    let stop = engines.0.stop.clone();
    let engines = engines.clone();
    let tasks = engines.0.tasks.clone();
    tasks.spawn_boxed(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = store_loop(&engines) => {}
        }
    });
}

async fn store_loop(engines: &Engines) {
    tokio::time::sleep(DELAY).await;
    let mut retry_delay = RETRY_MIN;
    loop {
        match store_if_missing(engines).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%error, "failed to store the engine; will retry");
                tokio::time::sleep(retry_delay).await;
                retry_delay = RETRY_MAX.min(retry_delay * 2);
            }
        }
    }
}

async fn store_if_missing(engines: &Engines) -> Result<(), Error> {
    let engine = engines.local();
    let state = engines.0.cluster.state();
    if is_stored(engines).await? {
        return Ok(());
    }
    // Nodes of one version have the same engine, so give the first of them time to store it for all.
    let first = state
        .known_nodes()
        .into_iter()
        .find(|node| node.alive && !node.draining && node.engine_id == engine.id().0);
    if first.is_some_and(|node| Some(node.id) != engines.0.cluster.node()) {
        tokio::time::sleep(DELAY).await;
    }
    engines.store_own().await
}

async fn is_stored(engines: &Engines) -> Result<bool, Error> {
    let record = engines
        .0
        .cluster
        .state()
        .engine(&engines.local().id().0)
        .await?;
    Ok(record.is_some_and(|it| !it.worker_blob.is_empty()))
}
