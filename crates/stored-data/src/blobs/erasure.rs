//! Removes the blobs that an erasure has released: first their records, then their copies.
//!
//! Replaced history packs and refused uploads do not say whose data they hold. An erasure therefore removes all garbage
//! except that of other owners, and all copies without a record. No undo depends on either.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::{boxed, spawn_blocking};
use cluster::proto::command::Kind;
use cluster::proto::{BlobRecord, BlobVersion, DiscardBlobs, Reason};
use cluster::state::{PAGE_ROWS_MAX, PURGED_MAX};
use common::util::backoff::Backoff;
use futures::future::join_all;
use storage::{BlobId, BlobStore};

use super::fence::Witnesses;
use super::{Blobs, BucketStorage, Error};

/// The pause before blobs that were in use are tried again. It doubles up to the maximum.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// No request to the bucket is sent later than this after its hold was proposed. A hold lasts four times as long.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);
const REMOVALS_AT_ONCE: usize = 16;

/// Why blobs could not be erased yet.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum BlobErasureError {
    #[error(transparent)]
    Blob(#[from] Error),
    #[error(
        "{blobs} blobs are still in use by a backup, an import or an upload; wait until it ends"
    )]
    InUse { blobs: usize },
}

/// What is removed of a blob.
#[derive(Clone, Copy)]
enum Target<'a> {
    Record,
    LocalCopy,
    Object(&'a BucketStorage),
}

impl Blobs {
    /// Waits for the short operations on this node that are storing blobs, such as the packing of a history.
    pub async fn settle_short_writes(&self) {
        self.0.namings.unlisted_settled().await;
    }

    /// Deletes the records of the unreferenced blobs that belong to `owners` or to nobody, or that packs have replaced.
    #[boxed]
    pub async fn erase_garbage(
        &self,
        owners: &[String],
        deadline: Instant,
    ) -> Result<(), BlobErasureError> {
        let is_listed = |owner: &str| {
            let account = base::chat_names::account_of(owner);
            owners
                .iter()
                .any(|listed| listed == owner || listed == account)
        };
        let is_erased = |record: &BlobRecord| {
            record.references == 0
                && (record.is_absorbed
                    || record
                        .owner
                        .as_ref()
                        .is_none_or(|owner| owner.is_empty() || is_listed(owner)))
        };
        let mut garbage = Vec::new();
        let mut after = None::<Vec<u8>>;
        loop {
            let page = self
                .0
                .cluster
                .state()
                .blobs(after.as_deref(), PAGE_ROWS_MAX)
                .await
                .map_err(Error::from)?;
            for record in page.rows {
                if is_erased(&record) {
                    garbage.extend(BlobId::try_from(&record.hash[..]).ok());
                }
                after = Some(record.hash);
            }
            if !page.more {
                return self.erase(Target::Record, garbage, deadline).await;
            }
        }
    }

    /// Removes this node's copies that have no record.
    #[boxed]
    pub async fn erase_local_orphans(&self, deadline: Instant) -> Result<(), BlobErasureError> {
        // In this order, a copy that is quarantined meanwhile is still found.
        let mut orphans = self.list_without_record(&self.0.local).await?;
        let local = Arc::clone(&self.0.local);
        let damaged = spawn_blocking(move || local.list_damaged_blocking()).await;
        let damaged = damaged
            .expect("listing blobs does not panic")
            .map_err(Error::from)?;
        orphans.extend(self.without_record(Vec::from_iter(damaged)).await?);
        orphans.sort_unstable();
        orphans.dedup();
        self.erase(Target::LocalCopy, orphans, deadline).await
    }

    /// Lists the blobs in the bucket that have no record.
    #[boxed]
    pub async fn bucket_orphans(&self) -> Result<Vec<BlobId>, Error> {
        let Some(bucket) = &self.0.bucket else {
            return Ok(Vec::new());
        };
        self.list_without_record(&bucket.blobs).await
    }

    async fn list_without_record(&self, store: &impl BlobStore) -> Result<Vec<BlobId>, Error> {
        let mut orphans = Vec::new();
        for shard in self.shards() {
            let ids = shard
                .list(store)
                .await?
                .iter()
                .map(|blob| blob.id)
                .collect();
            orphans.extend(self.without_record(ids).await?);
        }
        Ok(orphans)
    }

    /// Removes the result of [`Self::bucket_orphans`]. The log must have been archived since that call, or a restore
    /// could need these blobs.
    #[boxed]
    pub async fn erase_bucket_orphans(
        &self,
        orphans: Vec<BlobId>,
        deadline: Instant,
    ) -> Result<(), BlobErasureError> {
        let Some(bucket) = &self.0.bucket else {
            return Ok(());
        };
        let retained = self.retained_blobs(bucket).await?;
        let own = orphans.into_iter().filter(|id| !retained.contains(id));
        let own = own.collect();
        self.erase(Target::Object(bucket), own, deadline).await
    }

