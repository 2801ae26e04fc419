//! Marks the archives of this cluster's predecessors, and deletes them after their retention period.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use storage::{Bucket, BucketError, Claim, ClaimRecord, RetainedBlobs};

use super::survey::{ClusterArchive, Survey};
use super::{Error, keys};

/// How long an earlier cluster's archive is retained after another supersedes it.
const SUPERSEDED_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Starts the retention period of the archives that the claim's owner has superseded.
pub(super) async fn mark_predecessors(
    bucket: &Bucket,
    claimant: &ClaimRecord,
    survey: &Survey,
) -> Result<(), BucketError> {
    for cluster_id in survey.predecessors(claimant) {
        if survey.0[cluster_id].superseded_age.is_none() {
            let marker = keys::superseded_marker(cluster_id);
            bucket.write(&marker, Bytes::new()).await?;
        }
    }
    Ok(())
}

/// Marks and prunes the earlier archives. The archive of the claim's owner must be complete. Failures are only logged,
/// because they do not affect that archive.
pub(super) async fn prune(bucket: &Bucket, claim: &Claim, claimant: &ClaimRecord, survey: &Survey) {
    if let Err(error) = mark_predecessors(bucket, claimant, survey).await {
        tracing::warn!(%error, "cannot mark the archive of an earlier cluster");
    }
    let own = claimant.cluster_id.as_str();
    for (cluster_id, archive) in &survey.0 {
        let Some(age) = archive.superseded_age else {
            continue;
        };
        let pruned = if cluster_id == own {
            // The successor's archive has been removed, and this cluster continues.
            let marker = keys::superseded_marker(own);
            bucket.remove(&marker).await.map_err(Error::from)
        } else if age >= SUPERSEDED_RETENTION {
            tracing::info!(cluster_id, "deleting the archive of an earlier cluster");
            delete_archive(bucket, claim, own, cluster_id, archive).await
        } else {
            continue;
        };
        if let Err(error) = pruned {
            tracing::warn!(%error, cluster_id, "cannot delete the archive of an earlier cluster");
        }
    }
}

/// Deletes the archive of `cluster_id`, and lets the cluster `own` collect the blobs that were retained for it.
pub(super) async fn delete_archive(
    bucket: &Bucket,
    claim: &Claim,
    own: &str,
    cluster_id: &str,
    archive: &ClusterArchive,
) -> Result<(), Error> {
    let marker = keys::superseded_marker(cluster_id);
    let mut keys: Vec<_> = archive
        .objects
        .iter()
        .map(|object| object.key.clone())
        .collect();
    // One object goes last, so that the next attempt finds the folder and finishes the work.
    keys.sort_by_key(|key| *key == marker);
    let last = keys.split_off(keys.len().saturating_sub(1));
    bucket.remove_all(keys).await?;
    let deleted = BTreeSet::from([cluster_id.to_owned()]);
    RetainedBlobs::release(bucket, claim, own, &deleted).await?;
    Ok(bucket.remove_all(last).await?)
}
