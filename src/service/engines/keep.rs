//! The bytes of this node's engine become blobs, so that it outlives the version that it came with.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use cluster::proto::EngineState;
use tokio::sync::oneshot;

use super::parts::Parts;
use super::{Engines, Error};
use crate::workers::{Engine, EngineError, EngineId};

/// Not at once: the session that made it known comes first.
const DELAY: Duration = Duration::from_secs(5);
/// Before a failure is tried again.
const RETRY: Duration = Duration::from_secs(60);

/// What `nice` calls a tenth of what others get of a processor.
const PRIORITY: i32 = 10;

impl Engines {
    /// Waits until the cluster has the bytes of an engine that runs here; another one than the own has come from there.
    ///
    /// # Errors
    /// They can't be kept.
    pub async fn require_kept(&self, id: EngineId) -> Result<(), Error> {
        if id != self.own().id() || self.0.kept.initialized() {
            return Ok(());
        }
        Box::pin(self.keep_own(0)).await
    }

    async fn keep_own(&self, priority: i32) -> Result<(), Error> {
        let engine = self.own();
        let kept = self.0.kept.get_or_try_init(|| async {
            let record = self.0.cluster.state().engine(&engine.id().0).await?;
            if record.is_none_or(|it| it.worker_blob.is_empty()) {
                self.keep(engine.id(), packed(Arc::clone(engine), priority).await?)
                    .await?;
                tracing::info!(engine = %engine.id(), "the engine's bytes are kept");
            }
            Ok(())
        });
        kept.await.copied()
    }

    /// Goes on with what an earlier life of this node began: sessions may live in its engine, and nobody else has that.
    pub fn resume(&self) {
        let stop = self.0.stop.clone();
        let engines = self.clone();
        self.0.tasks.spawn(async move {
            let resuming = async {
                tokio::time::sleep(DELAY).await;
                let id = engines.own().id();
                let record = engines.0.cluster.state().engine(&id.0).await?;
                if record.is_some_and(|it| it.state() != EngineState::Retired) {
                    engines.register().await?;
                }
                Ok::<_, Error>(())
            };
            tokio::select! {
                () = stop.cancelled() => {}
                resumed = resuming => if let Err(error) = resumed {
                    tracing::warn!(%error, "the next session makes the engine known");
                },
            }
        });
    }
}

/// Begins; it ends when they are kept, or with the node.
pub(super) fn begin(engines: &Engines) {
    let stop = engines.0.stop.clone();
    let engines = engines.clone();
    let tasks = engines.0.tasks.clone();
    tasks.spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = keep_loop(&engines) => {}
        }
    });
}

async fn keep_loop(engines: &Engines) {
    tokio::time::sleep(DELAY).await;
    loop {
        match keep(engines).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%error, "the engine's bytes are not kept yet");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

async fn keep(engines: &Engines) -> Result<(), Error> {
    let engine = engines.own();
    let state = engines.0.cluster.state();
    let record = state.engine(&engine.id().0).await?;
    if record.is_some_and(|it| !it.worker_blob.is_empty() && !it.base_image_blob.is_empty()) {
        return Ok(());
    }
    // Nodes of one version have the same bytes: the first of them keeps them for all.
    let first = state
        .known_nodes()
        .into_iter()
        .find(|node| node.alive && !node.draining && node.engine_id == engine.id().0);
    if first.is_some_and(|node| Some(node.id) != engines.0.cluster.node()) {
        tokio::time::sleep(RETRY).await;
    }
    engines.keep_own(PRIORITY).await
}

/// The parts of an engine. To compress them takes most of a second, and where nobody waits the thread gives way to
/// runs, so it is none of the runtime's, which would be slow for ever.
async fn packed(engine: Arc<Engine>, priority: i32) -> Result<Parts, Error> {
    let (done, parts) = oneshot::channel();
    thread::Builder::new()
        .name("engine-pack".to_owned())
        .spawn(move || {
            // Of this thread alone. Where that is not allowed, runs are a little slower meanwhile.
            let _ = rustix::process::setpriority_process(None, priority);
            drop(done.send(Parts::of(&engine)));
        })
        .map_err(EngineError::Memory)?;
    Ok(parts.await.expect("packing does not panic")?)
}
