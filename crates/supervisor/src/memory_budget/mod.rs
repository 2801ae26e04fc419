//! One budget for all memory of a node. `DESIGN.md` explains the policy.
//!
//! * `gauge`: reads the kernel's account; `levels`: the thresholds.
//! * `claim`: the handle of a run, a command or a restore; `entry`: what is known about it.
//! * `ledger`: decides what is evicted, paused, stopped and admitted.
//! * `allocator`: keeps freed memory out of the account.

mod allocator;
mod claim;
mod entry;
mod gauge;
mod ledger;
mod levels;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::thread::Thread;
use std::time::{Duration, Instant};

use base::jobs::Jobs;
use common::byte_budget::ByteBudget;
use common::caller::Owner;
use common::config::{Machine, MemoryConfig};
use tokio::sync::{Notify, watch};

pub use self::allocator::ReleasingAllocator;
pub use self::claim::{MemoryClaim, Repeat, RestoreTurn};
pub use self::entry::{ClaimKind, Consumer, MemoryUsage};
use self::gauge::Gauge;
use self::ledger::Ledger;
pub use self::ledger::{Shortfall, Urgency};
use self::levels::Levels;

/// The fastest that one CPU fills fresh memory, which determines how long a reading stays valid.
const GROWTH_BYTES_PER_MS: u64 = 2 << 20;
const PERIOD_MIN: Duration = Duration::from_millis(5);
const PERIOD_MAX: Duration = Duration::from_secs(1);
/// The shortest time between two looks at the limits.
const LIMITS_PERIOD: Duration = Duration::from_millis(100);
/// The longest period while something waits for memory.
const WAITING_PERIOD: Duration = Duration::from_millis(20);
/// The longest time for which a new run is held back.
const HOLD_MAX: Duration = Duration::from_secs(5);
/// The longest time for which one step of the node's own work waits for memory to be freed.
const STEP_WAIT_MAX: Duration = Duration::from_secs(10);
/// The number of reservations after which an allocation that still does not fit fails.
const RESERVATIONS_MAX: u32 = 8;

/// The memory of this node and all its processes. Cheap to clone. Its thread ends with the last clone.
#[derive(Clone)]
pub struct MemoryBudget(Arc<Shared>);

struct Shared {
    gauge: Gauge,
    config: MemoryConfig,
    cpus: u64,
    ledger: Mutex<Ledger>,
    in_flight: ByteBudget,
    next_id: AtomicU64,
    /// Notified after each reading.
    balanced: Notify,
    shortfall: watch::Sender<Shortfall>,
    is_braking: AtomicBool,
    is_below_floor: AtomicBool,
    /// Whether the thread already runs at the period for waiters.
    has_seen_waiters: AtomicBool,
    started: Instant,
    /// Until when the last reading is valid, in milliseconds since `started`.
    valid_until_ms: AtomicU64,
    thread: OnceLock<Thread>,
    jobs: Jobs,
}

/// The state of a budget, for metrics and the node's status.
#[derive(Clone, Copy, Debug)]
pub struct MemoryStats {
    /// The node's memory.
    pub limit_bytes: u64,
    /// The part that is free or reclaimable by the kernel.
    pub available_bytes: u64,
    /// The part that the budget tries to keep available.
    pub margin_bytes: u64,
    /// The runs and restores that are waiting for memory.
    pub waiting: usize,
    /// The runs and commands that have been stopped since the start.
    pub stops: u64,
    /// If any was stopped within the last hour, an estimate of the memory that would have avoided it.
    pub needed_bytes: Option<u64>,
}

/// Marks an eviction as in progress until it is dropped. Meanwhile, runs are paused rather than stopped.
pub struct EvictionGuard(MemoryBudget);

impl Drop for EvictionGuard {
    fn drop(&mut self) {
        let shared = &self.0.0;
        shared.ledger().end_eviction(Instant::now());
        shared.wake();
    }
}

