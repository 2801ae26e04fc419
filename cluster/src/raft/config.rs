//! openraft's timeouts and limits, with the reasons for their values.

use std::sync::Arc;

use base::cluster_settings::{RaftTimings, TimingsError};
use openraft::{Config, SnapshotPolicy};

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

/// Builds openraft's configuration.
///
/// # Errors
/// Fails if [`RaftTimings::validate`] rejects the timeouts.
pub(crate) fn raft_config(timings: RaftTimings) -> Result<Arc<Config>, TimingsError> {
    let timings = timings.validate()?;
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
            let config = raft_config(fitting).unwrap();
            assert_eq!(config.heartbeat_interval, fitting.heartbeat_ms);
            assert_eq!(config.enable_pre_vote, Some(true));
        }
    }

    #[test]
    fn rejects_invalid_timings() {
        let refused = |timings: RaftTimings| raft_config(timings).unwrap_err();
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
