//! Stores this node's engine as blobs, so that it remains available after the node is upgraded.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::{TrackerExt as _, boxed};
use cluster::proto::{EngineRecord, EngineState};
use cluster::state::StoreError;
use common::util::backoff::Backoff;
use supervisor::EngineId;

use super::parts::Parts;
use super::{Engines, Error};

/// Delay before storing the engine, so that the session that triggered its registration runs first.
const DELAY: Duration = Duration::from_secs(5);
/// The delay before a retry doubles from the first of these values to the second.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// Maximum wait for another node to store its engine. That takes two delays and the writes.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum time by which storing the engine delays a shutdown.
const SHUTDOWN_WAIT_MAX: Duration = Duration::from_secs(10);
/// Maximum wait for a quorum during a shutdown.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_PERIOD: Duration = Duration::from_millis(200);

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

    /// Whether a member lacks this node's engine, as during an upgrade. It can take a session over at any time, so no
    /// session may depend on the engine before it is stored.
    pub(super) fn has_member_with_other_engine(&self) -> bool {
        let engine = self.local().id();
        let nodes = self.0.cluster.state().known_nodes();
        nodes
            .iter()
            .any(|node| !node.engine_id.is_empty() && node.engine_id != engine.0)
    }

    /// Lists the engines that are registered, but neither stored nor retired, according to the local state.
    pub(crate) async fn unstored(&self) -> Result<Vec<EngineId>, StoreError> {
        let records = self.0.cluster.state().engines().await?.rows;
        let unstored = records.into_iter().filter(needs_storing);
        Ok(unstored
            .filter_map(|record| record.id.try_into().ok().map(EngineId))
            .collect())
    }

    /// Stores a registered engine now if it is this node's, or else waits for a running node that has it. Returns
    /// after a failure or a time limit too, so the caller must read the record again.
    pub(crate) async fn try_complete_storing(&self, id: EngineId) {
        let state = self.0.cluster.state();
        let recorded = async {
            while state
                .engine(&id.0)
                .await?
                .as_ref()
                .is_some_and(needs_storing)
                && state
                    .known_nodes()
                    .iter()
                    .any(|node| node.alive && node.engine_id == id.0)
            {
                tokio::time::sleep(POLL_PERIOD).await;
            }
            Ok::<_, Error>(())
        };
        tokio::select! {
            // Another node may store the same engine first.
            _ = tokio::time::timeout(WAIT_MAX, recorded) => {}
            Err(error) = self.require_stored(id) => tracing::warn!(%error, "failed to store the engine"),
        }
    }

    /// Stores this node's engine if that is still pending, because the next start may be of another version.
    #[boxed]
    pub async fn store_before_shutdown(&self) {
        let id = self.local().id();
        if self.is_unstored(id).await && self.0.blobs.catch_up(QUORUM_TIMEOUT).await {
            // The check below reports a timeout.
            let _ = tokio::time::timeout(SHUTDOWN_WAIT_MAX, self.try_complete_storing(id)).await;
        }
        if self.is_unstored(id).await {
            tracing::warn!(engine = %id, "the engine is not stored yet: start this version again before you upgrade");
        }
    }

    async fn is_unstored(&self, id: EngineId) -> bool {
        self.unstored()
            .await
            .is_ok_and(|engines| engines.contains(&id))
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

    /// Stores the engine once an earlier incarnation or another node has registered it. Sessions may depend on it, and
    /// this node may have the only copy.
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
                let record = loop {
                    match engines.0.cluster.state().engine(&id.0).await? {
                        Some(record) => break record,
                        None => tokio::time::sleep(DELAY).await,
                    }
                };
                if record.state() != EngineState::Retired {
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

/// Whether sessions may depend on an engine that exists only in some nodes' binaries.
fn needs_storing(record: &EngineRecord) -> bool {
    record.worker_blob.is_empty() && record.state() != EngineState::Retired
}

/// Waits for [`DELAY`], or until a node drains, because `admin drain` waits for the engine.
async fn delay(engines: &Engines) {
    let state = engines.0.cluster.state();
    let started = Instant::now();
    while started.elapsed() < DELAY && state.known_nodes().iter().all(|node| !node.draining) {
        tokio::time::sleep(POLL_PERIOD).await;
    }
}

async fn store_loop(engines: &Engines) {
    delay(engines).await;
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    loop {
        match store_if_missing(engines).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%error, "failed to store the engine; will retry");
                backoff.sleep().await;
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
        delay(engines).await;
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
