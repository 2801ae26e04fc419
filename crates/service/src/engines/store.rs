//! Stores this node's engine as blobs, so that it remains available after the node is upgraded.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use cluster::proto::EngineState;
use supervisor::{Engine, EngineError, EngineId};
use tokio::sync::oneshot;

use super::parts::Parts;
use super::{Engines, Error};

/// Delay before storing the engine, so that the session that triggered its registration runs first.
const DELAY: Duration = Duration::from_secs(5);
/// Delay before retrying after a failure.
const RETRY: Duration = Duration::from_secs(60);

/// The nice value for background compression, which gets about a tenth of a normal thread's CPU share.
const PRIORITY: i32 = 10;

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
        Box::pin(self.store_own(None)).await
    }

    /// Stores the local engine unless the cluster has it. Without `parts`, compresses it at normal priority.
    async fn store_own(&self, parts: Option<Parts>) -> Result<(), Error> {
        let engine = self.local();
        let kept = self.0.kept.get_or_try_init(|| async {
            let record = self.0.cluster.state().engine(&engine.id().0).await?;
            if record.is_none_or(|it| it.worker_blob.is_empty()) {
                let parts = match parts {
                    Some(parts) => parts,
                    None => compress(Arc::clone(engine), 0).await?,
                };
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
        self.0.tasks.spawn(async move {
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
    tasks.spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = store_loop(&engines) => {}
        }
    });
}

async fn store_loop(engines: &Engines) {
    tokio::time::sleep(DELAY).await;
    loop {
        match store_if_missing(engines).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%error, "failed to store the engine; will retry");
                tokio::time::sleep(RETRY).await;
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
        tokio::time::sleep(RETRY).await;
        if is_stored(engines).await? {
            return Ok(());
        }
    }
    // Compress before taking the lock in `store_own`. On a busy node this thread starves, and a program's first step
    // must not wait for it.
    let parts = compress(Arc::clone(engine), PRIORITY).await?;
    engines.store_own(Some(parts)).await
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

/// Compresses an engine at the given nice value, which takes most of a second. This uses a dedicated thread, because
/// a runtime thread would keep the lowered priority forever.
async fn compress(engine: Arc<Engine>, priority: i32) -> Result<Parts, Error> {
    let (done, parts) = oneshot::channel();
    thread::Builder::new()
        .name("engine-pack".to_owned())
        .spawn(move || {
            // This affects only the current thread. If it is not permitted, runs are briefly a little slower.
            let _ = rustix::process::setpriority_process(None, priority);
            drop(done.send(Parts::of(&engine)));
        })
        .map_err(EngineError::Memory)?;
    Ok(parts.await.expect("packing does not panic")?)
}
