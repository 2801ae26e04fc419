//! Works through the inventory: fetches the copies that this node lacks, and sends blobs that have too few holders to
//! other voters or to the bucket.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::{Duration, Instant};

use cluster::membership::BlobCensus;
use cluster::node::DiskLevel;
use cluster::proto::PutBlob;
use cluster::proto::command::Kind;
use cluster::state::LowDisk;
use futures::future::join_all;
use storage::BlobId;
use tokio::sync::Semaphore;

use super::inventory::{Condition, PendingBlob};
use super::maintenance::STEP_TIMEOUT;
use super::{Blobs, Error, Inner, Voters, is_alive, remote};
use crate::proposal::Proposal;

const PASS_PERIOD: Duration = Duration::from_millis(500);
/// Minimum interval between the scans that find deleted files.
const SCAN_PERIOD: Duration = Duration::from_secs(30);
const BATCH_BLOBS_MAX: usize = 256;
/// Limits of the concurrent transfers. A larger blob is transferred alone.
const TRANSFERS_MAX: u32 = 8;
const TRANSFER_BYTES_MAX: u32 = 32 << 20;
/// While the same blobs stay lost, the search for their sessions pauses for this many times its duration.
const SEARCH_PAUSE_FACTOR: u32 = 100;

/// Which pending blobs a pass handles.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RepairScope {
    Due,
    All,
}

/// Repairs blobs until the blob service is dropped.
pub(super) async fn repair_loop(service: Weak<Inner>) {
    let mut search_at = Instant::now();
    loop {
        tokio::time::sleep(PASS_PERIOD).await;
        let Some(blobs) = service.upgrade().map(Blobs) else {
            return;
        };
        if let Err(error) = Box::pin(blobs.repair(RepairScope::Due)).await {
            tracing::debug!(%error, "blob repair failed; the next pass will retry");
        }
        let started = Instant::now();
        if started >= search_at {
            blobs.update_affected_sessions().await;
            search_at = started + started.elapsed() * SEARCH_PAUSE_FACTOR;
        }
    }
}

impl Blobs {
    /// Runs one repair pass.
    pub(super) async fn repair(&self, scope: RepairScope) -> Result<(), Error> {
        let Some(node) = self.0.cluster.node() else {
            return Ok(());
        };
        let _permit = self.0.repairing.acquire().await;
        self.refresh_inventory(match scope {
            RepairScope::Due => SCAN_PERIOD,
            RepairScope::All => Duration::ZERO,
        })
        .await?;
        let due = self.due_blobs(node, scope);
        for batch in due.chunks(BATCH_BLOBS_MAX) {
            self.repair_batch(node, batch).await;
            self.0.inventory.lock().stale.extend(batch);
            self.refresh_inventory(Duration::MAX).await?;
            self.classify(batch).await?;
        }
        self.publish_findings().await;
        if !due.is_empty() || scope == RepairScope::All {
            self.withdraw_declarations(&due).await?;
        }
        Ok(())
    }

    /// Lists the blobs to repair, with the scarce ones first.
    fn due_blobs(&self, node: u64, scope: RepairScope) -> Vec<BlobId> {
        let now = Instant::now();
        let is_due = |blob: &PendingBlob| match &blob.finding {
            Some(finding) => finding.retry_at <= now,
            None => !blob.is_in_transit_to(node),
        };
        let state = self.0.inventory.lock();
        let mut due: Vec<_> = state
            .pending
            .iter()
            .filter(|(_, blob)| scope == RepairScope::All || is_due(blob))
            .collect();
        due.sort_by_key(|(_, blob)| blob.condition() != Condition::Scarce);
        due.into_iter().map(|(id, _)| *id).collect()
    }

    async fn repair_batch(&self, node: u64, ids: &[BlobId]) {
        let budget = Semaphore::new(TRANSFER_BYTES_MAX as usize);
        let censuses = self.census(ids).await;
        let mut repairs = Vec::new();
        for (id, census) in ids.iter().zip(&censuses) {
            repairs.push(self.repair_blob(node, *id, census, &budget));
        }
        let mut failures = Vec::new();
        for (id, result) in ids.iter().zip(join_all(repairs).await) {
            let is_retry = self
                .0
                .inventory
                .lock()
                .pending
                .get(id)
                .is_some_and(|blob| blob.finding.is_some());
            match result {
                // This is normal while a new voter starts. If it lasts, the problem `blobs_scarce` reports it.
                Err(Error::NotDurable { .. }) if self.0.bucket.is_none() => {
                    tracing::debug!(blob = %id, "too few voters accepted a blob; will retry");
                }
                Err(error) if !is_retry => failures.push((id, error)),
                _ => {}
            }
        }
        if let Some((id, error)) = failures.first() {
            let count = failures.len();
            tracing::warn!(count, first = %id, %error, "failed to repair blobs; will retry");
        }
    }

