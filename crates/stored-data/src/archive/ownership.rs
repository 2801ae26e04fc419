//! Decides whether this cluster owns the prefix, and claims one that has no valid claim.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use storage::{BlobStore as _, Bucket, Claim, ClaimError, ClaimRecord, RetainedBlobs, S3Blobs};
use tokio::sync::Semaphore;

use super::Error;
use super::keys::{self, Origin};
use super::survey::Survey;
use crate::archive_progress::ArchiveProgress;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks and renews this cluster's claim. Cheap to clone.
#[derive(Clone)]
pub(super) struct Ownership {
    pub bucket: Arc<Bucket>,
    pub claim: Arc<Claim>,
    pub cluster: Cluster,
    pub progress: ArchiveProgress,
    /// Has one permit, so that the prefix is claimed once.
    claiming: Arc<Semaphore>,
}

impl Ownership {
    pub fn new(
        bucket: Arc<Bucket>,
        claim: Arc<Claim>,
        cluster: Cluster,
        progress: ArchiveProgress,
    ) -> Self {
        Self {
            bucket,
            claim,
            cluster,
            progress,
            claiming: Arc::new(Semaphore::new(1)),
        }
    }

    /// Fails if the prefix belongs to another cluster. Returns the archives if this cluster has yet to claim it.
    #[boxed]
    pub async fn check(&self, cluster_id: &str) -> Result<Option<Survey>, Error> {
        let foreign = match self.claim.read_own(cluster_id).await {
            Ok(_) => return Ok(None),
            Err(ClaimError::Missing) => None,
            Err(ClaimError::Foreign { theirs, ours }) => {
                // This is checked every second, and the other cluster's folder is large.
                let own = self.bucket.list(&keys::folder(cluster_id)).await?;
                if own
                    .iter()
                    .all(|object| Origin::parse(&object.key).is_none())
                {
                    return Err(ClaimError::Foreign { theirs, ours }.into());
                }
                Some(theirs)
            }
            Err(error) => return Err(error.into()),
        };
        let survey = Survey::read(&self.bucket).await?;
        // A predecessor's claim is an old copy that was put back.
        let foreign = foreign.filter(|theirs| {
            !survey.has_data(cluster_id) || !survey.descends_from(cluster_id, theirs)
        });
        if let Some(theirs) = foreign {
            let ours = cluster_id.to_owned();
            return Err(ClaimError::Foreign { theirs, ours }.into());
        }
        let rival = survey.rival(cluster_id).map(str::to_owned);
        self.claim.set_lost(rival.is_some());
        match rival {
            Some(cluster_id) => Err(Error::Occupied { cluster_id }),
            None => Ok(Some(survey)),
        }
    }

    /// Renews the claim, or writes it if the archives show that the prefix is this cluster's or nobody's.
    #[boxed]
    pub async fn renew(&self, cluster_id: &str, stopped: bool) -> Result<(), Error> {
        let index = self.progress.index();
        match self.claim.renew(cluster_id, index, stopped).await {
            Err(ClaimError::Missing | ClaimError::Foreign { .. }) => {}
            renewed => return Ok(renewed?),
        }
        let _permit = self.claiming.acquire().await;
        if let Some(survey) = self.check(cluster_id).await? {
            self.write_claim(cluster_id, &survey).await?;
        }
        Ok(self.claim.renew(cluster_id, index, stopped).await?)
    }

    async fn write_claim(&self, cluster_id: &str, survey: &Survey) -> Result<(), Error> {
        let origin = survey.origin(cluster_id);
        let mut retained = RetainedBlobs::read(&self.bucket, None).await?;
        if !survey.has_data(cluster_id) && !self.claim.was_prefix_empty() {
            self.retain_unknown_blobs(&mut retained).await?;
        }
        let restored_from = origin.map(|origin| origin.cluster_id.clone());
        let period = self.claim.period();
        let mut claimant = ClaimRecord::new(cluster_id.to_owned(), restored_from, period);
        claimant.archived_index = self.progress.index();
        claimant.retains_blobs = !retained.is_empty();
        Ok(self.claim.write(&claimant).await?)
    }

    /// Nothing shows who wrote the blobs that were in the prefix before this cluster's archive.
    async fn retain_unknown_blobs(&self, retained: &mut RetainedBlobs) -> Result<(), Error> {
        let listed = S3Blobs::new(Arc::clone(&self.bucket)).list().await?;
        if listed.is_empty() {
            return Ok(());
        }
        let deadline = Instant::now() + READ_TIMEOUT;
        let state = self.cluster.linearizable(deadline).await?;
        let mut unknown = Vec::new();
        for blob in listed {
            if state.blob(&blob.id.0).await?.is_none() {
                unknown.push(blob.id);
            }
        }
        if !unknown.is_empty() {
            tracing::warn!(
                blobs = unknown.len(),
                "the bucket has blobs of an unknown cluster; they are listed in retained-blobs.json, and never deleted"
            );
        }
        Ok(retained.add(&self.bucket, BTreeSet::new(), unknown).await?)
    }
}
