//! The bucket claim: an object that records which cluster owns the bucket.
//!
//! The owner renews the claim every few seconds. Another cluster may take over once the claim has stopped changing. If
//! the old owner is still alive, it notices the takeover and stops writing to the bucket.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use common::erased::boxed;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use super::throttling::ThrottleBackoff;
use super::{Bucket, BucketError, BucketOperation};

const KEY: &str = "claim.json";
const FORMAT: u32 = 1;
/// Number of periods that a claim must stay unchanged before another cluster may take over.
const TAKEOVER_PERIODS: u32 = 3;
/// Some servers accept only one write per key in this time.
const WRITE_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// A node's handle for reading and renewing the claim on a bucket.
#[derive(Debug)]
pub struct Claim {
    bucket: Arc<Bucket>,
    period: Duration,
    /// When this node first saw that another cluster holds the claim.
    lost: Mutex<Option<SystemTime>>,
    /// This node's last successful write of the claim.
    written: Mutex<Option<ClaimWrite>>,
    /// Has one permit, which serializes renewals.
    renewing: Semaphore,
}

#[derive(Clone, Copy, Debug)]
struct ClaimWrite {
    started: Instant,
    ended: Instant,
}

/// The contents of `claim.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRecord {
    format: u32,
    /// The owning cluster's id, in hex.
    pub cluster_id: String,
    /// The id of the cluster that the owner was restored from, in hex.
    pub restored_from: Option<String>,
    /// A heartbeat counter, incremented on every renewal.
    pub beat: u64,
    /// Whether the cluster's last node shut down cleanly.
    pub stopped: bool,
    /// The renewal period in milliseconds.
    #[serde(default = "period_of_format_1")]
    period_ms: u64,
}

/// The renewal period of older clusters, whose claims do not record one.
fn period_of_format_1() -> u64 {
    5_000
}

/// An error while reading or writing the claim.
#[derive(Debug, thiserror::Error)]
pub enum ClaimError {
    /// The bucket request failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The claim is not valid JSON or has an unknown format.
    #[error("cannot parse {KEY} in the bucket: it is corrupt or was written by a newer version")]
    Malformed,
    /// Another cluster holds the claim.
    #[error(
        "the bucket belongs to cluster {theirs}, not to {ours}: give each cluster its own bucket or --s3-prefix"
    )]
    Foreign {
        /// The id of the cluster that holds the claim.
        theirs: String,
        /// This cluster's id.
        ours: String,
    },
}

impl ClaimRecord {
    /// Creates a new claim with its heartbeat at zero.
    pub fn new(cluster_id: String, restored_from: Option<String>, period: Duration) -> Self {
        Self {
            format: FORMAT,
            cluster_id,
            restored_from,
            beat: 0,
            stopped: false,
            period_ms: millis(period),
        }
    }

    /// Returns how long the claim must stay unchanged before the bucket counts as abandoned.
    pub fn takeover_delay(&self) -> Duration {
        Duration::from_millis(self.period_ms) * TAKEOVER_PERIODS
    }

    fn to_bytes(&self) -> Bytes {
        let json = serde_json::to_vec(self).expect("a claim serializes to JSON");
        json.into()
    }
}

impl Claim {
    /// Creates a handle for a claim that will be renewed once per `period`. Does not contact the bucket.
    pub fn new(bucket: Arc<Bucket>, period: Duration) -> Self {
        Self {
            bucket,
            period,
            lost: Mutex::default(),
            written: Mutex::default(),
            renewing: Semaphore::new(1),
        }
    }

    /// Whether any cluster has claimed a bucket's prefix. It lists, because a backup's credentials may not allow reads.
    ///
    /// # Errors
    /// Fails if the bucket request fails.
    #[boxed]
    pub async fn exists_in(bucket: &Bucket) -> Result<bool, BucketError> {
        Ok(bucket
            .list(KEY)
            .await?
            .iter()
            .any(|object| object.key == KEY))
    }

    /// Returns the renewal period.
    pub fn period(&self) -> Duration {
        self.period
    }

