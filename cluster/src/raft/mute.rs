//! Silences a leader that cannot reach a majority.
//!
//! Such a leader accepts no writes, but a follower that still hears it refuses to vote, and the other voters may need
//! that vote. openraft's `quorum_loss_probe_interval` also silences a leader, but as soon as its acknowledgements are
//! one lease old, so every stall of the followers' disks would cause an election. Probes do not wait for disks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// While this is set, the leader opens no streams for heartbeats or entries. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct LeaderMute(Arc<AtomicBool>);

/// The reason for a call that was not sent.
#[derive(Debug, thiserror::Error)]
#[error("this leader reaches no majority, and is silent so that the other voters can replace it")]
pub(super) struct MutedError;

impl LeaderMute {
    /// Sets whether the leader is silent, and returns whether that is a change.
    pub fn set(&self, is_muted: bool) -> bool {
        self.0.swap(is_muted, Ordering::Relaxed) != is_muted
    }

    pub(super) fn check(&self) -> Result<(), MutedError> {
        if self.0.load(Ordering::Relaxed) {
            return Err(MutedError);
        }
        Ok(())
    }
}
