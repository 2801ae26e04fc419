//! The cluster's engines. Each node has its own engine, in which new sessions run. Other engines are stored as blobs,
//! and a node that needs one fetches it and starts a zygote for it. A session therefore continues in the engine that
//! created it, even after the nodes are upgraded.

mod adoption;
mod error;
mod gate;
mod list;
mod others;
mod parts;
mod repair;
mod store;
mod suspension;

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::{self, spawn_blocking};
use cluster::architecture::Architecture;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{EngineRecord, EngineState, PutEngine};
use supervisor::{Engine, EngineId, EngineMetadata, Options, Workers};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::error::Error;
pub use self::gate::EngineGate;
pub use self::list::EngineInfo;
use self::others::OtherEngines;
pub use self::parts::Parts;
pub use self::suspension::SuspensionChange;
use crate::blobs::Blobs;
use crate::proposal::Proposal;

/// An engine other than the node's own is stopped after being idle for this long.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// Time limit for a cluster write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The engines that this node can run. Cheap to clone.
#[derive(Clone)]
pub struct Engines(Arc<Inner>);

struct Inner {
    own: Workers,
    /// The cluster's capture of the same worker, which replaces `own` for new sessions.
    adopted: OnceCell<Workers>,
    options: Options,
    cluster: Cluster,
    blobs: Blobs,
    others: OtherEngines,
    /// Set once this node's own engine is registered in the cluster.
    registered: OnceCell<()>,
    /// Set once this node's own engine is stored as blobs.
    kept: OnceCell<()>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Engines {
    /// Creates the service from this node's own workers. At most `others_max` other engines run at once. They use the
    /// same options, except that no processes are forked in advance.
    pub fn new(
        own: Workers,
        options: Options,
        others_max: usize,
        cluster: Cluster,
        blobs: Blobs,
    ) -> Self {
        let options = Options {
            runs_ready: 0,
            ..options
        };
        let engines = Self(Arc::new(Inner {
            own,
            adopted: OnceCell::new(),
            options,
            cluster,
            blobs,
            others: OtherEngines::new(others_max),
            registered: OnceCell::new(),
            kept: OnceCell::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }));
        let (stop, ending) = (engines.0.stop.clone(), engines.clone());
        let (jobs, tasks) = (engines.0.cluster.jobs(), &engines.0.tasks);
        let end_idle = tasks.track_future(async move {
            while stop
                .run_until_cancelled(tokio::time::sleep(IDLE_MAX / 4))
                .await
                .is_some()
            {
                ending.0.others.end_idle(IDLE_MAX).await;
            }
        });
        jobs.spawn("idle engines", end_idle);
        let repairer = engines.clone();
        let repair = tasks.track_future(async move {
            repairer
                .0
                .stop
                .run_until_cancelled(repairer.repair_loop())
                .await;
        });
        jobs.spawn("engine repair", repair);
        engines
    }

    /// Returns this node's own engine, in which new sessions run. [`Self::register`] may replace it.
    pub fn own(&self) -> &Arc<Engine> {
        self.0.adopted.get().unwrap_or(&self.0.own).engine()
    }

    /// Returns the engine that this node started with. Every other engine was fetched from the cluster.
    fn local(&self) -> &Arc<Engine> {
        self.0.own.engine()
    }

    /// Returns the architecture of the engines that this node can run.
    pub fn architecture(&self) -> Architecture {
        Architecture::of_baseline(&self.local().facts().cpu_baseline)
    }

    /// Registers this node's own engine once, and starts storing it in the background.
    ///
    /// # Errors
    /// Fails if the cluster does not confirm the registration.
    pub async fn register(&self) -> Result<(), Error> {
        let registered = self.0.registered.get_or_try_init(|| async {
            if self.is_captured_locally() {
                return self.adopt_or_publish().await;
            }
            let id = self.own().id();
            if self.0.cluster.state().engine(&id.0).await?.is_none() {
                let engine = self.own();
                self.put(engine.id(), engine.facts(), Vec::new(), Vec::new())
                    .await?;
            }
            store::begin(self);
            if self.has_member_with_other_engine() {
                self.require_stored(id).await?;
            }
            Ok(())
        });
        registered.await.copied()
    }

    /// Writes an engine's record to the cluster state.
    async fn put(
        &self,
        id: EngineId,
        facts: &EngineMetadata,
        worker_blob: Vec<u8>,
        base_image_blob: Vec<u8>,
    ) -> Result<(), Error> {
        let put = PutEngine {
            id: id.0.to_vec(),
            v8_version: facts.v8_version.clone(),
            cpu_baseline: facts.cpu_baseline.clone(),
            worker_blob,
            base_image_blob,
            v8_flags: facts.v8_flags.clone(),
            constants_used: facts.constants_used.clone(),
        };
        self.write(Kind::PutEngine(put)).await
    }

    async fn write(&self, kind: Kind) -> Result<(), Error> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        Proposal::internal(&self.0.cluster, kind, deadline)
            .commit(Error::refused)
            .await?;
        Ok(())
    }

    /// Returns an engine's workers. An engine that is not running on this node yet is fetched and started.
    ///
    /// # Errors
    /// Fails if the engine is retired, unknown or cannot be fetched or started, or if too many engines are in use.
    pub async fn workers(&self, id: EngineId) -> Result<Workers, Error> {
        let record = self.0.cluster.state().engine(&id.0).await?;
        if let Some(record) = &record
            && record.state() == EngineState::Retired
        {
            return Err(Error::Retired);
        }
        let mut running = self.0.adopted.get().into_iter().chain([&self.0.own]);
        if let Some(workers) = running.find(|it| it.engine().id() == id) {
            return Ok(workers.clone());
        }
        let required = record.as_ref().map(EngineRecord::architecture);
        if let Some(required) = required.filter(|it| *it != self.architecture()) {
            return Err(Error::Architecture { required });
        }
        let other = Box::pin(self.0.others.enter(id)).await?;
        let workers = other.workers.get_or_try_init(|| async {
            // Load in a separate task, so that the result is retained even if the caller is cancelled.
            let (engines, other) = (self.clone(), Arc::clone(&other));
            let loading = erased::spawn(async move {
                let engine = other.engine.get_or_try_init(|| engines.load(id, record));
                engine.await.cloned()
            });
            let engine = loading.await.expect("loading does not panic")?;
            let workers = Workers::start(engine, self.0.options).await?;
            workers.jobs().report_to(self.0.cluster.jobs());
            let v8 = &workers.engine().facts().v8_version;
            tracing::info!(engine = %id, v8, "started an additional engine");
            Ok(workers)
        });
        workers.await.cloned()
    }

    async fn load(
        &self,
        id: EngineId,
        mut record: Option<EngineRecord>,
    ) -> Result<Arc<Engine>, Error> {
        // A node may commit sessions some seconds before it stores their engine.
        if record
            .as_ref()
            .is_some_and(|record| record.worker_blob.is_empty())
        {
            Box::pin(self.try_complete_storing(id)).await;
            record = self.0.cluster.state().engine(&id.0).await?;
        }
        let parts = self.fetch(record).await?;
        let loaded = spawn_blocking(move || {
            let (program, base_image) = parts.unpacked()?;
            Engine::load_as(id, parts.facts, &program, base_image)
        });
        Ok(loaded.await.expect("loading does not panic")?)
    }

    /// Stops the processes of all engines except this node's own.
    pub async fn close(&self) {
        self.0.stop.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
        self.0.others.end_all().await;
        if let Some(adopted) = self.0.adopted.get() {
            adopted.shutdown().await;
        }
    }
}
