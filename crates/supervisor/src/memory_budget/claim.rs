//! One run's, command's or restore's entry in the budget.

use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use common::caller::Owner;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tokio_util::sync::CancellationToken;

use super::MemoryBudget;
use super::entry::{ClaimKind, Consumer, Entry, MemoryUsage, Stage};
use crate::{OomCause, Outcome, RestartCause, RunHost};

/// Smaller users of memory never enter the ledger, so small runs pay nothing for it.
const TRACKED_BYTES_MIN: u64 = 16 << 20;
/// A run fails at this many stops.
const STOPS_MAX: u32 = 10;
/// It fails sooner if it does not fit even without neighbours. The second attempt follows an eviction.
const LONE_STOPS_MAX: u32 = 2;

/// A run keeps its slot if its turn comes within this time.
const TURN_WITH_SLOT: Duration = Duration::from_millis(50);

/// A share of the node's memory. Dropping it releases the share.
pub struct MemoryClaim {
    budget: MemoryBudget,
    owner: Owner,
    kind: ClaimKind,
    /// The key in the ledger, or 0 while there is no entry.
    id: AtomicU64,
}

/// The process of a run.
struct WorkerProcess(OwnedFd);

impl Consumer for WorkerProcess {
    fn stop(&self) {
        // This fails only if the process is gone.
        let _ = pidfd_send_signal(&self.0, Signal::KILL);
    }

    fn set_paused(&self, is_paused: bool) {
        let signal = if is_paused {
            Signal::STOP
        } else {
            Signal::CONT
        };
        let _ = pidfd_send_signal(&self.0, signal);
    }
}

impl MemoryClaim {
    pub(super) fn new(budget: MemoryBudget, owner: Owner, kind: ClaimKind) -> Self {
        Self {
            budget,
            owner,
            kind,
            id: AtomicU64::new(0),
        }
    }

    /// The budget that the claim belongs to.
    pub fn budget(&self) -> &MemoryBudget {
        &self.budget
    }

    /// Whether the claim has become large enough to be in the ledger.
    pub fn is_tracked(&self) -> bool {
        self.id.load(Ordering::Relaxed) != 0
    }

    /// Changes the entry, if there is one.
    fn update<T>(&self, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        let id = self.id.load(Ordering::Relaxed);
        if id == 0 {
            return None;
        }
        self.budget.0.ledger().entries.get_mut(&id).map(change)
    }

    fn track(&self) {
        if self.is_tracked() {
            return;
        }
        let shared = &self.budget.0;
        let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
        let entry = Entry::new(self.owner.clone(), self.kind);
        shared.ledger().entries.insert(id, entry);
        self.id.store(id, Ordering::Relaxed);
        shared.wake();
    }

    /// Records a measurement. From then on, the budget may pause or stop what `consumer` returns.
    pub fn report(&self, usage: MemoryUsage, consumer: impl FnOnce() -> Option<Arc<dyn Consumer>>) {
        if usage.bytes >= TRACKED_BYTES_MIN {
            self.track();
        }
        self.update(|entry| {
            // A dying process reports less than it needed.
            if entry.stage != Stage::Stopped {
                entry.usage = usage;
            }
            if entry.stage == Stage::Unattached {
                entry.consumer = consumer();
                if entry.consumer.is_some() {
                    entry.enter(Stage::Running);
                }
            }
        });
    }

    /// Like [`Self::report`], for a worker that has not been reaped.
    pub(crate) fn report_worker(&self, usage: MemoryUsage, pid: Pid) {
        self.report(usage, || {
            let pidfd = pidfd_open(pid, PidfdFlags::empty()).ok()?;
            Some(Arc::new(WorkerProcess(pidfd)))
        });
    }

    /// Records the memory that only the run's session holds, which a stop frees too.
    pub fn report_session(&self, bytes: u64) {
        if self.budget.is_large(bytes) {
            self.track();
            self.update(|entry| entry.session_bytes = bytes);
        }
    }

    /// Records that the code has ended. The process may still be stopped, but is no longer paused.
    pub(crate) fn begin_capture(&self) {
        self.update(|entry| {
            if entry.can_stop() {
                entry.enter(Stage::Capturing);
            }
        });
    }

