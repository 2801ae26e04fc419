//! Restores a cluster from the bucket into the empty data directory of its first node.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::erased::{boxed, spawn_blocking};
use base::ids::NodeName;
use bytes::Bytes;
use cluster::archive::{Restore, RestoreError, RestoredCluster, RestoredTasks};
use storage::{
    BlobId, BlobStore as _, Bucket, BucketError, Claim, ClaimRecord, RetainedBlobs,
    RetainedBlobsError, S3Blobs, StoredBlob,
};

use super::keys::Origin;
use super::survey::{ClusterArchive, Survey};
use super::{Error, pruning};

/// Minimum wait for a running cluster to replace a missing claim. It exceeds the longest renewal period.
const UNCLAIMED_DELAY_MIN: Duration = Duration::from_secs(8);

/// The first node of the restored cluster.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The node's data directory, which must be empty.
    pub directory: &'a Path,
    /// The node's name. Generated if `None`.
    pub name: Option<&'a NodeName>,
    /// The `host:port` at which other nodes reach it. May be empty.
    pub address: &'a str,
    /// Whether all tasks wait for an operator, or none. Otherwise the restored ones do if writes may be missing.
    pub pauses_tasks: Option<bool>,
}

/// Whether a prefix has a cluster's claim or archive. It only lists, because a backup's credentials may not allow reads.
///
/// # Errors
/// A bucket operation fails.
#[boxed]
pub async fn is_cluster_prefix(bucket: &Bucket) -> Result<bool, BucketError> {
    if Claim::exists_in(bucket).await? {
        return Ok(true);
    }
    let survey = Survey::read(bucket).await?;
    let has_archive = survey.with_data().next().is_some();
    Ok(has_archive)
}

/// Whether a prefix has no claim, no archive and no blobs, so that a new cluster may use it.
///
/// # Errors
/// A bucket operation fails.
#[boxed]
pub async fn is_prefix_empty(bucket: &Arc<Bucket>, claim: &Claim) -> Result<bool, Error> {
    let blobs = S3Blobs::new(Arc::clone(bucket));
    let is_empty = !is_cluster_prefix(bucket).await? && blobs.list().await?.is_empty();
    if is_empty {
        claim.note_empty_prefix();
    }
    Ok(is_empty)
}

/// Restores the cluster archived in the bucket. Returns `None` if the prefix is empty.
///
/// # Errors
/// A running cluster uses the bucket, the archive is incomplete or damaged, or a bucket or disk operation fails.
#[boxed]
pub async fn restore(
    bucket: &Arc<Bucket>,
    claim: &Claim,
    target: Target<'_>,
) -> Result<Option<RestoredCluster>, Error> {
    let claimant = claim.read().await?;
    if claimant.is_none() && is_prefix_empty(bucket, claim).await? {
        return Ok(None);
    }
    wait_for_stale_claim(bucket, claim, claimant.as_ref()).await?;
    let survey = Survey::read(bucket).await?;
    let source = survey.source(claimant.as_ref())?;
    let archive = &survey.0[source];
    let origin = Origin {
        cluster_id: source.to_owned(),
        index: archive.listing.end().ok_or(RestoreError::Nothing)?,
    };
    tracing::info!(
        cluster_id = source,
        index = origin.index,
        "restoring from the bucket"
    );
    // Listed right after the archive, so that the ages of their objects can be compared.
    let blobs = S3Blobs::new(Arc::clone(bucket)).list().await?;
    let (restore, changed_blobs) = restore_archive(bucket, target, archive).await?;
    let unknown = unknown_blobs(&restore, &blobs, &changed_blobs, archive).await?;
    // Only a clean stop shows that no later entry was archived, and lost.
    let is_complete = survey.current().all(|cluster_id| cluster_id == source)
        && claimant.as_ref().is_some_and(|claimant| {
            claimant.stopped
                && claimant.cluster_id == source
                && claimant.archived_index == origin.index
        });
    let restore = restore.with_tasks(match target.pauses_tasks {
        Some(true) => RestoredTasks::PauseAll,
        None if !is_complete => RestoredTasks::Hold,
        Some(false) | None => RestoredTasks::Continue,
    });
    let mut retained = match RetainedBlobs::read(bucket, claimant.as_ref()).await {
        Err(
            RetainedBlobsError::Unreadable
            | RetainedBlobsError::Bucket(BucketError::ColdStorage { .. }),
        ) => {
            // The new cluster reports this, and deletes nothing until the list is back.
            None
        }
        retained => Some(retained?),
    };
    require_unchanged(claim, claimant.as_ref()).await?;
    if let Some(retained) = retained.as_mut().filter(|_| !is_complete) {
        let clusters: BTreeSet<_> = survey.with_data().map(str::to_owned).collect();
        retained.add(bucket, clusters, unknown).await?;
    }
    if let Some(claimant) = claimant.as_ref().filter(|old| old.cluster_id == source) {
        // The old claim may be the only record of these.
        pruning::mark_predecessors(bucket, claimant, &survey).await?;
    }
    // Write the claim first. A directory that belongs to a cluster is never restored again, and without the claim that
    // cluster could not write to the bucket.
    let cluster_id = restore.cluster_id().to_string();
    let mut new = ClaimRecord::new(cluster_id, Some(source.to_owned()), claim.period());
    new.archived_index = origin.index;
    new.retains_blobs = retained.is_none_or(|retained| !retained.is_empty());
    claim.write(&new).await?;
    let finished = async {
        let key = origin.key(&new.cluster_id);
        bucket.write(&key, Bytes::new()).await?;
        let address = target.address.to_owned();
        Ok::<_, Error>(restore.finish(address, Vec::new()).await?)
    };
    let finished = Box::pin(finished).await;
    // The takeover failed, so put the old claim back: the old cluster may return.
    if finished.is_err()
        && let Some(claimant) = &claimant
        && let Err(error) = claim.write(claimant).await
    {
        tracing::error!(%error, "failed to restore the previous claim on the bucket");
    }
    let restored = finished?;
    tracing::info!(
        cluster_id = %restored.cluster_id,
        node = restored.node,
        index = restored.index,
        "restored the cluster under a new cluster id"
    );
    if restored.holds_tasks {
        tracing::warn!(
            "the restored tasks and schedules wait until you run `mcp-v8 admin tasks resume`"
        );
    }
    Ok(Some(restored))
}