    /// Repeats the removal until each blob is gone or has found a new user.
    async fn erase(
        &self,
        target: Target<'_>,
        mut ids: Vec<BlobId>,
        deadline: Instant,
    ) -> Result<(), BlobErasureError> {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        while !ids.is_empty() {
            if Instant::now() >= deadline {
                return Err(BlobErasureError::InUse { blobs: ids.len() });
            }
            let witnesses = self.find_witnesses().await;
            for batch in std::mem::take(&mut ids).chunks(PURGED_MAX) {
                ids.extend(match target {
                    Target::Record => self.erase_records(batch, &witnesses).await?,
                    Target::LocalCopy => self.erase_copies(batch, &witnesses).await?,
                    Target::Object(bucket) => self.erase_objects(bucket, batch, &witnesses).await?,
                });
            }
            if !ids.is_empty() {
                tracing::info!(
                    blobs = ids.len(),
                    "an erasure waits for blobs that a backup, an import or an upload uses"
                );
                backoff.sleep().await;
            }
        }
        Ok(())
    }

    /// Returns the blobs that are still garbage.
    #[boxed]
    async fn erase_records(
        &self,
        ids: &[BlobId],
        witnesses: &Witnesses,
    ) -> Result<Vec<BlobId>, Error> {
        // The versions are read first, so that the command skips a blob that is stored after the witnesses reply.
        let garbage = self.garbage_versions(ids).await?;
        let idle = self.without_pending(ids, witnesses, 0).await?;
        let blobs: Vec<_> = garbage
            .into_iter()
            .filter(|(id, _)| idle.contains(id))
            .map(|(id, changed_ms)| BlobVersion {
                hash: id.0.to_vec(),
                changed_ms,
            })
            .collect();
        if !blobs.is_empty() {
            match self
                .commit_locally(Kind::DiscardBlobs(DiscardBlobs { blobs }))
                .await
            {
                Ok(_) => {}
                // A backup is in progress.
                Err(Error::Refused { reason }) if reason == i32::from(Reason::WrongState) => {}
                Err(error) => return Err(error),
            }
        }
        let remaining = self.garbage_versions(ids).await?;
        Ok(remaining.into_iter().map(|(id, _)| id).collect())
    }

    /// Returns the unreferenced blobs among `ids`, each with the time of its record's last change.
    async fn garbage_versions(&self, ids: &[BlobId]) -> Result<Vec<(BlobId, u64)>, Error> {
        let mut versions = Vec::new();
        for id in ids {
            if let Some(record) = self.0.cluster.state().blob(&id.0).await?
                && record.references == 0
            {
                versions.push((*id, record.changed_ms));
            }
        }
        Ok(versions)
    }

    /// Returns the blobs that still have a local copy but no record.
    #[boxed]
    async fn erase_copies(
        &self,
        ids: &[BlobId],
        witnesses: &Witnesses,
    ) -> Result<Vec<BlobId>, Error> {
        let mark = Instant::now();
        let fence_index = self.raise_fence(witnesses, &[]).await?;
        let abandoned = self.abandoned(ids, witnesses, fence_index).await?;
        let local = Arc::clone(&self.0.local);
        let erased = spawn_blocking(move || local.erase_blocking(&abandoned, mark)).await;
        let erased = erased.expect("removing blobs does not panic")?;
        self.without_record(difference(ids, &erased)).await
    }

    /// Returns the blobs that may still be in the bucket but have no record.
    #[boxed]
    async fn erase_objects(
        &self,
        bucket: &BucketStorage,
        ids: &[BlobId],
        witnesses: &Witnesses,
    ) -> Result<Vec<BlobId>, Error> {
        self.require_ownership(bucket).await?;
        let deadline = tokio::time::Instant::now() + REMOVAL_TIMEOUT;
        let fence_index = self.raise_fence(witnesses, ids).await?;
        let abandoned = match self.abandoned(ids, witnesses, fence_index).await {
            Ok(abandoned) => abandoned,
            Err(error) => {
                self.release_hold(fence_index).await?;
                return Err(error);
            }
        };
        // After a failure or a timeout, the bucket may still execute a request, so the hold is left to expire.
        let mut erased = Vec::new();
        for group in abandoned.chunks(REMOVALS_AT_ONCE) {
            let removals: Vec<_> = group.iter().map(|id| bucket.blobs.remove(*id)).collect();
            let results = tokio::select! {
                // A node that resumes after a freeze must notice the deadline before it sends a request.
                biased;
                () = tokio::time::sleep_until(deadline) => break,
                results = join_all(removals) => results,
            };
            results.into_iter().collect::<Result<(), _>>()?;
            erased.extend_from_slice(group);
        }
        if erased.len() == abandoned.len() {
            self.release_hold(fence_index).await?;
        }
        self.without_record(difference(ids, &erased)).await
    }
}

fn difference(ids: &[BlobId], removed: &[BlobId]) -> Vec<BlobId> {
    ids.iter()
        .filter(|id| !removed.contains(id))
        .copied()
        .collect()
}
