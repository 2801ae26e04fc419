//! The processes of sessions that wait for their next run on this node, and those that wait for their turn.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::OwnedMutexGuard;
use tokio::task::coop::unconstrained;

use super::counted::{Counted, Total};
use super::mapped::{Mapped, Shared};
use super::renewals::Renewals;
use super::{Error, HeapId};
use crate::config::SessionsConfig;
use crate::workers::EngineId;
use crate::workers::session::Session;

/// A session's immutable id.
pub type SessionId = [u8; 16];

/// So many runs of all sessions together may wait or run.
const WAITING_MAX: usize = 4096;
/// So many names are remembered, and places of sessions that have no process.
const NAMES_MAX: usize = 10_000;

/// What this node keeps of one session that it runs.
#[derive(Default)]
pub struct Slot {
    /// Runs that wait for their turn, and the one that has it.
    waiting: AtomicUsize,
    /// Another number after each run.
    pub used: AtomicU64,
    pub state: Arc<tokio::sync::Mutex<SlotState>>,
}

/// What only the run whose turn it is may touch.
#[derive(Default)]
pub struct SlotState {
    /// The claim that this is good for; 0 = none.
    pub fence: u64,
    /// What the session lives in.
    pub engine: Vec<u8>,
    /// Where the session stands.
    pub heap: Option<HeapId>,
    /// A process in that state.
    pub live: Option<Live>,
}

/// A process, and how far its state is from an image.
pub struct Live {
    /// The process.
    pub session: Session,
    /// What a restore would have to read.
    pub chain: Chain,
    _process: Counted,
    bytes: Counted,
    file: Option<Arc<Shared>>,
}

/// How many deltas there are behind a state.
#[derive(Default)]
pub struct Chain {
    /// How many, since the process was opened or before.
    pub deltas: u64,
    /// Their bytes together, as they are kept.
    pub bytes: u64,
    /// What of them the last image has, or was to have.
    pub image: Arc<Image>,
}

/// The last image of a chain.
#[derive(Default)]
pub struct Image {
    /// So many deltas are in it,
    pub deltas: AtomicU64,
    /// with so many bytes.
    pub delta_bytes: AtomicU64,
    /// Its own bytes, as they are kept; 0 = the engine's base image.
    pub bytes: AtomicU64,
    /// Another one is being made.
    pub is_making: AtomicBool,
}

impl Chain {
    /// The same for another process in this state, which goes its own way.
    pub fn branch(&self) -> Self {
        let image = Image::default();
        let bytes = self.image.bytes.load(Ordering::Relaxed);
        image.bytes.store(bytes, Ordering::Relaxed);
        let since =
            |all: u64, before: &AtomicU64| all.saturating_sub(before.load(Ordering::Relaxed));
        Self {
            deltas: since(self.deltas, &self.image.deltas),
            bytes: since(self.bytes, &self.image.delta_bytes),
            image: Arc::new(image),
        }
    }
}

/// All slots of a node, and processes of heaps that belong to no session.
pub struct Warm {
    slots: Mutex<HashMap<SessionId, Arc<Slot>>>,
    /// Ids of sessions by the names that they had when they were last used: names are not in memory.
    names: Mutex<HashMap<String, SessionId>>,
    waiting: Arc<AtomicUsize>,
    branches: Mutex<HashMap<HeapId, (u64, Live)>>,
    processes: Total,
    bytes: Total,
    /// The files that they map.
    pub mapped: Mapped,
    clock: AtomicU64,
    config: SessionsConfig,
    /// The sessions whose heaps are to be mapped anew.
    pub renewals: Renewals,
}

/// A turn in a session: while it lives no other run of the session begins.
pub struct SlotTurn {
    slot: Arc<Slot>,
    lock: Lock,
    waiting: Arc<AtomicUsize>,
}

enum Lock {
    /// In the lock's own queue, which is first come, first served.
    Waits(BoxFuture<'static, OwnedMutexGuard<SlotState>>),
    Here(OwnedMutexGuard<SlotState>),
    Over,
}

impl Lock {
    /// Queues up now, and not when somebody waits for it.
    fn of(slot: &Slot) -> Self {
        if let Ok(state) = Arc::clone(&slot.state).try_lock_owned() {
            return Self::Here(state);
        }
        // Constrained, a task that has done much would be put off here, and not be in the queue.
        let mut waits = unconstrained(Arc::clone(&slot.state).lock_owned()).boxed();
        match waits.poll_unpin(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(state) => Self::Here(state),
            Poll::Pending => Self::Waits(waits),
        }
    }
}

impl Warm {
    pub fn new(config: SessionsConfig) -> Self {
        Self {
            slots: Mutex::default(),
            names: Mutex::default(),
            waiting: Arc::default(),
            branches: Mutex::default(),
            processes: Total::default(),
            bytes: Total::default(),
            mapped: Mapped::default(),
            clock: AtomicU64::new(0),
            config,
            renewals: Renewals::default(),
        }
    }

