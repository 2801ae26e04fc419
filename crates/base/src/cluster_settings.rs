//! The values that the configuration validates before it starts a member of a cluster.

use std::time::Duration;

use crate::ids::NodeName;

/// Minimum heartbeat interval, in milliseconds.
pub(crate) const HEARTBEAT_MS_MIN: u64 = 10;
/// Maximum election timeout, in milliseconds.
pub(crate) const ELECTION_MS_MAX: u64 = 60_000;
/// Maximum length of a template's description, and of its list of preloaded packages. The state machine
/// applies it, so a change needs a feature level.
pub const TEMPLATE_TEXT_BYTES_MAX: usize = 1024;

/// One of a cluster's initial members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node's name.
    pub name: NodeName,
    /// The host:port of the node's cluster port.
    pub address: String,
}

/// The timeouts that determine how quickly a dead leader is detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimings {
    /// The interval between the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// Minimum election timeout, in milliseconds.
    pub election_min_ms: u64,
    /// Maximum election timeout, in milliseconds, and also the length of the leader's lease. After the lease expires, a
    /// follower waits for a random time between the minimum and the maximum before it starts an election.
    pub election_max_ms: u64,
}

impl Default for RaftTimings {
    /// A silent leader is replaced after 0.9 to 1.2 s: the lease plus the election timeout.
    fn default() -> Self {
        Self {
            heartbeat_ms: 100,
            election_min_ms: 300,
            election_max_ms: 600,
        }
    }
}

/// The Raft timeouts are out of range or inconsistent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingsError {
    /// The heartbeat interval is too short for a round trip.
    #[error(
        "the heartbeat interval of {heartbeat_ms} ms is below the minimum of {HEARTBEAT_MS_MIN} ms"
    )]
    HeartbeatTooShort {
        /// The configured heartbeat interval.
        heartbeat_ms: u64,
    },
    /// The election timeout is so short that one lost heartbeat would trigger an election.
    #[error(
        "the election timeout of {election_min_ms} ms is less than twice the heartbeat of \
         {heartbeat_ms} ms"
    )]
    ElectionTooShort {
        /// The configured minimum election timeout.
        election_min_ms: u64,
        /// The configured heartbeat interval.
        heartbeat_ms: u64,
    },
    /// The election timeout range is so narrow that followers would start elections at the same time.
    #[error(
        "the longest election timeout, {election_max_ms} ms, must be at least 1.5 times the \
         shortest, {election_min_ms} ms"
    )]
    NoSpread {
        /// The configured minimum election timeout.
        election_min_ms: u64,
        /// The configured maximum election timeout.
        election_max_ms: u64,
    },
    /// The election timeout is so long that the cluster could be leaderless for minutes.
    #[error(
        "the election timeout of {election_max_ms} ms exceeds the maximum of {ELECTION_MS_MAX} ms"
    )]
    ElectionTooLong {
        /// The configured maximum election timeout.
        election_max_ms: u64,
    },
}

impl RaftTimings {
    /// How long after a majority's acknowledgement the leader may serve reads without confirming its leadership again.
    ///
    /// This is safe because no follower votes for another node before [`Self::vacant_after`]. A restarted follower has
    /// forgotten which leader it acknowledged, so it neither votes nor starts an election for the length of this lease.
    pub fn read_lease(self) -> Duration {
        Duration::from_millis(self.election_min_ms.min(self.election_max_ms / 2))
    }

    /// How long after a majority's acknowledgement the leader accepts writes, and its followers refuse to vote.
    pub fn leader_lease(self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// The round trip between voters at which the cluster stops working: an acknowledgement is too old for a read when
    /// it arrives. A candidate waits at least as long for votes.
    pub fn round_trip_max(self) -> Duration {
        self.read_lease()
    }

    /// How long a leader whose port refuses connections must be silent before a follower abandons it. Its read lease
    /// has expired by then, even if its clock runs 10% slow.
    pub fn vacant_after(self) -> Duration {
        self.read_lease() * 11 / 10
    }

    /// Checks that the timeouts are in range and consistent.
    ///
    /// # Errors
    /// Fails if the heartbeat interval is too short, or if the election timeouts are too short, too long or too close
    /// together.
    pub fn validate(self) -> Result<Self, TimingsError> {
        let Self {
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
        } = self;
        if heartbeat_ms < HEARTBEAT_MS_MIN {
            return Err(TimingsError::HeartbeatTooShort { heartbeat_ms });
        }
        if election_max_ms > ELECTION_MS_MAX {
            return Err(TimingsError::ElectionTooLong { election_max_ms });
        }
        if election_min_ms / 2 < heartbeat_ms {
            return Err(TimingsError::ElectionTooShort {
                election_min_ms,
                heartbeat_ms,
            });
        }
        if election_max_ms.saturating_mul(2) < election_min_ms.saturating_mul(3) {
            return Err(TimingsError::NoSpread {
                election_min_ms,
                election_max_ms,
            });
        }
        Ok(self)
    }
}
