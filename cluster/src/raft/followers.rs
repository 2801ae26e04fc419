//! Tracks when each follower last acknowledged this node as leader, for the read lease.
//!
//! openraft tracks this too, but it treats a reply as acknowledging every request without later entries, including
//! requests sent after the reply was already in flight. When a paused process resumes, old replies then look new, and a
//! leader that was replaced long ago would serve reads.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use base::clock::BootTime;

use crate::majority::is_majority;

/// For each node, the send time of the latest request that it acknowledged as this node's follower. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Followers(Arc<Mutex<HashMap<u64, BootTime>>>);

impl Followers {
    /// Records that `node` acknowledged a request sent at `sent_at`.
    pub(super) fn record_ack(&self, node: u64, sent_at: BootTime) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let time = times.entry(node).or_insert(sent_at);
        *time = sent_at.max(*time);
    }

    /// The latest time since which a majority of each voter set, counting `node` itself, has acknowledged a request.
    /// No other leader was elected before that time.
    pub fn majority_acked_at(
        &self,
        node: u64,
        voters: &[BTreeSet<u64>],
        now: BootTime,
    ) -> Option<BootTime> {
        let times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let has_majority = |since: &BootTime| {
            is_majority(voters, |voter| {
                voter == node || times.get(&voter) >= Some(since)
            })
        };
        times
            .values()
            .copied()
            .chain([now])
            .filter(has_majority)
            .max()
    }

    /// Whether a majority of each voter set, counting `node` itself, acknowledged a request sent later than `after`.
    pub fn majority_acked_after(
        &self,
        node: u64,
        voters: &[BTreeSet<u64>],
        after: BootTime,
    ) -> bool {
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
    fn requires_recent_majority_of_each_voter_set() {
        let followers = Followers::default();
        let end = BootTime::now();
        let at = |ms: u64| {
            end.before(Duration::from_millis(100 - ms))
                .expect("the machine has been up for 100 ms")
        };
        let enough = |sets: &[&[u64]], after| {
            let sets = sets.iter().map(|set| set.iter().copied().collect());
            followers.majority_acked_after(1, &sets.collect::<Vec<_>>(), at(after))
        };
        assert!(
            enough(&[&[1]], 0),
            "a single voter needs no acknowledgements"
        );
        assert!(!enough(&[&[1, 2, 3]], 0));
        followers.record_ack(2, at(10));
        assert!(enough(&[&[1, 2, 3]], 9) && !enough(&[&[1, 2, 3]], 10));
        // An out-of-order reply does not move the time backwards.
        followers.record_ack(2, at(5));
        assert!(enough(&[&[1, 2, 3]], 9));
        assert!(!enough(&[&[1, 2, 3], &[1, 4, 5]], 9));
        assert!(
            !enough(&[&[2, 3, 4]], 9),
            "a leader that is not a voter does not count"
        );

        let acked_at = |voters: &[u64]| {
            followers.majority_acked_at(1, &[voters.iter().copied().collect()], end)
        };
        assert_eq!(acked_at(&[1]), Some(end));
        assert_eq!(acked_at(&[1, 2, 3, 4, 5]), None);
        followers.record_ack(3, at(50));
        assert_eq!(acked_at(&[1, 2, 3]), Some(at(50)));
        assert_eq!(acked_at(&[1, 2, 3, 4, 5]), Some(at(10)));
    }
}
