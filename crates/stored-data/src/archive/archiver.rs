//! The leader's archive loop: uploads the log and state snapshots, and renews the claim on the bucket.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased;
use cluster::archive::LogAfter;
use cluster::node::Cluster;
use storage::{Bucket, Claim};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::claim_renewal::renew_claim;
use super::continuity::continued_archive;
use super::ownership::Ownership;
use super::state_writer::{StateWriter, UploadedSnapshot};
use super::{ArchiveEraser, ArchiveMetrics, ArchiveVerifier, Error, UploadSchedule, keys};
use crate::archive_progress::ArchiveProgress;

/// How often a node checks whether it has become the leader. This bounds how long it delays waiting callers.
const LEADER_CHECK_PERIOD: Duration = Duration::from_millis(100);
/// Approximate size of one log object, in bytes.
const LOG_OBJECT_BYTES: u64 = 8 << 20;
/// Minimum bytes of archived log before a new snapshot is worth writing.
const LOG_BYTES_MIN: u64 = 64 << 20;
/// A new snapshot is also written after this many log objects, because each costs a restore one request.
const LOG_OBJECTS_MAX: usize = 3600;
/// Time limit for the final round at shutdown.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a persistent failure is logged.
const FAILURE_LOG_PERIOD: Duration = Duration::from_secs(60);

/// Runs the archive loop.
pub(super) struct Archiver {
    bucket: Arc<Bucket>,
    claim: Arc<Claim>,
    ownership: Ownership,
    cluster: Cluster,
    writer: StateWriter,
    metrics: ArchiveMetrics,
    progress: ArchiveProgress,
    lead: Option<LeaderProgress>,
}

/// The archive's progress, tracked while this node is the leader.
struct LeaderProgress {
    cluster_id: String,
    /// Index of the last archived entry.
    end: Option<u64>,
    state_bytes: u64,
    log_bytes: u64,
    pieces: usize,
    /// A snapshot upload in progress. Log uploads do not wait for it.
    writing: Option<SnapshotUpload>,
}

struct SnapshotUpload {
    state: JoinHandle<Result<UploadedSnapshot, Error>>,
    /// Size of the archived log when the upload started. The snapshot supersedes that part of the log.
    log_bytes: u64,
    pieces: usize,
}

impl LeaderProgress {
    async fn collect_snapshot_upload(&mut self) -> Result<(), Error> {
        let ended = self.writing.take_if(|writing| writing.state.is_finished());
        let Some(ended) = ended else {
            return Ok(());
        };
        let kept = ended
            .state
            .await
            .expect("writing a snapshot should not panic")?;
        self.state_bytes = kept.bytes;
        self.log_bytes = self.log_bytes.saturating_sub(ended.log_bytes);
        self.pieces = self.pieces.saturating_sub(ended.pieces);
        Ok(())
    }
}

impl Archiver {
    pub fn new(
        bucket: Arc<Bucket>,
        claim: Arc<Claim>,
        cluster: Cluster,
        metrics: ArchiveMetrics,
        progress: ArchiveProgress,
    ) -> Self {
        let writer = StateWriter::new(
            Arc::clone(&bucket),
            Arc::clone(&claim),
            cluster.clone(),
            metrics.clone(),
        );
        let ownership = Ownership::new(
            Arc::clone(&bucket),
            Arc::clone(&claim),
            cluster.clone(),
            progress.clone(),
        );
        Self {
            bucket,
            claim,
            ownership,
            cluster,
            writer,
            metrics,
            progress,
            lead: None,
        }
    }

    pub fn eraser(&self) -> ArchiveEraser {
        ArchiveEraser {
            bucket: Arc::clone(&self.bucket),
            claim: Arc::clone(&self.claim),
            cluster: self.cluster.clone(),
            writer: self.writer.clone(),
            progress: self.progress.clone(),
        }
    }

