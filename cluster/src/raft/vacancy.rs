//! Fast failover: allows voting before the leader's lease expires if the leader's port refuses connections.
//!
//! The lease has two purposes: it keeps a leader that is merely slow in place, and it prevents a leader from being
//! replaced while it serves lease reads. A refused connection rules out the first case. The second guarantee does not
//! rely on the refusal. It requires only that a voter has accepted no message from a leader for the length of the read
//! lease, and accepts none until it has voted.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::cluster_settings::RaftTimings;

/// Tracks whether this node considers the leadership vacant. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Vacancy(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// When a leader's message was last passed to Raft. [`Heard`](super::Heard) is updated later, once Raft accepts it.
    admitted: Option<Instant>,
    /// When the vacancy ends. By then Raft's own lease has expired, so the normal voting rules apply.
    vacant_until: Option<Instant>,
    voting: usize,
}

/// A guard for a vote in progress. While it exists, messages from leaders are rejected.
pub struct VoteGuard(Vacancy);

impl Vacancy {
    /// Whether a leader's message may be passed to Raft. Admitting a message ends any vacancy.
    pub(super) fn admit(&self, now: Instant) -> bool {
        let mut state = self.state();
        if state.voting == 0 {
            (state.admitted, state.vacant_until) = (Some(now), None);
        }
        state.voting == 0
    }

    /// Declares the leadership vacant, unless the leader's read lease may still rely on this node. Returns whether it
    /// is now vacant.
    pub fn declare(&self, now: Instant, timings: RaftTimings) -> bool {
        let mut state = self.state();
        let silent = state
            .admitted
            .filter(|it| now >= *it + timings.vacant_after());
        state.vacant_until = silent.map(|it| it + Duration::from_millis(timings.election_max_ms));
        state.is_vacant(now)
    }

    /// Whether the leadership is vacant. Unlike `voting`, this does not block messages from a leader.
    pub(super) fn is_vacant(&self, now: Instant) -> bool {
        self.state().is_vacant(now)
    }

    /// If the leadership is vacant, returns a guard that permits voting before Raft's lease expires.
    pub fn voting(&self, now: Instant) -> Option<VoteGuard> {
        let mut state = self.state();
        state.is_vacant(now).then(|| {
            state.voting += 1;
            VoteGuard(self.clone())
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn is_vacant(&self, now: Instant) -> bool {
        self.vacant_until.is_some_and(|until| now < until)
    }
}

impl VoteGuard {
    /// Ends the vacancy after a vote is granted. Raft no longer follows the old leader, and handles the rest itself.
    pub fn cast(self) {
        self.0.state().vacant_until = None;
    }
}

impl Drop for VoteGuard {
    fn drop(&mut self) {
        self.0.state().voting -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_vote_during_read_lease() {
        let (timings, start) = (RaftTimings::default(), Instant::now());
        let (read, after) = (timings.read_lease(), timings.vacant_after());
        let vacancy = Vacancy::default();
        // The previous incarnation may have acknowledged a leader.
        assert!(!vacancy.declare(start + after, timings));
        assert!(vacancy.admit(start));
        assert!(!vacancy.declare(start + read, timings) && vacancy.voting(start + read).is_none());
        assert!(
            vacancy.voting(start + after).is_none(),
            "silence alone does not make the leadership vacant"
        );

        // The refused connection was misleading: the leader is still alive.
        assert!(vacancy.declare(start + after, timings) && vacancy.is_vacant(start + after));
        assert!(vacancy.admit(start + after));
        assert!(vacancy.voting(start + after).is_none());

        let later = start + 2 * after;
        assert!(vacancy.declare(later, timings));
        let voting = vacancy.voting(later).expect("the leadership is vacant");
        assert!(!vacancy.admit(later));
        drop(voting);
        assert!(
            vacancy.voting(later + after).is_none(),
            "Raft's own lease has expired"
        );
        vacancy
            .voting(later)
            .expect("no vote was granted yet")
            .cast();
        assert!(vacancy.voting(later).is_none() && vacancy.admit(later));
    }
}
