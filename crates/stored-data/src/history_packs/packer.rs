//! The leader's loop that finds commits to pack, and packs to rewrite.

use std::time::{Duration, Instant};

use base::jobs::Jobs;
use cluster::node::{Cluster, DiskLevel};
use cluster::state::InlineCommit;
use common::config::HistoryConfig;
use futures::{StreamExt as _, stream};
use prometheus::{IntCounter, Registry};
use tokio::sync::mpsc;

use super::Error;
use super::backlog::Backlog;
use super::writer::PackWriter;
use crate::blobs::Blobs;

/// The pause after a round that had nothing to do.
const IDLE_DELAY: Duration = Duration::from_millis(250);
/// The pause after other rounds, which limits the load of a scan.
const BUSY_DELAY: Duration = Duration::from_millis(10);
/// The pause before a chain is tried again, and after a round in which everything failed.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum interval between two searches for sparse packs.
const REWRITE_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Maximum number of packs that one round writes, and of those that it rewrites.
const PACKS_PER_ROUND: usize = 32;
const PACKS_AT_ONCE: usize = 4;
/// Number of commits that one round scans, which is at most 16 MiB.
const SCANNED_PER_ROUND: usize = 256;

/// Packs histories while this node leads.
pub struct Packer {
    /// Writes packs, also for an erasure.
    pub writer: PackWriter,
}

impl Packer {
    /// Spawns the loop, unless packing is turned off.
    pub fn start(jobs: &Jobs, cluster: Cluster, blobs: Blobs, config: HistoryConfig) -> Self {
        let packed_runs = IntCounter::new(
            "mcp_v8_history_packed_runs_total",
            "Runs that this node, as the leader, moved from the replicated state to blobs.",
        )
        .expect("the name is valid");
        let writer = PackWriter {
            cluster,
            blobs,
            pack_bytes: config.pack_bytes(),
            packed_runs,
        };
        if config.packs() {
            jobs.spawn("history packer", run(writer.clone(), config));
        }
        Self { writer }
    }

    /// Registers the packer's metric.
    ///
    /// # Errors
    /// Fails if it is already registered there.
    pub fn register_metrics(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        registry.register(Box::new(self.writer.packed_runs.clone()))
    }
}

async fn run(writer: PackWriter, config: HistoryConfig) {
    let cluster = &writer.cluster;
    let mut progress = None;
    loop {
        let mut delay = IDLE_DELAY;
        if !cluster.leads() {
            progress = None;
        } else if cluster.disk_level() == DiskLevel::Roomy {
            let progress = progress.get_or_insert_with(|| Progress::new(cluster, config));
            let round = progress.round(&writer).await;
            if let Some(error) = &round.error {
                tracing::warn!(%error, "cannot pack a history; its runs stay in the state until a retry succeeds");
            }
            if round.has_progressed {
                delay = BUSY_DELAY;
            } else if round.error.is_some() {
                delay = RETRY_DELAY;
            }
        }
        tokio::time::sleep(delay).await;
    }
}

/// The position of a scan that takes several rounds.
struct Cursor {
    starts: Instant,
    after: Vec<u8>,
}

impl Cursor {
    fn starting_in(delay: Duration) -> Self {
        Self {
            starts: Instant::now() + delay,
            after: Vec::new(),
        }
    }
}

/// The outcome of one round. An item that fails does not end the round.
#[derive(Default)]
struct Round {
    has_progressed: bool,
    /// The last failure.
    error: Option<Error>,
}

impl Round {
    /// Records the result of packing the chain of `heap`, and queues what remains of it.
    fn record(
        &mut self,
        backlog: &mut Backlog,
        heap: Vec<u8>,
        result: Result<Option<Vec<u8>>, Error>,
    ) {
        match result {
            Ok(rest) => {
                self.has_progressed = true;
                if let Some(rest) = rest {
                    backlog.requeue(rest, Instant::now());
                }
            }
            Err(error) => {
                backlog.requeue(heap, Instant::now() + RETRY_DELAY);
                self.error = Some(error);
            }
        }
    }
}

/// What the packer knows during one period of leadership. None of it affects safety.
struct Progress {
    config: HistoryConfig,
    commits: mpsc::Receiver<InlineCommit>,
    backlog: Backlog,
    /// Whether some commits were not received, and no scan that finds them has been scheduled.
    has_gap: bool,
    scan: Option<Cursor>,
    sparse: Cursor,
}

