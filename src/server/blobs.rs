//! Sets up storage for blobs and the log archive, on local disk or in a bucket, according to the configuration.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ::cluster::archive::{Restore, majority_is_empty};
use ::cluster::node::{ArchiveWait, Cluster};
use anyhow::Context as _;
use common::config::{BlobsConfig, BucketConfig, ClusterConfig, Config, S3Durability};
use runs::metrics;
use storage::{Bucket, Claim, LocalBlobs, S3Blobs};
use stored_data::archive;
use stored_data::archive::{Archive, Target, UploadSchedule};
use stored_data::archive_progress::ArchiveProgress;
use stored_data::backup::{BucketRepository, Repository};
use stored_data::blobs::{BlobOptions, Blobs, BucketStorage};

use super::data_directory::DataDirectory;

/// The configured bucket and the state that the blob store and the archive share.
pub(super) struct BucketParts {
    bucket: Arc<Bucket>,
    claim: Arc<Claim>,
    archived: ArchiveProgress,
    config: BucketConfig,
}

impl BucketParts {
    /// Connects to the bucket, if one is configured. A wrong name or wrong credentials fail startup, but an unreachable
    /// server does not, because it may recover.
    pub async fn connect(config: &BlobsConfig) -> anyhow::Result<Option<Self>> {
        let Some(config) = config.bucket.clone() else {
            return Ok(None);
        };
        let bucket = Bucket::connect(config.name.clone(), config.prefix.clone()).await;
        match bucket.check().await {
            // The cluster's garbage collection would delete the blobs of the backups.
            Ok(()) if BucketRepository::owns(&bucket).await.unwrap_or(false) => {
                anyhow::bail!(
                    "can't use --s3-bucket: this prefix holds backups; give the cluster its own --s3-prefix"
                );
            }
            Ok(()) => tracing::info!(bucket = bucket.name(), "storing data in the bucket"),
            Err(error) if error.is_permanent() => {
                return Err(error).context("can't use --s3-bucket");
            }
            Err(error) => {
                tracing::warn!(%error, "the bucket is unavailable; will retry when it is needed")
            }
        }
        let bucket = Arc::new(bucket);
        Ok(Some(Self {
            claim: Arc::new(Claim::new(Arc::clone(&bucket), config.claim_period)),
            bucket,
            archived: ArchiveProgress::default(),
            config,
        }))
    }

    /// Returns when writes wait for the archive, or `None` if they never do.
    pub fn archive_wait(&self) -> Option<ArchiveWait> {
        let voters_max = match self.config.durability {
            Some(S3Durability::Period) => return None,
            Some(S3Durability::Commit) => usize::MAX,
            // Losing one disk loses the majority of such a cluster, and only the bucket is left.
            None => 2,
        };
        Some(ArchiveWait {
            archived_index: self.archived.subscribe(),
            voters_max,
        })
    }

    /// Restores from the bucket if it has data and this node is empty and would otherwise form a new cluster.
    pub async fn restore(
        &self,
        config: &ClusterConfig,
        home: &DataDirectory,
    ) -> anyhow::Result<()> {
        if !is_bootstrap_node(config) || !Restore::is_possible(home.path())? {
            return Ok(());
        }
        let is_empty = archive::is_prefix_empty(&self.bucket, &self.claim).await;
        if matches!(is_empty, Ok(true)) {
            return Ok(());
        }
        // If other nodes still have data on disk, that data is newer than the bucket's.
        if let Some(name) = &config.name
            && !config.peers.is_empty()
            && !majority_is_empty(name, &config.peers, &config.credentials.load()?).await
        {
            return Ok(());
        }
        let own = config.peers.iter();
        let own = own.filter(|peer| Some(&peer.name) == config.name.as_ref());
        let address = config.advertise.as_ref();
        let address = address.or_else(|| own.map(|peer| &peer.address).next());
        let target = Target {
            directory: home.path(),
            name: config.name.as_ref(),
            address: address.map_or("", |address| address),
            pauses_tasks: config.restore.pauses_tasks(),
        };
        let restored = archive::restore(&self.bucket, &self.claim, target).await;
        restored.context("can't restore from --s3-bucket")?;
        Ok(())
    }

    /// Starts archiving the log to the bucket.
    pub fn archive(&self, cluster: &Cluster, verify_period: Duration) -> anyhow::Result<Archive> {
        let pace = UploadSchedule {
            period: self.config.archive_period,
            verify_period,
        };
        let (bucket, claim) = (Arc::clone(&self.bucket), Arc::clone(&self.claim));
        let archive = Archive::start(bucket, claim, cluster.clone(), pace, self.archived.clone());
        metrics::register(|registry| archive.metrics().register(registry))?;
        Ok(archive)
    }

    fn blobs(
        &self,
        cluster: &Cluster,
        directory: &Path,
        options: BlobOptions,
    ) -> anyhow::Result<Blobs> {
        let bucket = BucketStorage {
            blobs: S3Blobs::new(Arc::clone(&self.bucket)),
            claim: Arc::clone(&self.claim),
            cache_bytes_max: self.config.cache_bytes_max,
            archived: self.archived.clone(),
            looked: Arc::default(),
        };
        let local = match &self.config.cache_directory {
            Some(cache) => local(cache)?
                .with_earlier(&directory.join("blobs"))
                .context("can't open the blob store")?,
            // Use the same directory as a node without a bucket, so that existing blobs stay available.
            None => local(&directory.join("blobs"))?,
        };
        Ok(Blobs::in_bucket(bucket, local, cluster.clone(), options))
    }
}

/// Refuses a directory of incremental backups, whose blobs the node would take for its own garbage.
pub(super) fn check_directory(directory: &Path) -> anyhow::Result<()> {
    Repository::require_absent(directory).context("can't use --directory-path")
}

/// Opens this node's blob store.
pub(super) fn open(
    config: &Config,
    bucket: Option<&BucketParts>,
    cluster: &Cluster,
    directory: &Path,
) -> anyhow::Result<Blobs> {
    let options = BlobOptions::from(config);
    match bucket {
        Some(bucket) => bucket.blobs(cluster, directory, options),
        None => {
            let local = local(&directory.join("blobs"))?;
            Ok(Blobs::on_nodes(local, cluster.clone(), options))
        }
    }
}

/// Whether this node is the one that bootstraps the cluster when it is empty.
fn is_bootstrap_node(config: &ClusterConfig) -> bool {
    let first = config.peers.iter().map(|peer| &peer.name).min();
    config.is_single_node() || first.is_some() && first == config.name.as_ref()
}

fn local(directory: &Path) -> anyhow::Result<LocalBlobs> {
    LocalBlobs::open(directory).context("can't open the blob store")
}
