//! A size-limited local cache of the blobs in the bucket.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use storage::BlobStore as _;
use tokio::sync::Notify;

use super::{Error, Inner};

/// A full cache is trimmed to this percentage of its limit, so that eviction does not run for every new blob.
const LOW_WATERMARK_PERCENT: u64 = 90;
/// A blob that has no record after this time is considered abandoned.
const ABANDONED_AFTER: Duration = Duration::from_secs(120);
/// Minimum interval between eviction passes, and so the delay before retrying blobs that cannot be evicted yet.
const PAUSE: Duration = Duration::from_secs(5);
/// Interval between eviction passes while the cache is not known to be full.
const PERIOD: Duration = Duration::from_secs(600);
/// Interval between checks of the free disk space.
const DISK_CHECK_PERIOD: Duration = Duration::from_millis(500);

/// Tracks the size of the cache.
pub(super) struct Cache {
    bytes_max: u64,
    /// An upper estimate that only grows until the next eviction pass lists the actual files.
    bytes: AtomicU64,
    full: Notify,
}

impl Cache {
    pub fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            bytes: AtomicU64::new(0),
            full: Notify::new(),
        }
    }

    /// Records that a blob was written, which may have replaced an existing copy.
    pub fn added(&self, bytes: u64) {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before.saturating_add(bytes) > self.bytes_max {
            self.full.notify_one();
        }
    }
}

/// Evicts blobs whenever the cache exceeds its limit, until the blob service is dropped.
pub(super) async fn cache_loop(cache: Arc<Cache>, blobs: Weak<Inner>) {
    while let Some(inner) = blobs.upgrade() {
        match inner.evict(inner.cache_target_bytes()).await {
            Ok(0) => {}
            Ok(bytes) => tracing::debug!(bytes, "evicted blobs from the cache"),
            Err(error) => tracing::warn!(%error, "failed to evict blobs from the cache"),
        }
        // Release the strong reference while sleeping, so that the service can be dropped.
        drop(inner);
        tokio::time::sleep(PAUSE).await;
        // Check periodically even without a notification, because a check is cheap.
        let disk_needed = async {
            while blobs.upgrade().is_some_and(|inner| {
                inner.cache_target_bytes() >= cache.bytes.load(Ordering::Relaxed)
            }) {
                tokio::time::sleep(DISK_CHECK_PERIOD).await;
            }
        };
        tokio::select! {
            _ = tokio::time::timeout(PERIOD, cache.full.notified()) => {}
            () = disk_needed => {}
        }
    }
}

impl Inner {
    /// The cache's limit, reduced to keep the disk from getting low. While the bucket fails, only the cache can be read.
    fn cache_target_bytes(&self) -> u64 {
        let missing_bytes = self.cluster.missing_disk_bytes();
        if missing_bytes == 0 || self.cluster.bucket_fails() {
            return self.cache.bytes_max;
        }
        self.cache
            .bytes
            .load(Ordering::Relaxed)
            .saturating_sub(missing_bytes)
            .min(self.cache.bytes_max)
    }

    /// Evicts the least recently used blobs until the cache is small enough. Returns the number of bytes freed.
    ///
    /// A recorded blob stays until it is in the bucket. A blob without a record can be evicted after two minutes.
    pub(super) async fn evict(&self, bytes_max: u64) -> Result<u64, Error> {
        let cache = &self.cache;
        let mut listed = self.local.list().await?;
        let mut bytes: u64 = listed.iter().map(|blob| blob.bytes).sum();
        cache.bytes.store(bytes, Ordering::Relaxed);
        if bytes <= bytes_max {
            return Ok(0);
        }
        let wanted = bytes_max / 100 * LOW_WATERMARK_PERCENT;
        listed.sort_by_key(|blob| std::cmp::Reverse(blob.age));
        // A node that was offline has to catch up before it knows which blobs have a record.
        let deadline = Instant::now() + PAUSE;
        let is_current = self.cluster.linearizable(deadline).await.is_ok();
        let mut removed = 0;
        let mut first_failure = None;
        for blob in listed {
            if bytes <= wanted {
                break;
            }
            let record = self.cluster.state().blob(&blob.id.0).await?;
            // A blob whose upload failed never gets a record, and would otherwise displace useful copies.
            let was_given_up = is_current && blob.age >= ABANDONED_AFTER;
            if record.map_or(was_given_up, |record| record.in_bucket) {
                // The oldest file comes first in every pass.
                if let Err(error) = self.local.remove(blob.id).await {
                    first_failure.get_or_insert(error);
                    continue;
                }
                bytes -= blob.bytes;
                removed += blob.bytes;
            }
        }
        cache.bytes.store(bytes, Ordering::Relaxed);
        first_failure.map_or(Ok(removed), |error| Err(error.into()))
    }
}
