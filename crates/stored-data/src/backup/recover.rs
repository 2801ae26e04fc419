//! Recovers a cluster that has permanently lost its majority, from the data directory of one surviving node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use base::erased::{boxed, spawn_blocking};
use base::ids::NodeName;
use cluster::archive::{LocalBlob, Restore, RestoredCluster, SurvivorDirectory};
use cluster::proto::BlobRecord;
use storage::{BlobId, LocalBlobs};
use tokio::runtime::Handle;

use super::salvage::BlobSource;
use super::{Error, Repository, Target};
use crate::blobs::AffectedSessions;

/// The result of a recovery.
#[derive(Clone, Debug)]
pub struct RecoveryReport {
    /// The new cluster and its starting point.
    pub restored: RestoredCluster,
    /// The name of the new cluster's first node.
    pub name: NodeName,
    /// The id of the lost cluster.
    pub old_cluster_id: String,
    /// The surviving node had lost its log, so its last acknowledged writes may be missing.
    pub is_log_missing: bool,
    /// Number of blobs copied from the surviving node and the other sources.
    pub blobs: u64,
    /// Blobs that are in none of those, nor in a bucket. The data that depends on them is lost.
    pub missing: Vec<BlobId>,
    /// The sessions that need the missing blobs.
    pub sessions: AffectedSessions,
}

/// Creates the first node of a new cluster in an empty directory, from a surviving node's directory. The old directory
/// is not modified and must not be in use. The new node keeps the old node's name unless `target` gives one.
/// Blobs that the node lacks are taken from `blobs_from`: data directories, backups or directories of backups.
///
/// # Errors
/// A node is using the old directory, the new directory is not empty, or a disk operation fails.
#[boxed]
pub async fn recover(
    from: &Path,
    blobs_from: Vec<PathBuf>,
    target: Target,
) -> Result<RecoveryReport, Error> {
    let from = from.to_owned();
    let runtime = Handle::current();
    let recovered = spawn_blocking(move || {
        let mut sources = vec![BlobSource::data_directory(&from)];
        for path in &blobs_from {
            sources.push(BlobSource::open(path)?);
        }
        Repository::require_absent(&target.directory)?;
        let left = SurvivorDirectory::open(&from)?;
        let name = target.name.unwrap_or_else(|| left.name().clone());
        let restore = Restore::begin(&target.directory, Some(&name))?.with_tasks(
            cluster::archive::RestoredTasks::of_incomplete_state(target.pauses_tasks),
        );
        runtime.block_on(async {
            restore.install_snapshot(left.snapshot().await?).await?;
            left.log(async |chunk| Ok::<_, Error>(restore.apply_chunk(&chunk.bytes.into()).await?))
                .await
        })?;
        let new = LocalBlobs::open(&target.directory.join("blobs"))?;
        let records = runtime.block_on(restore.blobs())?;
        let id_of = |record: &BlobRecord| BlobId::try_from(&record.hash[..]).ok();
        let mut missing: BTreeSet<BlobId> = records.iter().filter_map(id_of).collect();
        for source in sources {
            source.copy(&mut missing, &new)?;
        }
        let mut held = Vec::new();
        for record in records {
            let Some(id) = id_of(&record) else {
                continue;
            };
            if !missing.contains(&id) {
                held.push(LocalBlob {
                    hash: record.hash,
                    size: record.size,
                });
            } else if record.in_bucket {
                missing.remove(&id);
            }
        }
        let sessions = runtime.block_on(AffectedSessions::find(restore.state(), &missing))?;
        let blobs = held.len() as u64;
        let old_cluster_id = left.cluster_id().to_string();
        let is_log_missing = !left.has_log();
        let restored = runtime.block_on(async {
            left.close().await;
            restore.finish(target.address, held).await
        })?;
        Ok(RecoveryReport {
            restored,
            name,
            old_cluster_id,
            is_log_missing,
            blobs,
            missing: missing.into_iter().collect(),
            sessions,
        })
    });
    recovered.await.expect("recovering should not panic")
}
