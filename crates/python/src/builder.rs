//! Obtains the layers of templates, from the user's cache or by building them.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use common::config::StateConfig;
use futures::future::BoxFuture;
use runs::run::{PYTHON_PRELOAD_CODE, PYTHON_SETUP_CODE, Runs, StoredReply};
use sessions::{HeapId, TemplateLayer};
use storage::BlobId;
use supervisor::Workers;
use supervisor::session::StateLimits;

use super::cache::CacheEntry;
use super::error::SetupError as Error;
use super::provider::Provider;
use super::runtime;
use super::second_template::preloaded_packages;
use super::sources::Sources;
use super::supply::Supply;
use super::template::template_name;

/// After this time, a new data directory asks the index for newer versions again.
const INDEX_WHEELS_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// Builds the layers of one process's templates.
pub struct Builder {
    pub runs: Runs,
    pub sources: Arc<Sources>,
    pub state_limits: StateLimits,
}

impl Builder {
    pub fn new(runs: Runs, sources: Arc<Sources>, state: StateConfig) -> Self {
        let state_limits = StateLimits {
            verify: false,
            ..state.into()
        };
        Self {
            runs,
            sources,
            state_limits,
        }
    }

    /// Returns the cache entry of the first layer. Unlike a template's name, its key depends on the sources: in two
    /// configurations, one requirement may mean different wheels.
    #[boxed]
    pub async fn first_entry(&self, workers: &Workers) -> Option<CacheEntry> {
        let packages = self.sources.config.packages.preloaded_entries();
        let mut inputs = template_name(workers.engine().id(), &packages);
        if self.sources.config.runtime.is_some() {
            for contents in runtime::local_files(&self.sources)
                .await
                .ok()?
                .into_values()
            {
                inputs += &format!(" {}", BlobId::of_large(contents.into()).await.0);
            }
        }
        self.entry(&inputs).await
    }

    /// Returns the cache entry of the second layer on top of `first`.
    pub async fn second_entry(&self, first: HeapId) -> Option<CacheEntry> {
        let packages = preloaded_packages(&self.sources.config);
        self.entry(&format!("{first} {PYTHON_PRELOAD_CODE} {packages:?}"))
            .await
    }

    async fn entry(&self, inputs: &str) -> Option<CacheEntry> {
        let config = &self.sources.config;
        let urls =
            [&config.wheels_url, &config.index].map(|url| url.as_ref().map(url::Url::as_str));
        let key = BlobId::of(format!("{inputs} {urls:?}").as_bytes());
        CacheEntry::find(key, self.runs.config().workspace.mounts.clone()).await
    }

    /// Builds the first layer from the distribution that `supply` assembles, unless `entry` has it.
    #[boxed]
    pub async fn first_layer(
        &self,
        workers: &Workers,
        entry: Option<&CacheEntry>,
        supply: BoxFuture<'_, Result<Arc<Supply>, Error>>,
    ) -> Result<TemplateLayer, Error> {
        let _lock = match Lookup::of(entry).await {
            Lookup::Hit(layer) => return Ok(*layer),
            Lookup::Miss(lock) => lock,
        };
        let supply = supply.await?;
        let lifetime = supply.has_index_wheels().then_some(INDEX_WHEELS_LIFETIME);
        tracing::info!("building the Python template");
        let _step = self
            .sources
            .progress
            .begin(None, "Building the Python template, which happens once");
        let layer = self.build(workers, None, supply).await?;
        if let Some(entry) = entry {
            entry.write(&layer, lifetime).await;
        }
        Ok(layer)
    }

    /// Builds the second layer on top of the one that `first` yields, unless `entry` has it.
    #[boxed]
    pub async fn second_layer(
        &self,
        workers: &Workers,
        entry: Option<&CacheEntry>,
        first: BoxFuture<'_, Result<TemplateLayer, sessions::Error>>,
        supply: Arc<Supply>,
    ) -> Result<TemplateLayer, Error> {
        let _lock = match Lookup::of(entry).await {
            Lookup::Hit(layer) => return Ok(*layer),
            Lookup::Miss(lock) => lock,
        };
        tracing::info!("building the second Python template, with SciPy");
        let layer = self.build(workers, Some(&first.await?), supply).await?;
        if let Some(entry) = entry {
            entry.write(&layer, None).await;
        }
        Ok(layer)
    }

    async fn build(
        &self,
        workers: &Workers,
        parent: Option<&TemplateLayer>,
        supply: Arc<Supply>,
    ) -> Result<TemplateLayer, Error> {
        let (code, packages) = match parent {
            None => (PYTHON_SETUP_CODE, Vec::new()),
            Some(_) => (
                PYTHON_PRELOAD_CODE,
                preloaded_packages(&self.sources.config),
            ),
        };
        let source = Provider::for_build(Arc::clone(&self.sources), supply, packages);
        let built = self
            .runs
            .build_python_layer(workers, self.state_limits, parent, code, &source);
        let layer = built.await?;
        for warning in StoredReply::of_commit(layer.heap, &layer.reply)?.warnings {
            tracing::warn!(?warning, "the Python template's run reported a problem");
        }
        Ok(layer)
    }
}

enum Lookup {
    Hit(Box<TemplateLayer>),
    /// With the lock that makes other processes wait for this one's build.
    Miss(Option<File>),
}

impl Lookup {
    async fn of(entry: Option<&CacheEntry>) -> Self {
        let Some(entry) = entry else {
            return Self::Miss(None);
        };
        let mut lock = None;
        let mut layer = entry.read().await;
        if layer.is_none() {
            lock = entry.lock().await.ok();
            layer = entry.read().await;
        }
        match layer {
            Some(layer) => {
                tracing::info!("loading a Python template from the user's cache");
                Self::Hit(Box::new(layer))
            }
            None => Self::Miss(lock),
        }
    }
}
