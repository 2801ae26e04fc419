//! Keeps a follower from blaming its leader for a silence during which the follower itself did not run.
//!
//! After a stall, Raft's election timer and the leader's heartbeats are ready at once, and the timer may be served
//! first. If the other voters stalled too, as on a shared or throttled machine, they would grant the pre-vote.

use std::time::{Duration, Instant};

use base::stalls::StallMeter;

use super::LeaderContact;

/// Delays this node's pre-votes after a stall. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Patience {
    contact: LeaderContact,
    stalls: StallMeter,
}

/// The reason for a pre-vote that was not sent.
#[derive(Debug, thiserror::Error)]
#[error("the leader only seemed silent, because this node got no CPU")]
pub(super) struct LeaderIsAlive;

impl Patience {
    /// `stalls` measures the runtime of Raft.
    pub fn new(contact: LeaderContact, stalls: StallMeter) -> Self {
        Self { contact, stalls }
    }

    /// Waits until the leader has been silent for `lease`, not counting this node's longest recent stall.
    pub(super) async fn wait(&self, lease: Duration) -> Result<(), LeaderIsAlive> {
        let stall = self.stalls.longest(Instant::now());
        let Some(silence) = self.contact.silent_for().filter(|_| !stall.is_zero()) else {
            return Ok(());
        };
        let rest = lease.saturating_sub(silence.saturating_sub(stall));
        if !rest.is_zero() {
            tokio::time::sleep(rest).await;
        }
        match self.contact.silent_for() < Some(lease) {
            true => Err(LeaderIsAlive),
            false => Ok(()),
        }
    }
}
