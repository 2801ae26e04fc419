//! Restores a cluster from the bucket into the empty data directory of its first node.

use std::path::Path;

use cluster::archive::{Restore, RestoredCluster};
use cluster::ids::NodeName;
use common::erased::{boxed, spawn_blocking};
use storage::{Bucket, Claim, ClaimRecord};

use super::Error;
use super::keys::{self, ArchiveListing};

/// The first node of the restored cluster.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The node's data directory, which must be empty.
    pub directory: &'a Path,
    /// The node's name. Generated if `None`.
    pub name: Option<&'a NodeName>,
    /// The `host:port` at which other nodes reach it. May be empty.
    pub address: &'a str,
    /// Whether the cluster starts with its tasks and schedules paused.
    pub pauses_tasks: bool,
}

/// Restores the cluster archived in the bucket. Returns `None` if no cluster has claimed the bucket.
///
/// # Errors
/// A running cluster uses the bucket, the archive is incomplete or damaged, or a bucket or disk operation fails.
#[boxed]
pub async fn restore(
    bucket: &Bucket,
    claim: &Claim,
    target: Target<'_>,
) -> Result<Option<RestoredCluster>, Error> {
    let Some(claimant) = claim.read().await? else {
        return Ok(None);
    };
    wait_for_stale_claim(claim, &claimant).await?;
    // If the cluster ended before it uploaded a snapshot, fall back to the cluster that it was restored from.
    let former = claimant.restored_from.iter();
    for cluster_id in std::iter::once(&claimant.cluster_id).chain(former) {
        let kept = ArchiveListing::of(bucket.list(&keys::folder(cluster_id)).await?);
        if let Some((_, key)) = &kept.state {
            if let Some((first, last)) = kept.hole {
                return Err(Error::Hole { first, last });
            }
            tracing::info!(cluster_id, index = kept.end(), "restoring from the bucket");
            let restore = restore_listing(bucket, target, key, &kept).await?;
            // Write the claim first. A directory that belongs to a cluster is never restored again, and without the
            // claim that cluster could not write to the bucket.
            let id = restore.cluster_id().to_string();
            let new = ClaimRecord::new(id, Some(cluster_id.clone()), claim.period());
            claim.write(&new).await?;
            let address = target.address.to_owned();
            let restored = match restore.finish(address, Vec::new()).await {
                Ok(restored) => restored,
                Err(error) => {
                    // The takeover failed, so put the old claim back: the old cluster may return.
                    if let Err(error) = claim.write(&claimant).await {
                        tracing::error!(%error, "failed to restore the previous claim on the bucket");
                    }
                    return Err(error.into());
                }
            };
            tracing::info!(
                cluster_id = %restored.cluster_id,
                node = restored.node,
                index = restored.index,
                "restored the cluster under a new cluster id"
            );
            return Ok(Some(restored));
        }
    }
    let cluster_id = claimant.cluster_id;
    Err(Error::NoState { cluster_id })
}

async fn wait_for_stale_claim(claim: &Claim, claimant: &ClaimRecord) -> Result<(), Error> {
    if claimant.stopped {
        return Ok(());
    }
    let silence = claimant.takeover_delay();
    tracing::info!(
        cluster_id = claimant.cluster_id,
        secs = silence.as_secs(),
        "waiting to confirm that no running cluster uses the bucket"
    );
    tokio::time::sleep(silence).await;
    if claim.read().await?.as_ref() == Some(claimant) {
        return Ok(());
    }
    let cluster_id = claimant.cluster_id.clone();
    Err(Error::Alive { cluster_id })
}

/// Installs the snapshot and applies the log. The directory does not belong to a cluster yet.
async fn restore_listing(
    bucket: &Bucket,
    target: Target<'_>,
    state: &str,
    kept: &ArchiveListing,
) -> Result<Restore, Error> {
    let (directory, name) = (target.directory.to_owned(), target.name.cloned());
    let started = spawn_blocking(move || Restore::begin(&directory, name.as_ref()));
    let restore = started
        .await
        .expect("starting a restore should not panic")?;
    let reader = bucket.reader(state).await?;
    // The snapshot was listed a moment ago. Only a running cluster would have deleted it since.
    let mut reader = reader.ok_or(cluster::archive::RestoreError::Nothing)?;
    let mut file = restore.snapshot_file()?;
    while let Some(chunk) = reader.next().await? {
        file.write(&chunk)
            .map_err(cluster::state::StoreError::from)?;
    }
    let file = file.finish().map_err(cluster::state::StoreError::from)?;
    restore.install_snapshot(file).await?;
    for (.., key) in &kept.pieces {
        let chunk = bucket.get(key).await?;
        let chunk = chunk.ok_or(cluster::archive::RestoreError::Nothing)?;
        restore.apply_chunk(&chunk).await?;
    }
    Ok(restore.pausing_tasks(target.pauses_tasks))
}
