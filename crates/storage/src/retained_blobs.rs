//! The blobs that a cluster must not delete although it has no record of them, because it cannot show that its own
//! history wrote them. It finds them when it takes over a prefix.

use std::collections::{BTreeSet, HashSet};

use base::erased::boxed;
use serde::{Deserialize, Serialize};

use super::{BlobId, Bucket, BucketError, Claim, ClaimError, ClaimRecord};

const KEY: &str = "retained-blobs.json";

/// The contents of `retained-blobs.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RetainedBlobs {
    #[serde(default)]
    groups: Vec<RetainedGroup>,
}

#[derive(Debug, Serialize, Deserialize)]
struct RetainedGroup {
    /// The clusters whose archives may need the blobs. Without any, the blobs' origin is unknown, and they stay for good.
    clusters: BTreeSet<String>,
    /// The blobs' ids, in hex.
    blobs: BTreeSet<String>,
}

/// Why the list of retained blobs could not be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum RetainedBlobsError {
    /// A bucket request failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The claim could not be read or changed.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// The list is missing or cannot be parsed.
    #[error(
        "no blob is deleted from the bucket, because {KEY} is missing or damaged: put it back, or replace it with the \
         text {{}} to let the cluster delete every blob that it does not use"
    )]
    Unreadable,
}

impl RetainedBlobs {
    /// Reads the list of a prefix with this claim.
    ///
    /// # Errors
    /// Fails if the bucket request fails, or the list is damaged, or missing although the claim mentions it.
    #[boxed]
    pub async fn read(
        bucket: &Bucket,
        claim: Option<&ClaimRecord>,
    ) -> Result<Self, RetainedBlobsError> {
        match bucket.get(KEY).await? {
            Some(json) => serde_json::from_slice(&json).map_err(|_| RetainedBlobsError::Unreadable),
            None if claim.is_some_and(|claim| claim.retains_blobs) => {
                Err(RetainedBlobsError::Unreadable)
            }
            None => Ok(Self::default()),
        }
    }

    /// Whether no blob is retained.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the retained blobs.
    pub fn ids(&self) -> HashSet<BlobId> {
        let names = self.groups.iter().flat_map(|group| &group.blobs);
        names.filter_map(|name| name.parse().ok()).collect()
    }

    /// Retains `blobs` until the archives of all `clusters` are deleted, or for good if there are none.
    ///
    /// # Errors
    /// Fails if the bucket request fails.
    #[boxed]
    pub async fn add(
        &mut self,
        bucket: &Bucket,
        clusters: BTreeSet<String>,
        blobs: Vec<BlobId>,
    ) -> Result<(), BucketError> {
        if blobs.is_empty() {
            return Ok(());
        }
        let mut blobs: BTreeSet<_> = blobs.iter().map(ToString::to_string).collect();
        // An interrupted takeover is repeated.
        let same = self
            .groups
            .iter()
            .position(|group| group.clusters == clusters);
        if let Some(position) = same {
            blobs.extend(self.groups.swap_remove(position).blobs);
        }
        self.groups.push(RetainedGroup { clusters, blobs });
        self.write(bucket).await
    }

    /// Ends the retention on behalf of the `deleted` clusters, whose archives the cluster `cluster_id` has deleted.
    ///
    /// # Errors
    /// Fails if the list is unreadable, the claim is not that cluster's, or a bucket request fails.
    #[boxed]
    pub async fn release(
        bucket: &Bucket,
        claim: &Claim,
        cluster_id: &str,
        deleted: &BTreeSet<String>,
    ) -> Result<(), RetainedBlobsError> {
        let claimant = claim.read_own(cluster_id).await?;
        let mut retained = Self::read(bucket, Some(&claimant)).await?;
        let mut has_changed = false;
        retained.groups.retain_mut(|group| {
            if group.clusters.is_disjoint(deleted) {
                return true;
            }
            has_changed = true;
            group.clusters.retain(|cluster| !deleted.contains(cluster));
            !group.clusters.is_empty()
        });
        if has_changed && retained.is_empty() {
            claim.end_retention(cluster_id).await?;
            bucket.remove(KEY).await?;
        } else if has_changed {
            retained.write(bucket).await?;
        }
        Ok(())
    }

    async fn write(&self, bucket: &Bucket) -> Result<(), BucketError> {
        let json = serde_json::to_vec_pretty(self).expect("the list serializes to JSON");
        bucket.write(KEY, json).await
    }
}
