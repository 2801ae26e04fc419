//! The processes of the templates that stateless runs use on this node.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use base::erased::TrackerExt as _;
use base::names::Name;
use common::caller::Owner;
use common::config::TemplatesConfig;
use common::util::error_chain::error_chain;
use lru::LruCache;
use supervisor::{EngineId, Language, RunRequest, TemplateWorkers};

use super::eviction::{Candidate, Shortage};
use super::metrics::TemplateMetrics;
use super::restore::mapped::HeapLocks;
use super::{Error, HeapId, Inner, Sessions, TemplateHeap};

type WarmTemplates = LruCache<HeapId, Arc<TemplateWorkers>>;

/// The warm templates by heap. An evicted template's processes stop when its last run ends.
pub(super) struct TemplatePool {
    pub config: TemplatesConfig,
    warm: Mutex<WarmTemplates>,
    loading: HeapLocks,
    metrics: TemplateMetrics,
}

fn memory_bytes(warm: &WarmTemplates) -> u64 {
    warm.iter()
        .map(|(_, template)| template.memory_bytes())
        .sum()
}

impl TemplatePool {
    pub fn new(config: TemplatesConfig, metrics: TemplateMetrics) -> Self {
        Self {
            config,
            warm: Mutex::new(LruCache::unbounded()),
            loading: HeapLocks::default(),
            metrics,
        }
    }

    /// Starts the loop that stops the processes of replaced and deleted templates.
    pub fn start(inner: &Arc<Inner>) {
        let mut changes = inner.cluster.state().watch_templates();
        let weak = Arc::downgrade(inner);
        let watch = async move {
            while changes.changed().await.is_ok()
                && let Some(inner) = weak.upgrade()
            {
                inner.stop_unnamed_templates();
            }
        };
        inner.jobs.spawn("replaced templates", watch);
    }

    pub fn close(&self) {
        self.update(LruCache::clear);
    }

    fn lock(&self) -> MutexGuard<'_, WarmTemplates> {
        self.warm.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, heap: HeapId) -> Option<Arc<TemplateWorkers>> {
        self.lock().get(&heap).cloned()
    }

    fn update<T>(&self, change: impl FnOnce(&mut WarmTemplates) -> T) -> T {
        let mut warm = self.lock();
        let result = change(&mut warm);
        self.metrics.warm.set(warm.len() as i64);
        self.metrics.warm_bytes.set(memory_bytes(&warm) as i64);
        result
    }

    /// Adds a template and evicts others until the limits hold. One that exceeds them by itself stays as the only one.
    fn insert(
        &self,
        heap: HeapId,
        workers: Arc<TemplateWorkers>,
        owner_of: impl Fn(HeapId) -> Owner,
    ) {
        let next_victim = |warm: &WarmTemplates| {
            let shortage = Shortage::of(
                warm.len() as u64 > self.config.warm_max,
                memory_bytes(warm) > self.config.warm_mb_max << 20,
            )?;
            let others = warm.iter().rev().filter(|(other, _)| **other != heap);
            shortage.victim((0..).zip(others).map(|(used, (&key, template))| Candidate {
                key,
                owner: owner_of(key),
                bytes: template.memory_bytes(),
                used,
            }))
        };
        self.update(|warm| {
            warm.put(heap, workers);
            while let Some(victim) = next_victim(warm) {
                warm.pop(&victim);
                self.metrics.evictions.inc();
            }
        });
    }

    /// Evicts the least recently used template whose engine matches, and returns whether there was one.
    pub fn evict_oldest(&self, matches: impl Fn(EngineId) -> bool) -> bool {
        self.update(|warm| {
            let Some((&heap, _)) = warm
                .iter()
                .rfind(|(_, template)| matches(template.engine()))
            else {
                return false;
            };
            warm.pop(&heap);
            self.metrics.evictions.inc();
            true
        })
    }
}

impl Sessions {
    /// Returns the processes of a template. If it has none, they are started and warmed up with the request that
    /// `typical` returns for the template's language.
    pub async fn template_workers(
        &self,
        template: TemplateHeap,
        typical: impl FnOnce(Language) -> RunRequest,
        runs_ready: usize,
    ) -> Result<Arc<TemplateWorkers>, Error> {
        let (inner, pool) = (&self.inner, &self.inner.templates);
        inner.require_runnable(template.engine)?;
        pool.metrics.runs.inc();
        if let Some(workers) = pool.get(template.heap) {
            return Ok(workers);
        }
        let loading = pool.loading.lock(template.heap).await;
        if let Some(workers) = pool.get(template.heap) {
            return Ok(workers);
        }
        let language = if self.is_python_heap(template.heap).await? {
            Language::Python
        } else {
            Language::Auto
        };
        // A separate task finishes the load even if this caller gives up.
        let (shared, typical) = (Arc::clone(inner), typical(language));
        let load = inner.tasks.spawn_boxed(async move {
            let _loading = loading;
            Box::pin(shared.load_template(template.heap, typical, runs_ready)).await
        });
        load.await.map_err(|error| Error::Unavailable {
            reason: error.to_string().into(),
        })?
    }

    /// Returns whether a template's heap has a process on this node.
    pub fn is_template_warm(&self, heap: HeapId) -> bool {
        self.inner.templates.lock().contains(&heap)
    }
}

impl Inner {
    async fn load_template(
        &self,
        heap: HeapId,
        typical: RunRequest,
        runs_ready: usize,
    ) -> Result<Arc<TemplateWorkers>, Error> {
        let started = Instant::now();
        let session = self.open(None, Some(heap)).await?.into_session();
        // The process that measured a new template has served its purpose, and would hold a second copy.
        drop(self.warm.take_branch(&heap));
        self.evict_excess(0);
        let copy = self.restore_budget.take_exactly(session.added_bytes());
        let _budget = Box::pin(copy).await?;
        let engine = session.engine().id();
        // The warm-up can call the template's code.
        let workers = tokio::select! {
            biased;
            error = self.gate(engine).closed() => return Err(Error::engine(engine, error)),
            workers = Box::pin(session.into_template(typical, runs_ready)) => workers,
        };
        let workers = Arc::new(workers.map_err(|error| Error::Unavailable {
            reason: error_chain(&error).into(),
        })?);
        self.templates
            .metrics
            .load
            .observe(started.elapsed().as_secs_f64());
        // The template may have been erased during the load.
        if self.is_heap_deleted(heap).await? {
            return Ok(workers);
        }
        let templates = self.cluster.state().templates();
        let owner_of = |heap: HeapId| {
            let record = templates.all().find(|record| record.heap_id == heap.0);
            record.map_or_else(Owner::default, |record| {
                Owner::of_record(Name::from_stored(&record.name).owner())
            })
        };
        self.require_runnable(engine)?;
        self.templates.insert(heap, Arc::clone(&workers), owner_of);
        Ok(workers)
    }

    pub(super) fn stop_unnamed_templates(&self) {
        let templates = self.cluster.state().templates();
        let named: HashSet<_> = templates
            .all()
            .map(|template| &template.heap_id[..])
            .collect();
        self.templates.update(|warm| {
            let heaps = warm.iter().map(|(heap, _)| *heap);
            let unnamed: Vec<_> = heaps.filter(|heap| !named.contains(&heap.0[..])).collect();
            for heap in unnamed {
                warm.pop(&heap);
            }
        });
    }
}
