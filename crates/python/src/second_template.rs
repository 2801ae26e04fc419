//! Provides the template with SciPy and scikit-learn, once code has installed one of them or the user's cache has it.

use std::time::Duration;

use base::erased::boxed;
use cluster::proto::TemplateRecord;
use common::config::PythonConfig;
use common::util::backoff::Backoff;
use futures::future::BoxFuture;
use runs::run::StoredReply;
use serde::Deserialize as _;
use sessions::python_claims::{self as claims, Queue};
use sessions::{DeferredLoad, HeapId, TemplateLayer, second_template_name};
use supervisor::Workers;
use tokio::sync::watch;

use super::cache::CacheEntry;
use super::distribution::Wheel;
use super::error::SetupError as Error;
use super::setup::{PythonSetup, wait_for_turn};
use super::template::TemplateStore;

/// `warming.py` names the submodules of these packages.
pub const PRELOADED_PACKAGES: [&str; 2] = ["scipy", "scikit-learn"];
const RETRY_DELAY_MIN: Duration = Duration::from_secs(10);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(3600);

/// Returns the packages and modules that the second template adds. Without any, there is no such template.
pub fn preloaded_packages(config: &PythonConfig) -> Vec<(&'static str, &'static str)> {
    let offered = config.offered_packages();
    // The glue's changes to NumPy could not be hidden.
    let has_numpy = offered
        .preloaded
        .iter()
        .any(|package| package.name == "numpy");
    let on_demand = offered.on_demand.into_iter();
    on_demand
        .filter(|(name, _)| has_numpy && PRELOADED_PACKAGES.contains(name))
        .collect()
}

/// Returns the wheels that a template's run has installed on demand.
fn wheels_in(reply: &StoredReply) -> Vec<Wheel> {
    let notes = reply
        .inputs
        .files
        .iter()
        .flat_map(|inputs| inputs.notes.values());
    let lists = notes.filter_map(|note| Vec::<Wheel>::deserialize(note.get("wheels")?).ok());
    lists.flatten().collect()
}

/// The first template, beside which the second is kept.
enum Base<'a> {
    Cluster(&'a TemplateStore, &'a TemplateRecord),
    Local(Box<TemplateLayer>),
}

/// The second template that belongs to one first template.
pub struct SecondTemplate<'a> {
    setup: &'a PythonSetup,
    base: Base<'a>,
    entry: Option<CacheEntry>,
    installs: watch::Receiver<()>,
    /// The stored template whose wheels the resolver has.
    known_heap: Option<HeapId>,
}

impl<'a> SecondTemplate<'a> {
    /// Call this before requests can use the first template, so that they find the offer of a cached second one.
    pub async fn of_cluster(
        setup: &'a PythonSetup,
        store: &'a TemplateStore,
        first: &'a TemplateRecord,
    ) -> Self {
        Self::new(
            setup,
            Base::Cluster(store, first),
            HeapId::from_bytes(&first.heap_id),
        )
        .await
    }

    /// Like [`Self::of_cluster`], for a process without sessions.
    pub async fn of_process(setup: &'a PythonSetup, first: TemplateLayer) -> Self {
        let heap = first.heap;
        Self::new(setup, Base::Local(Box::new(first)), Some(heap)).await
    }

    async fn new(setup: &'a PythonSetup, base: Base<'a>, first: Option<HeapId>) -> Self {
        let entry = match first {
            Some(first) => setup.builder.second_entry(first).await,
            None => None,
        };
        let installs = setup.provider.watch_preloaded_installs();
        let mut second = Self {
            setup,
            base,
            entry,
            installs,
            known_heap: None,
        };
        if !second.adopt_stored().await && second.is_cached().await {
            second.load().offer();
        } else {
            second.load().finish();
        }
        second
    }

