//! Since when followers are known to follow.
//!
//! openraft keeps such times too, but takes an answer for one to all requests that have no later entries, also to
//! those that went out after it was on its way. In a process that was stopped for a while and goes on, old answers
//! look like new ones then, and a leader that was replaced long ago would answer reads.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use super::boot_time::BootTime;
use crate::majority::is_majority;

/// When the last request was sent that each node has answered as a follower of this one. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Followers(Arc<Mutex<HashMap<u64, BootTime>>>);

impl Followers {
    /// A node has answered what was sent at this time.
    pub(super) fn note(&self, node: u64, sent_at: BootTime) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let time = times.entry(node).or_insert(sent_at);
        *time = sent_at.max(*time);
    }

    /// Whether a majority in each of these sets of voters followed this node after a time.
    pub fn are_enough(&self, node: u64, voters: &[BTreeSet<u64>], after: BootTime) -> bool {
        let times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        is_majority(voters, |voter| {
            voter == node || times.get(&voter).is_some_and(|time| *time > after)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_majority_of_each_set_is_needed_and_old_answers_do_not_count() {
        let followers = Followers::default();
        let end = BootTime::now();
        let at = |ms: u64| {
            end.before(Duration::from_millis(100 - ms))
                .expect("it has run")
        };
        let enough = |sets: &[&[u64]], after| {
            let sets = sets.iter().map(|set| set.iter().copied().collect());
            followers.are_enough(1, &sets.collect::<Vec<_>>(), at(after))
        };
        assert!(enough(&[&[1]], 0), "a voter alone needs nobody");
        assert!(!enough(&[&[1, 2, 3]], 0));
        followers.note(2, at(10));
        assert!(enough(&[&[1, 2, 3]], 9) && !enough(&[&[1, 2, 3]], 10));
        // An answer that was overtaken takes nothing back.
        followers.note(2, at(5));
        assert!(enough(&[&[1, 2, 3]], 9));
        assert!(!enough(&[&[1, 2, 3], &[1, 4, 5]], 9));
        assert!(
            !enough(&[&[2, 3, 4]], 9),
            "a leader that is no voter does not count"
        );
    }
}
