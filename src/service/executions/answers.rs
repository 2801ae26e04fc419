//! Which nodes are answering at this moment.
//!
//! A ping before a run tells that nothing has run when the other node is gone. A node that has runs of this one and has
//! just ended another has said as much, so under load a run takes one call instead of two.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// For so long an answer stands for a ping. Runs that are sent in this time to a node that has gone silent share the fate
/// of those that it has already.
const FRESH: Duration = Duration::from_millis(20);

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Answers(Arc<Mutex<HashMap<u64, Asked>>>);

/// A node that has runs of this one.
#[derive(Default)]
struct Asked {
    open: usize,
    answered: Option<Instant>,
}

/// One run on its way. Dropping it says that no answer came.
pub(super) struct Awaited<'a> {
    of: &'a Answers,
    node: u64,
    answered: Option<Instant>,
}

impl Answers {
    pub fn is_answering(&self, node: u64, now: Instant) -> bool {
        let answered = self.lock().get(&node).and_then(|it| it.answered);
        answered.is_some_and(|at| now.saturating_duration_since(at) < FRESH)
    }

    pub fn await_one(&self, node: u64) -> Awaited<'_> {
        self.lock().entry(node).or_default().open += 1;
        Awaited {
            of: self,
            node,
            answered: None,
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Asked>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Awaited<'_> {
    pub fn came(mut self, now: Instant) {
        self.answered = Some(now);
    }
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        let mut all = self.of.lock();
        let asked = all.get_mut(&self.node).expect("it is counted");
        (asked.open, asked.answered) = (asked.open - 1, self.answered);
        if asked.open == 0 {
            all.remove(&self.node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_node_whose_last_word_was_an_answer_needs_no_ping() {
        let (answers, now) = (Answers::default(), Instant::now());
        let [first, second, third, last] = [(); 4].map(|()| answers.await_one(2));
        assert!(!answers.is_answering(2, now));
        first.came(now);
        assert!(answers.is_answering(2, now));
        assert!(!answers.is_answering(3, now) && !answers.is_answering(2, now + FRESH));
        drop(second);
        assert!(!answers.is_answering(2, now), "one broke off");
        third.came(now);
        last.came(now);
        assert!(!answers.is_answering(2, now), "it has nothing to do");
    }
}
