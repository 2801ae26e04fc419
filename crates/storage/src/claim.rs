//! The bucket claim: an object that records which cluster owns the bucket.
//!
//! The owner renews the claim every few seconds. Another cluster may take over once the claim has stopped changing. If
//! the old owner is still alive, it notices the takeover and stops writing to the bucket.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use base::erased::boxed;
use bytes::Bytes;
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
    /// Whether this process has seen the prefix without a claim, an archive and blobs.
    was_empty: AtomicBool,
}

#[derive(Clone, Copy, Debug)]
struct ClaimWrite {
    started: Instant,
    ended: Instant,
    archived_index: u64,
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
    /// The archive reaches at least this log index, so a shorter one has lost objects. Zero if unknown.
    #[serde(default)]
    pub archived_index: u64,
    /// Whether the prefix has a list of [`crate::RetainedBlobs`], so that its absence is a loss.
    #[serde(default)]
    pub retains_blobs: bool,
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
    /// There is no claim, which does not show that the prefix is unused.
    #[error("the bucket has no {KEY} yet; retry in a few seconds")]
    Missing,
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
            archived_index: 0,
            retains_blobs: false,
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
            was_empty: AtomicBool::new(false),
        }
    }

    /// Whether any cluster has claimed a bucket's prefix. It lists, because a backup's credentials may not allow reads.
    ///
    /// # Errors
    /// Fails if the bucket request fails.
    #[boxed]
    pub async fn exists_in(bucket: &Bucket) -> Result<bool, BucketError> {
        let objects = bucket.list_top_level().await?;
        Ok(objects.iter().any(|object| object.key == KEY))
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
        let bytes = match self.bucket.get(KEY).await {
            Ok(Some(bytes)) => bytes,
            // A cold claim has not been renewed for days, and the archives show its owner.
            Ok(None) | Err(BucketError::ColdStorage { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let claimant: ClaimRecord =
            serde_json::from_slice(&bytes).map_err(|_| ClaimError::Malformed)?;
        if claimant.format == FORMAT {
            Ok(Some(claimant))
        } else {
            Err(ClaimError::Malformed)
        }
    }

    /// Renews the claim, recording how far the archive reaches and whether the cluster has stopped. Only checks a claim
    /// that was renewed a moment ago, unless the cluster stops.
    ///
    /// # Errors
    /// Fails if the claim is missing, foreign or malformed, or a bucket request fails.
    #[boxed]
    pub async fn renew(
        &self,
        cluster_id: &str,
        archived_index: u64,
        stopped: bool,
    ) -> Result<(), ClaimError> {
        self.update(cluster_id, |claimant| {
            let is_recent = self
                .written()
                .is_some_and(|write| write.ended.elapsed() < WRITE_INTERVAL_MIN);
            let is_due = !is_recent || stopped || claimant.stopped;
            claimant.stopped = stopped;
            claimant.archived_index = claimant.archived_index.max(archived_index);
            is_due
        })
        .await
    }

    /// Records that the prefix no longer needs a list of [`crate::RetainedBlobs`].
    pub(super) async fn end_retention(&self, cluster_id: &str) -> Result<(), ClaimError> {
        self.update(cluster_id, |claimant| {
            std::mem::take(&mut claimant.retains_blobs)
        })
        .await
    }

    /// Applies `change` to this cluster's claim, and writes the result if `change` returns true.
    async fn update(
        &self,
        cluster_id: &str,
        change: impl Fn(&mut ClaimRecord) -> bool,
    ) -> Result<(), ClaimError> {
        let _permit = self.renewing.acquire().await;
        let mut backoff = ThrottleBackoff::new();
        loop {
            // Each attempt reads again, because another cluster may take over while the server throttles this one.
            let mut claimant = self.read_own(cluster_id).await?;
            if !change(&mut claimant) {
                return Ok(());
            }
            claimant.beat += 1;
            claimant.period_ms = millis(self.period);
            let bytes = claimant.to_bytes();
            let sha256 = Sha256::digest(&bytes);
            let started = Instant::now();
            match self.bucket.put_once(KEY, &bytes, &sha256).await {
                Err(error) if backoff.wait_after(&error).await => {}
                written => {
                    self.bucket
                        .record_health(BucketOperation::Writing, written)?;
                    self.note_write(started, &claimant);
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
        self.note_write(started, claimant);
        self.set_lost(false);
        Ok(())
    }

    fn note_write(&self, started: Instant, claimant: &ClaimRecord) {
        *self.written() = Some(ClaimWrite {
            started,
            ended: Instant::now(),
            archived_index: claimant.archived_index,
        });
    }

    fn written(&self) -> MutexGuard<'_, Option<ClaimWrite>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the time since this node started its last successful write of the claim.
    pub fn age(&self) -> Option<Duration> {
        self.written().map(|write| write.started.elapsed())
    }

    /// Returns the archive's index in this node's last write of the claim.
    pub fn written_index(&self) -> u64 {
        self.written().map_or(0, |write| write.archived_index)
    }

    /// Returns this cluster's stored claim.
    ///
    /// # Errors
    /// Fails if the claim is missing, foreign or malformed, or the bucket request fails.
    #[boxed]
    pub async fn read_own(&self, cluster_id: &str) -> Result<ClaimRecord, ClaimError> {
        let claimant = self.read().await?.ok_or(ClaimError::Missing)?;
        let foreign = claimant.cluster_id != cluster_id;
        self.set_lost(foreign);
        if foreign {
            return Err(ClaimError::Foreign {
                theirs: claimant.cluster_id,
                ours: cluster_id.to_owned(),
            });
        }
        Ok(claimant)
    }

    /// Records whether the prefix belongs to another cluster.
    pub fn set_lost(&self, is_lost: bool) {
        let mut lost = self.lost.lock().unwrap_or_else(PoisonError::into_inner);
        *lost = is_lost.then(|| lost.unwrap_or_else(SystemTime::now));
    }

    /// Records that the prefix has no claim, no archive and no blobs.
    pub fn note_empty_prefix(&self) {
        self.was_empty.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::note_empty_prefix`] was called, so that all blobs are from this process's cluster.
    pub fn was_prefix_empty(&self) -> bool {
        self.was_empty.load(Ordering::Relaxed)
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
        assert_eq!((before.archived_index, before.retains_blobs), (0, false));
        let own = ClaimRecord::new("c".to_owned(), None, Duration::from_secs(1));
        assert_eq!(own.takeover_delay(), Duration::from_secs(3));
    }
}
