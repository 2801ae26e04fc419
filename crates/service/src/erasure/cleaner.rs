//! Does this node's part of the unfinished erasures. Every duty can be repeated, so a restart needs no local record.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::jobs::Jobs;
use cluster::node::{Cluster, DiskLevel, MaintenanceError, Phase, ProposeError, ReadError};
use cluster::proto::command::Kind;
use cluster::proto::{
    AdvanceErasure, ConfirmErasure, ErasurePhase, ErasureRecord, ErasureStep, Reason,
};
use common::util::backoff::Backoff;
use common::util::error_chain::error_chain;
use stored_data::archive::{self, Archive, ArchiveEraser, EarlierArchives};
use stored_data::blobs::{self, BlobErasureError, Blobs};
use stored_data::history_packs::{self, PackWriter, Packer};
use stored_data::proposal::Proposal;

use super::batching;
use crate::cache_eraser::{self, CacheEraser};

/// Time limit for the waits of one attempt, such as for a snapshot or a backup.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);
/// Time limit for one read or write of the replicated state.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which a follower checks whether it leads, while the leader has a duty.
const LEADER_CHECK_PERIOD: Duration = Duration::from_millis(500);
/// The pause after a failed attempt. It doubles up to the maximum.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The pause after freeing space, in which the node measures its disk and reports the result.
const LOW_DISK_PAUSE: Duration = Duration::from_secs(2);
/// The first pass waits for the writes in progress, which can leave further sparse packs and garbage.
const COLLECTION_PASSES: usize = 2;

