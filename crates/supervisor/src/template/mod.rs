//! Stateless runs that start from a saved heap. A template's zygote maps the heap as the stateless zygote maps the base
//! image, and has a fork pool of its own.

mod group_monitor;
mod working_set;

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use process_image::PageSet;
use process_image::entry_plan::plan_with_own;
use process_image::fold::FoldedState;
use process_image::layout::PAGE;
use tokio_util::sync::CancellationToken;
use worker_protocol::Step;

pub use self::group_monitor::GroupMonitor;
use self::working_set::WorkingSet;
use crate::fork_pool::ForkPool;
use crate::process::guard::Guard;
use crate::process::parked::{ParkableChild, ParkedProcess};
use crate::session::process_group;
use crate::zygote::{Zygote, load_image};
use crate::{EngineId, Error, FinishedRun, RunHost, RunRequest, StartError, Workers};

const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The approximate size of a waiting fork's page tables and prefaulted pages.
const FORK_BYTES: u64 = 512 << 10;

/// The processes of one template. Dropping it kills the zygote and the waiting forks.
pub struct TemplateWorkers {
    workers: Workers,
    pool: Arc<ForkPool>,
    memory_bytes: u64,
}

/// What a fork pool needs to start a template's zygote.
pub struct TemplateImage {
    /// The pool of the engine, whose zygote the template's is forked from.
    pub engine_pool: Arc<ForkPool>,
    /// The pages that every run writes.
    pub written: PageSet,
    file: File,
    plan: Vec<Step>,
}

impl TemplateWorkers {
    /// Starts the processes from a sealed file that has all pages of the state.
    pub(crate) async fn start(
        workers: Workers,
        state: FoldedState,
        typical: &RunRequest,
        runs_ready: usize,
    ) -> Result<Self, StartError> {
        let engine_pool = workers.supply();
        let WorkingSet { touched, written } = WorkingSet::measure(engine_pool, &state, typical).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot measure a template's working set, so its runs will be slower");
            WorkingSet::default()
        });
        tracing::debug!(
            touched = touched.count(),
            written = written.count(),
            "measured a template's working set"
        );
        let header = &state.header;
        let copied = header.present().difference(header.mapped()).union(&touched);
        let pages = header.present().count() + copied.count();
        let image = TemplateImage {
            engine_pool: Arc::clone(engine_pool),
            written,
            plan: plan_with_own(header, &touched),
            file: state.file,
        };
        let zygote = image.start_zygote().await?;
        Ok(Self {
            pool: engine_pool.start_for_template(zygote, image, runs_ready),
            memory_bytes: pages * PAGE as u64 + runs_ready as u64 * FORK_BYTES,
            workers,
        })
    }

    /// Runs code in a fork of the template, like [`Workers::run`].
    ///
    /// # Errors
    /// No process was available. No code has run.
    #[boxed]
    pub async fn run(
        &self,
        request: RunRequest,
        host: &dyn RunHost,
        cancel: CancellationToken,
    ) -> Result<FinishedRun, Error> {
        self.workers
            .run_from(&self.pool, request, host, cancel)
            .await
    }

    #[cfg(test)]
    pub(crate) fn zygote_pid(&self) -> Option<i32> {
        self.pool.zygote().1
    }

    /// The engine that the template runs in.
    pub fn engine(&self) -> EngineId {
        self.workers.engine().id()
    }

    /// The memory of the template's file and idle processes.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }
}

impl Drop for TemplateWorkers {
    fn drop(&mut self) {
        self.pool.stop();
    }
}

impl TemplateImage {
    pub async fn start_zygote(&self) -> Result<Zygote, StartError> {
        let process = load(&self.engine_pool, &self.file, &self.plan).await?;
        Ok(Zygote::of_template(process.into_inner()))
    }
}

/// Has a fork of the engine's zygote execute an entry plan, as the leader of a new process group.
async fn load(
    engine_pool: &Arc<ForkPool>,
    file: &File,
    plan: &[Step],
) -> Result<Guard<ParkedProcess>, StartError> {
    let file = file.try_clone().map_err(StartError::Spawn)?;
    let forked = engine_pool.fork_for_image(file.into()).await;
    let forked = forked.map_err(|error| StartError::Spawn(io::Error::other(error)))?;
    let mut process = Guard::new(forked, Arc::clone(engine_pool));
    let group = process.process().pid();
    process_group::create_group(group).map_err(StartError::Spawn)?;
    let plan: Vec<u8> = plan.iter().copied().flat_map(Step::encode).collect();
    let loaded = tokio::time::timeout(
        LOAD_TIMEOUT,
        load_image(&mut process.get_mut().child, &plan),
    )
    .await;
    if let Err(error) = loaded.unwrap_or(Err(StartError::TimedOut {
        waited: LOAD_TIMEOUT,
    })) {
        engine_pool.watch_retired_group(group);
        return Err(error);
    }
    process
        .try_map(ParkableChild::into_parked)
        .map_err(StartError::Socket)
}
