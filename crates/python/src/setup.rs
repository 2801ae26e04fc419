//! The background task that obtains the distribution and maintains this node's Python template.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::jobs::Jobs;
use cluster::node::Cluster;
use cluster::proto::TemplateRecord;
use common::config::{NetConfig, StateConfig};
use common::util::backoff::Backoff;
use egress::Egress;
use runs::packages::Downloader;
use runs::readiness::Readiness;
use runs::run::Runs;
use runs::templates::Templates;
use sessions::python_claims::{self as claims, Queue};
use sessions::{PythonTemplate, Sessions};
use stored_data::blobs::Blobs;
use supervisor::EngineId;
use tokio::time::{sleep, timeout};

use super::builder::Builder;
use super::cache::CacheEntry;
use super::distribution::Distribution;
use super::error::SetupError as Error;
use super::provider::Provider;
use super::second_template::SecondTemplate;
use super::sources::Sources;
use super::supply::Supply;
use super::template::{TemplateStore, template_name};

pub const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
pub const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
const QUIET_RETRY_DELAY_MAX: Duration = Duration::from_secs(4);
const QUEUE_POLL_PERIOD: Duration = Duration::from_millis(250);
/// How long a node waits for other builders before it builds anyway.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(480);
/// The progress between the longer steps of the set-up.
pub const LOADING_STEP: &str = "Loading the Python template";
const CLEANUP_PERIOD: Duration = Duration::from_secs(60);

/// Sets up Python for the runs of one process.
pub struct PythonSetup {
    /// The requirements that the template is built from.
    pub(crate) packages: Vec<String>,
    pub(crate) sources: Arc<Sources>,
    pub(crate) provider: Provider,
    pub(crate) builder: Builder,
}

impl PythonSetup {
    /// Returns `None` if Python is off. Otherwise, runs wait for the interpreter until a `start` method supplies it.
    pub fn new(runs: &Runs, net: &NetConfig, egress: &Egress, state: StateConfig) -> Option<Self> {
        let config = runs.config().python.clone()?;
        let packages = config.packages.preloaded_entries();
        if !config.unavailable.is_empty() {
            tracing::warn!(
                packages = config.unavailable.join(", "),
                "these default Python packages are not offered, because `runtime` lacks their wheels or those of their \
                 dependencies; add the wheels, or set `index` and `wheels-url` in [python]"
            );
        }
        let downloader = Downloader::new(&config.downloads, net, egress);
        let sources = Arc::new(Sources::new(
            config,
            downloader,
            runs.workspaces().spool().clone(),
            runs.python_progress().clone(),
        ));
        let provider = Provider::new(Arc::clone(&sources));
        runs.workspaces().enable_python(provider.clone());
        Some(Self {
            builder: Builder::new(runs.clone(), Arc::clone(&sources), state),
            packages,
            sources,
            provider,
        })
    }

    /// Compiles each package in the background after its first use, so that later imports are faster. That pays only in a
    /// process that executes several runs.
    pub fn enable_bytecode(&self, jobs: &Jobs, workers: supervisor::Workers, runs: &Runs) {
        self.provider
            .enable_bytecode(jobs, workers, runs.largest_limits());
    }

    /// Tells the cluster that this node no longer has Python, if it once had.
    pub fn withdraw(jobs: &Jobs, ready: Readiness, cluster: Cluster) {
        jobs.spawn("Python set-up", async move {
            ready.ok().await;
            while let Err(error) = claims::withdraw(&cluster).await {
                tracing::debug!(%error, "cannot withdraw the claim to a Python template");
                sleep(QUIET_RETRY_DELAY_MAX).await;
            }
        });
    }

    /// Builds the template unless it exists, and again whenever it is deleted.
    pub fn start(
        self,
        jobs: &Jobs,
        ready: Readiness,
        cluster: Cluster,
        blobs: Blobs,
        sessions: Sessions,
        templates: Templates,
    ) {
        self.sources.attach(cluster.clone(), blobs);
        let store = TemplateStore {
            cluster,
            sessions,
            templates,
        };
        jobs.spawn("Python set-up", async move {
            let mut previous = None;
            loop {
                let record = self.establish(&store, &ready, previous).await;
                let second = SecondTemplate::of_cluster(&self, &store, &record).await;
                store
                    .sessions
                    .set_python_template(PythonTemplate::Named(record.name.clone()));
                tracing::info!(template = record.name, packages = ?self.packages, "Python is ready");
                tokio::select! {
                    () = clean_up_until_changed(&store, &record) => {}
                    () = second.maintain() => {}
                }
                previous = Some(record);
            }
        });
    }

