//! The engines that run on a node besides its own. Each costs a zygote and about 60 MB, so unused ones are stopped.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use supervisor::{Engine, EngineId, Workers};
use tokio::sync::OnceCell;

use super::Error;

/// The additional engines that were requested, each with the time that it was last seen in use.
pub(super) struct OtherEngines {
    count_max: usize,
    all: Mutex<HashMap<EngineId, (Arc<OtherEngine>, Instant)>>,
}

/// An additional engine and its workers, both initialized on first use.
#[derive(Default)]
pub(super) struct OtherEngine {
    pub engine: OnceCell<Arc<Engine>>,
    pub workers: OnceCell<Workers>,
}

impl OtherEngine {
    /// Returns whether a caller is acquiring the engine's workers or still holds them.
    fn is_used(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1 || self.workers.get().is_some_and(Workers::is_shared)
    }

    async fn end(&self) {
        if let Some(workers) = self.workers.get() {
            workers.shutdown().await;
            tracing::info!(engine = %workers.engine().id(), "stopped an additional engine");
        }
    }
}

impl OtherEngines {
    pub fn new(count_max: usize) -> Self {
        let all = Mutex::default();
        Self { count_max, all }
    }

    fn all(&self) -> MutexGuard<'_, HashMap<EngineId, (Arc<OtherEngine>, Instant)>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an engine's entry, creating it if needed. At capacity, the least recently used idle engine is evicted.
    ///
    /// # Errors
    /// Fails if the limit is reached and every engine is in use.
    pub async fn enter(&self, id: EngineId) -> Result<Arc<OtherEngine>, Error> {
        let (other, oldest) = {
            let (mut all, mut oldest) = (self.all(), None);
            if all.len() >= self.count_max && !all.contains_key(&id) {
                let idle = all.iter().filter(|(_, (other, _))| !other.is_used());
                let idle = idle.min_by_key(|(_, (_, used))| *used).map(|(id, _)| *id);
                let others = all.len();
                oldest = all.remove(&idle.ok_or(Error::TooMany { others })?);
            }
            let now = Instant::now();
            let (other, used) = all.entry(id).or_insert_with(|| (Arc::default(), now));
            *used = now;
            (Arc::clone(other), oldest)
        };
        if let Some((oldest, _)) = oldest {
            oldest.end().await;
        }
        Ok(other)
    }

    /// Stops the engines that have not been seen in use for `idle_max`.
    pub async fn end_idle(&self, idle_max: Duration) {
        let is_over = |_: &EngineId, (other, used): &mut (Arc<OtherEngine>, Instant)| {
            let is_used = other.is_used();
            if is_used {
                *used = Instant::now();
            }
            !is_used && used.elapsed() >= idle_max
        };
        let over: Vec<_> = self.all().extract_if(is_over).collect();
        for (_, (other, _)) in over {
            other.end().await;
        }
    }

    pub async fn end_all(&self) {
        let all = std::mem::take(&mut *self.all());
        for (other, _) in all.into_values() {
            other.end().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use supervisor::{Options, SandboxMode};

    use super::*;

    /// Starts an engine, and returns its workers and the `/proc` directory of its zygote.
    async fn started(others: &OtherEngines, number: u8) -> (Workers, std::path::PathBuf) {
        let other = others
            .enter(EngineId([number; 32]))
            .await
            .expect("an entry is available");
        let engine = Engine::embedded(embedded_engine::built()).expect("the embedded engine loads");
        let start = || Workers::start(engine, Options::new(0, SandboxMode::Auto));
        let workers = other.workers.get_or_try_init(start).await;
        let workers = workers.expect("V8 starts").clone();
        let pid = loop {
            match workers.stats().zygote_pid {
                Some(pid) => break pid,
                None => tokio::task::yield_now().await,
            }
        };
        (workers, format!("/proc/{pid}").into())
    }

    #[tokio::test]
    async fn stops_engine_when_idle_or_evicted() {
        let others = OtherEngines::new(2);
        let (first, first_zygote) = started(&others, 1).await;
        let (second, second_zygote) = started(&others, 2).await;
        let refused = others.enter(EngineId([3; 32])).await;
        assert!(matches!(refused, Err(Error::TooMany { others: 2 })));

        let memory = Arc::downgrade(
            &others
                .enter(EngineId([2; 32]))
                .await
                .expect("the entry exists"),
        );
        drop(second);
        let (third, third_zygote) = started(&others, 3).await;
        assert!(!second_zygote.exists() && memory.upgrade().is_none());

        drop(third);
        others.end_idle(Duration::from_secs(3600)).await;
        assert!(third_zygote.exists());
        others.end_idle(Duration::ZERO).await;
        assert!(!third_zygote.exists() && first_zygote.exists());
        drop(first);
        others.end_all().await;
        assert!(!first_zygote.exists());
    }
}
