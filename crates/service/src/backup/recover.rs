//! Recovers a cluster that has permanently lost its majority, from the data directory of one surviving node.

use std::collections::BTreeSet;
use std::path::Path;

use cluster::archive::{LocalBlob, Restore, RestoredCluster, SurvivorDirectory};
use cluster::ids::NodeName;
use common::erased::{boxed, spawn_blocking};
use storage::{BlobId, LocalBlobs};
use tokio::runtime::Handle;

use super::{Error, Target, lost};

/// The result of a recovery.
#[derive(Clone, Debug)]
pub struct RecoveryReport {
    /// The new cluster and its starting point.
    pub restored: RestoredCluster,
    /// The name of the new cluster's first node.
    pub name: NodeName,
    /// The id of the lost cluster.
    pub old_cluster_id: String,
    /// Number of blobs copied from the surviving node.
    pub blobs: u64,
    /// Blobs that are neither on that node nor in a bucket. The data that depends on them is lost.
    pub missing: Vec<BlobId>,
    /// Names of the sessions that cannot be restored without the missing blobs.
    pub lost_sessions: Vec<String>,
}

/// Creates the first node of a new cluster in an empty directory, from a surviving node's directory. The old directory
/// is not modified and must not be in use. The new node keeps the old node's name unless `target` gives one.
///
/// # Errors
/// A node is using the old directory, the new directory is not empty, or a disk operation fails.
#[boxed]
pub async fn recover(from: &Path, target: Target) -> Result<RecoveryReport, Error> {
    let from = from.to_owned();
    let runtime = Handle::current();
    let recovered = spawn_blocking(move || {
        let left = SurvivorDirectory::open(&from)?;
        let name = target.name.unwrap_or_else(|| left.name().clone());
        let restore = Restore::begin(&target.directory, Some(&name))?;
        runtime.block_on(async {
            restore.install_snapshot(left.snapshot().await?).await?;
            left.log(async |chunk| Ok::<_, Error>(restore.apply_chunk(&chunk.bytes.into()).await?))
                .await
        })?;
        let (old, new) = (
            LocalBlobs::open(&left.path().join("blobs"))?,
            LocalBlobs::open(&target.directory.join("blobs"))?,
        );
        let (mut held, mut missing) = (Vec::new(), Vec::new());
        for record in runtime.block_on(restore.blobs())? {
            let Ok(id) = BlobId::try_from(&record.hash[..]) else {
                continue;
            };
            // Treat a damaged blob as missing.
            match old.get_blocking(&id).ok().flatten() {
                Some(bytes) => {
                    new.put_blocking(&id, &bytes)?;
                    held.push(LocalBlob {
                        hash: record.hash,
                        size: record.size,
                    });
                }
                None if record.in_bucket => {}
                None => missing.push(id),
            }
        }
        let lacking: BTreeSet<BlobId> = missing.iter().copied().collect();
        let lost_sessions = runtime.block_on(lost::sessions(restore.state(), &lacking))?;
        let blobs = held.len() as u64;
        let old_cluster_id = left.cluster_id().to_string();
        let restored = runtime.block_on(async {
            left.close().await;
            restore.finish(target.address, held).await
        })?;
        Ok(RecoveryReport {
            restored,
            name,
            old_cluster_id,
            blobs,
            missing,
            lost_sessions,
        })
    });
    recovered.await.expect("recovering should not panic")
}
