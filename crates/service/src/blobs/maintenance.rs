//! Blob maintenance. Each node periodically verifies its copies, fetches those that it should have, replicates blobs
//! that are on too few voters, and removes blobs that the cluster has deleted. After a change of voters, replication
//! starts immediately, because the removal of a member waits for it.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use cluster::proto::command::Kind;
use cluster::proto::{BlobRecord, PutBlob};
use cluster::state::PAGE_ROWS_MAX;
use storage::{BlobError, BlobId, BlobStore, StoredBlob};
use tokio::time::MissedTickBehavior;

use super::{Blobs, Error, Inner, MaintenanceRound, Voters, is_alive, remote};
use crate::proposal::Proposal;

/// Files younger than this are not removed, because a command may be about to reference them.
pub const GRACE: Duration = Duration::from_secs(3600);
/// Time limit for one maintenance operation.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between checks for a change of voters.
const VOTERS_PERIOD: Duration = Duration::from_secs(1);
/// Delay before retrying a replication that some voters did not accept.
const RETRY: Duration = Duration::from_secs(10);

/// Statistics of one maintenance round.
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

/// Runs maintenance until the blob service is dropped.
pub(super) async fn maintenance_loop(blobs: Weak<Inner>, period: Duration) {
    let mut beat = tokio::time::interval(period);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Skip the immediate first tick, because a node is busy right after it starts.
    beat.tick().await;
    let mut look = tokio::time::interval(VOTERS_PERIOD);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Blobs from before the bucket was configured must be uploaded right away, because the archived log needs them.
    let has_bucket = blobs.upgrade().is_some_and(|blobs| blobs.bucket.is_some());
    let mut last_logged = None;
    let mut spread_among = has_bucket.then(|| Voters(Vec::new()));
    loop {
        let is_due = tokio::select! {
            _ = beat.tick() => true,
            _ = look.tick() => false,
        };
        let Some(blobs) = blobs.upgrade().map(Blobs) else {
            return;
        };
        if is_due {
            round(&blobs, period).await;
            continue;
        }
        let voters = Voters::of(&blobs.0.cluster);
        if *spread_among.get_or_insert_with(|| replicated_at_startup(&blobs)) == voters {
            continue;
        }
        match blobs.replicate_all(&mut MaintenanceStats::default()).await {
            Ok(true) => spread_among = Some(voters),
            unfinished => {
                let why = unfinished.err().map(|error| error.to_string());
                if last_logged.as_ref() != Some(&why) {
                    tracing::info!(why, "blob replication is not complete yet");
                    last_logged = Some(why);
                }
                look.reset_after(RETRY);
            }
        }
    }
}

/// The voters among which the blobs are assumed to be replicated when this node starts. A learner that is down may be a
/// demoted voter whose removal waits for a replication that the restart interrupted.
fn replicated_at_startup(blobs: &Blobs) -> Voters {
    let members = blobs.0.cluster.status().members;
    let may_be_pending = members
        .iter()
        .any(|member| !member.voter && !member.compute && !member.alive);
    if may_be_pending {
        Voters(Vec::new())
    } else {
        Voters::of(&blobs.0.cluster)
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
        Err(error) => tracing::debug!(%error, "blob maintenance failed; the next round will retry"),
    }
}

impl Blobs {
    /// Runs one maintenance round. Files younger than `grace` are not removed.
    ///
    /// # Errors
    /// Fails if there is no leader, or if the local disk or the bucket fails.
    pub async fn run_maintenance(&self, grace: Duration) -> Result<MaintenanceStats, Error> {
        let mut upkeep = MaintenanceStats::default();
        let local = &self.0.local;
        // Files are listed before the state is read, so an old file without a record was abandoned or deleted.
        for blob in self.sweep(local, grace, &mut upkeep).await? {
            upkeep.read += 1;
            if let Err(error) = self.get_here(blob.id).await {
                tracing::error!(%error, "a local blob is damaged");
                upkeep.damaged += 1;
            }
        }
        if let Some(bucket) = &self.0.bucket
            && self.0.cluster.leads()
        {
            self.require_ownership(bucket).await?;
            let there = self.sweep(&bucket.blobs, GRACE, &mut upkeep).await?;
            self.upload_missing(bucket, &there, &mut upkeep).await?;
            self.verify_bucket(bucket, &mut upkeep).await?;
        }
        self.replicate_all(&mut upkeep).await?;
        let ended = SystemTime::now();
        self.0
            .last_round
            .send_replace(Some(MaintenanceRound { ended, upkeep }));
        Ok(upkeep)
    }

