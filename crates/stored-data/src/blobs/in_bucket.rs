//! The leader's maintenance of the bucket: blobs that are missing or corrupted there are uploaded again from any
//! available copy.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::BlobRecord;
use cluster::state::PAGE_ROWS_MAX;
use futures::future::join_all;
use storage::{
    BlobError, BlobId, BlobStore as _, BucketBlobStatus, BucketFailure, Claim, ClaimError,
    ClaimRecord, RetainedBlobs, RetainedBlobsError, S3Blobs, StoredBlob,
};

use super::maintenance::{GRACE, STEP_TIMEOUT};
use super::shards::Shard;
use super::skipped::SkippedFailure;
use super::{Blobs, Error, MaintenanceStats};
use crate::archive_progress::ArchiveProgress;

/// Maximum number of blobs per round that the storage server is asked to verify.
const VERIFIED_MAX: usize = 10_000;
/// Maximum number of concurrent verification requests.
const VERIFIED_AT_ONCE: usize = 16;
/// Maximum bytes downloaded per round to verify blobs that the server cannot verify itself.
const READ_BYTES_MAX: u64 = 256 << 20;
/// A sweep leaves its objects to the next round if archiving the log takes longer than this.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The cluster's bucket and its associated state.
#[derive(Clone)]
pub struct BucketStorage {
    /// The blob store in the bucket.
    pub blobs: S3Blobs,
    /// The claim that records which cluster owns the bucket.
    pub claim: Arc<Claim>,
    /// Maximum size of this node's local cache of the bucket, in bytes.
    pub cache_bytes_max: u64,
    /// How far this node has archived the log to the bucket.
    pub archived: ArchiveProgress,
    /// The position at which the next verification round continues.
    pub looked: Arc<VerifyCursor>,
}

/// The last blob that was verified. It starts at a random id, because a leader's term may be too short for a full pass.
#[derive(Debug)]
pub struct VerifyCursor(Mutex<BlobId>);

impl Default for VerifyCursor {
    fn default() -> Self {
        let mut anywhere = [0; 32];
        getrandom::fill(&mut anywhere).expect("the kernel provides random bytes");
        Self(Mutex::new(BlobId(anywhere)))
    }
}

impl VerifyCursor {
    fn last(&self) -> BlobId {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, last: BlobId) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = last;
    }
}

/// The bucket's status, as seen by one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketHealth {
    /// The bucket's name.
    pub name: String,
    /// The start time and cause of the current failure, or `None` if the bucket is healthy.
    pub failing: Option<BucketFailure>,
    /// Whether another cluster has claimed the bucket.
    pub is_foreign: bool,
    /// Number of applied log entries that are not archived yet. Only set on the leader.
    pub behind_entries: Option<u64>,
}

impl BucketStorage {
    fn health(&self, cluster: &Cluster) -> BucketHealth {
        let applied = cluster.state().applied().map_or(0, |it| it.index);
        let behind = applied.saturating_sub(self.archived.index());
        let lost = self.claim.lost_since().map(|since| BucketFailure {
            since,
            why: Error::ForeignBucket.to_string(),
        });
        let lost = lost.or_else(|| self.archived.conflict());
        BucketHealth {
            name: self.blobs.bucket().name().to_owned(),
            is_foreign: lost.is_some(),
            failing: lost.or_else(|| self.blobs.bucket().failing()),
            behind_entries: cluster.leads().then_some(behind),
        }
    }
}

impl Blobs {
    /// Returns the bucket's status from memory, or `None` if no bucket is configured.
    pub fn bucket_health(&self) -> Option<BucketHealth> {
        let bucket = self.0.bucket.as_ref()?;
        Some(bucket.health(&self.0.cluster))
    }

