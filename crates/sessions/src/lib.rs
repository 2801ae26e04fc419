//! Sessions: JavaScript state that persists from run to run and can resume on any node.
//!
//! Code belongs here if it decides where that state lives, or stores, restores or removes it. What a run does with
//! the state belongs in `runs`.
//!
//! A run passes through these modules in order:
//!
//! * `ownership`: the fenced claims that decide which node runs a session.
//! * `lock`: one run under the session lock, from the queue to the end of its code.
//! * `restore`: rebuilds a process from the nearest image and later deltas, and creates images in the background.
//! * `commit`: writes a run's changes to the history before its process becomes the session.
//!
//! These modules manage processes between runs:
//!
//! * `warm`: the pool of warm processes; `eviction`: the order in which they and other cached heaps are evicted.
//! * `usage`, `zygote_memory`: their resource usage; `system_limits`: how many the operating system allows.
//! * `memory_pressure`: evicts them when the node's memory budget asks for it.
//! * `heap_reuse`: detects the heaps that many runs start from.
//! * `template_heaps`: starts sessions from templates; `template_pool`: the processes of templates in use.
//! * `template_layer`: a template's run as a value, which can be built and kept outside a cluster.
//! * `python_template`: the template that Python runs start from; `python_claims`: which nodes use and build it.
//! * `deferred_load`: loads the second Python template from the user's cache when a request needs it.
//! * `stopped_engines`: stops the processes of suspended and retired engines.
//! * `deletions`: stops the processes of deleted sessions; `erase_cached`: also removes their cached heaps.
//!
//! These modules work on stored sessions:
//!
//! * `history`: creates, inspects and modifies sessions without a run; `identity`: their names and ids.
//! * `chat_guard`: reserves the names and heaps of Open WebUI's chats for their people.
//! * `transfer`: exports and imports a session as a file.
//! * `trim`: enforces the history limit.
//! * `tags`: small values that all nodes share, and that can name a heap; `names`: listing both by name.
//!
//! These modules are shared with `runs`:
//!
//! * `allowlists`: the hosts and tools that a session or a run may use; `heap_allowlists`: how heaps carry them.
//! * `phases`: the timing of a run.
//! * `tenure`: when the connections, processes and ports that outlive a run must end.

pub mod allowlists;
mod chat_guard;
mod commit;
mod deferred_load;
mod deletions;
mod erase_cached;
mod error;
mod eviction;
mod fork_warnings;
mod heap_allowlists;
mod heap_reuse;
mod history;
mod identity;
mod lock;
mod memory_pressure;
mod metrics;
mod names;
mod ownership;
pub mod phases;
pub mod python_claims;
mod python_template;
mod restore;
mod stopped_engines;
mod system_limits;
pub mod tags;
mod template_heaps;
mod template_layer;
mod template_pool;
mod tenure;
mod transfer;
mod trim;
mod types;
mod usage;
mod warm;
mod zygote_memory;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use base::jobs::Jobs;
use base::overload::Queue;
use cluster::node::Cluster;
use common::config::Config;
use common::fair_queue::FairQueue;
use common::fair_semaphore::FairSemaphore;
use stored_data::blobs::Blobs;
use stored_data::engines::Engines;
use stored_data::history_packs::PackCache;
use stored_data::quotas::Quotas;
use supervisor::memory_budget::MemoryBudget;
use supervisor::session::StateLimits;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::commit::attempt::{Attempt, AttemptOutcome};
pub use self::commit::language_of;
pub use self::deferred_load::DeferredLoad;
pub use self::error::{DISK_FULL_HINT, Error, hint};
pub use self::fork_warnings::bounded_package_names;
pub use self::history::carried::CARRIED_RUN_MARK;
pub use self::history::compare::{Comparison, Difference, PartlyCompared, ValuePreview};
pub use self::history::create::SessionOptions;
pub use self::history::forks::ForkNode;
pub use self::history::inspect::HeapInspection;
pub use self::history::purge::PurgeReport;
pub use self::history::reflog::SessionReflogEntry;
pub use self::history::retained_parent;
pub use self::history::search::SessionQuery;
pub use self::history::variables::Variables;
pub use self::history::{Commit, CommitPage, Point, SessionInfo, SessionPage};
pub use self::identity::{CreationKey, check_id, generate_name};
pub use self::lock::{
    EarlierRun, MoveNotice, MoveTrigger, RunOutcome, Scope, SessionLock, StatefulRun,
};
use self::metrics::SessionMetrics;
pub use self::ownership::refuse_dot_name;
pub use self::python_template::{
    PYTHON_BUILD_WAIT_MAX, PYTHON_TEMPLATE, PYTHON_TEMPLATE_PREFIX, PythonError, PythonTemplate,
    second_template_name,
};
use self::restore::heap_cache::HeapCache;
use self::restore::memory_budget::RestoreBudget;
use self::system_limits::SystemLimits;
pub use self::template_heaps::{DEFAULT_TEMPLATE, TemplateHeap};
pub use self::template_heaps::{TemplateRequest, limits_in_template};
pub use self::template_layer::TemplateLayer;
use self::template_pool::TemplatePool;
pub use self::tenure::{Tenure, TenureEnd};
pub use self::transfer::engine_in;
pub use self::transfer::reader::{ImportPart, ImportReader};
pub use self::trim::Ancestors;
use self::types::SessionClaim;
pub use self::types::{
    Fence, HeapId, MalformedHeap, Position, Reply, SessionId, SessionOwner, Target, TaskFence,
};
use self::warm::WarmPool;

