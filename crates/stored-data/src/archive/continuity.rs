//! Checks that the cluster's log continues the archive. A cluster whose directories were put back from an old copy has
//! the right id, but it would take the later blobs for garbage and append another history to the archived one.

use std::time::{Duration, Instant};

use cluster::archive::{LogAfter, LogChunk};
use cluster::node::Cluster;
use cluster::proto::SetSetting;
use cluster::proto::command::Kind;
use storage::{Bucket, BucketError};

use super::Error;
use super::keys::ArchiveListing;
use super::ownership::Ownership;
use super::survey::Survey;
use crate::proposal::Proposal;

/// Marks a history that has left the archived one, because its log will outgrow the archive and hide that.
const ROLLED_BACK_SETTING: &str = "archive.rolled-back";
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns this cluster's archive, unless the bucket has a history that the cluster lacks. Runs on the leader.
pub(super) async fn continued_archive(
    ownership: &Ownership,
    cluster_id: &str,
) -> Result<ArchiveListing, Error> {
    let cluster = &ownership.cluster;
    let claimant = ownership.claim.read_own(cluster_id).await?;
    let mut survey = Survey::read(&ownership.bucket).await?;
    if let Some(replacement) = survey.replacement(cluster_id) {
        let cluster_id = replacement.to_owned();
        return Err(Error::Occupied { cluster_id });
    }
    let own = survey.0.remove(cluster_id);
    let listing = own.map(|archive| archive.listing).unwrap_or_default();
    let index = claimant.archived_index.max(listing.last_index.unwrap_or(0));
    let applied = || cluster.state().applied().map_or(0, |entry| entry.index);
    if applied() < index {
        // Only committed entries are archived, but a new leader may not have applied them yet.
        cluster
            .linearizable(Instant::now() + CLUSTER_TIMEOUT)
            .await?;
    }
    let is_marked = cluster
        .state()
        .setting(ROLLED_BACK_SETTING)
        .await?
        .is_some();
    let is_rolled_back = index > 0
        && (is_marked
            || applied() < index
            || has_other_last_entry(&ownership.bucket, cluster, &listing).await?);
    if is_rolled_back != is_marked {
        let setting = SetSetting {
            name: ROLLED_BACK_SETTING.to_owned(),
            value: if is_rolled_back { "true" } else { "" }.to_owned(),
        };
        let deadline = Instant::now() + CLUSTER_TIMEOUT;
        Proposal::internal(cluster, Kind::SetSetting(setting), deadline)
            .applied_locally()
            .send()
            .await?;
    }
    if is_rolled_back {
        return Err(Error::RolledBack { index });
    }
    Ok(listing)
}

/// Whether the archive's last entry differs from the one in this node's log. False if either cannot be read.
async fn has_other_last_entry(
    bucket: &Bucket,
    cluster: &Cluster,
    listing: &ArchiveListing,
) -> Result<bool, Error> {
    let Some((_, last, key)) = listing.pieces.last() else {
        return Ok(false);
    };
    let LogAfter::Entries(own) = cluster.log_after(last.saturating_sub(1), 1).await? else {
        return Ok(false);
    };
    let archived = match bucket.get(key).await {
        Ok(bytes) => bytes.unwrap_or_default(),
        // The verifier replaces such an object.
        Err(BucketError::ColdStorage { .. }) => return Ok(false),
        Err(error) => return Err(error.into()),
    };
    let own = LogChunk::entries(&own.bytes.into()).unwrap_or_default();
    let archived = LogChunk::entries(&archived).unwrap_or_default();
    let entries = own.first().zip(archived.last());
    Ok(entries.is_some_and(|(own, archived)| {
        own.log_id.index == archived.log_id.index && own != archived
    }))
}