#[derive(Debug, thiserror::Error)]
enum DutyError {
    #[error(transparent)]
    Caches(#[from] cache_eraser::Error),
    #[error(transparent)]
    Packs(#[from] history_packs::Error),
    #[error(transparent)]
    Blobs(#[from] blobs::Error),
    #[error(transparent)]
    BlobErasure(#[from] BlobErasureError),
    #[error(transparent)]
    Files(#[from] MaintenanceError),
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("the cluster refused the confirmation: {0:?}")]
    Refused(Reason),
}

/// Each duty has its own loop, so that a failing bucket or a long compaction delays no other.
#[derive(Clone, Copy, Debug)]
enum Duty {
    Caches,
    Collection,
    Disk,
    Bucket,
}

impl Duty {
    const ALL: [Self; 4] = [Self::Caches, Self::Collection, Self::Disk, Self::Bucket];

    fn needs_leader(self) -> bool {
        matches!(self, Self::Collection | Self::Bucket)
    }

    /// Returns the erasures that wait for this duty.
    fn select(self, erasures: &[ErasureRecord], node: u64) -> Vec<ErasureRecord> {
        let is_waiting = |erasure: &&ErasureRecord| match self {
            Self::Caches => erasure.awaits_caches(node),
            Self::Collection => erasure.phase() == ErasurePhase::Collecting,
            Self::Disk => erasure.awaits_disk(node),
            Self::Bucket => erasure.awaits_bucket(),
        };
        erasures.iter().filter(is_waiting).cloned().collect()
    }

    /// Whether an erasure will need this duty later. Only the duties that rewrite the whole state wait for that.
    fn is_coming(self, erasure: &ErasureRecord, node: u64) -> bool {
        match self {
            Self::Caches | Self::Collection => false,
            Self::Disk => erasure.pending_disks.contains(&node) && !erasure.awaits_disk(node),
            Self::Bucket => erasure.pending_bucket && !erasure.awaits_bucket(),
        }
    }

    fn confirmation(self, erasure: &ErasureRecord, node: u64, bucket_is_versioned: bool) -> Kind {
        let step = match self {
            Self::Caches => ErasureStep::Caches,
            Self::Disk => ErasureStep::Disk,
            Self::Bucket => ErasureStep::Bucket,
            Self::Collection => {
                return Kind::AdvanceErasure(AdvanceErasure {
                    id: erasure.id,
                    from: ErasurePhase::Collecting.into(),
                    ..AdvanceErasure::default()
                });
            }
        };
        Kind::ConfirmErasure(ConfirmErasure {
            id: erasure.id,
            step: step.into(),
            node,
            clean_index: erasure.clean_index,
            bucket_is_versioned: bucket_is_versioned && step == ErasureStep::Bucket,
        })
    }
}

/// Starts the loops that remove erased data from this node and, while it leads, from the bucket.
pub fn start_cleaner(
    jobs: &Jobs,
    cluster: Cluster,
    blobs: Blobs,
    caches: CacheEraser,
    packer: &Packer,
    archive: Option<&Archive>,
) {
    let runner = Arc::new(DutyRunner {
        cluster,
        blobs,
        caches,
        packs: packer.writer.clone(),
        archive: archive.map(|archive| archive.eraser.clone()),
        files_clean_index: AtomicU64::new(0),
    });
    for duty in Duty::ALL {
        jobs.spawn("erasure cleaner", Arc::clone(&runner).run(duty));
    }
}

struct DutyRunner {
    cluster: Cluster,
    blobs: Blobs,
    caches: CacheEraser,
    packs: PackWriter,
    archive: Option<ArchiveEraser>,
    /// The index up to which this process has cleaned the log and the state, so that a retry need not copy them again.
    files_clean_index: AtomicU64,
}

impl DutyRunner {
    async fn run(self: Arc<Self>, duty: Duty) {
        let mut phase = self.cluster.phase();
        drop(
            phase
                .wait_for(|phase| matches!(phase, Phase::Member { .. }))
                .await,
        );
        let Some(node) = self.cluster.node() else {
            return;
        };
        let mut erasures = self.cluster.state().watch_erasures();
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        while erasures
            .wait_for(|erasures| !duty.select(erasures, node).is_empty())
            .await
            .is_ok()
        {
            if matches!(duty, Duty::Collection) && self.cluster.disk_level() != DiskLevel::Roomy {
                self.free_space().await;
            }
            if self.rewrites_state(duty) {
                let state_bytes = self.cluster.state().state_bytes();
                batching::gather(&mut erasures, state_bytes, |erasure| {
                    duty.is_coming(erasure, node)
                })
                .await;
            }
            if duty.needs_leader() && !self.cluster.leads() {
                tokio::time::sleep(LEADER_CHECK_PERIOD).await;
            } else if let Err(error) = self.attempt(duty, node).await {
                tracing::warn!(
                    ?duty,
                    error = error_chain(&error),
                    "an erasure cannot proceed on this node; will retry"
                );
                backoff.sleep().await;
            } else {
                backoff.reset();
            }
        }
    }

    fn rewrites_state(&self, duty: Duty) -> bool {
        match duty {
            Duty::Caches | Duty::Collection => false,
            Duty::Disk => true,
            Duty::Bucket => self.archive.is_some() && self.cluster.leads(),
        }
    }

    /// Removes the blobs that the leader has collected so far, so that this disk accepts the rewritten packs.
    async fn free_space(&self) {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        if let Err(error) = self.blobs.erase_local_orphans(deadline).await {
            tracing::info!(%error, "cannot free disk space for an erasure yet");
        }
        tokio::time::sleep(LOW_DISK_PAUSE).await;
    }

    /// Does a duty once for all erasures that wait for it, and confirms it.
    #[boxed]
    async fn attempt(&self, duty: Duty, node: u64) -> Result<(), DutyError> {
        // A node that replays its log passes through erasures that it has already confirmed.
        let state = self
            .cluster
            .linearizable(Instant::now() + REQUEST_TIMEOUT)
            .await?;
        let mut erasures = duty.select(&state.watch_erasures().borrow(), node);
        if erasures.is_empty() {
            return Ok(());
        }
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        let mut remaining = Ok(());
        match duty {
            Duty::Caches => remaining = self.clean_caches(&mut erasures).await,
            Duty::Collection => self.collect(&erasures, deadline).await?,
            Duty::Disk => self.clean_disk(&erasures, deadline).await?,
            Duty::Bucket => self.clean_bucket(&erasures, deadline).await?,
        }
        let bucket_is_versioned = self
            .archive
            .as_ref()
            .is_some_and(ArchiveEraser::is_bucket_versioned);
        for erasure in &erasures {
            let command = duty.confirmation(erasure, node, bucket_is_versioned);
            Proposal::internal(&self.cluster, command, Instant::now() + REQUEST_TIMEOUT)
                .applied_locally()
                .commit(|refused| DutyError::Refused(refused.reason()))
                .await?;
            tracing::info!(erasure = erasure.id, ?duty, "finished a step of an erasure");
        }
        remaining
    }

    /// Leaves only the erasures whose caches are clean, so that one which fails holds up no other.
    #[boxed]
    async fn clean_caches(&self, erasures: &mut Vec<ErasureRecord>) -> Result<(), DutyError> {
        let mut result = Ok(());
        for erasure in std::mem::take(erasures) {
            if let Some(target) = &erasure.target
                && let Err(error) = self.caches.erase(target).await
            {
                result = Err(error.into());
            } else {
                erasures.push(erasure);
            }
        }
        // An image or a history pack of the erased heaps must get its record before the collection.
        self.blobs.settle_short_writes().await;
        result
    }

    async fn collect(
        &self,
        erasures: &[ErasureRecord],
        deadline: Instant,
    ) -> Result<(), DutyError> {
        let owners: Vec<_> = erasures
            .iter()
            .filter_map(|erasure| Some(erasure.target.as_ref()?.owner.clone()))
            .collect();
        for _ in 0..COLLECTION_PASSES {
            let rewritten = self.packs.rewrite_all_sparse().await;
            // A low disk refuses the new packs until the garbage is gone.
            self.blobs.erase_garbage(&owners, deadline).await?;
            rewritten?;
        }
        Ok(())
    }

    async fn clean_disk(
        &self,
        erasures: &[ErasureRecord],
        deadline: Instant,
    ) -> Result<(), DutyError> {
        let clean_index = erasures
            .iter()
            .map(|erasure| erasure.clean_index)
            .max()
            .unwrap_or(0);
        if self.files_clean_index.load(Ordering::Relaxed) < clean_index {
            // This frees space for the new files.
            self.blobs.erase_local_orphans(deadline).await?;
            let rewrite = |deadline| self.cluster.erase_deleted_rows(deadline);
            self.cluster
                .while_progressing(ATTEMPT_TIMEOUT, rewrite)
                .await?;
            tracing::info!(erasures = erasures.len(), "rewrote the state for erasures");
            self.files_clean_index.store(clean_index, Ordering::Relaxed);
        }
        // A download that was in progress may have added a copy.
        self.blobs
            .erase_local_orphans(Instant::now() + ATTEMPT_TIMEOUT)
            .await?;
        if let Some(archive) = &self.archive
            && !erasures.iter().all(ErasureRecord::awaits_bucket)
        {
            archive.remove_obsolete(&self.cluster_id()?).await?;
        }
        Ok(())
    }

    async fn clean_bucket(
        &self,
        erasures: &[ErasureRecord],
        deadline: Instant,
    ) -> Result<(), DutyError> {
        let Some(archive) = &self.archive else {
            return Ok(());
        };
        // In this order, the archive never refers to a blob that is gone.
        let orphans = self.blobs.bucket_orphans().await?;
        let started_ms = erasures
            .iter()
            .map(|erasure| erasure.started_ms)
            .max()
            .unwrap_or(0);
        let earlier = archive
            .erase(&self.cluster_id()?, started_ms, deadline)
            .await?;
        if earlier == EarlierArchives::Deleted {
            self.blobs.erase_bucket_orphans(orphans, deadline).await?;
        }
        Ok(())
    }

    fn cluster_id(&self) -> Result<String, ProposeError> {
        Ok(self
            .cluster
            .cluster_id()
            .ok_or(ProposeError::NotMember)?
            .to_string())
    }
}