    /// Checks that the bucket is not another cluster's. Returns `None` if the leader has yet to write the claim.
    pub(super) async fn require_ownership(
        &self,
        bucket: &BucketStorage,
    ) -> Result<Option<ClaimRecord>, Error> {
        let cluster_id = self.0.cluster.cluster_id();
        let cluster_id = cluster_id.ok_or(ProposeError::NotMember)?;
        match bucket.claim.read_own(&cluster_id.to_string()).await {
            Ok(_) if bucket.archived.conflict().is_some() => Err(Error::ForeignBucket),
            Ok(claimant) => Ok(Some(claimant)),
            Err(ClaimError::Missing) if !bucket.claim.is_lost() => Ok(None),
            Err(ClaimError::Bucket(error)) => Err(BlobError::from(error).into()),
            Err(ClaimError::Missing | ClaimError::Foreign { .. } | ClaimError::Malformed) => {
                Err(Error::ForeignBucket)
            }
        }
    }

    /// Returns the blobs that must stay in the bucket without a record. Every deletion from the bucket calls this first.
    pub(super) async fn retained_blobs(
        &self,
        bucket: &BucketStorage,
    ) -> Result<HashSet<BlobId>, Error> {
        let claimant = self.require_ownership(bucket).await?;
        let claimant = claimant.ok_or(RetainedBlobsError::Claim(ClaimError::Missing))?;
        let retained = RetainedBlobs::read(bucket.blobs.bucket(), Some(&claimant)).await?;
        Ok(retained.ids())
    }

    /// On the leader, repairs, verifies and sweeps the bucket.
    #[boxed]
    pub(super) async fn maintain_bucket(
        &self,
        bucket: &BucketStorage,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        self.require_ownership(bucket).await?;
        if !self.0.cluster.leads() {
            return Ok(());
        }
        let mut uploaded = Ok(());
        let mut orphans = Vec::new();
        for shard in self.shards() {
            let listing = self.list_by_record(&bucket.blobs, shard, GRACE).await?;
            uploaded = uploaded.and(
                self.upload_missing(bucket, shard, &listing.recorded, upkeep)
                    .await,
            );
            orphans.extend(listing.orphans);
        }
        let verified = self.verify_bucket(bucket, upkeep).await;
        let swept = self.sweep_bucket(bucket, orphans, upkeep).await;
        uploaded.and(verified).and(swept)
    }

    /// Removes the old objects without a record, except the retained ones.
    async fn sweep_bucket(
        &self,
        bucket: &BucketStorage,
        mut orphans: Vec<StoredBlob>,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        // Until their deletion is archived, a restored cluster would refer to these objects.
        let deadline = Instant::now() + ARCHIVE_TIMEOUT;
        let cluster = &self.0.cluster;
        if !orphans.is_empty() && bucket.archived.flush(cluster, deadline).await.is_err() {
            return Ok(());
        }
        // The list is read even without orphans, so that its loss is reported at once.
        let retained = match self.retained_blobs(bucket).await {
            // The next renewal replaces the claim.
            Err(Error::Retained(RetainedBlobsError::Claim(ClaimError::Missing))) => return Ok(()),
            retained => retained?,
        };
        orphans.retain(|blob| !retained.contains(&blob.id));
        if orphans.is_empty() {
            return Ok(());
        }
        self.remove_orphans(&bucket.blobs, orphans, GRACE, upkeep)
            .await
    }

    /// Uploads again every recorded blob that is missing from the bucket, has the wrong size there, or is cold.
    async fn upload_missing(
        &self,
        bucket: &BucketStorage,
        shard: Shard,
        there: &[StoredBlob],
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        let readable = there.iter().filter(|blob| !blob.is_cold);
        let there: HashMap<_, _> = readable.map(|blob| (blob.id, blob.bytes)).collect();
        let mut skipped = SkippedFailure::default();
        let mut after = None::<Vec<u8>>;
        loop {
            let state = self.0.cluster.state();
            let page = shard.records(state, after).await?;
            for (id, bytes) in page.rows.iter().filter_map(in_bucket) {
                if there.get(&id) == Some(&bytes) {
                    continue;
                }
                // Check again, because the blob may have been uploaded after the listing.
                let replaced = match bucket.blobs.check_metadata(id, bytes).await {
                    Ok(BucketBlobStatus::Proven | BucketBlobStatus::Unproven) => continue,
                    Ok(_) => self.replace(bucket, id, upkeep).await,
                    Err(error) => Err(error.into()),
                };
                skipped.note(self, replaced).await?;
            }
            after = page.rows.last().map(|record| record.hash.clone());
            if !page.more {
                return skipped.finish();
            }
        }
    }