impl MemoryBudget {
    /// Starts watching the memory of this process's cgroup or machine.
    pub fn start(config: MemoryConfig) -> Self {
        let machine = Machine::read();
        let gauge = Gauge::open(&machine, &Machine::memory_cgroups(), config);
        let levels = Levels::new(gauge.limit_bytes(), config);
        if config.reserve_bytes() > Some(levels.reserve) {
            tracing::warn!(
                used_mb = levels.reserve >> 20,
                "`reserve-mb` in [memory] exceeds half of the node's memory, so that half is used instead"
            );
        }
        let in_flight = ByteBudget::default();
        in_flight.resize(levels.in_flight(gauge.available_bytes(), 0));
        let started = Instant::now();
        let shared = Arc::new(Shared {
            gauge,
            config,
            cpus: machine.cpus as u64,
            ledger: Mutex::new(Ledger::new(levels, started)),
            in_flight,
            next_id: AtomicU64::new(1),
            balanced: Notify::new(),
            shortfall: watch::Sender::default(),
            is_braking: AtomicBool::new(false),
            is_below_floor: AtomicBool::new(false),
            has_seen_waiters: AtomicBool::new(false),
            started,
            valid_until_ms: AtomicU64::new(0),
            thread: OnceLock::new(),
            jobs: Jobs::default(),
        });
        // A thread of its own, because a busy runtime would react too late.
        let weak = Arc::downgrade(&shared);
        let thread = std::thread::Builder::new().name("memory".to_owned());
        let watch = move || watch_memory(&weak);
        let thread = thread.spawn(shared.jobs.supervise_thread("memory budget", watch));
        let thread = thread.expect("a starting node can create a thread");
        shared.thread.get_or_init(|| thread.thread().clone());
        Self(shared)
    }

    /// The part of this budget that holds requests and replies.
    pub fn in_flight(&self) -> &ByteBudget {
        &self.0.in_flight
    }

    /// The loop that watches the memory.
    pub fn jobs(&self) -> &Jobs {
        &self.0.jobs
    }

    /// Creates a claim, which costs nothing until it reports much memory.
    pub fn claim(&self, owner: &Owner, kind: ClaimKind) -> MemoryClaim {
        MemoryClaim::new(self.clone(), owner.clone(), kind)
    }

    /// Waits until the node itself can allocate `bytes`, and keeps them from others until the claim is dropped.
    pub async fn reserve(&self, bytes: u64) -> MemoryClaim {
        let claim = self.claim(&Owner::default(), ClaimKind::Restore);
        claim.reserve(bytes).await;
        claim
    }

    /// Like [`Self::reserve`], for one allocation of exactly `bytes`. Returns `None` if it would endanger the node.
    pub async fn reserve_exactly(&self, bytes: u64) -> Option<MemoryClaim> {
        for _ in 0..RESERVATIONS_MAX {
            let claim = self.reserve(bytes).await;
            if !claim.is_tracked()
                || self.0.gauge.available_bytes() >= self.0.levels().floor() + bytes
            {
                return Some(claim);
            }
        }
        None
    }

    /// Blocks between two small steps of reserved work while memory is being freed. Returns false if the work must end.
    pub fn wait_before_step(&self) -> bool {
        let is_below_floor = || self.0.is_below_floor.load(Ordering::Relaxed);
        let started = Instant::now();
        while is_below_floor() || self.0.is_braking.load(Ordering::Relaxed) {
            if started.elapsed() >= STEP_WAIT_MAX {
                return !is_below_floor();
            }
            std::thread::sleep(PERIOD_MIN);
        }
        true
    }

    /// Whether optional work can use `bytes` without causing an eviction or delaying a run.
    pub fn has_room(&self, bytes: u64) -> bool {
        let available = self.0.gauge.available_bytes();
        self.0.ledger().has_room(bytes, available)
    }

    /// Whether a process of this size should not be kept for a run that waits for memory.
    pub fn is_large(&self, bytes: u64) -> bool {
        bytes >= self.0.levels().large
    }

