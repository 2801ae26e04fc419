//! openraft's timeouts and limits, with the reasons for their values.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Minimum heartbeat interval, in milliseconds.
pub const HEARTBEAT_MS_MIN: u64 = 10;
/// Maximum election timeout, in milliseconds.
pub const ELECTION_MS_MAX: u64 = 60_000;

/// Maximum number of entries per append. Values are at most 64 KiB, so an append normally fits in one message. The
/// network layer splits larger ones.
const APPEND_ENTRIES_MAX: u64 = 256;
/// Maximum number of entries per log write, and of proposals per batch. This is the size of one group commit.
const BATCH_ENTRIES_MAX: u64 = 1024;
/// Capacity of the queues that feed openraft's main loop. Proposers limit their in-flight writes to well below this.
const CHANNEL_SIZE: u64 = 8192;
/// Number of log entries retained before a snapshot, so that a briefly absent follower can catch up without one. At
/// about 300 bytes each, that is 3 MB, or a few seconds of peak load.
const LOG_KEPT_ENTRIES: u64 = 10_000;
/// A learner within this many entries of the leader counts as caught up.
const CAUGHT_UP_ENTRIES: u64 = 1_000;
/// A snapshot transfer is aborted after this long without progress. Its total duration is not limited.
const SNAPSHOT_IDLE_TIMEOUT_MS: u64 = 10_000;
/// Delays between attempts to contact an unreachable follower. A follower that comes back is reached within half a
/// second.
const BACKOFF: &str = "50ms 100ms 200ms ...500ms";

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

    /// Builds openraft's configuration.
    ///
    /// # Errors
    /// Fails if [`Self::validate`] rejects the timeouts.
    pub fn config(self) -> Result<Arc<Config>, TimingsError> {
        let timings = self.validate()?;
        let config = Config {
            cluster_name: "mcp-v8".to_owned(),
            heartbeat_interval: timings.heartbeat_ms,
            election_timeout_min: timings.election_min_ms,
            election_timeout_max: timings.election_max_ms,
            // A partitioned node must not depose the leader when it reconnects.
            enable_pre_vote: Some(true),
            // `state` triggers snapshots by size in bytes, which openraft does not track.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: LOG_KEPT_ENTRIES,
            replication_lag_threshold: CAUGHT_UP_ENTRIES,
            install_snapshot_timeout: SNAPSHOT_IDLE_TIMEOUT_MS,
            max_payload_entries: APPEND_ENTRIES_MAX,
            max_append_entries: Some(BATCH_ENTRIES_MAX),
            api_batch_capacity: Some(BATCH_ENTRIES_MAX),
            // Waiting to fill a batch adds latency for a single writer. Under load, batches fill up anyway.
            api_batch_linger_ms: Some(0),
            api_channel_size: Some(CHANNEL_SIZE),
            notification_channel_size: Some(CHANNEL_SIZE),
            backoff: Some(BACKOFF.to_owned()),
            // Otherwise a restarted leader would campaign at once and without a pre-vote, which could depose its successor.
            enable_leader_restore: Some(false),
            // A follower whose log went backwards has lost data, which must never be hidden.
            allow_log_reversion: Some(false),
            ..Config::default()
        };
        let config = config
            .validate()
            .expect("our timeout validation is stricter than openraft's");
        Ok(Arc::new(config))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timings(heartbeat_ms: u64, election_min_ms: u64, election_max_ms: u64) -> RaftTimings {
        RaftTimings {
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
        }
    }

    #[test]
    fn openraft_accepts_valid_timings() {
        for fitting in [
            RaftTimings::default(),
            timings(10, 20, 30),
            timings(100, 1000, 2000),
            timings(20_000, 40_000, 60_000),
        ] {
            let config = fitting.config().unwrap();
            assert_eq!(config.heartbeat_interval, fitting.heartbeat_ms);
            assert_eq!(config.enable_pre_vote, Some(true));
        }
    }

    #[test]
    fn rejects_invalid_timings() {
        let refused = |timings: RaftTimings| timings.config().unwrap_err();
        assert!(matches!(
            refused(timings(0, 300, 600)),
            TimingsError::HeartbeatTooShort { .. }
        ));
        assert!(matches!(
            refused(timings(200, 300, 600)),
            TimingsError::ElectionTooShort { .. }
        ));
        assert!(matches!(
            refused(timings(100, 600, 600)),
            TimingsError::NoSpread { .. }
        ));
        assert!(matches!(
            refused(timings(100, 300, u64::MAX)),
            TimingsError::ElectionTooLong { .. }
        ));
        assert!(matches!(
            refused(timings(u64::MAX, u64::MAX, 600)),
            TimingsError::ElectionTooShort { .. }
        ));
    }
}
