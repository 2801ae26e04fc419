//! Periodic blob maintenance. Each node removes the blobs that the cluster has deleted and retries all repairs, and the
//! leader checks the bucket.

use std::sync::Weak;
use std::time::{Duration, Instant, SystemTime};

use base::erased::boxed;
use bytes::Bytes;
use storage::{BlobError, BlobId, BlobStore, StoredBlob};
use tokio::time::MissedTickBehavior;

use super::inventory::Condition;
use super::repair::RepairScope;
use super::shards::Shard;
use super::skipped::SkippedFailure;
use super::{Blobs, Error, Inner, MaintenanceRound};

/// Files younger than this are not removed, because a command may be about to reference them.
pub const GRACE: Duration = Duration::from_secs(3600);
/// Time limit for one maintenance operation.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Statistics of one maintenance round, including the scrub and the repairs since the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceStats {
    /// Number of copies that were read for verification.
    pub read: u64,
    /// Number of copies that were found damaged. Local ones are quarantined.
    pub damaged: u64,
    /// Number of blobs that were copied to this node, or from this node to others.
    pub fetched: u64,
    /// Number of blobs uploaded to the bucket.
    pub uploaded: u64,
    /// Number of unreferenced copies that were removed.
    pub removed: u64,
    /// Total size of the removed copies, in bytes.
    pub removed_bytes: u64,
    /// Number of blobs that no node could provide.
    pub missing: u64,
}

/// The blobs of a store, by whether the cluster has a record of them.
#[derive(Default)]
pub(super) struct BlobListing {
    pub recorded: Vec<StoredBlob>,
    /// Blobs without a record whose grace period has ended.
    pub orphans: Vec<StoredBlob>,
}

/// Runs maintenance until the blob service is dropped.
pub(super) async fn maintenance_loop(blobs: Weak<Inner>, period: Duration) {
    let mut beat = tokio::time::interval(period);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Skip the immediate first tick, because a node is busy right after it starts.
    beat.tick().await;
    loop {
        beat.tick().await;
        let Some(blobs) = blobs.upgrade().map(Blobs) else {
            return;
        };
        round(&blobs, period).await;
    }
}

async fn round(blobs: &Blobs, period: Duration) {
    match blobs.run_maintenance(period.min(GRACE)).await {
        Ok(MaintenanceStats {
            read,
            damaged: 0,
            fetched: 0,
            removed: 0,
            uploaded: 0,
            missing: 0,
            ..
        }) => {
            tracing::debug!(read, "all blobs are healthy");
        }
        Ok(upkeep) => tracing::info!(?upkeep, "blob maintenance finished"),
        Err(error @ (Error::Store(_) | Error::Retained(_))) => {
            tracing::warn!(%error, "blob maintenance is incomplete; the next round will retry");
        }
        Err(error) => tracing::debug!(%error, "blob maintenance failed; the next round will retry"),
    }
}

impl Blobs {
    /// Verifies all local copies at full speed, and then runs a maintenance round.
    ///
    /// # Errors
    /// As for [`Self::run_maintenance`].
    #[boxed]
    pub async fn check(&self) -> Result<MaintenanceStats, Error> {
        for shard in self.shards() {
            for blob in shard.list(&self.0.local).await? {
                self.verify_copy(blob.id).await;
            }
        }
        self.run_maintenance(GRACE).await
    }

    /// Runs one maintenance round. Files younger than `grace` are not removed.
    ///
    /// # Errors
    /// Fails if there is no leader, or if the local disk or the bucket fails. The other steps still run.
    #[boxed]
    pub async fn run_maintenance(&self, grace: Duration) -> Result<MaintenanceStats, Error> {
        let mut upkeep = MaintenanceStats::default();
        let mut outcome = match self.sweep_disk(grace, &mut upkeep).await {
            // The other steps need a leader too.
            Err(error @ Error::Read(_)) => return Err(error),
            swept => swept,
        };
        if let Some(bucket) = &self.0.bucket {
            outcome = outcome.and(self.maintain_bucket(bucket, &mut upkeep).await);
        }
        self.repair(RepairScope::All).await?;
        let inventory = &self.0.inventory;
        let background = std::mem::take(&mut inventory.lock().stats);
        upkeep.read += background.read;
        upkeep.damaged += background.damaged;
        upkeep.fetched += background.fetched;
        upkeep.uploaded += background.uploaded;
        let unavailable = inventory.with_condition(Condition::Lost).len()
            + inventory.with_condition(Condition::Unreachable).len()
            + inventory.with_condition(Condition::Cold).len();
        upkeep.missing = upkeep.missing.max(unavailable as u64);
        let ended = SystemTime::now();
        self.0
            .last_round
            .send_replace(Some(MaintenanceRound { ended, upkeep }));
        outcome.map(|()| upkeep)
    }

    /// Removes the local blobs that have no record and are older than `grace`.
    pub(super) async fn sweep_disk(
        &self,
        grace: Duration,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        let mut outcome = Ok(());
        for shard in self.shards() {
            let listing = self.list_by_record(&self.0.local, shard, grace).await?;
            outcome = outcome.and(
                self.remove_orphans(&self.0.local, listing.orphans, grace, upkeep)
                    .await,
            );
        }
        outcome
    }

    pub(super) async fn list_by_record(
        &self,
        store: &impl BlobStore,
        shard: Shard,
        grace: Duration,
    ) -> Result<BlobListing, Error> {
        // Files are listed before the state is read, so an old file without a record was abandoned or deleted.
        let listed = shard.list(store).await?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        let mut listing = BlobListing::default();
        for blob in listed {
            if state.blob(&blob.id.0).await?.is_some() {
                listing.recorded.push(blob);
            } else if blob.age >= grace {
                listing.orphans.push(blob);
            }
        }
        Ok(listing)
    }

    /// Removes the orphans of a listing, except those that have been stored or recorded since.
    pub(super) async fn remove_orphans(
        &self,
        store: &impl BlobStore,
        orphans: Vec<StoredBlob>,
        grace: Duration,
        upkeep: &mut MaintenanceStats,
    ) -> Result<(), Error> {
        let mut skipped = SkippedFailure::default();
        for blob in orphans {
            if self.0.cluster.state().blob(&blob.id.0).await?.is_some() {
                continue;
            }
            match store.remove_aged(blob.id, grace).await {
                Ok(true) => {
                    upkeep.removed += 1;
                    upkeep.removed_bytes += blob.bytes;
                }
                Ok(false) => {}
                Err(error) => skipped.note(self, Err(error.into())).await?,
            }
        }
        skipped.finish()
    }

    /// Reads a blob. An unavailable blob is counted as missing and yields `None`, so that the round can continue.
    pub(super) async fn find(
        &self,
        id: BlobId,
        upkeep: &mut MaintenanceStats,
    ) -> Result<Option<Bytes>, Error> {
        match self.get(id).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(
                error @ (Error::Missing { .. }
                | Error::Unreachable { .. }
                | Error::Store(BlobError::DamagedInBucket { .. } | BlobError::Io { .. })),
            ) => {
                tracing::error!(%error, "a blob is missing");
                upkeep.missing += 1;
                Ok(None)
            }
            // The next repair pass reports it.
            Err(error) if error.is_cold() => {
                upkeep.missing += 1;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