    /// Copies every blob to where it should be. Returns `false` if some blob is still on too few voters.
    async fn replicate_all(&self, upkeep: &mut MaintenanceStats) -> Result<bool, Error> {
        if let Some(bucket) = &self.0.bucket {
            self.require_ownership(bucket).await?;
        }
        let (mut all, mut after) = (true, None::<Vec<u8>>);
        loop {
            let state = self.0.cluster.state();
            let page = state.blobs(after.as_deref(), PAGE_ROWS_MAX).await?;
            for record in &page.rows {
                all &= self.replicate(record, upkeep).await?;
            }
            after = page.rows.last().map(|record| record.hash.clone());
            if !page.more {
                return Ok(all);
            }
        }
    }

    /// Removes blobs that have no record and are older than `grace`. Returns the blobs that have a record.
    pub(super) async fn sweep(
        &self,
        store: &impl BlobStore,
        grace: Duration,
        upkeep: &mut MaintenanceStats,
    ) -> Result<Vec<StoredBlob>, Error> {
        let listed = store.list().await?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        let state = self.0.cluster.linearizable(deadline).await?;
        let mut known = Vec::with_capacity(listed.len());
        for blob in listed {
            if state.blob(&blob.id.0).await?.is_some() {
                known.push(blob);
            } else if blob.age >= grace && store.remove_aged(blob.id, grace).await? {
                upkeep.removed += 1;
                upkeep.removed_bytes += blob.bytes;
            }
        }
        Ok(known)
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
            Err(error) => Err(error),
        }
    }

    /// Ensures that this node has its assigned copy of a blob, and that the bucket or a majority of the voters has the
    /// blob. Returns `false` if too few voters accepted a copy.
    async fn replicate(
        &self,
        record: &BlobRecord,
        upkeep: &mut MaintenanceStats,
    ) -> Result<bool, Error> {
        let cluster = &self.0.cluster;
        let (Ok(id), Some(here)) = (BlobId::try_from(&record.hash[..]), cluster.node()) else {
            return Ok(true);
        };
        let mut holders: BTreeSet<u64> = record.holders.iter().copied().collect();
        let listed = holders.contains(&here);
        let mut put = PutBlob {
            hash: record.hash.clone(),
            size: record.size,
            ..PutBlob::default()
        };
        let deadline = Instant::now() + STEP_TIMEOUT;
        if let Some(bucket) = &self.0.bucket {
            // The blob predates the bucket, so any of its holders uploads it.
            if !record.in_bucket && listed {
                let Some(bytes) = self.find(id, upkeep).await? else {
                    return Ok(true);
                };
                self.put_in_bucket(bucket, id, bytes, deadline).await?;
                put.in_bucket = true;
                Proposal::internal(cluster, Kind::PutBlob(put), deadline)
                    .send()
                    .await?;
                upkeep.uploaded += 1;
            }
            return Ok(true);
        }
        let voters = Voters::of(cluster);
        let too_few = !record.in_bucket && !voters.is_majority(&holders);
        // An unlisted copy counts too: it may have arrived after a majority already had the blob.
        let has = self.0.local.contains(&id);
        if !(if has { too_few } else { listed }) {
            return Ok(true);
        }
        let Some(bytes) = self.find(id, upkeep).await? else {
            return Ok(true);
        };
        upkeep.fetched += 1;
        if !too_few {
            return Ok(true);
        }
        holders.insert(here);
        // Send copies one at a time, and stop at a majority.
        for node in voters.others(here) {
            if voters.is_majority(&holders) {
                break;
            }
            if holders.contains(&node) || !is_alive(cluster, node) {
                continue;
            }
            match remote::put(cluster, node, id, bytes.clone()).await {
                Ok(()) => drop(holders.insert(node)),
                Err(error) => {
                    let node = cluster.peers().name_of(node);
                    tracing::warn!(node, %error, blob = %id, "failed to replicate a blob to a voter");
                }
            }
        }
        if !voters.is_majority(&holders) {
            return Ok(false);
        }
        put.holders = holders.into_iter().collect();
        let deadline = Instant::now() + STEP_TIMEOUT;
        Proposal::internal(cluster, Kind::PutBlob(put), deadline)
            .send()
            .await?;
        Ok(true)
    }
}
