//! Tracks the blobs that need this node's attention. It follows the changes of the records and the failed reads, so
//! its cost does not depend on the number of healthy blobs. An occasional full scan finds deleted files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use cluster::membership::BlobCensus;
use cluster::proto::BlobRecord;
use cluster::state::PAGE_ROWS_MAX;
use common::config::BlobCopies;
use common::util::clock::now_ms;
use storage::BlobId;
use tokio::sync::Semaphore;

use super::{Blobs, Error, MaintenanceStats, Voters};

/// The pause between two routine scans is at least this many times the duration of a scan.
const SCAN_PAUSE_FACTOR: u32 = 100;
/// Maximum number of failed reads that wait for the next refresh.
const SUSPECTS_MAX: usize = 65_536;

/// What the members' answers say about a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// In the bucket, or on a majority of the voters.
    Durable,
    /// On too few voters.
    Scarce,
    /// Only members that do not answer may have it.
    Unreachable,
    /// No member has it, and its object is in a storage class that does not allow reads.
    Cold,
    /// No member has it.
    Lost,
    /// No responding member has it, but nothing needs it.
    Unneeded,
}

/// The result of a repair attempt that left work to do.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub condition: Condition,
    pub census: BlobCensus,
    pub retry_at: Instant,
}

/// A blob that needs attention.
#[derive(Clone, Debug)]
pub(super) struct PendingBlob {
    pub record: BlobRecord,
    /// This node should have a copy, and has none.
    pub is_missing: bool,
    /// The record names neither the bucket nor a majority of the voters.
    pub has_few_holders: bool,
    /// A read failed, and no durable copy has been found since.
    pub is_suspect: bool,
    pub finding: Option<Finding>,
}

impl PendingBlob {
    pub fn condition(&self) -> Condition {
        match &self.finding {
            Some(finding) => finding.condition,
            None if self.has_few_holders => Condition::Scarce,
            None => Condition::Durable,
        }
    }

    /// The time in which a transfer of the blob normally ends.
    pub fn transfer_time(&self) -> Duration {
        Duration::from_millis(2000 + 100 * (self.record.size >> 20))
    }

    /// Whether the writer is probably still sending the blob to `node`. It waited only for a majority.
    pub fn is_in_transit_to(&self, node: u64) -> bool {
        let age = Duration::from_millis(now_ms().abs_diff(self.record.changed_ms));
        let is_known_absent =
            self.is_suspect || self.finding.is_some() || self.record.holders.contains(&node);
        !is_known_absent && !self.has_few_holders && age < self.transfer_time()
    }
}

/// A completed full scan.
struct Scan {
    voters: Voters,
    ended: Instant,
    duration: Duration,
}

#[derive(Default)]
pub(super) struct InventoryState {
    pub pending: BTreeMap<BlobId, PendingBlob>,
    /// Files that exist, but whose last read failed.
    pub unreadable: BTreeSet<BlobId>,
    /// The sessions that need a lost blob.
    pub affected_sessions: Vec<String>,
    /// Heaps that are known to need none of the lost blobs.
    pub restorable_heaps: BTreeSet<Vec<u8>>,
    /// The work of the scrub and the repairs since the last maintenance round.
    pub stats: MaintenanceStats,
    /// Blobs to compare with their records at the next refresh.
    pub stale: BTreeSet<BlobId>,
    suspects: BTreeSet<BlobId>,
    scan: Option<Scan>,
}

pub(super) struct Inventory {
    state: Mutex<InventoryState>,
    /// Has one permit, which serializes refreshes.
    refreshing: Semaphore,
}