/// Time limit for a claim, and for other cluster operations that a run needs before it starts.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);

/// The session service: manages the cluster's sessions and runs those that this node has claimed. Cheap to clone.
#[derive(Clone)]
pub struct Sessions {
    inner: Arc<Inner>,
}

struct Inner {
    cluster: Cluster,
    engines: Engines,
    blobs: Blobs,
    quotas: Quotas,
    limits: StateLimits,
    while_waiting: common::config::WhileWaiting,
    /// The largest memory limit that the operator allows a run.
    memory_ceiling_bytes: u64,
    /// Directory in which images are assembled.
    scratch: PathBuf,
    memory: MemoryBudget,
    restore_budget: RestoreBudget,
    warm: WarmPool,
    templates: TemplatePool,
    python_template: watch::Sender<PythonTemplate>,
    second_template_load: DeferredLoad,
    closed_ports: ownership::closed_ports::ClosedPorts,
    heap_cache: Arc<HeapCache>,
    history_packs: PackCache,
    jobs: Jobs,
    /// Cancelled when the service closes.
    stop: CancellationToken,
    /// The log index of this node's latest commit.
    committed: AtomicU64,
    /// Limits the runs between their start and the outcome of their commit. Each holds a process, even after it has
    /// released its run slot.
    run_permits: FairSemaphore,
    metrics: SessionMetrics,
    /// Limits concurrent imports.
    imports: FairSemaphore,
    /// Admits one purge per owner.
    purges: FairSemaphore,
    /// Limits concurrent exports that include an engine.
    engine_exports: FairSemaphore,
    /// Limits concurrent heap comparisons.
    comparisons: FairQueue,
    /// Limits concurrent read-only inspections.
    inspections: FairQueue,
    /// Limits the concurrent extractions of moving sessions, which would otherwise delay downloads.
    extractions: FairQueue,
    /// Permits for the inspections of other nodes. With shared permits, two nodes could wait for each other.
    peer_inspections: FairQueue,
    tasks: TaskTracker,
}

