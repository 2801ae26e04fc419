//! Removes erased data from the archive. An object is deleted only after a snapshot that supersedes it is complete.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use common::util::clock::now_ms;
use storage::{Bucket, Claim, Object};

use super::keys::{self, ArchiveListing};
use super::state_writer::StateWriter;
use super::survey::Survey;
use super::{Error, pruning};
use crate::archive_progress::ArchiveProgress;

/// The ages of objects are only this accurate.
const AGE_SLACK: Duration = Duration::from_secs(10);

/// What an erasure did with the archives of earlier clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierArchives {
    /// They were deleted.
    Deleted,
    /// The erasure was restored from a backup, and they hold later data. Their blobs must stay too.
    Retained,
}

/// Whether another cluster archived data after the erasure began, and this one was not restored from that archive.
fn has_later_data(foreign: &[Object], restored_from: Option<&str>, erasure_age: Duration) -> bool {
    let inherited = restored_from.map(keys::folder);
    foreign.iter().any(|object| {
        object.age + AGE_SLACK < erasure_age
            // The marker of a superseded archive is empty.
            && object.bytes > 0
            && inherited.as_ref().is_none_or(|folder| !object.key.starts_with(folder))
    })
}

/// Replaces the archive on request. Cheap to clone.
#[derive(Clone)]
pub struct ArchiveEraser {
    pub(super) bucket: Arc<Bucket>,
    pub(super) claim: Arc<Claim>,
    pub(super) cluster: Cluster,
    pub(super) writer: StateWriter,
    pub(super) progress: ArchiveProgress,
}

impl ArchiveEraser {
    /// Replaces all entries that were applied before the call with a snapshot, and deletes the archives of earlier
    /// clusters unless they have data from after `started_ms` that this one lacks. Runs on the leader.
    #[boxed]
    pub async fn erase(
        &self,
        cluster_id: &str,
        started_ms: u64,
        deadline: Instant,
    ) -> Result<EarlierArchives, Error> {
        // Otherwise the archiver would upload these entries after the snapshot.
        let flushed = self.progress.flush(&self.cluster, deadline).await;
        flushed.map_err(|index| Error::NotArchived { index })?;
        // If the bucket refuses deletions, this keeps each retry from adding another snapshot.
        self.remove_obsolete(cluster_id).await?;
        self.writer.upload(cluster_id).await?;
        let erasure_age = Duration::from_millis(now_ms().saturating_sub(started_ms));
        let mut survey = Survey::read(&self.bucket).await?;
        // A cluster that has taken over the bucket during the upload is not an earlier one.
        let claim = self.claim.read_own(cluster_id).await?;
        survey.0.remove(cluster_id);
        let archives = survey.0.values();
        let foreign: Vec<_> = archives
            .flat_map(|archive| archive.objects.clone())
            .collect();
        if has_later_data(&foreign, claim.restored_from.as_deref(), erasure_age) {
            tracing::warn!(
                "a restored erasure leaves the archives and blobs of earlier clusters in the bucket, because they have later data; erase the target again to delete them"
            );
            return Ok(EarlierArchives::Retained);
        }
        for (earlier, archive) in &survey.0 {
            pruning::delete_archive(&self.bucket, &self.claim, cluster_id, earlier, archive)
                .await?;
        }
        Ok(EarlierArchives::Deleted)
    }

    /// Whether the bucket has kept a deleted object as an old version.
    pub fn is_bucket_versioned(&self) -> bool {
        self.bucket.is_versioned()
    }

    /// Deletes superseded objects, which a deposed leader may have uploaded after [`Self::erase`].
    #[boxed]
    pub async fn remove_obsolete(&self, cluster_id: &str) -> Result<(), Error> {
        self.claim.read_own(cluster_id).await?;
        let objects = self.bucket.list(&keys::folder(cluster_id)).await?;
        let needless = ArchiveListing::of(objects).needless;
        Ok(self.bucket.remove_all(needless).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_data_that_was_not_restored_retains_an_archive() {
        for (age_secs, bytes, restored_from, expected) in [
            (50, 1, None, true),
            (50, 1, Some("other"), true),
            (50, 1, Some("old"), false),
            (50, 0, None, false),
            (100, 1, None, false),
        ] {
            let foreign = [Object {
                key: keys::state("old", 1),
                bytes,
                age: Duration::from_secs(age_secs),
                sha256: None,
                is_cold: false,
            }];
            let found = has_later_data(&foreign, restored_from, Duration::from_secs(100));
            assert_eq!(found, expected, "{foreign:?} {restored_from:?}");
        }
    }
}
