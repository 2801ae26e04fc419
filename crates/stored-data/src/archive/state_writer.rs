//! Uploads state snapshots to the bucket and deletes the objects that they make obsolete.

use std::sync::Arc;

use base::erased::boxed;
use cluster::node::Cluster;
use cluster::state::{SnapshotFault, SnapshotFile, StoreError};
use sha2::{Digest as _, Sha256};
use storage::{Bucket, Claim, ObjectWriter};
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;

use super::survey::Survey;
use super::{ArchiveMetrics, Error, keys, pruning};

/// Size of each read from the snapshot file.
const CHUNK_BYTES: usize = 1 << 20;

/// The log index and size of an uploaded snapshot.
pub(super) struct UploadedSnapshot {
    pub index: u64,
    pub bytes: u64,
}

/// Uploads state snapshots. Cheap to clone.
#[derive(Clone)]
pub(super) struct StateWriter {
    bucket: Arc<Bucket>,
    claim: Arc<Claim>,
    cluster: Cluster,
    metrics: ArchiveMetrics,
    /// The index and the digest of this node's last upload.
    uploaded: watch::Sender<Option<(u64, [u8; 32])>>,
}

impl StateWriter {
    pub fn new(
        bucket: Arc<Bucket>,
        claim: Arc<Claim>,
        cluster: Cluster,
        metrics: ArchiveMetrics,
    ) -> Self {
        Self {
            bucket,
            claim,
            cluster,
            metrics,
            uploaded: watch::Sender::default(),
        }
    }

    /// The digest of the snapshot at `index`, if that was this node's last upload.
    pub fn digest_of(&self, index: u64) -> Option<[u8; 32]> {
        self.uploaded
            .borrow()
            .and_then(|(uploaded, digest)| (uploaded == index).then_some(digest))
    }

    /// Uploads a snapshot of the current state and deletes the objects that it makes obsolete.
    pub async fn upload(&self, cluster_id: &str) -> Result<UploadedSnapshot, Error> {
        let (index, file) = self.cluster.state().export().await?;
        let key = keys::state(cluster_id, index);
        let mut writer = self.bucket.writer(&key, file.size());
        let written = match write_file(&mut writer, &file).await {
            Ok(()) => writer.finish().await.map_err(Error::from),
            Err(error) => Err(error),
        };
        if written.is_err() {
            writer.abort().await;
        }
        let bytes = written?;
        self.uploaded.send_replace(Some((index, *file.digest())));
        tracing::info!(index, bytes, "uploaded a state snapshot to the bucket");
        self.metrics.bytes.inc_by(bytes);
        self.remove_obsolete(cluster_id).await?;
        Ok(UploadedSnapshot { index, bytes })
    }

    /// Deletes what the newest snapshot supersedes, and the earlier archives whose retention has ended.
    #[boxed]
    pub async fn remove_obsolete(&self, cluster_id: &str) -> Result<(), Error> {
        let survey = Survey::read(&self.bucket).await?;
        // Another cluster may have taken over during a long upload.
        let claimant = self.claim.read_own(cluster_id).await?;
        let own = survey.0.get(cluster_id).map(|archive| &archive.listing);
        let Some(own) = own.filter(|listing| listing.state.is_some()) else {
            return Ok(());
        };
        if survey.replacement(cluster_id).is_none() {
            pruning::prune(&self.bucket, &self.claim, &claimant, &survey).await;
        }
        Ok(self.bucket.remove_all(own.needless.clone()).await?)
    }
}

/// Streams a snapshot file to `writer`. Fails if the file no longer matches its digest.
async fn write_file(writer: &mut ObjectWriter<'_>, file: &SnapshotFile) -> Result<(), Error> {
    let opened = tokio::fs::File::open(file.path()).await;
    let mut opened = opened.map_err(StoreError::from)?;
    let mut hash = Sha256::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let bytes = opened.read(&mut chunk).await.map_err(StoreError::from)?;
        if bytes == 0 {
            break;
        }
        hash.update(&chunk[..bytes]);
        writer.write(&chunk[..bytes]).await?;
    }
    match hash.finalize()[..] == file.digest()[..] {
        true => Ok(()),
        false => Err(StoreError::from(SnapshotFault::Digest).into()),
    }
}