    /// Retries until the template exists.
    #[boxed]
    async fn establish(
        &self,
        store: &TemplateStore,
        ready: &Readiness,
        previous: Option<TemplateRecord>,
    ) -> TemplateRecord {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        loop {
            ready.ok().await;
            match self.attempt(store, previous.clone()).await {
                Ok(record) => return record,
                // An election should not fail the requests that are waiting.
                Err(Error::Cluster(error)) if backoff.nominal_delay() <= QUIET_RETRY_DELAY_MAX => {
                    tracing::info!(%error, "retrying the Python set-up");
                    backoff.sleep().await;
                }
                Err(error) => {
                    store
                        .sessions
                        .set_python_template(PythonTemplate::Failed(error.to_string().into()));
                    tokio::select! {
                        biased;
                        () = self.back_off(error, &mut backoff) => {}
                        // Another node has succeeded, so this one may no longer need the sources.
                        () = store.next_build() => {}
                    }
                }
            }
        }
    }

    #[boxed]
    async fn attempt(
        &self,
        store: &TemplateStore,
        previous: Option<TemplateRecord>,
    ) -> Result<TemplateRecord, Error> {
        let engine = store.sessions.current_engine().await?;
        let name = template_name(engine, &self.packages);
        let built = self.build_if_missing(store, &name, engine, previous).await;
        // A node that has failed leaves the queue too, because another node may be able to reach the sources.
        claims::announce(&store.cluster, &name, None).await?;
        // A failure does not matter if another node has built the template meanwhile.
        let Some(record) = store.usable(&name, engine)? else {
            built?;
            return Err(sessions::Error::TemplateNotFound { name }.into());
        };
        let distribution = store.distribution(&record).await?;
        let distribution = distribution.ok_or(Error::Replaced { name })?;
        self.provider.publish(Supply::of_template(distribution));
        Ok(record)
    }

    #[boxed]
    async fn build_if_missing(
        &self,
        store: &TemplateStore,
        name: &str,
        engine: EngineId,
        previous: Option<TemplateRecord>,
    ) -> Result<(), Error> {
        if store.usable(name, engine)?.is_some() {
            return Ok(());
        }
        let waiting = self
            .sources
            .progress
            .begin(None, "Waiting for another node to set up Python");
        claims::announce(&store.cluster, name, Some(Queue::First)).await?;
        if !wait_for_turn(store, Queue::First, name, engine).await? {
            return Ok(());
        }
        drop(waiting);
        let _step = self.sources.progress.begin(None, LOADING_STEP);
        let version = store.version(name);
        let workers = store.sessions.current_workers().await?;
        let stored = store.distributions(previous).await;
        let entry = self.builder.first_entry(&workers).await;
        let supply = async {
            let supply = self.publish(stored).await?;
            store.sessions.set_python_template(PythonTemplate::Building);
            Ok(supply)
        };
        let layer = self
            .builder
            .first_layer(&workers, entry.as_ref(), Box::pin(supply))
            .await?;
        let written = store.put(name, version, &self.packages, &layer).await;
        CacheEntry::discard_if_damaged(entry.as_ref(), written).await
    }

    pub(crate) async fn publish(&self, templates: Vec<Distribution>) -> Result<Arc<Supply>, Error> {
        let _step = self
            .sources
            .progress
            .begin(None, "Obtaining the Python packages");
        let supply = Supply::assemble(&self.sources, templates).await?;
        Ok(self.provider.publish(supply))
    }

    pub(crate) async fn back_off(&self, error: Error, backoff: &mut Backoff) {
        let delay = backoff.next_delay();
        tracing::warn!(%error, retry_secs = delay.as_secs_f64().ceil() as u64, "cannot set up Python");
        self.provider.fail(error.to_string().into());
        sleep(delay).await;
    }
}

/// Waits until this node is first in its queue. Returns `false` if another node has built the template meanwhile.
#[boxed]
pub async fn wait_for_turn(
    store: &TemplateStore,
    queue: Queue,
    name: &str,
    engine: EngineId,
) -> Result<bool, Error> {
    let queued = Instant::now();
    let mut awaited = None;
    loop {
        // A builder writes its template before it leaves the queue, so the template must be read last.
        let builder = claims::other_builder(&store.cluster, queue).await?;
        if store.usable(name, engine)?.is_some() {
            return Ok(false);
        }
        if builder.is_none() || queued.elapsed() > QUEUE_TIMEOUT {
            return Ok(true);
        }
        if builder != awaited {
            tracing::info!(
                builder,
                template = name,
                "waiting for another node to set up Python"
            );
            awaited = builder;
        }
        sleep(QUEUE_POLL_PERIOD).await;
    }
}

async fn clean_up_until_changed(store: &TemplateStore, record: &TemplateRecord) {
    let mut changes = store.cluster.state().watch_templates();
    while store
        .record(&record.name)
        .is_some_and(|current| current.version == record.version)
    {
        // Nodes race to delete the same template, and the next round repeats whatever failed.
        if let Err(error) = store.delete_unclaimed().await {
            tracing::debug!(%error, "cannot delete outdated Python templates");
        }
        if let Ok(Err(_closed)) = timeout(CLEANUP_PERIOD, changes.changed()).await {
            std::future::pending::<()>().await;
        }
    }
}
