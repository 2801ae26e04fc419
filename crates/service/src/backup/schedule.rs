//! Scheduled backups.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cluster::files::sync_directory;
use common::config::BackupConfig;
use common::erased::{self, spawn_blocking};
use futures::StreamExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::{Backups, Error, Repository, backup_name, backups_in};

/// Takes periodic backups while this node is the leader.
pub struct Schedule {
    stop: CancellationToken,
    taking: JoinHandle<()>,
}

impl Schedule {
    /// Starts the schedule. The first backup is taken after one period.
    pub fn start(backups: Backups, keep: BackupConfig) -> Self {
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let taking = erased::spawn(async move {
            tokio::select! {
                () = stopped.cancelled() => {}
                () = take_loop(&backups, &keep) => {}
            }
        });
        Self { stop, taking }
    }

    /// Stops the schedule and abandons any backup in progress.
    pub async fn close(self) {
        self.stop.cancel();
        if self.taking.await.is_err() {
            tracing::error!("the backup task ended abnormally");
        }
    }
}

async fn take_loop(backups: &Backups, keep: &BackupConfig) {
    let mut beat = tokio::time::interval(keep.period);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    beat.tick().await;
    loop {
        beat.tick().await;
        if !backups.cluster.leads() {
            continue;
        }
        match take(backups, keep).await {
            Ok(path) => tracing::info!(path = %path.display(), "scheduled backup completed"),
            Err(error) => tracing::error!(%error, "scheduled backup failed"),
        }
    }
}

async fn take(backups: &Backups, keep: &BackupConfig) -> Result<PathBuf, Error> {
    let at = |path: &Path| {
        let path = path.to_owned();
        move |source| Error::Io { path, source }
    };
    let directory = &keep.directory;
    if keep.incremental {
        return take_incremental(backups, directory, keep.count).await;
    }
    tokio::fs::create_dir_all(directory)
        .await
        .map_err(at(directory))?;
    // Name the file by log index, so that names sort by age whichever node takes the backup.
    let index = backups.cluster.state().applied().map_or(0, |it| it.index);
    let path = directory.join(backup_name(index));
    let unfinished = path.with_extension("unfinished");
    let mut file = tokio::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&unfinished)
        .await
        .map_err(at(&unfinished))?;
    let mut chunks = backups.save(BTreeSet::new());
    while let Some(chunk) = chunks.next().await {
        file.write_all(&chunk?).await.map_err(at(&unfinished))?;
    }
    file.sync_all().await.map_err(at(&unfinished))?;
    tokio::fs::rename(&unfinished, &path)
        .await
        .map_err(at(&path))?;
    remove_oldest(directory, keep.count)
        .await
        .map_err(at(directory))?;
    Ok(path)
}

/// Takes an incremental backup, which omits the blobs that earlier backups stored.
async fn take_incremental(
    backups: &Backups,
    directory: &Path,
    count: usize,
) -> Result<PathBuf, Error> {
    let directory = directory.to_owned();
    let opened = spawn_blocking(move || Repository::open(&directory)).await;
    let repository = opened.expect("opening a directory should not panic")?;
    let have = repository.stored_blobs().await?;
    let path = repository.store(backups.save(have)).await?;
    let pruned = spawn_blocking(move || repository.prune(count)).await;
    pruned.expect("removing files should not panic")?;
    Ok(path)
}

async fn remove_oldest(directory: &Path, count: usize) -> std::io::Result<()> {
    let directory = directory.to_owned();
    let removed = spawn_blocking(move || {
        // Make the new backup durable before deleting old ones.
        sync_directory(&directory)?;
        let (old, _) = backups_in(&directory, count)?;
        old.iter().try_for_each(std::fs::remove_file)
    });
    removed.await.expect("removing files should not panic")
}
