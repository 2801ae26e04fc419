//! Tracks which peer nodes are currently responding.
//!
//! A ping before forwarding a run establishes that nothing ran if the peer is down. A peer that has runs from this
//! node in progress and has just answered one is known to be up, so under load a run takes one call instead of two.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long an answer substitutes for a ping. If the peer fails within this window, newly forwarded runs fail in the
/// same way as those that it already has.
const FRESH: Duration = Duration::from_millis(20);

/// The recent activity of each peer that has runs from this node. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct PeerActivity(Arc<Mutex<HashMap<u64, PeerRuns>>>);

/// A peer that has runs from this node in progress.
#[derive(Default)]
struct PeerRuns {
    open: usize,
    answered: Option<Instant>,
}

/// A forwarded run that awaits its answer. Dropping it without calling `record_answer` records that no answer arrived.
pub(super) struct PendingAnswer<'a> {
    of: &'a PeerActivity,
    node: u64,
    answered: Option<Instant>,
}

impl PeerActivity {
    pub fn is_answering(&self, node: u64, now: Instant) -> bool {
        let answered = self.lock().get(&node).and_then(|peer| peer.answered);
        answered.is_some_and(|at| now.saturating_duration_since(at) < FRESH)
    }

    pub fn await_one(&self, node: u64) -> PendingAnswer<'_> {
        self.lock().entry(node).or_default().open += 1;
        PendingAnswer {
            of: self,
            node,
            answered: None,
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, PeerRuns>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingAnswer<'_> {
    pub fn record_answer(mut self, now: Instant) {
        self.answered = Some(now);
    }
}

impl Drop for PendingAnswer<'_> {
    fn drop(&mut self) {
        let mut all = self.of.lock();
        let replies = all
            .get_mut(&self.node)
            .expect("the peer has an entry while a run is pending");
        (replies.open, replies.answered) = (replies.open - 1, self.answered);
        if replies.open == 0 {
            all.remove(&self.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_ping_only_for_busy_responsive_peer() {
        let (answers, now) = (PeerActivity::default(), Instant::now());
        let [first, second, third, last] = [(); 4].map(|()| answers.await_one(2));
        assert!(!answers.is_answering(2, now));
        first.record_answer(now);
        assert!(answers.is_answering(2, now));
        assert!(!answers.is_answering(3, now) && !answers.is_answering(2, now + FRESH));
        drop(second);
        assert!(
            !answers.is_answering(2, now),
            "a run ended without an answer"
        );
        third.record_answer(now);
        last.record_answer(now);
        assert!(
            !answers.is_answering(2, now),
            "the peer has no pending runs"
        );
    }
}
