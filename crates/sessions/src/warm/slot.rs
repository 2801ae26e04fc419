//! A session's local state, the lock that protects it, and the queue of runs that wait for that lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use common::caller::Owner;
use common::fair_semaphore::FairPermit;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::OwnedMutexGuard;
use tokio::task::coop::unconstrained;

use super::idle_index::ProcessKey;
use super::{NAMES_MAX, WarmPool, WarmProcess};
use crate::{Error, Fence, HeapId, SessionId};

/// The local state of one session that this node runs.
#[derive(Default)]
pub struct Slot {
    /// Number of runs that hold or are waiting for the session lock.
    waiting: AtomicUsize,
    /// Whether new runs are turned away, because the session may be moving to another node.
    is_closed: AtomicBool,
    /// Logical time of the last use, which changes after every run.
    pub used: AtomicU64,
    pub state: Arc<tokio::sync::Mutex<SlotState>>,
}

/// The state that the session lock protects.
#[derive(Default)]
pub struct SlotState {
    /// The fence of the claim that this state is valid for, or [`Fence::NONE`].
    pub fence: Fence,
    /// The id of the session's engine.
    pub engine: Vec<u8>,
    /// The session's head.
    pub heap: Option<HeapId>,
    /// A warm process that holds the head.
    pub process: Option<WarmProcess>,
    /// Whether the next run builds a template, and may therefore change more than other runs.
    pub is_template_setup: bool,
}

impl Slot {
    /// Takes the warm process, unless the session is locked.
    pub(super) fn take_process(&self) -> Option<WarmProcess> {
        self.state.try_lock().ok()?.process.take()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_idle()
            && self
                .state
                .try_lock()
                .is_ok_and(|state| state.process.is_none())
    }

    /// Returns whether no run holds or is waiting for the session lock.
    pub fn is_idle(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) == 0
    }
}

/// A position in the queue for a session lock. Later runs of the session cannot start until it is dropped.
pub struct SlotLock {
    session: SessionId,
    slot: Arc<Slot>,
    lock: Lock,
    /// The number of runs that held or were waiting for the lock when this one was queued.
    pub runs_ahead: usize,
    /// A task's run may have none, because it is never rejected.
    _permit: Option<FairPermit>,
}

/// Keeps new runs out of a session's queue until it is dropped.
pub struct QueueClosure(Arc<Slot>);

impl Drop for QueueClosure {
    fn drop(&mut self) {
        self.0.is_closed.store(false, Ordering::Relaxed);
    }
}

enum Lock {
    /// Waiting in the mutex's own first-come, first-served queue.
    Queued(BoxFuture<'static, OwnedMutexGuard<SlotState>>),
    Held(OwnedMutexGuard<SlotState>),
    Released,
}

impl Lock {
    /// Joins the mutex's queue immediately, not when the future is first awaited.
    fn of(slot: &Slot) -> Self {
        if let Ok(state) = Arc::clone(&slot.state).try_lock_owned() {
            return Self::Held(state);
        }
        // Without `unconstrained`, a task that has used up its tokio budget would yield here and not be queued.
        let mut acquire = unconstrained(Arc::clone(&slot.state).lock_owned()).boxed();
        match acquire.poll_unpin(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(state) => Self::Held(state),
            Poll::Pending => Self::Queued(acquire),
        }
    }
}

impl WarmPool {
    /// Joins a session's queue. Runs acquire the session lock in the order of these calls.
    pub fn enter(
        &self,
        session: SessionId,
        owner: &Owner,
        is_task: bool,
    ) -> Result<SlotLock, Error> {
        let permit = self.waiting.try_acquire(owner);
        let (runs_ahead, slot) = {
            let mut slots = self.slots();
            if slots.len() >= NAMES_MAX + self.count() {
                // Drop the slots that have neither a process nor a waiting run.
                slots.retain(|_, slot| !slot.is_empty());
            }
            let slot = Arc::clone(slots.entry(session).or_default());
            if slot.is_closed.load(Ordering::Relaxed) {
                return Err(Error::Moved);
            }
            let waiting_max = self.config.waiting_max;
            if !is_task && (slot.waiting.load(Ordering::Relaxed) > waiting_max || permit.is_none())
            {
                return Err(Error::QueueFull { waiting_max });
            }
            // Increment while the map is locked, so that a slot with a waiting run is never dropped.
            (slot.waiting.fetch_add(1, Ordering::Relaxed), slot)
        };
        Ok(SlotLock {
            session,
            lock: Lock::of(&slot),
            runs_ahead,
            slot,
            _permit: permit,
        })
    }

