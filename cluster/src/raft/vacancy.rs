//! Votes before the leader's lease is over, where its port refuses connections.
//!
//! The lease serves two ends: a leader that is only slow stays, and one that answers reads by itself is not replaced
//! meanwhile. A refusal settles the first. The second rests on no refusal: it needs only that whoever votes has taken
//! nothing from a leader for as long as that may read, and takes nothing until it has voted.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::RaftTimings;

/// Whether this node has given its leader up. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Vacancy(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// When a leader's word last went to Raft: sooner than [`Heard`](super::Heard), which waits for Raft to take it.
    admitted: Option<Instant>,
    /// Until when the lead counts as vacant; from then on Raft's own lease is over.
    vacant_until: Option<Instant>,
    voting: usize,
}

/// A vote is being cast: while this lives no leader is listened to.
pub struct Voting(Vacancy);

impl Vacancy {
    /// Whether what a leader says may go to Raft. If so, it leads.
    pub(super) fn admit(&self, now: Instant) -> bool {
        let mut state = self.state();
        if state.voting == 0 {
            (state.admitted, state.vacant_until) = (Some(now), None);
        }
        state.voting == 0
    }

    /// Gives the leader up, unless it may still count on this node for its reads.
    pub fn declare(&self, now: Instant, timings: RaftTimings) -> bool {
        let mut state = self.state();
        let silent = state
            .admitted
            .filter(|it| now >= *it + timings.vacant_after());
        state.vacant_until = silent.map(|it| it + Duration::from_millis(timings.election_max_ms));
        state.is_vacant(now)
    }

    /// Whether the leader is given up. A leader that speaks right after this is listened to.
    pub(super) fn is_vacant(&self, now: Instant) -> bool {
        self.state().is_vacant(now)
    }

    /// The right to a vote within the lease, where the lead is vacant.
    pub fn voting(&self, now: Instant) -> Option<Voting> {
        let mut state = self.state();
        state.is_vacant(now).then(|| {
            state.voting += 1;
            Voting(self.clone())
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

impl Voting {
    /// The vote is given: Raft follows that leader no more, and all else is Raft's.
    pub fn cast(self) {
        self.0.state().vacant_until = None;
    }
}

impl Drop for Voting {
    fn drop(&mut self) {
        self.0.state().voting -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_votes_while_a_leader_may_read_by_its_word() {
        let (timings, start) = (RaftTimings::default(), Instant::now());
        let (read, after) = (timings.read_lease(), timings.vacant_after());
        let vacancy = Vacancy::default();
        // The life before may have answered one.
        assert!(!vacancy.declare(start + after, timings));
        assert!(vacancy.admit(start));
        assert!(!vacancy.declare(start + read, timings) && vacancy.voting(start + read).is_none());
        assert!(
            vacancy.voting(start + after).is_none(),
            "silence is no refusal"
        );

        // The refusal has lied.
        assert!(vacancy.declare(start + after, timings) && vacancy.is_vacant(start + after));
        assert!(vacancy.admit(start + after));
        assert!(vacancy.voting(start + after).is_none());

        let later = start + 2 * after;
        assert!(vacancy.declare(later, timings));
        let voting = vacancy.voting(later).expect("the lead is vacant");
        assert!(!vacancy.admit(later));
        drop(voting);
        assert!(vacancy.voting(later + after).is_none(), "that is Raft's");
        vacancy.voting(later).expect("no vote was given").cast();
        assert!(vacancy.voting(later).is_none() && vacancy.admit(later));
    }
}