    /// How many processes there are.
    pub fn count(&self) -> usize {
        self.processes.get() as usize
    }

    /// The memory that they have of their own, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    fn slots(&self) -> MutexGuard<'_, HashMap<SessionId, Arc<Slot>>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn branches(&self) -> MutexGuard<'_, HashMap<HeapId, (u64, Live)>> {
        self.branches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The id that a session of a name had when it was last used.
    pub fn id(&self, name: &str) -> Option<SessionId> {
        self.names().get(name).copied()
    }

    /// Takes note of a session's name.
    pub fn note(&self, name: &str, id: SessionId) {
        let mut names = self.names();
        if names.len() >= NAMES_MAX {
            names.clear();
        }
        names.insert(name.to_owned(), id);
    }

    fn names(&self) -> MutexGuard<'_, HashMap<String, SessionId>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues up for a session. The order of the calls is the order of the turns.
    pub fn enter(&self, session: SessionId, is_task: bool) -> Result<SlotTurn, Error> {
        let slot = {
            let mut slots = self.slots();
            if slots.len() >= NAMES_MAX {
                // What is left of sessions that have no process and that nobody waits for.
                slots.retain(|_, slot| !slot.is_empty());
            }
            let slot = Arc::clone(slots.entry(session).or_default());
            // Under the lock: a slot that somebody waits for is not forgotten.
            let waiting = slot.waiting.fetch_add(1, Ordering::Relaxed);
            let all = self.waiting.fetch_add(1, Ordering::Relaxed);
            let waiting_max = self.config.waiting_max;
            if !is_task && (waiting > waiting_max || all >= WAITING_MAX) {
                self.waiting.fetch_sub(1, Ordering::Relaxed);
                slot.waiting.fetch_sub(1, Ordering::Relaxed);
                return Err(Error::QueueFull { waiting_max });
            }
            slot
        };
        Ok(SlotTurn {
            lock: Lock::of(&slot),
            slot,
            waiting: Arc::clone(&self.waiting),
        })
    }

    /// The ids of the sessions in which something runs or waits for its turn.
    pub fn in_use(&self) -> Vec<Vec<u8>> {
        let slots = self.slots();
        let used = slots.iter().filter(|(_, slot)| !slot.is_idle());
        used.map(|(id, _)| id.to_vec()).collect()
    }

    /// A process that is one of those that are kept, until it is dropped.
    pub fn live(&self, session: Session, chain: Chain) -> Live {
        let mut live = Live {
            session,
            chain,
            _process: self.processes.count(1),
            bytes: self.bytes.count(0),
            file: None,
        };
        self.opened(&mut live);
        live
    }

    /// Takes note of a process in which nothing has run yet.
    pub fn opened(&self, live: &mut Live) {
        live.file = self.mapped.share(&live.session, &live.chain, &self.bytes);
        live.weigh();
    }

    /// The process in the state of a heap that belongs to no session.
    pub fn take_branch(&self, heap: &HeapId) -> Option<Live> {
        self.branches().remove(heap).map(|(_, live)| live)
    }

    /// Keeps such a process.
    pub fn put_branch(&self, heap: HeapId, live: Live) {
        let now = self.now();
        self.branches().insert(heap, (now, live));
    }

    fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed)
    }

    /// The processes that were not used for longest, and that have to end so that there may be so many more.
    pub fn take_excess(&self, more: usize) -> Vec<(Session, Chain)> {
        let mut excess = Vec::new();
        while self.count() + more > self.config.warm_max
            || self.bytes() > self.config.warm_mb_max << 20
        {
            let Some(oldest) = self.take_oldest(|_| true) else {
                // All others run something: the bound is exceeded for as long as that takes.
                break;
            };
            let chain = oldest.chain.branch();
            excess.push((oldest.into_session(), chain));
        }
        excess
    }

    /// The process that was not used for longest, of those in some engines.
    pub fn take_oldest(&self, is_meant: impl Fn(EngineId) -> bool) -> Option<Live> {
        let is_meant = |live: &Live| is_meant(live.session.engine().id());
        let mut slots = self.slots();
        let mut branches = self.branches();
        let mut idle: Option<(u64, SessionId, OwnedMutexGuard<SlotState>)> = None;
        for (id, slot) in slots.iter() {
            let used = slot.used.load(Ordering::Relaxed);
            if idle.as_ref().is_some_and(|(oldest, ..)| *oldest <= used) {
                continue;
            }
            if let Ok(state) = Arc::clone(&slot.state).try_lock_owned()
                && state.live.as_ref().is_some_and(is_meant)
            {
                idle = Some((used, *id, state));
            }
        }
        let meant = branches.iter().filter(|(_, (_, live))| is_meant(live));
        let branch = meant.min_by_key(|(_, (used, _))| *used);
        let branch = branch.map(|(heap, (used, _))| (*used, *heap));
        match (idle, branch) {
            (idle, Some((used, heap))) if idle.as_ref().is_none_or(|(other, ..)| used < *other) => {
                branches.remove(&heap).map(|(_, live)| live)
            }
            (Some((_, id, mut state)), _) => {
                let live = state.live.take();
                drop(state);
                if slots.get(&id).is_some_and(|slot| slot.is_idle()) {
                    slots.remove(&id);
                }
                live
            }
            (None, _) => None,
        }
    }

    /// Ends all processes that nothing runs in.
    pub async fn close(&self) {
        while let Some(live) = self.take_oldest(|_| true) {
            live.into_session().close().await;
        }
    }

    /// Whether a process waits in a session, as far as that can be told without waiting.
    pub fn is_warm(&self, session: &SessionId) -> bool {
        let slot = self.slots().get(session).cloned();
        slot.is_some_and(|slot| match slot.state.try_lock() {
            Ok(state) => state.live.is_some(),
            // Something runs in it.
            Err(_) => true,
        })
    }
}

impl Live {
    /// Takes note of how much memory the process has of its own: what it has beside the base image and its
    /// file, which others share.
    pub fn weigh(&mut self) {
        let session = &self.session;
        let base_pages = session.engine().base().present().count();
        let own = session.anonymous_pages().saturating_sub(base_pages);
        self.bytes.set(own * process_image::layout::PAGE as u64);
        if session.file().is_none() {
            self.file = None;
        }
    }

    /// The process alone, which is counted no longer.
    pub fn into_session(self) -> Session {
        self.session
    }
}

impl Slot {
    fn is_empty(&self) -> bool {
        self.is_idle()
            && self
                .state
                .try_lock()
                .is_ok_and(|state| state.live.is_none())
    }

    /// Whether no run has its turn or waits for it.
    pub fn is_idle(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) == 0
    }
}

impl SlotTurn {
    /// Waits for the turn, and gives what it is about.
    pub async fn state(&mut self) -> &mut SlotState {
        if let Lock::Waits(turn) = &mut self.lock {
            self.lock = Lock::Here(turn.await);
        }
        match &mut self.lock {
            Lock::Here(state) => state,
            Lock::Waits(_) | Lock::Over => unreachable!("it has come, and ends with this"),
        }
    }

    /// Ends the turn, and leaves this to the next one.
    pub fn leave(mut self, state: SlotState, warm: &Warm) {
        let due = state.live.as_ref().and_then(|it| it.session.renewal_due());
        if let Lock::Here(here) = &mut self.lock {
            **here = state;
        }
        self.slot.used.store(warm.now(), Ordering::Relaxed);
        if let Some(due) = due {
            warm.renewals.ask(&self.slot, due);
        }
    }
}

impl Drop for SlotTurn {
    fn drop(&mut self) {
        // Before the slot may be taken for one that nobody uses.
        self.lock = Lock::Over;
        self.slot.waiting.fetch_sub(1, Ordering::Relaxed);
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn turns_come_in_the_order_of_the_entries_whoever_waits_first() {
        let warm = Warm::new(SessionsConfig::default());
        let enter = || warm.enter([1; 16], false).expect("there is room");
        let [mut first, mut second, mut third] = [enter(), enter(), enter()];
        assert!(third.state().now_or_never().is_none());
        assert!(second.state().now_or_never().is_none());
        assert!(first.state().now_or_never().is_some());
        drop(first);
        assert!(third.state().now_or_never().is_none());
        assert!(second.state().now_or_never().is_some());
        // One that is given up holds nobody up.
        let fourth = enter();
        drop((second, fourth));
        assert!(third.state().now_or_never().is_some());
        drop(third);
        assert!(warm.in_use().is_empty());
    }
}
