//! Obtains the layers of templates, from the user's cache or by building them.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use common::config::StateConfig;
use futures::future::BoxFuture;
use runs::run::{PYTHON_SETUP_CODE, Runs, StoredReply};
use sessions::TemplateLayer;
use storage::BlobId;
use supervisor::Workers;
use supervisor::session::StateLimits;

use super::cache::CacheEntry;
use super::error::SetupError as Error;
use super::provider::Provider;
use super::runtime;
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
        let layer = self.build(workers, None, PYTHON_SETUP_CODE, supply).await?;
        if let Some(entry) = entry {
            entry.write(&layer, lifetime).await;
        }
        Ok(layer)
    }

    async fn build(
        &self,
        workers: &Workers,
        parent: Option<&TemplateLayer>,
        code: &str,
        supply: Arc<Supply>,
    ) -> Result<TemplateLayer, Error> {
        let source = Provider::for_build(Arc::clone(&self.sources), supply);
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
