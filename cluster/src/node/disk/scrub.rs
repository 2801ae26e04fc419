//! Finds damage before the data is needed: replaces a damaged snapshot, and reports damaged rows and log files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use sha2::{Digest as _, Sha256};
use tokio::io::AsyncReadExt as _;

use crate::node::cluster::Cluster;
use crate::node::core::Core;
use crate::state::{RowVerdict, SnapshotFile};

/// Interval between checks whether a follower has rejected the snapshot.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// Maximum delay of the first pass, so that a node that restarts often is checked too.
const FIRST_DELAY_MAX: Duration = Duration::from_secs(600);
const CHUNK_BYTES: usize = 1 << 20;

pub(in crate::node) async fn scrub_loop(core: Arc<Core>) {
    let interval = core.options.scrub_interval;
    let chunk_pause =
        Duration::from_secs_f64(CHUNK_BYTES as f64 / core.options.scrub_bytes_per_sec as f64);
    let mut next_pass = Instant::now() + interval.min(FIRST_DELAY_MAX);
    loop {
        tokio::time::sleep(POLL_PERIOD).await;
        let is_due = Instant::now() >= next_pass;
        if let Some(snapshot) = core.state.snapshot_file() {
            if snapshot.take_suspicion() {
                repair_snapshot(&core, &snapshot, Duration::ZERO).await;
            } else if is_due {
                repair_snapshot(&core, &snapshot, chunk_pause).await;
            }
        }
        if is_due {
            check_rows(&core).await;
            check_log(&core).await;
            next_pass = Instant::now() + interval;
        }
    }
}

async fn repair_snapshot(core: &Core, snapshot: &SnapshotFile, chunk_pause: Duration) {
    let found = digest(snapshot, chunk_pause).await;
    if found.is_ok_and(|found| found == *snapshot.digest()) {
        return;
    }
    tracing::warn!(path = %snapshot.path().display(), "the snapshot is damaged: taking a new one");
    let member = core.member.get().expect("the node is a member");
    // This fails only when Raft has stopped, which ends the node.
    drop(member.raft.trigger().snapshot().await);
}

async fn digest(snapshot: &SnapshotFile, chunk_pause: Duration) -> std::io::Result<[u8; 32]> {
    let mut file = tokio::fs::File::open(snapshot.path()).await?;
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut hasher = Sha256::new();
    loop {
        let length = file.read(&mut chunk).await?;
        if length == 0 {
            return Ok(hasher.finalize().into());
        }
        hasher.update(&chunk[..length]);
        tokio::time::sleep(chunk_pause).await;
    }
}

async fn check_rows(core: &Core) {
    let may_copy = core.disk.has_room_for(2 * core.state.state_bytes());
    match core.state.verify_rows(may_copy).await {
        Ok(RowVerdict::Intact) => tracing::debug!("the state database is intact"),
        Ok(RowVerdict::Damaged(finding)) => tracing::error!(
            finding,
            "the state database is damaged: `mcp-v8 admin status` gives the remedy"
        ),
        Err(error) => tracing::warn!(%error, "cannot check the state database"),
    }
}

async fn check_log(core: &Core) {
    let directory = core.options.directory.join("raft");
    let checked = spawn_blocking(move || crate::log::is_damaged(&directory)).await;
    let is_damaged = checked.unwrap_or(false);
    core.is_log_damaged.store(is_damaged, Ordering::Relaxed);
    if is_damaged {
        tracing::error!("the Raft log is damaged: `mcp-v8 admin status` gives the remedy");
    }
}

impl Cluster {
    /// Whether the scrub has found damage in the Raft log, which would prevent the next start.
    pub fn is_log_damaged(&self) -> bool {
        self.core().is_log_damaged.load(Ordering::Relaxed)
    }
}