    /// Announces a new run, and holds it back while others are paused for lack of memory.
    pub async fn admit(&self) {
        let shared = &self.0;
        if shared.elapsed_ms() >= shared.valid_until_ms.load(Ordering::Relaxed) {
            shared.wake();
        }
        if !shared.is_braking.load(Ordering::Relaxed) {
            return;
        }
        let released = async {
            loop {
                let mut balanced = pin!(shared.balanced.notified());
                balanced.as_mut().enable();
                if !shared.is_braking.load(Ordering::Relaxed) {
                    return;
                }
                balanced.await;
            }
        };
        let _ = Box::pin(tokio::time::timeout(HOLD_MAX, released)).await;
    }

    /// The memory that idle processes should give up. It changes at every reading that finds a shortfall.
    pub fn watch_shortfall(&self) -> watch::Receiver<Shortfall> {
        self.0.shortfall.subscribe()
    }

    /// Announces that evicted processes are being stopped.
    pub fn begin_eviction(&self) -> EvictionGuard {
        self.0.ledger().is_evicting = true;
        EvictionGuard(self.clone())
    }

    /// The number of processes that the kernel has killed for lack of the node's memory.
    pub fn kernel_kills(&self) -> u64 {
        self.0.gauge.oom_kills()
    }

    /// Takes a new reading.
    pub fn stats(&self) -> MemoryStats {
        let available_bytes = self.0.gauge.available_bytes();
        let ledger = self.0.ledger();
        MemoryStats {
            limit_bytes: self.0.levels().limit,
            available_bytes,
            margin_bytes: self.0.levels().margin(),
            waiting: ledger.waiting(),
            stops: ledger.stops,
            needed_bytes: ledger.needed_bytes(Instant::now()),
        }
    }
}

impl Shared {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn levels(&self) -> Levels {
        Levels::new(self.gauge.limit_bytes(), self.config)
    }

    fn wake(&self) {
        if let Some(thread) = self.thread.get() {
            thread.unpark();
        }
    }

    fn elapsed_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Takes a reading and acts on it. Returns the time until the next one.
    fn balance(&self) -> Duration {
        let (available, levels) = (self.gauge.available_bytes(), self.levels());
        let mut ledger = self.ledger();
        ledger.levels = levels;
        let shortfall = ledger.balance(available, Instant::now());
        let has_claims = !ledger.entries.is_empty();
        let has_waiters = ledger.waiting() > 0;
        self.has_seen_waiters.store(has_waiters, Ordering::Relaxed);
        self.is_braking
            .store(ledger.is_braking(), Ordering::Relaxed);
        drop(ledger);
        self.is_below_floor
            .store(available < levels.floor(), Ordering::Relaxed);
        let held_bytes = self.in_flight.stats().held_bytes;
        self.in_flight
            .resize(levels.in_flight(available, held_bytes));
        self.balanced.notify_waiters();
        self.shortfall.send_if_modified(|published| {
            *published = shortfall;
            shortfall.bytes > 0
        });

        let spare = available.saturating_sub(levels.reserve);
        let valid = Duration::from_millis(spare / (GROWTH_BYTES_PER_MS * self.cpus));
        let valid = valid.clamp(PERIOD_MIN, PERIOD_MAX);
        let valid_until_ms = self.elapsed_ms() + valid.as_millis() as u64;
        self.valid_until_ms.store(valid_until_ms, Ordering::Relaxed);
        if has_waiters {
            valid.min(WAITING_PERIOD)
        } else if has_claims {
            valid
        } else {
            // The next run or claim wakes the thread.
            PERIOD_MAX
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.wake();
    }
}

fn watch_memory(budget: &Weak<Shared>) {
    crate::request_low_latency();
    let mut limits_read = Instant::now();
    while let Some(shared) = budget.upgrade() {
        if limits_read.elapsed() >= LIMITS_PERIOD {
            shared.gauge.read_limits();
            limits_read = Instant::now();
        }
        let period = shared.balance();
        drop(shared);
        std::thread::park_timeout(period);
    }
}
