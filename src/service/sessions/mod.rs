//! Sessions: JavaScript worlds that live from run to run, on whichever node.
//!
//! * `owner`: who runs a session; a claim through the cluster, with a fence; `closed`: claims of the dead.
//! * `turn`: one run in a state, alone in its session, from the queue to its end; `attempt`: from there to the commit.
//! * `standing`: whether a session was reset or deleted under a run.
//! * `commit`: what a run changed goes into the cluster's history, before its process takes over.
//! * `restore`: a process from the nearest image and the deltas after it; new images in the background.
//! * `mapped`, `heap_cache`: heaps that this node has in files, and needs no deltas for.
//! * `whole`: a state that needs no history.
//! * `renewals`: heaps that have grown are mapped anew between two runs.
//! * `reach`: which heaps an owner may use.
//! * `room`: the memory that restores may take together.
//! * `warm`: the processes that are kept, and which goes first; `counted`: what they take.
//! * `beginning`: heaps by the first of their digits.
//! * `look`: what can be seen in a heap without a change; `compare`: what two of them have by name.
//! * `transfer`: a session as a file, out of a cluster and into another.
//! * `left`: where sessions stood before they were moved or removed.
//! * `making`: new sessions, empty or where another one stands.
//! * `history`: what callers see and change of sessions without running anything.

mod attempt;
mod beginning;
mod closed;
mod commit;
mod compare;
mod counted;
mod error;
mod figures;
mod file;
mod heap_cache;
mod history;
mod left;
mod look;
mod making;
mod mapped;
mod owner;
mod reach;
mod renewals;
mod restore;
mod room;
mod standing;
mod transfer;
mod turn;
mod types;
mod warm;
mod whole;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use cluster::node::Cluster;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;

pub use self::attempt::{Attempt, Kept};
pub use self::compare::{Comparison, Difference, Shown};
pub use self::error::{DISK_FULL_HINT, Error, QUOTA_HINT, hint};
use self::figures::Figures;
use self::heap_cache::HeapCache;
pub use self::history::{Commit, CommitPage, MalformedPoint, Point, SessionInfo, SessionPage};
pub use self::left::LeftHeap;
pub use self::look::Look;
use self::room::Room;
pub use self::transfer::engine_in;
pub use self::turn::{Before, Ran, Scope, StatefulRun, Turn};
pub use self::types::{HeapId, MalformedHeap, Position, Reply, SessionOwner, Target, TaskFence};
pub use self::warm::SessionId;
use self::warm::Warm;
use super::blobs::Blobs;
use super::engines::Engines;
use crate::config::SessionsConfig;
use crate::workers::session::StateLimits;

/// How long a claim, and other writes that a run needs before it begins, may take.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);

/// The sessions of the cluster, and those that this node runs. Cheap to clone.
#[derive(Clone)]
pub struct Sessions {
    inner: Arc<Inner>,
}

struct Inner {
    cluster: Cluster,
    engines: Engines,
    blobs: Blobs,
    limits: StateLimits,
    /// Where images are put together.
    scratch: PathBuf,
    room: Room,
    warm: Warm,
    closed_ports: closed::ClosedPorts,
    heap_cache: Arc<HeapCache>,
    /// The log's index of the last commit that this node made.
    committed: AtomicU64,
    /// Runs from their beginning until it is known what became of them: each has a process, also without a place
    /// among those that run.
    under_way: Arc<Semaphore>,
    figures: Figures,
    /// Who brings a session from a file.
    imports: Semaphore,
    /// Who takes an engine along.
    engine_exports: Arc<Semaphore>,
    /// Who compares two heaps.
    comparisons: Semaphore,
    /// Who looks into a session.
    looks: Semaphore,
    tasks: TaskTracker,
}

impl Sessions {
    /// Those of a node's cluster, in which at most `runs_max` runs are under way. Images are put together in
    /// `scratch`, a directory of this node's own.
    ///
    /// # Errors
    /// When the directory can't be made.
    pub fn new(
        cluster: Cluster,
        engines: Engines,
        blobs: Blobs,
        limits: StateLimits,
        config: SessionsConfig,
        runs_max: usize,
        scratch: PathBuf,
    ) -> std::io::Result<Self> {
        std::fs::create_dir_all(&scratch)?;
        let (figures, cache_bytes) = (Figures::new(), config.cache_mb_max << 20);
        let inner = Arc::new(Inner {
            heap_cache: HeapCache::start(
                scratch.clone(),
                cache_bytes,
                cluster.clone(),
                figures.clone(),
            ),
            room: Room::new(config.memory_bytes),
            warm: Warm::new(config),
            closed_ports: closed::ClosedPorts::default(),
            committed: AtomicU64::new(0),
            under_way: Arc::new(Semaphore::new(runs_max)),
            figures,
            cluster,
            engines,
            blobs,
            limits,
            scratch,
            imports: Semaphore::new(transfer::IMPORTS_MAX),
            engine_exports: Arc::new(Semaphore::new(transfer::ENGINE_EXPORTS_MAX)),
            comparisons: Semaphore::new(compare::COMPARISONS_MAX),
            looks: Semaphore::new(look::LOOKS_MAX),
            tasks: TaskTracker::new(),
        });
        renewals::Renewals::start(&inner);
        let asked = Arc::downgrade(&inner);
        inner.cluster.tell_sessions_in_use(move || {
            let inner = asked.upgrade();
            inner.map_or_else(Vec::new, |inner| inner.warm.in_use())
        });
        Ok(Self { inner })
    }

    /// Where their bytes are.
    pub fn blobs(&self) -> &Blobs {
        &self.inner.blobs
    }

    /// What becomes of runs, for a registry of figures.
    pub fn figures(&self) -> &Figures {
        &self.inner.figures
    }

    /// How many sessions have a process here that waits, and what memory these have, in bytes.
    pub fn warm(&self) -> (u64, u64) {
        let warm = &self.inner.warm;
        (warm.count() as u64, warm.bytes())
    }

    /// Whether a process of a session waits here.
    pub fn is_warm(&self, session: &SessionId) -> bool {
        self.inner.warm.is_warm(session)
    }

    /// Ends all processes of sessions; what was kept is in the cluster.
    pub async fn close(&self) {
        self.inner.tasks.close();
        self.inner.heap_cache.close();
        self.inner.warm.renewals.close().await;
        self.inner.warm.close().await;
        // A new image may be under way: it is not needed.
        let _ = tokio::time::timeout(Duration::from_secs(2), self.inner.tasks.wait()).await;
    }
}
