//! Keeps callers' writes out of the log's queue, which has one order, until it has room for them.
//!
//! Each owner has a window on each node. The cluster's own writes and the commits of runs bypass it, so they wait
//! behind no more than the open windows.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use base::overload::{Backlog, Entry, Queue, Stage, count_refusal};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A write weighs one unit for each such part of its size, so that an entry has a cost of its own.
const UNIT_BYTES: usize = 2048;
/// The weight that one owner may have in flight from one node.
const WINDOW_UNITS: u32 = 512;

/// The windows of the owners who are writing through this node, and the writes that wait for them.
pub(in crate::node) struct WriteAdmission {
    backlog: Backlog,
    windows: Mutex<Windows>,
}

#[derive(Default)]
struct Windows {
    by_owner: HashMap<String, Weak<Semaphore>>,
    /// The length at which the entries of idle owners are removed.
    sweep_at: usize,
}

/// A part of an owner's window. Hold it until the write has its outcome.
#[derive(Debug)]
#[must_use]
pub struct WritePermit {
    _window: OwnedSemaphorePermit,
    _entry: Entry,
}

impl WriteAdmission {
    pub fn new() -> Self {
        Self {
            backlog: Backlog::new(Queue::Writes, WINDOW_UNITS.into(), WINDOW_UNITS.into()),
            windows: Mutex::default(),
        }
    }

    /// Waits for room in the owner's window. Returns `None` if that would take too long, or has.
    pub async fn admit(&self, owner: &str, bytes: usize, deadline: Instant) -> Option<WritePermit> {
        let owner = base::chat_names::account_of(owner);
        let units = (bytes / UNIT_BYTES + 1).min(WINDOW_UNITS as usize) as u32;
        let mut entry = self.backlog.admit(owner, units.into(), 0).ok()?;
        // A write that is sent just before its deadline would end with an unknown outcome.
        let patience = deadline.saturating_duration_since(Instant::now()) / 2;
        let room = self.window_of(owner).acquire_many_owned(units);
        let Ok(Ok(window)) = tokio::time::timeout(patience, room).await else {
            count_refusal(Queue::Writes);
            return None;
        };
        entry.enter(Stage::Served);
        Some(WritePermit {
            _window: window,
            _entry: entry,
        })
    }

    fn window_of(&self, owner: &str) -> Arc<Semaphore> {
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(window) = windows.by_owner.get(owner).and_then(Weak::upgrade) {
            return window;
        }
        if windows.by_owner.len() >= windows.sweep_at {
            let by_owner = &mut windows.by_owner;
            by_owner.retain(|_, window| window.strong_count() > 0);
            windows.sweep_at = 2 * by_owner.len() + 16;
        }
        let window = Arc::new(Semaphore::new(WINDOW_UNITS as usize));
        (windows.by_owner).insert(owner.to_owned(), Arc::downgrade(&window));
        window
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;
    use tokio::task::JoinSet;
    use tokio::task::coop::unconstrained;
    use tokio::time::sleep;

    use super::*;

    const TAG_BYTES: usize = 60_000;

    fn deadline() -> Instant {
        Instant::now() + Duration::from_secs(10)
    }

    #[tokio::test(start_paused = true)]
    async fn window_counts_bytes_for_each_owner() {
        let admission = WriteAdmission::new();
        let fill = |owner: &str, bytes| -> Vec<_> {
            let at_once =
                || unconstrained(admission.admit(owner, bytes, deadline())).now_or_never();
            std::iter::repeat_with(at_once)
                .map_while(Option::flatten)
                .collect()
        };
        let (large, small) = (fill("a", TAG_BYTES), fill("b", 100));
        assert_eq!((large.len(), small.len()), (17, 512));
    }

    #[tokio::test(start_paused = true)]
    async fn write_that_waits_for_half_of_its_time_is_not_sent() {
        let admission = WriteAdmission::new();
        let whole = admission.admit("a", usize::MAX, deadline()).await;
        let start = tokio::time::Instant::now();
        assert!(admission.admit("a", 1, deadline()).await.is_none());
        assert!(start.elapsed() < Duration::from_secs(6));
        drop(whole);
        assert!(admission.admit("a", 1, deadline()).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn flood_leaves_the_log_queue_short() {
        const COMMIT_TIME: Duration = Duration::from_millis(20);
        let admission = Arc::new(WriteAdmission::new());
        let log = Arc::new(tokio::sync::Mutex::new(()));
        let mut writes = JoinSet::new();
        for index in 0..10_000 {
            let (admission, log) = (Arc::clone(&admission), Arc::clone(&log));
            writes.spawn(async move {
                let start = tokio::time::Instant::now();
                let is_own = index % 500 == 0;
                let _permit = match is_own {
                    true => None,
                    false => Some(admission.admit("a", TAG_BYTES, deadline()).await?),
                };
                let _log = log.lock().await;
                sleep(COMMIT_TIME).await;
                assert!(!is_own || start.elapsed() < 20 * COMMIT_TIME);
                Some(start.elapsed())
            });
            sleep(COMMIT_TIME / 10).await;
        }
        let mut served: Vec<_> = writes.join_all().await.into_iter().flatten().collect();
        served.sort();
        assert!(served.len() >= 1000, "{}", served.len());
        assert!(served[served.len() / 2] < Duration::from_secs(4));
    }
}