    async fn repair_blob(
        &self,
        node: u64,
        id: BlobId,
        census: &BlobCensus,
        budget: &Semaphore,
    ) -> Result<(), Error> {
        let blob = self.0.inventory.lock().pending.get(&id).cloned();
        let Some(blob) = blob.filter(|blob| !blob.record.in_bucket && !census.holders.is_empty())
        else {
            return Ok(());
        };
        let bytes = u32::try_from(blob.record.size).unwrap_or(u32::MAX);
        let _permit = budget
            .acquire_many(bytes.clamp(TRANSFER_BYTES_MAX / TRANSFERS_MAX, TRANSFER_BYTES_MAX))
            .await;
        if blob.is_missing {
            let is_extra = Voters::of(&self.0.cluster).is_majority(&census.holders)
                && !blob.record.holders.contains(&node);
            let has_space = self.0.cluster.disk_level() == DiskLevel::Roomy
                && (!is_extra || self.has_space_for_extra_copy(blob.record.size));
            if !has_space {
                return Ok(());
            }
            Box::pin(self.get(id)).await?;
            if self.holds(vec![id]).await != [true] {
                return Ok(());
            }
            self.0.inventory.lock().stats.fetched += 1;
        } else if !census.holders.contains(&node) {
            return Ok(());
        }
        Box::pin(self.make_durable(node, id)).await
    }

    pub(super) fn has_space_for_extra_copy(&self, bytes: u64) -> bool {
        let free_bytes = self.0.cluster.status().disk_free_bytes;
        free_bytes
            >= self
                .0
                .options
                .extra_copy_free_bytes_min
                .saturating_add(bytes)
    }

    /// Sends this node's copy to the bucket, or to further voters until a majority has it, and records that.
    async fn make_durable(&self, here: u64, id: BlobId) -> Result<(), Error> {
        let cluster = &self.0.cluster;
        // Another holder may have done it meanwhile.
        let Some(record) = cluster.state().blob(&id.0).await? else {
            return Ok(());
        };
        let voters = Voters::of(cluster);
        let mut holders: BTreeSet<u64> = record.holders.iter().copied().collect();
        if record.in_bucket || self.0.bucket.is_none() && voters.is_majority(&holders) {
            return Ok(());
        }
        let mut put = PutBlob {
            hash: record.hash,
            size: record.size,
            ..PutBlob::default()
        };
        if let Some(bucket) = &self.0.bucket {
            self.require_ownership(bucket).await?;
            let bytes = self.get(id).await?;
            self.put_in_bucket(bucket, id, bytes, Instant::now() + STEP_TIMEOUT)
                .await?;
            self.0.inventory.lock().stats.uploaded += 1;
            put.in_bucket = true;
        } else {
            let bytes = self.get(id).await?;
            holders.insert(here);
            for node in voters.others(here) {
                if voters.is_majority(&holders)
                    || holders.contains(&node)
                    || !is_alive(cluster, node)
                {
                    continue;
                }
                match remote::put(cluster, node, id, bytes.clone(), LowDisk::Refuse).await {
                    Ok(()) => {
                        holders.insert(node);
                        self.0.inventory.lock().stats.fetched += 1;
                    }
                    Err(error) => {
                        tracing::debug!(node, %error, blob = %id, "failed to send a blob to a voter")
                    }
                }
            }
            if !voters.is_majority(&holders) {
                return Err(Error::NotDurable { id });
            }
            put.holders = holders.into_iter().collect();
        }
        // Without a leader, waiting for the write would hold up the other repairs.
        if cluster.leader().is_some() {
            Proposal::internal(cluster, Kind::PutBlob(put), Instant::now() + STEP_TIMEOUT)
                .applied_locally()
                .send()
                .await?;
        }
        Ok(())
    }
}
