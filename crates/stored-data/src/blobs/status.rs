//! Blob storage status, as seen by one node.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use storage::BlobId;

use super::inventory::{Condition, PendingBlob};
use super::{Blobs, Error, MaintenanceStats};

/// Maximum wait for the latest records. The status is also available without a quorum.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum length of each list in a status.
const LISTED_MAX: usize = 10_000;

/// Blob counts and sizes for the cluster and for this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlobsStatus {
    /// Number of blobs recorded in the cluster state.
    pub blobs: u64,
    /// Total size of the recorded blobs, in bytes.
    pub bytes: u64,
    /// Number of blobs in the bucket.
    pub in_bucket: u64,
    /// Number of blobs that are neither in the bucket nor on a majority of the voters.
    pub too_few: u64,
    /// Number of copies on this node.
    pub here: u64,
    /// Total size of this node's copies, in bytes.
    pub here_bytes: u64,
    /// Number of blobs that this node should hold but does not.
    pub missing_here: u64,
    /// Number of local copies that have no record in the cluster state.
    pub unknown_here: u64,
    /// Number of local copies that were found damaged and quarantined.
    pub damaged_here: u64,
    /// Number of blobs that are only in a storage class that does not allow reads.
    pub cold: u64,
    /// The lost blobs.
    pub lost: Vec<BlobId>,
    /// The blobs that only unresponsive members may have.
    pub unreachable: Vec<BlobId>,
    /// The sessions that need a lost blob.
    pub affected_sessions: Vec<String>,
    /// The most recent maintenance round.
    pub last_round: Option<MaintenanceRound>,
}

impl BlobsStatus {
    fn count(&mut self, id: BlobId, blob: &PendingBlob, node: u64) {
        let condition = blob.condition();
        match condition {
            Condition::Unneeded => return,
            Condition::Cold => {
                self.cold += 1;
                return;
            }
            Condition::Lost if self.lost.len() < LISTED_MAX => self.lost.push(id),
            Condition::Unreachable if self.unreachable.len() < LISTED_MAX => {
                self.unreachable.push(id)
            }
            _ => {}
        }
        self.too_few += u64::from(blob.has_few_holders || condition != Condition::Durable);
        self.missing_here += u64::from(blob.is_missing && !blob.is_in_transit_to(node));
    }
}

/// A completed round of blob maintenance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaintenanceRound {
    /// When the round ended.
    pub ended: SystemTime,
    /// What the round found and repaired.
    pub upkeep: MaintenanceStats,
}

impl Blobs {
    /// Returns the blob status according to this node's local state, without reading any blob's contents.
    ///
    /// # Errors
    /// Fails if the blob directory or the cluster state cannot be read.
    pub async fn status(&self) -> Result<BlobsStatus, Error> {
        let inner = &*self.0;
        let state = inner.cluster.state();
        self.catch_up(CATCH_UP_TIMEOUT).await;
        let mut standing = BlobsStatus {
            damaged_here: inner.local.damaged().await?,
            last_round: *inner.last_round.borrow(),
            ..BlobsStatus::default()
        };
        for shard in self.shards() {
            let listed = shard.list(&inner.local).await?;
            standing.here += listed.len() as u64;
            standing.here_bytes += listed.iter().map(|blob| blob.bytes).sum::<u64>();
            let mut here: HashSet<BlobId> = listed.into_iter().map(|blob| blob.id).collect();
            let mut after: Option<Vec<u8>> = None;
            loop {
                let page = shard.records(state, after).await?;
                for record in &page.rows {
                    if let Ok(id) = BlobId::try_from(&record.hash[..]) {
                        here.remove(&id);
                    }
                    standing.blobs += 1;
                    standing.bytes += record.size;
                    standing.in_bucket += u64::from(record.in_bucket);
                }
                after = page.rows.last().map(|record| record.hash.clone());
                if !page.more {
                    break;
                }
            }
            standing.unknown_here += here.len() as u64;
        }
        self.refresh_inventory(Duration::ZERO).await?;
        let node = inner.cluster.node().unwrap_or_default();
        let inventory = inner.inventory.lock();
        for (id, blob) in &inventory.pending {
            standing.count(*id, blob, node);
        }
        if !standing.lost.is_empty() {
            standing.affected_sessions = inventory
                .affected_sessions
                .iter()
                .take(LISTED_MAX)
                .cloned()
                .collect();
        }
        Ok(standing)
    }
}