    /// Verifies a batch of the bucket's blobs. Each round continues where the previous one stopped.
    async fn verify_bucket(
        &self,
        bucket: &BucketStorage,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        let started = bucket.looked.last();
        let (mut at, mut is_second_turn) = (started, false);
        let (mut checked, mut read_bytes) = (0, 0);
        let mut skipped = SkippedFailure::default();
        loop {
            let state = self.0.cluster.state();
            let page = state.blobs(Some(&at.0), PAGE_ROWS_MAX).await?;
            let mut of_page: Vec<_> = page.rows.iter().filter_map(in_bucket).collect();
            if is_second_turn {
                of_page.retain(|(id, _)| *id <= started);
            }
            for some in of_page.chunks(VERIFIED_AT_ONCE) {
                let asking = some
                    .iter()
                    .map(|(id, bytes)| bucket.blobs.check_metadata(*id, *bytes));
                let replies = join_all(asking.collect::<Vec<_>>()).await;
                for ((id, bytes), replies) in some.iter().zip(replies) {
                    if matches!(replies, Ok(BucketBlobStatus::Unproven)) {
                        read_bytes += bytes;
                    }
                    let verified = match replies {
                        Ok(status) => {
                            self.replace_unless_intact(bucket, *id, status, upkeep)
                                .await
                        }
                        Err(error) => Err(error.into()),
                    };
                    skipped.note(self, verified).await?;
                    bucket.looked.set(*id);
                }
                checked += some.len();
                if checked >= VERIFIED_MAX || read_bytes >= READ_BYTES_MAX {
                    return skipped.finish();
                }
            }
            let last = page.rows.last();
            let last = last.and_then(|record| BlobId::try_from(&record.hash[..]).ok());
            match last {
                Some(last) if page.more && !(is_second_turn && last >= started) => at = last,
                _ if is_second_turn => return skipped.finish(),
                // Wrap around. The scan skips the all-zero id, which no blob has.
                _ => (at, is_second_turn) = (BlobId([0; 32]), true),
            }
        }
    }

    /// Replaces a blob unless it is intact. Downloads the blob if the server's answer is inconclusive.
    async fn replace_unless_intact(
        &self,
        bucket: &BucketStorage,
        id: BlobId,
        replies: BucketBlobStatus,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        let is_whole = match replies {
            BucketBlobStatus::Proven => true,
            BucketBlobStatus::Missing | BucketBlobStatus::Different | BucketBlobStatus::Cold => {
                false
            }
            BucketBlobStatus::Unproven => {
                upkeep.read += 1;
                match bucket.blobs.get(id).await {
                    Ok(found) => found.is_some(),
                    Err(BlobError::DamagedInBucket { .. }) => false,
                    Err(error) if error.is_cold() => false,
                    Err(error) => return Err(error.into()),
                }
            }
        };
        // A blob that was garbage collected in the meantime is allowed to be missing.
        if !is_whole && self.0.cluster.state().blob(&id.0).await?.is_some() {
            upkeep.damaged += 1;
            self.replace(bucket, id, upkeep).await?;
        }
        Ok(())
    }

    /// Uploads a blob again from any available copy.
    async fn replace(
        &self,
        bucket: &BucketStorage,
        id: BlobId,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        if let Some(bytes) = self.find(id, upkeep).await? {
            let deadline = Instant::now() + STEP_TIMEOUT;
            self.put_in_bucket(bucket, id, bytes, deadline).await?;
            tracing::warn!(blob = %id, "uploaded a blob again that was missing, damaged or in a cold storage class in the bucket");
            upkeep.uploaded += 1;
        }
        Ok(())
    }
}

/// Returns the id and size of a blob if its record says that it is in the bucket.
fn in_bucket(record: &BlobRecord) -> Option<(BlobId, u64)> {
    let id = BlobId::try_from(&record.hash[..]).ok()?;
    record.in_bucket.then_some((id, record.size))
}