    fn load(&self) -> &'a DeferredLoad {
        match self.base {
            Base::Cluster(store, _) => store.sessions.second_template_load(),
            Base::Local(_) => self.setup.builder.runs.second_template_load(),
        }
    }

    pub async fn is_cached(&self) -> bool {
        match &self.entry {
            Some(entry) => entry.exists().await,
            None => false,
        }
    }

    /// Obtains the template whenever it is needed and missing. Returns only once a process has its own.
    pub async fn maintain(mut self) {
        if preloaded_packages(&self.setup.sources.config).is_empty() {
            return std::future::pending().await;
        }
        let mut changes = match self.base {
            Base::Cluster(store, _) => Some(store.cluster.state().watch_templates()),
            Base::Local(_) => None,
        };
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let load = self.load();
        loop {
            let exists = self.adopt_stored().await;
            if exists {
                load.finish();
            }
            let is_requested = tokio::select! {
                Some(()) = async { changes.as_mut()?.changed().await.ok() } => continue,
                () = load.requested() => true,
                Ok(()) = self.installs.changed() => false,
            };
            if exists {
                continue;
            }
            let obtained = self.obtain(is_requested).await;
            let is_stored = self.adopt_stored().await;
            load.finish();
            match obtained {
                Ok(true) if changes.is_none() => return,
                // Another node may have written the template first.
                Err(_) if is_stored => {}
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot set up the second Python template, so each session imports SciPy itself");
                    backoff.sleep().await;
                }
            }
        }
    }

    /// Gives the resolver the wheels of the cluster's second template, and returns whether there is one.
    async fn adopt_stored(&mut self) -> bool {
        let Base::Cluster(store, first) = self.base else {
            return false;
        };
        let record = store.record(&second_template_name(&first.name));
        let record = record.filter(|record| record.engine_id == first.engine_id);
        let heap = record.and_then(|record| HeapId::from_bytes(&record.heap_id));
        if heap != self.known_heap {
            let reply = match heap {
                Some(heap) => store.reply(heap).await.ok(),
                None => None,
            };
            self.known_heap = heap.filter(|_| reply.is_some());
            let wheels = reply.as_ref().map(wheels_in).unwrap_or_default();
            self.setup.sources.preloaded_wheels.send_replace(wheels);
        }
        heap.is_some()
    }

    /// Returns whether the template exists now. A waiting request must not wait for a build, hence `is_cache_only`.
    #[boxed]
    pub async fn obtain(&self, is_cache_only: bool) -> Result<bool, Error> {
        if preloaded_packages(&self.setup.sources.config).is_empty() {
            return Ok(false);
        }
        if !is_cache_only && !self.is_cached().await {
            self.load().finish();
        }
        let obtained = match &self.base {
            Base::Local(first) => self.open_locally(first, is_cache_only).await,
            Base::Cluster(store, first) => {
                let stored = self.store(store, first, is_cache_only).await;
                claims::announce(&store.cluster, &first.name, None).await?;
                stored
            }
        };
        let exists = CacheEntry::discard_if_damaged(self.entry.as_ref(), obtained).await?;
        if exists {
            tracing::info!("the second Python template is ready");
        }
        Ok(exists)
    }

    async fn layer(
        &self,
        workers: &Workers,
        first: BoxFuture<'_, Result<TemplateLayer, sessions::Error>>,
        is_cache_only: bool,
    ) -> Result<Option<TemplateLayer>, Error> {
        let entry = self.entry.as_ref();
        match (self.setup.provider.current(), entry) {
            (Some(supply), _) if !is_cache_only => Ok(Some(
                self.setup
                    .builder
                    .second_layer(workers, entry, first, supply)
                    .await?,
            )),
            (_, Some(entry)) => Ok(entry.read().await),
            (_, None) => Ok(None),
        }
    }

    #[boxed]
    async fn store(
        &self,
        store: &TemplateStore,
        first: &TemplateRecord,
        is_cache_only: bool,
    ) -> Result<bool, Error> {
        let name = second_template_name(&first.name);
        let workers = store.sessions.current_workers().await?;
        if !is_cache_only {
            claims::announce(&store.cluster, &first.name, Some(Queue::Second)).await?;
            if !wait_for_turn(store, Queue::Second, &name, workers.engine().id()).await? {
                return Ok(true);
            }
        }
        let version = store.version(&name);
        let Some(heap) = HeapId::from_bytes(&first.heap_id) else {
            return Ok(false);
        };
        let parent = Box::pin(store.sessions.export_layer(heap));
        let Some(layer) = self.layer(&workers, parent, is_cache_only).await? else {
            return Ok(false);
        };
        let added = preloaded_packages(&self.setup.sources.config).into_iter();
        let mut packages: Vec<_> = added.map(|(name, _)| name.to_owned()).collect();
        packages.extend_from_slice(&self.setup.packages);
        store.put(&name, version, &packages, &layer).await?;
        Ok(true)
    }

    #[boxed]
    async fn open_locally(
        &self,
        first: &TemplateLayer,
        is_cache_only: bool,
    ) -> Result<bool, Error> {
        let PythonSetup {
            builder, sources, ..
        } = self.setup;
        let parent = Box::pin(async { Ok(first.clone()) });
        let Some(layer) = self
            .layer(builder.runs.workers(), parent, is_cache_only)
            .await?
        else {
            return Ok(false);
        };
        let packs = sources.retain_packs(&layer.packs).await?;
        let reply = StoredReply::of_commit(layer.heap, &layer.reply)?;
        let template = builder
            .runs
            .open_local_template(&[first, &layer], packs, builder.state_limits)
            .await?;
        sources.preloaded_wheels.send_replace(wheels_in(&reply));
        builder
            .runs
            .update_local_templates(|templates| templates.second = Some(template));
        Ok(true)
    }
}
