//! Bounds the copies of sessions' pages that the node keeps in its own memory.
//!
//! A copy saves the next capture from reading the parked process, which has the same contents. It takes up to 3 MiB, so
//! a few hundred warm sessions would exceed the node's reserve. Only the sessions that ran last keep theirs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use process_image::capture::CachedPages;
use process_image::layout::PAGE;

/// The copies of all sessions together. A small JavaScript run leaves 0.2 to 1 MiB.
const BYTES_MAX: u64 = 48 << 20;

static OF_NODE: PageCache = PageCache::new(BYTES_MAX);

struct PageCache {
    pages_max: u64,
    state: Mutex<State>,
}

struct State {
    /// The copies, oldest first. Each run replaces its session's copy, so the oldest is the least recently used.
    copies: BTreeMap<u64, Arc<CachedPages>>,
    next_ticket: u64,
    pages: u64,
}

/// The page contents that were read when a process's run was captured, unless they have been evicted since.
#[derive(Default)]
pub struct KnownPages {
    count: u64,
    copy: Weak<CachedPages>,
    entry: Option<(&'static PageCache, u64)>,
    pinned: Option<Arc<CachedPages>>,
}

impl PageCache {
    const fn new(bytes_max: u64) -> Self {
        Self {
            pages_max: bytes_max / PAGE as u64,
            state: Mutex::new(State {
                copies: BTreeMap::new(),
                next_ticket: 0,
                pages: 0,
            }),
        }
    }

    fn insert(&'static self, copy: &Arc<CachedPages>) -> KnownPages {
        let count = copy.count();
        if count == 0 {
            return KnownPages::default();
        }
        let mut state = self.state();
        let ticket = state.next_ticket;
        state.next_ticket += 1;
        state.copies.insert(ticket, Arc::clone(copy));
        state.pages += count;
        while state.pages > self.pages_max
            && let Some((_, oldest)) = state.copies.pop_first()
        {
            state.pages -= oldest.count();
        }
        KnownPages {
            count,
            copy: Arc::downgrade(copy),
            entry: Some((self, ticket)),
            pinned: None,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KnownPages {
    /// Caches the pages, and evicts the oldest copies to make room.
    pub fn new(copy: &Arc<CachedPages>) -> Self {
        OF_NODE.insert(copy)
    }

    /// The number of pages that were read, even if they have been evicted.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The pages, or none if they have been evicted.
    pub fn get(&self) -> Arc<CachedPages> {
        self.copy.upgrade().unwrap_or_default()
    }

    /// Keeps the pages regardless of the limit, for a process that no longer has them itself.
    pub fn pin(&mut self, copy: Arc<CachedPages>) {
        self.pinned = Some(copy);
    }
}

impl Drop for KnownPages {
    fn drop(&mut self) {
        if let Some((cache, ticket)) = self.entry {
            let mut state = cache.state();
            if state.copies.remove(&ticket).is_some() {
                state.pages -= self.count;
            }
        }
    }
}