impl Progress {
    fn new(cluster: &Cluster, config: HistoryConfig) -> Self {
        Self {
            config,
            commits: cluster.state().subscribe_commits(),
            backlog: Backlog::new(config),
            has_gap: true,
            scan: None,
            sparse: Cursor::starting_in(Duration::ZERO),
        }
    }

    /// Does a bounded amount of work.
    async fn round(&mut self, writer: &PackWriter) -> Round {
        let mut round = Round::default();
        self.receive_commits(writer).await;
        self.pack_due(writer, &mut round).await;
        if let Err(error) = self.scan_page(writer, &mut round).await {
            round.error = Some(error);
        }
        if let Err(error) = self.rewrite_sparse(writer, &mut round).await {
            round.error = Some(error);
        }
        round
    }

    async fn receive_commits(&mut self, writer: &PackWriter) {
        let now = Instant::now();
        while !self.backlog.is_full() {
            match self.commits.try_recv() {
                Ok(mut commit) => {
                    commit.bytes += writer.absorbable_bytes(&commit.delta_blob).await;
                    if commit.bytes > 0 {
                        self.backlog.add(commit, now);
                    }
                }
                Err(mpsc::error::TryRecvError::Empty) => break,
                Err(mpsc::error::TryRecvError::Disconnected) => {
                    self.commits = writer.cluster.state().subscribe_commits();
                    self.has_gap = true;
                }
            }
        }
        if self.scan.is_none() && std::mem::take(&mut self.has_gap) {
            self.scan = Some(Cursor::starting_in(self.config.pack_after()));
        }
    }

    async fn pack_due(&mut self, writer: &PackWriter, round: &mut Round) {
        let due = self.backlog.take_due(Instant::now(), PACKS_PER_ROUND);
        let mut results = stream::iter(due)
            .map(|heap: Vec<u8>| async move {
                let result = writer.pack_chain(&heap).await;
                (heap, result)
            })
            .buffer_unordered(PACKS_AT_ONCE);
        while let Some((heap, result)) = results.next().await {
            round.record(&mut self.backlog, heap, result);
        }
    }

    /// Packs commits that were not received, such as those from before this node led.
    async fn scan_page(&mut self, writer: &PackWriter, round: &mut Round) -> Result<(), Error> {
        let Some(scan) = self
            .scan
            .as_mut()
            .filter(|scan| scan.starts <= Instant::now() && !self.backlog.is_full())
        else {
            return Ok(());
        };
        let state = writer.cluster.state();
        let mut page = state.commits(&scan.after, SCANNED_PER_ROUND).await?;
        let last = page.rows.last().map(|commit| commit.heap_id.clone());
        // Newest first and one at a time, so that the commits of one chain share a pack.
        page.rows.retain(|commit| !commit.is_packed());
        page.rows
            .sort_by_key(|commit| std::cmp::Reverse(commit.number));
        let mut has_failed = false;
        for commit in page.rows {
            // During an outage, each attempt would wait for its timeout. The backlog retries at a limited rate.
            if has_failed {
                self.backlog.requeue(commit.heap_id, Instant::now());
                continue;
            }
            let result = writer.pack_chain(&commit.heap_id).await;
            has_failed = result.is_err();
            round.record(&mut self.backlog, commit.heap_id, result);
        }
        round.has_progressed |= !has_failed;
        match last {
            Some(last) if page.more => scan.after = last,
            _ => self.scan = None,
        }
        Ok(())
    }

    async fn rewrite_sparse(
        &mut self,
        writer: &PackWriter,
        round: &mut Round,
    ) -> Result<(), Error> {
        if self.sparse.starts > Instant::now() {
            return Ok(());
        }
        let state = writer.cluster.state();
        let packs = state
            .sparse_packs(&self.sparse.after, PACKS_PER_ROUND)
            .await?;
        if packs.is_empty() {
            self.sparse = Cursor::starting_in(self.config.pack_after().min(REWRITE_INTERVAL_MAX));
        }
        for pack in packs {
            // Advance first, so that a lost pack does not block the others.
            self.sparse.after.clone_from(&pack);
            writer.rewrite(&pack).await?;
            round.has_progressed = true;
        }
        Ok(())
    }
}
