//! This node's warm session processes, and the queues of runs that wait for a session lock.
//!
//! * `slot`: a session's local state, its lock and its queue.
//! * `branches`: the processes of heaps that belong to no session.
//! * `process`: a warm process and its memory usage; `chain`: the deltas since its last image.
//! * `idle_index`: the idle processes in eviction order; `limits`: evicts them when the pool is full.

mod branches;
mod chain;
mod idle_index;
mod limits;
mod process;
mod slot;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::config::SessionsConfig;
use common::fair_semaphore::FairSemaphore;
use futures::future::join_all;
use tokio::sync::OwnedMutexGuard;

use self::branches::Branches;
pub(crate) use self::chain::Chain;
use self::idle_index::IdleIndex;
pub(crate) use self::limits::EvictedProcess;
pub(crate) use self::process::WarmProcess;
pub use self::slot::Slot;
pub(crate) use self::slot::{QueueClosure, SlotLock, SlotState};
use super::SessionId;
use super::heap_reuse::HeapReuse;
use super::restore::mapped::MappedHeaps;
use super::restore::renewals::Renewals;
use super::usage::Total;
use super::zygote_memory::Zygotes;

/// Maximum number of queued and running runs across all sessions of one owner.
const WAITING_MAX: usize = 4096;
/// Maximum number of cached session names, and of slots without a process.
const NAMES_MAX: usize = 10_000;

/// The node's session slots, and the warm processes of heaps that belong to no session.
pub struct WarmPool {
    slots: Mutex<HashMap<SessionId, Arc<Slot>>>,
    /// Session ids by their last known name, because the cluster state does not keep its name index in memory.
    names: Mutex<HashMap<String, SessionId>>,
    waiting: FairSemaphore,
    branches: Mutex<Branches>,
    idle: IdleIndex,
    /// Which heaps keep their processes after a run.
    pub reuse: HeapReuse,
    processes: Total,
    processes_max: usize,
    bytes: Total,
    /// The zygotes from which the processes descend.
    pub zygotes: Zygotes,
    /// The heap files that the processes map.
    pub mapped: MappedHeaps,
    clock: AtomicU64,
    config: SessionsConfig,
    /// The sessions whose heaps are due for remapping.
    pub renewals: Renewals,
}

impl WarmPool {
    pub fn new(config: SessionsConfig, processes_max: usize) -> Self {
        Self {
            slots: Mutex::default(),
            names: Mutex::default(),
            waiting: FairSemaphore::new(WAITING_MAX),
            branches: Mutex::default(),
            idle: IdleIndex::default(),
            reuse: HeapReuse::default(),
            processes: Total::default(),
            processes_max,
            bytes: Total::default(),
            zygotes: Zygotes::default(),
            mapped: MappedHeaps::default(),
            clock: AtomicU64::new(0),
            config,
            renewals: Renewals::default(),
        }
    }

    /// Returns the number of warm processes.
    pub fn count(&self) -> usize {
        self.processes.get() as usize
    }

    /// Returns the memory that the warm processes use beyond the base image, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    fn slots(&self) -> MutexGuard<'_, HashMap<SessionId, Arc<Slot>>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn branches(&self) -> MutexGuard<'_, Branches> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the id of the session that was last seen under `name`.
    pub fn id(&self, name: &str) -> Option<SessionId> {
        self.names().get(name).copied()
    }

    /// Caches the id of the session called `name`.
    pub fn cache_id(&self, name: &str, id: SessionId) {
        let mut names = self.names();
        if names.len() >= NAMES_MAX {
            names.clear();
        }
        names.insert(name.to_owned(), id);
    }

    /// Returns the cached names with their session ids.
    pub fn cached_ids(&self) -> HashMap<String, SessionId> {
        self.names().clone()
    }

    /// Removes a name from the cache.
    pub fn forget_id(&self, name: &str) {
        self.names().remove(name);
    }

    fn names(&self) -> MutexGuard<'_, HashMap<String, SessionId>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the ids of the sessions that have a running or queued run.
    pub fn in_use(&self) -> Vec<Vec<u8>> {
        let slots = self.slots();
        let used = slots.iter().filter(|(_, slot)| !slot.is_idle());
        used.map(|(id, _)| id.0.to_vec()).collect()
    }

    /// Returns the slots that have a process or a run.
    pub fn occupied_slots(&self) -> Vec<(SessionId, Arc<Slot>)> {
        let slots = self.slots();
        let occupied = slots.iter().filter(|(_, slot)| !slot.is_empty());
        occupied.map(|(id, slot)| (*id, Arc::clone(slot))).collect()
    }

    /// Locks the state of the session that was last seen under `name`, unless it is in use.
    pub fn lock_if_idle(&self, name: &str) -> Option<OwnedMutexGuard<SlotState>> {
        let id = self.id(name)?;
        let state = Arc::clone(&self.slots().get(&id)?.state);
        state.try_lock_owned().ok()
    }

    fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed)
    }

    /// Stops all idle processes.
    pub async fn close(&self) {
        loop {
            let mut idle: Vec<_> = self
                .slots()
                .values()
                .filter_map(|slot| slot.take_process())
                .collect();
            idle.extend(std::mem::take(&mut *self.branches()).into_values());
            if idle.is_empty() {
                return;
            }
            join_all(
                idle.into_iter()
                    .map(|process| process.into_session().close()),
            )
            .await;
        }
    }

    /// Returns whether a session has a warm process, as far as can be determined without blocking.
    pub fn is_warm(&self, session: &SessionId) -> bool {
        let slot = self.slots().get(session).cloned();
        slot.is_some_and(|slot| match slot.state.try_lock() {
            Ok(state) => state.process.is_some(),
            // A run holds the lock.
            Err(_) => true,
        })
    }
}