    pub fn verifier(&self) -> ArchiveVerifier {
        ArchiveVerifier {
            bucket: Arc::clone(&self.bucket),
            claim: Arc::clone(&self.claim),
            ownership: self.ownership.clone(),
            cluster: self.cluster.clone(),
            writer: self.writer.clone(),
            metrics: self.metrics.clone(),
            end: self.progress.subscribe(),
            damage: watch::Sender::default(),
        }
    }

    pub async fn run(
        mut self,
        pace: UploadSchedule,
        verifier: ArchiveVerifier,
        stop: CancellationToken,
    ) {
        // Renew concurrently: a round may take long, and a node that finds the claim unchanged takes over the bucket.
        let renewals = renew_claim(self.ownership.clone());
        tokio::select! {
            never = renewals => match never {},
            never = verifier.run(pace.verify_period) => match never {},
            () = self.run_rounds(pace, &stop) => {}
        }
        match tokio::time::timeout(LAST_ROUND_TIMEOUT, self.last_round(&verifier)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::error!(%error, "failed to archive the end of the log before shutdown");
            }
            Err(_) => tracing::error!("timed out archiving the end of the log before shutdown"),
        }
    }

    /// Runs archive rounds until `stop` is cancelled.
    async fn run_rounds(&mut self, pace: UploadSchedule, stop: &CancellationToken) {
        let mut beat = tokio::time::interval(pace.period);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last_warning: Option<Instant> = None;
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = beat.tick() => {}
                () = self.progress.demanded() => {}
                () = self.wait_for_awaited_entry() => {}
                // A new leader archives immediately, however long the period is.
                () = self.wait_for_leadership(), if last_warning.is_none() => {}
            }
            let round = tokio::select! {
                () = stop.cancelled() => break,
                round = self.round() => round,
            };
            self.metrics.failing.set(i64::from(round.is_err()));
            match round {
                Ok(()) if last_warning.take().is_some() => {
                    tracing::info!("log archiving has resumed");
                }
                Ok(()) => {}
                Err(error) => {
                    self.metrics.failures.inc();
                    // If no archived index is known, the whole log counts as lag.
                    self.report_lag(self.progress.index());
                    // The next round lists the bucket again and finds what was written before the failure.
                    self.lead = None;
                    if last_warning
                        .is_none_or(|last_warning| last_warning.elapsed() >= FAILURE_LOG_PERIOD)
                    {
                        last_warning = Some(Instant::now());
                        tracing::error!(%error, "failed to archive the log to the bucket");
                    }
                }
            }
        }
    }

    /// Waits until this node is the leader and has not completed a round as leader yet.
    async fn wait_for_leadership(&self) {
        while self.lead.is_some() || !self.cluster.leads() {
            tokio::time::sleep(LEADER_CHECK_PERIOD).await;
        }
    }

    /// Waits for an applied entry that is not archived yet, and that a write may be waiting for.
    async fn wait_for_awaited_entry(&self) {
        // A change of the membership can turn the wait on.
        while !self.cluster.waits_for_archive() {
            tokio::time::sleep(LEADER_CHECK_PERIOD).await;
        }
        let Some(end) = self.lead.as_ref().and_then(|lead| lead.end) else {
            // This node was not the leader in the last round.
            return tokio::time::sleep(LEADER_CHECK_PERIOD).await;
        };
        let (state, period) = (self.cluster.state(), self.claim.period());
        while !state.wait_applied(end + 1, Instant::now() + period).await {}
    }

    async fn last_round(&mut self, verifier: &ArchiveVerifier) -> Result<(), Error> {
        self.round().await?;
        // The disks may be discarded after a clean stop, and then nothing could repair the archive.
        verifier.check_listing().await?;
        let voters = self.cluster.state().membership();
        let alone = voters.membership().voter_ids().count() == 1;
        if let Some(lead) = self.lead.as_ref().filter(|_| alone) {
            self.ownership.renew(&lead.cluster_id, true).await?;
        }
        Ok(())
    }

    async fn round(&mut self) -> Result<(), Error> {
        let cluster_id = self.cluster.cluster_id().filter(|_| self.cluster.leads());
        let Some(cluster_id) = cluster_id else {
            self.lead = None;
            self.progress.set_conflict(None);
            self.metrics.index.set(0);
            self.metrics.behind.set(0);
            return Ok(());
        };
        let mut lead = match self.lead.take() {
            Some(lead) => lead,
            None => self.begin(cluster_id.to_string()).await?,
        };
        // Another cluster may take over a bucket whose claim is stale, and later uploads would never be restored.
        let (age, period) = (self.claim.age(), self.claim.period());
        let is_old = age.is_none_or(|age| age >= 2 * period);
        if is_old || self.claim.is_lost() {
            self.ownership.renew(&lead.cluster_id, false).await?;
        }
        self.catch_up(&mut lead).await?;
        self.lead = Some(lead);
        Ok(())
    }

    /// Renews the claim and lists what earlier leaders have archived.
    async fn begin(&self, cluster_id: String) -> Result<LeaderProgress, Error> {
        self.ownership.renew(&cluster_id, false).await?;
        let kept = Box::pin(continued_archive(&self.ownership, &cluster_id)).await;
        match &kept {
            Ok(_) => self.progress.set_conflict(None),
            Err(conflict @ (Error::Occupied { .. } | Error::RolledBack { .. })) => {
                self.progress.set_conflict(Some(conflict.to_string()));
            }
            Err(_) => {}
        }
        let kept = kept?;
        Ok(LeaderProgress {
            end: kept.end(),
            state_bytes: 0,
            log_bytes: kept.log_bytes,
            pieces: kept.pieces.len(),
            writing: None,
            cluster_id,
        })
    }

    async fn catch_up(&self, lead: &mut LeaderProgress) -> Result<(), Error> {
        lead.collect_snapshot_upload().await?;
        loop {
            let Some(end) = lead.end else {
                self.upload_snapshot(lead).await?;
                continue;
            };
            self.publish_index(end);
            match self.cluster.log_after(end, LOG_OBJECT_BYTES).await? {
                LogAfter::Nothing => break,
                LogAfter::Purged => self.upload_snapshot(lead).await?,
                LogAfter::Entries(chunk) => {
                    let key = keys::log(&lead.cluster_id, chunk.first, chunk.last);
                    let bytes = chunk.bytes.len() as u64;
                    self.bucket.write(&key, chunk.bytes).await?;
                    self.metrics.bytes.inc_by(bytes);
                    lead.end = Some(chunk.last);
                    lead.log_bytes += bytes;
                    lead.pieces += 1;
                }
            }
        }
        let much =
            lead.log_bytes > LOG_BYTES_MIN.max(lead.state_bytes) || lead.pieces > LOG_OBJECTS_MAX;
        if much && lead.writing.is_none() {
            let (writer, cluster_id) = (self.writer.clone(), lead.cluster_id.clone());
            lead.writing = Some(SnapshotUpload {
                state: erased::spawn(async move { writer.upload(&cluster_id).await }),
                log_bytes: lead.log_bytes,
                pieces: lead.pieces,
            });
        }
        Ok(())
    }

    /// Uploads a snapshot and waits for it, because the archived log needs a snapshot to continue from.
    async fn upload_snapshot(&self, lead: &mut LeaderProgress) -> Result<(), Error> {
        lead.writing = None;
        let kept = self.writer.upload(&lead.cluster_id).await?;
        lead.end = lead.end.max(Some(kept.index));
        lead.state_bytes = kept.bytes;
        lead.log_bytes = 0;
        lead.pieces = 0;
        Ok(())
    }

    fn report_lag(&self, end: u64) {
        let applied = self.cluster.state().applied().map_or(0, |it| it.index);
        self.metrics
            .behind
            .set(gauge_value(applied.saturating_sub(end)));
    }

    fn publish_index(&self, end: u64) {
        self.progress.advance(end);
        self.metrics.index.set(gauge_value(end));
        self.report_lag(end);
    }
}

fn gauge_value(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