impl Sessions {
    /// Creates the session service. Images are assembled in `scratch`, a directory that is private to this node.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub fn new(
        cluster: Cluster,
        engines: Engines,
        blobs: Blobs,
        quotas: Quotas,
        node_config: &Config,
        (inspection_limits, memory): (supervisor::RunLimits, MemoryBudget),
        scratch: PathBuf,
    ) -> std::io::Result<Self> {
        std::fs::create_dir_all(&scratch)?;
        let config = node_config.sessions.clone();
        let run = &node_config.run;
        let (metrics, cache_bytes) = (SessionMetrics::new(), config.cache_mb_max << 20);
        let history = config.history;
        let heap_ttl = config.heap_ttl;
        let system = SystemLimits::read();
        let warm_max = config
            .warm_max
            .unwrap_or_else(|| system.warm_sessions_max(node_config.state.verify));
        tracing::debug!(
            warm_max,
            warm_mb = config.warm_mb_max,
            "limits of warm sessions"
        );
        let jobs = cluster.jobs().new_group();
        let inner = Arc::new(Inner {
            history_packs: PackCache::new(blobs.clone()),
            stop: CancellationToken::new(),
            heap_cache: HeapCache::start(
                &jobs,
                scratch.clone(),
                cache_bytes,
                system.cached_heaps_max(),
                cluster.clone(),
                metrics.clone(),
            ),
            restore_budget: RestoreBudget::new(config.memory_bytes, memory.clone()),
            memory,
            templates: TemplatePool::new(config.templates.clone(), metrics.templates.clone()),
            python_template: watch::Sender::new(match run.python {
                Some(_) => PythonTemplate::Building,
                None => PythonTemplate::Off,
            }),
            second_template_load: DeferredLoad::default(),
            warm: WarmPool::new(config, warm_max),
            closed_ports: ownership::closed_ports::ClosedPorts::default(),
            committed: AtomicU64::new(0),
            // Runs that are waiting for an external call are also in progress. Every admitted run must fit, or runs that
            // hold the slots would wait for permits of runs that need a slot.
            run_permits: FairSemaphore::new(
                run.runs_max + FairSemaphore::with_reserve(run.runs_waiting_max),
            ),
            memory_ceiling_bytes: run.limits.memory_mb.max << 20,
            metrics,
            cluster,
            engines,
            blobs,
            quotas,
            limits: node_config.state.into(),
            while_waiting: run.programs.while_waiting,
            scratch,
            purges: FairSemaphore::new(1),
            imports: FairSemaphore::new(transfer::IMPORTS_MAX),
            engine_exports: FairSemaphore::new(transfer::ENGINE_EXPORTS_MAX),
            comparisons: FairQueue::new(Queue::Files, history::compare::COMPARISONS_MAX),
            inspections: FairQueue::new(Queue::Files, history::inspect::INSPECTIONS_MAX),
            extractions: FairQueue::new(Queue::Files, history::inspect::extractions_max()),
            peer_inspections: FairQueue::new(Queue::Files, history::inspect::INSPECTIONS_MAX),
            jobs,
            tasks: TaskTracker::new(),
        });
        restore::renewals::Renewals::start(&inner);
        TemplatePool::start(&inner);
        let (jobs, state) = (&inner.jobs, inner.cluster.state());
        let shortfall = inner.memory.watch_shortfall();
        let evictions = memory_pressure::run(Arc::downgrade(&inner), shortfall);
        jobs.spawn("eviction of sessions", evictions);
        let engine_stops = stopped_engines::run(Arc::downgrade(&inner), state.watch_engines());
        jobs.spawn("sessions of stopped engines", engine_stops);
        let deletions = deletions::run(Arc::downgrade(&inner), state.subscribe_session_deletions());
        jobs.spawn("deleted sessions", deletions);
        let trims = trim::run(Arc::downgrade(&inner), history, heap_ttl, inspection_limits);
        jobs.spawn("history trimming", trims);
        let weak = Arc::downgrade(&inner);
        inner.cluster.set_sessions_in_use(move || {
            let inner = weak.upgrade();
            inner.map_or_else(Vec::new, |inner| inner.warm.in_use())
        });
        Ok(Self { inner })
    }

    /// Returns the blob service that stores session data.
    pub fn blobs(&self) -> &Blobs {
        &self.inner.blobs
    }

    /// Returns the session metrics, for registration with Prometheus.
    pub fn metrics(&self) -> &SessionMetrics {
        &self.inner.metrics
    }

    /// Returns the number of warm processes on this node and their memory usage in bytes.
    pub fn warm(&self) -> (u64, u64) {
        let warm = &self.inner.warm;
        (warm.count() as u64, warm.bytes())
    }

    /// Returns whether the session has a warm process on this node.
    pub fn is_warm(&self, session: &SessionId) -> bool {
        self.inner.warm.is_warm(session)
    }

    /// Stops all session processes. Committed state remains in the cluster.
    pub async fn close(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.heap_cache.close();
        self.inner.templates.close();
        self.inner.warm.renewals.close();
        // Afterwards, no loop holds a session lock.
        self.inner.jobs.stop().await;
        self.inner.warm.close().await;
        // An image may still be in progress. Images are optional, so wait only briefly.
        let _ = tokio::time::timeout(Duration::from_secs(2), self.inner.tasks.wait()).await;
    }
}