    /// Withdraws the processes from the budget's control, and returns whether it has stopped them.
    pub fn detach(&self) -> bool {
        let is_stopped = self.update(|entry| {
            let is_stopped = entry.stage == Stage::Stopped;
            entry.enter(Stage::Unattached);
            entry.consumer = None;
            is_stopped
        });
        if is_stopped == Some(true) {
            self.budget.0.ledger().freed_at = Instant::now();
        }
        is_stopped == Some(true)
    }

    /// Waits until `bytes` are available, and reserves them.
    pub(super) async fn reserve(&self, bytes: u64) {
        if bytes < TRACKED_BYTES_MIN {
            return;
        }
        self.track();
        self.update(|entry| {
            entry.reserved_bytes = bytes;
            entry.enter(Stage::Waiting(Instant::now()));
        });
        self.granted().await;
    }

    async fn granted(&self) {
        let shared = &self.budget.0;
        loop {
            let mut balanced = pin!(shared.balanced.notified());
            balanced.as_mut().enable();
            if self.update(|entry| entry.is_waiting()) != Some(true) {
                return;
            }
            if !shared.has_seen_waiters.swap(true, Ordering::Relaxed) {
                shared.wake();
            }
            balanced.await;
        }
    }

    /// Lets other runs use the run's slot meanwhile. Returns false if the run is cancelled first.
    async fn granted_without_slot(&self, host: &dyn RunHost, cancel: &CancellationToken) -> bool {
        host.resume_without_slot();
        host.release_slot(0);
        let ready = async {
            self.granted().await;
            host.reacquire_slot().await;
        };
        cancel.run_until_cancelled(ready).await.is_some()
    }

    /// Removes the claim from the ledger. It can be used again, as a new one.
    pub fn release(&self) {
        let id = self.id.swap(0, Ordering::Relaxed);
        if id != 0
            && let Some(mut entry) = self.budget.0.ledger().entries.remove(&id)
        {
            entry.enter(Stage::Unattached);
        }
    }
}

impl Drop for MemoryClaim {
    fn drop(&mut self) {
        self.release();
    }
}

/// A run whose session must be restored. If the session is large, so is the run, and it queues like a stopped one.
///
/// Otherwise its restore would take the memory of the previous large run, which would be stopped and restored in turn.
pub struct RestoreTurn<'a> {
    /// The run.
    pub host: &'a dyn RunHost,
    /// Ends the wait.
    pub cancel: &'a CancellationToken,
}

impl RestoreTurn<'_> {
    /// Waits until `bytes` are reserved for the restore and the run.
    pub async fn wait(self, bytes: u64) {
        let Some(claim) = self.host.memory() else {
            return;
        };
        let granted = tokio::time::timeout(TURN_WITH_SLOT, claim.reserve(bytes));
        if granted.await.is_err() && !claim.granted_without_slot(self.host, self.cancel).await {
            claim.release();
        }
    }
}

/// A run that lost its process for lack of memory, and can start again.
pub struct Repeat<'a> {
    host: &'a dyn RunHost,
    claim: &'a MemoryClaim,
}

impl<'a> Repeat<'a> {
    /// Returns `None` unless the node's memory ended the run, the run has had no effect, and another attempt may fit.
    pub fn after(outcome: &Outcome, host: &'a dyn RunHost) -> Option<Self> {
        if !matches!(outcome, Outcome::OutOfMemory(OomCause::System))
            || !host.may_repeat(RestartCause::Memory)
        {
            return None;
        }
        let claim = host.memory()?;
        claim.track();
        let may_fit = claim.update(|entry| {
            entry.stops += 1;
            entry.stops < STOPS_MAX && entry.lone_stops < LONE_STOPS_MAX
        })?;
        may_fit.then_some(Self { host, claim })
    }

    /// Waits for memory without a run slot. Returns false if the run is cancelled first.
    pub async fn wait(self, cancel: &CancellationToken) -> bool {
        let started = Instant::now();
        self.claim.update(|entry| entry.queue_repeat(started));
        let is_ready = self.claim.granted_without_slot(self.host, cancel).await;
        if is_ready {
            self.host.restart(RestartCause::Memory, started.elapsed());
        }
        is_ready
    }
}