    /// Reads the claim. Returns `None` if the bucket is unclaimed.
    ///
    /// # Errors
    /// Fails if the bucket request fails or the claim is malformed.
    #[boxed]
    pub async fn read(&self) -> Result<Option<ClaimRecord>, ClaimError> {
        let Some(bytes) = self.bucket.get(KEY).await? else {
            return Ok(None);
        };
        let claimant: ClaimRecord =
            serde_json::from_slice(&bytes).map_err(|_| ClaimError::Malformed)?;
        if claimant.format == FORMAT {
            Ok(Some(claimant))
        } else {
            Err(ClaimError::Malformed)
        }
    }

    /// Renews the claim, recording whether the cluster has stopped. Only checks a claim that was renewed a moment ago.
    ///
    /// # Errors
    /// Fails if another cluster holds the claim, the claim is malformed, or a bucket request fails.
    #[boxed]
    pub async fn renew(&self, cluster_id: &str, stopped: bool) -> Result<(), ClaimError> {
        let _permit = self.renewing.acquire().await;
        let mut backoff = ThrottleBackoff::new();
        loop {
            // Each attempt reads again, because another cluster may take over while the server throttles this one.
            let mut claimant = self.read_own(cluster_id).await?;
            let is_recent = self
                .written()
                .is_some_and(|write| write.ended.elapsed() < WRITE_INTERVAL_MIN);
            if is_recent && claimant.stopped == stopped {
                return Ok(());
            }
            claimant.beat += 1;
            claimant.stopped = stopped;
            claimant.period_ms = millis(self.period);
            let bytes = claimant.to_bytes();
            let sha256 = Sha256::digest(&bytes);
            let started = Instant::now();
            match self.bucket.put_once(KEY, &bytes, &sha256).await {
                Err(error) if backoff.wait_after(&error).await => {}
                written => {
                    self.bucket
                        .record_health(BucketOperation::Writing, written)?;
                    self.note_write(started);
                    return Ok(());
                }
            }
        }
    }

    /// Writes the claim unconditionally, which takes over the bucket.
    ///
    /// # Errors
    /// Fails if the bucket request fails.
    #[boxed]
    pub async fn write(&self, claimant: &ClaimRecord) -> Result<(), ClaimError> {
        let started = Instant::now();
        self.bucket.write(KEY, claimant.to_bytes()).await?;
        self.note_write(started);
        Ok(())
    }

    fn note_write(&self, started: Instant) {
        let ended = Instant::now();
        *self.written() = Some(ClaimWrite { started, ended });
    }

    fn written(&self) -> MutexGuard<'_, Option<ClaimWrite>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the time since this node started its last successful write of the claim.
    pub fn age(&self) -> Option<Duration> {
        self.written().map(|write| write.started.elapsed())
    }

    /// Returns this cluster's stored claim, or a new, unwritten one if the bucket is unclaimed.
    ///
    /// # Errors
    /// Fails if another cluster holds the claim, the claim is malformed, or the bucket request fails.
    #[boxed]
    pub async fn read_own(&self, cluster_id: &str) -> Result<ClaimRecord, ClaimError> {
        let claimant = match self.read().await? {
            None => ClaimRecord::new(cluster_id.to_owned(), None, self.period),
            Some(claimant) => claimant,
        };
        let foreign = claimant.cluster_id != cluster_id;
        {
            let mut lost = self.lost.lock().unwrap_or_else(PoisonError::into_inner);
            *lost = foreign.then(|| lost.unwrap_or_else(SystemTime::now));
        }
        if foreign {
            return Err(ClaimError::Foreign {
                theirs: claimant.cluster_id,
                ours: cluster_id.to_owned(),
            });
        }
        Ok(claimant)
    }

    /// Returns whether another cluster held the claim at the last check.
    pub fn is_lost(&self) -> bool {
        self.lost_since().is_some()
    }

    /// Returns when this node first saw that another cluster holds the claim.
    pub fn lost_since(&self) -> Option<SystemTime> {
        *self.lost.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn millis(period: Duration) -> u64 {
    u64::try_from(period.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Older clusters renew the claim every 5 seconds but do not record the period.
    #[test]
    fn claim_without_period_uses_default() {
        let before =
            r#"{"format":1,"cluster_id":"c","restored_from":null,"beat":7,"stopped":false}"#;
        let before: ClaimRecord =
            serde_json::from_str(before).expect("the old format still parses");
        assert_eq!(before.takeover_delay(), Duration::from_secs(15));
        let own = ClaimRecord::new("c".to_owned(), None, Duration::from_secs(1));
        assert_eq!(own.takeover_delay(), Duration::from_secs(3));
    }
}