    /// Closes a session's queue, if `lock` is its only entry.
    pub fn close_queue(&self, lock: &SlotLock) -> Option<QueueClosure> {
        let _slots = self.slots();
        (lock.slot.waiting.load(Ordering::Relaxed) == 1).then(|| {
            lock.slot.is_closed.store(true, Ordering::Relaxed);
            QueueClosure(Arc::clone(&lock.slot))
        })
    }
}

impl SlotLock {
    /// Returns the session's state if the lock has been acquired.
    pub fn held(&self) -> Option<&SlotState> {
        match &self.lock {
            Lock::Held(state) => Some(state),
            Lock::Queued(_) | Lock::Released => None,
        }
    }

    /// Waits for the session lock and returns the state that it protects.
    pub async fn state(&mut self) -> &mut SlotState {
        if let Lock::Queued(waiting) = &mut self.lock {
            self.lock = Lock::Held(waiting.await);
        }
        match &mut self.lock {
            Lock::Held(state) => state,
            Lock::Queued(_) | Lock::Released => {
                unreachable!("the lock was acquired above and is held until drop")
            }
        }
    }

    /// Waits for the session lock and takes the state for the duration of a run.
    pub async fn take_state(&mut self) -> SlotState {
        let mut state = std::mem::take(self.state().await);
        if let Some(process) = &mut state.process {
            process.mark_busy();
        }
        state
    }

    /// Stores `state` for the next run and releases the session lock.
    pub fn leave(mut self, mut state: SlotState, warm: &WarmPool) {
        let used = warm.now();
        if let Some(process) = &mut state.process {
            warm.mark_idle(process, ProcessKey::Session(self.session), used);
        }
        let due = state.process.as_ref().and_then(WarmProcess::renewal_due);
        if let Lock::Held(held) = &mut self.lock {
            **held = state;
        }
        self.slot.used.store(used, Ordering::Relaxed);
        if let Some(due) = due {
            warm.renewals.request(&self.slot, due);
        }
    }
}

impl Drop for SlotLock {
    fn drop(&mut self) {
        // Release the lock before the slot can be considered idle.
        self.lock = Lock::Released;
        self.slot.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use common::config::SessionsConfig;

    use super::super::WAITING_MAX;
    use super::*;

    #[test]
    fn full_queues_of_one_owner_admit_another() {
        let warm = WarmPool::new(SessionsConfig::default(), 1);
        let enter = |owner, session: u128| {
            warm.enter(
                SessionId(session.to_le_bytes()),
                &Owner::of_record(owner),
                false,
            )
            .ok()
        };
        let held: Vec<_> = (1..10_000)
            .map_while(|session| enter("greedy", session))
            .collect();
        assert_eq!(held.len(), WAITING_MAX);
        assert!(enter("modest", 0).is_some());
    }

    #[tokio::test]
    async fn lock_is_granted_in_entry_order() {
        let warm = WarmPool::new(SessionsConfig::default(), 1);
        let enter = || {
            warm.enter(SessionId([1; 16]), &Owner::default(), false)
                .expect("the queue is not full")
        };
        let [mut first, mut second, mut third] = [enter(), enter(), enter()];
        assert!(third.state().now_or_never().is_none());
        assert!(second.state().now_or_never().is_none());
        assert!(first.state().now_or_never().is_some());
        drop(first);
        assert!(third.state().now_or_never().is_none());
        assert!(second.state().now_or_never().is_some());
        // An abandoned entry does not block the queue.
        let fourth = enter();
        drop((second, fourth));
        assert!(third.state().now_or_never().is_some());
        drop(third);
        assert!(warm.in_use().is_empty());
    }
}