async fn wait_for_stale_claim(
    bucket: &Bucket,
    claim: &Claim,
    claimant: Option<&ClaimRecord>,
) -> Result<(), Error> {
    let survey = Survey::read(bucket).await?;
    let valid = claimant.filter(|claimant| survey.replacement(&claimant.cluster_id).is_none());
    let silence = match valid {
        Some(claimant) if claimant.stopped => return Ok(()),
        Some(claimant) => claimant.takeover_delay(),
        None => {
            let cluster_id = survey.source(claimant)?;
            tracing::warn!(
                cluster_id,
                "claim.json is missing or outdated, but the bucket has a cluster's archive"
            );
            let own = ClaimRecord::new(cluster_id.to_owned(), None, claim.period());
            own.takeover_delay().max(UNCLAIMED_DELAY_MIN)
        }
    };
    tracing::info!(
        secs = silence.as_secs(),
        "waiting to confirm that no running cluster uses the bucket"
    );
    tokio::time::sleep(silence).await;
    require_unchanged(claim, claimant).await
}

async fn require_unchanged(claim: &Claim, claimant: Option<&ClaimRecord>) -> Result<(), Error> {
    match claim.read().await? {
        Some(current) if Some(&current) != claimant => Err(Error::Alive {
            cluster_id: current.cluster_id,
        }),
        _ => Ok(()),
    }
}

/// Installs the snapshot and applies the log. The directory does not belong to a cluster yet. Also returns the hashes of
/// blobs whose records the log has changed.
async fn restore_archive(
    bucket: &Bucket,
    target: Target<'_>,
    archive: &ClusterArchive,
) -> Result<(Restore, HashSet<Bytes>), Error> {
    let (_, snapshot_key) = archive
        .listing
        .state
        .as_ref()
        .ok_or(RestoreError::Nothing)?;
    let (directory, name) = (target.directory.to_owned(), target.name.cloned());
    let started = spawn_blocking(move || Restore::begin(&directory, name.as_ref()));
    let restore = started
        .await
        .expect("starting a restore should not panic")?;
    let reader = bucket.reader(snapshot_key).await?;
    // The snapshot was listed a moment ago. Only a running cluster would have deleted it since.
    let mut reader = reader.ok_or(RestoreError::Nothing)?;
    let mut file = restore.snapshot_file()?;
    while let Some(chunk) = reader.next().await? {
        file.write(&chunk)
            .map_err(cluster::state::StoreError::from)?;
    }
    let file = file.finish().map_err(cluster::state::StoreError::from)?;
    restore.install_snapshot(file).await?;
    // The first call starts the tracking.
    let mut changed_blobs = restore.state().take_changed_blobs().unwrap_or_default();
    for (.., key) in &archive.listing.pieces {
        let chunk = bucket.get(key).await?;
        let chunk = chunk.ok_or(RestoreError::Nothing)?;
        restore.apply_chunk(&chunk).await?;
        changed_blobs.extend(restore.state().take_changed_blobs().unwrap_or_default());
    }
    Ok((restore, changed_blobs))
}

/// Returns the blobs that the restored history neither uses nor is known to have given up. Missing entries may need them.
async fn unknown_blobs(
    restore: &Restore,
    blobs: &[StoredBlob],
    changed_blobs: &HashSet<Bytes>,
    archive: &ClusterArchive,
) -> Result<Vec<BlobId>, Error> {
    let last_key = archive.listing.pieces.last().map(|(.., key)| key);
    let last_object = archive
        .objects
        .iter()
        .find(|object| Some(&object.key) == last_key);
    let archive_age = last_object.map_or(Duration::MAX, |object| object.age);
    let mut unknown = Vec::new();
    for blob in blobs {
        // A newer object has been stored again since its record was deleted.
        let is_garbage = changed_blobs.contains(&blob.id.0[..]) && blob.age >= archive_age;
        if !is_garbage && restore.state().blob(&blob.id.0).await?.is_none() {
            unknown.push(blob.id);
        }
    }
    Ok(unknown)
}
