//! Stores blobs on behalf of an owner, so that the storage quota also bounds the owner's garbage.
//!
//! A blob is charged only while a record references it. Refused, abandoned and deleted data is counted separately, and
//! must be discarded once it exceeds the quota.

use std::time::Instant;

use base::erased::boxed;
use bytes::Bytes;
use cluster::node::ProposeError;
use common::caller::Owner;
use storage::BlobId;

use super::{Blobs, Error};
use crate::quotas::OverQuota;

/// A discard skips the blobs that concurrent writes may cover, so a later one can free more.
const DISCARD_ATTEMPTS_MAX: usize = 3;

impl Blobs {
    /// An owner's storage quota, in bytes.
    pub fn quota_bytes(&self, owner: &Owner) -> Option<u64> {
        self.0.cluster.quota_of(owner.record())?.stored_bytes
    }

    /// Like [`Self::put`], but fails if the owner has too much garbage that cannot be discarded yet.
    #[boxed]
    pub async fn put_for(
        &self,
        owner: &Owner,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        let (id, bytes) = BlobId::of_large(bytes).await;
        self.put_hashed_for(owner, id, bytes, deadline).await
    }

    /// Like [`Self::put_for`], for a caller that has already computed the hash.
    #[boxed]
    pub async fn put_hashed_for(
        &self,
        owner: &Owner,
        id: BlobId,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        // A known blob takes no more space, and the retry of a committed request must get its stored response.
        if let Some(garbage_bytes) = self.reduce_garbage(owner, deadline).await?
            && self.0.cluster.state().blob(&id.0).await?.is_none()
        {
            return Err(OverQuota::Garbage { has: garbage_bytes }.into());
        }
        let stored = self.put_attributed(owner, id, bytes, deadline).await;
        // On a low disk too, unless this write might have replaced a lost copy.
        if matches!(stored, Err(Error::Propose(ProposeError::DiskFull)))
            && !self.has_losses()
            && let Some(blob) = self.0.cluster.state().blob(&id.0).await?
            && blob.references > 0
        {
            return Ok(id);
        }
        stored
    }

    /// Like [`Self::put_for`], for the result of finished work, which no quota refuses.
    #[boxed]
    pub async fn put_result_for(
        &self,
        owner: &Owner,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        self.reduce_garbage(owner, deadline).await?;
        let (id, bytes) = BlobId::of_large(bytes).await;
        self.put_attributed(owner, id, bytes, deadline).await
    }

    async fn put_attributed(
        &self,
        owner: &Owner,
        id: BlobId,
        bytes: Bytes,
        deadline: Instant,
    ) -> Result<BlobId, Error> {
        let owner = self.quota_bytes(owner).map_or("", |_| owner.record());
        let _references = self.reference_guard();
        let put = self
            .store(id, bytes, cluster::state::LowDisk::Refuse, deadline)
            .await?;
        self.record(id, put, owner, deadline).await?;
        Ok(id)
    }

    /// Discards an owner's garbage if it exceeds the quota. Returns its size in bytes if it still does.
    async fn reduce_garbage(&self, owner: &Owner, deadline: Instant) -> Result<Option<u64>, Error> {
        let Some(bytes_max) = self.0.cluster.garbage_bytes_max(owner.record()) else {
            return Ok(None);
        };
        // The other half of the time is for storing the blob.
        let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        let mut attempts = 0;
        loop {
            let bytes = self.0.cluster.state().garbage_bytes(owner.record()).await?;
            if bytes <= bytes_max {
                return Ok(None);
            }
            if attempts == DISCARD_ATTEMPTS_MAX {
                return Ok(Some(bytes));
            }
            self.discard_garbage(owner, bytes_max, deadline).await;
            attempts += 1;
        }
    }
}
