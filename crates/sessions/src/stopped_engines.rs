//! Keeps the heaps of suspended and retired engines out of processes. Even an idle process could be compromised.

use std::sync::{Arc, Weak};
use std::time::Duration;

use base::erased::TrackerExt as _;
use cluster::state::EngineIndex;
use common::util::hex;
use stored_data::engines::EngineGate;
use supervisor::EngineId;
use tokio::sync::watch;

use super::eviction::Shortage;
use super::{Error, HeapId, Inner};

/// The interval between attempts while a run still holds a process.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Stops the warm processes of each engine that is suspended or retired.
pub(super) async fn run(sessions: Weak<Inner>, mut engines: watch::Receiver<Arc<EngineIndex>>) {
    while engines.changed().await.is_ok() {
        while sessions
            .upgrade()
            .is_some_and(|inner| !inner.evict_stopped_engines())
        {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

impl Inner {
    pub(super) fn gate(&self, engine: EngineId) -> EngineGate<'_> {
        EngineGate::new(&self.cluster, engine)
    }

    /// Fails if the engine is suspended or retired.
    pub(super) fn require_runnable(&self, engine: EngineId) -> Result<(), Error> {
        self.gate(engine)
            .check()
            .map_err(|error| Error::engine(engine, error))
    }

    /// Fails if the engine is suspended.
    pub(super) fn refuse_suspended(&self, engine: &[u8]) -> Result<(), Error> {
        match self.cluster.state().known_engines().get(engine) {
            Some(record) if record.is_suspended() => Err(Error::EngineSuspended {
                engine: hex::encode(&record.id),
            }),
            _ => Ok(()),
        }
    }

    /// Fails if the heap's engine is suspended.
    pub(super) async fn refuse_suspended_heap(&self, heap: HeapId) -> Result<(), Error> {
        let state = self.cluster.state();
        if state.known_engines().suspended_since_ms().is_none() {
            return Ok(());
        }
        match state.commit(&heap.0).await? {
            Some(commit) => self.refuse_suspended(&commit.engine_id),
            None => Ok(()),
        }
    }

    /// Returns false if a process remains, because it is in use.
    fn evict_stopped_engines(&self) -> bool {
        let is_stopped = |engine| self.gate(engine).check().is_err();
        while self.templates.evict_oldest(is_stopped) {}
        while let Some(process) = self.warm.take_victim(Shortage::Entries, is_stopped) {
            self.tasks.spawn_boxed(process.into_session().close());
        }
        self.evict_excess(0);
        !self.warm.zygotes.has_descendants(is_stopped)
    }
}