impl Inventory {
    pub fn new() -> Self {
        Self {
            state: Mutex::default(),
            refreshing: Semaphore::new(1),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, InventoryState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a blob could not be read.
    pub fn suspect(&self, id: BlobId) {
        let mut state = self.lock();
        if state.suspects.len() < SUSPECTS_MAX {
            state.suspects.insert(id);
        }
    }

    /// Notes that this node has an intact copy.
    pub fn found(&self, id: BlobId) {
        let mut state = self.lock();
        state.unreadable.remove(&id);
        if state.pending.contains_key(&id) {
            state.stale.insert(id);
        }
    }

    pub fn with_condition(&self, condition: Condition) -> BTreeSet<BlobId> {
        let state = self.lock();
        let matching = state
            .pending
            .iter()
            .filter(|(_, blob)| blob.condition() == condition);
        matching.map(|(id, _)| *id).collect()
    }
}

impl Blobs {
    /// Whether this node fetches every blob while it is a voter.
    pub(super) fn holds_all(&self) -> bool {
        self.0.bucket.is_none() && self.0.options.copies == BlobCopies::All
    }

    /// Returns for each blob whether this node has a file, without reading it.
    pub async fn holds(&self, ids: Vec<BlobId>) -> Vec<bool> {
        let local = Arc::clone(&self.0.local);
        let held = spawn_blocking(move || ids.iter().map(|id| local.contains(id)).collect());
        held.await.unwrap_or_default()
    }

    /// Updates the inventory from the local state. Scans all records if the last scan is older than `scan_age_max`
    /// and was quick enough; an age of zero forces the scan.
    pub(super) async fn refresh_inventory(&self, scan_age_max: Duration) -> Result<(), Error> {
        let inventory = &self.0.inventory;
        let _permit = inventory.refreshing.acquire().await;
        let Some(node) = self.0.cluster.node() else {
            return Ok(());
        };
        let voters = Voters::of(&self.0.cluster);
        // Taken, so that a failed or cancelled refresh is followed by a full scan.
        let scan = inventory.lock().scan.take();
        let changed = self.0.cluster.state().take_changed_blobs();
        let scan = scan.filter(|scan| {
            let pause = scan_age_max.max(scan.duration * SCAN_PAUSE_FACTOR);
            changed.is_some()
                && scan.voters == voters
                && !scan_age_max.is_zero()
                && scan.ended.elapsed() < pause
        });
        let suspects = std::mem::take(&mut inventory.lock().suspects);
        let mut ids = std::mem::take(&mut inventory.lock().stale);
        ids.extend(&suspects);
        ids.extend(
            changed
                .iter()
                .flatten()
                .filter_map(|hash| BlobId::try_from(&hash[..]).ok()),
        );
        if scan.is_none() {
            // A scan does not see deleted records.
            ids.extend(inventory.lock().pending.keys());
        }
        let mut records = Vec::new();
        for id in ids {
            match self.0.cluster.state().blob(&id.0).await? {
                Some(record) => records.push(record),
                None => {
                    let mut state = inventory.lock();
                    state.pending.remove(&id);
                    state.unreadable.remove(&id);
                }
            }
        }
        self.compare(records, node, &voters, &suspects).await;
        let scan = match scan {
            Some(scan) => scan,
            None => self.scan(node, voters).await?,
        };
        inventory.lock().scan = Some(scan);
        Ok(())
    }

    async fn scan(&self, node: u64, voters: Voters) -> Result<Scan, Error> {
        let started = Instant::now();
        let mut after = None::<Vec<u8>>;
        loop {
            let page = self
                .0
                .cluster
                .state()
                .blobs(after.as_deref(), PAGE_ROWS_MAX)
                .await?;
            after = page.rows.last().map(|record| record.hash.clone());
            self.compare(page.rows, node, &voters, &BTreeSet::new())
                .await;
            if !page.more {
                return Ok(Scan {
                    voters,
                    ended: Instant::now(),
                    duration: started.elapsed(),
                });
            }
        }
    }

    /// Compares records with the local files, and adds or removes their pending entries.
    async fn compare(
        &self,
        records: Vec<BlobRecord>,
        node: u64,
        voters: &Voters,
        suspects: &BTreeSet<BlobId>,
    ) {
        if records.is_empty() {
            return;
        }
        let records: Vec<_> = records
            .into_iter()
            .filter_map(|record| Some((BlobId::try_from(&record.hash[..]).ok()?, record)))
            .collect();
        let held = self
            .holds(records.iter().map(|(id, _)| *id).collect())
            .await;
        let is_voter = voters.contains(node);
        let mut state = self.0.inventory.lock();
        for ((id, record), has_file) in records.into_iter().zip(held) {
            let previous = state.pending.remove(&id);
            let has_copy = has_file && !state.unreadable.contains(&id);
            let is_listed = record.holders.contains(&node);
            let should_hold = !record.in_bucket && (is_listed || is_voter && self.holds_all());
            let needs_upload = self.0.bucket.is_some() && !record.in_bucket && has_copy;
            let was_suspect = previous.as_ref().is_some_and(|blob| blob.is_suspect);
            // A first or last reference changes whether the blob is needed.
            let finding = previous
                .filter(|blob| (blob.record.references == 0) == (record.references == 0))
                .and_then(|blob| blob.finding);
            let blob = PendingBlob {
                is_missing: should_hold && !has_copy,
                has_few_holders: !record.in_bucket
                    && !voters.is_majority(&record.holders.iter().copied().collect()),
                is_suspect: !has_copy && (was_suspect || suspects.contains(&id)),
                finding: finding
                    .filter(|finding| !has_copy || finding.census.holders.contains(&node)),
                record,
            };
            let needs_holders = blob.has_few_holders && (is_voter || has_copy);
            if blob.is_missing || blob.is_suspect || needs_holders || needs_upload {
                state.pending.insert(id, blob);
            }
        }
    }
}
