//! Scheduled backups.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use base::jobs::Jobs;
use common::config::BackupConfig;
use common::util::backoff::Backoff;
use common::util::clock::now_ms;

use super::progress::ScheduleRecord;
use super::{Backups, Error, Repository, StoredBackup, describe_losses, directory};

const CHECK_PERIOD: Duration = Duration::from_millis(250);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after an unsuccessful backup doubles between these bounds, and never exceeds the period.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(900);
/// A backup that is dated further ahead than this was recorded with a wrong clock, so its age is unknown.
const CLOCK_TOLERANCE_MS: u64 = 5000;
/// Keeps the record within the size of a setting, even if JSON escapes every character.
const FAILURE_CHARS_MAX: usize = 600;

/// Starts the loop that takes periodic backups while this node leads. A cluster that has no backup, or an overdue one,
/// takes one at once. Stopping the job abandons any backup in progress.
pub fn start_schedule(jobs: &Jobs, backups: Backups, config: BackupConfig) {
    jobs.spawn("scheduled backups", async move {
        Box::pin(take_loop(&backups, &config)).await;
    });
}

async fn take_loop(backups: &Backups, config: &BackupConfig) {
    let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
    let mut retry_at = Instant::now();
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        if !backups.cluster.leads() {
            continue;
        }
        let record = backups.schedule_record().await;
        if let Some(record) = &record {
            backups.replicate_record(record).await;
            let has_lost_blobs = !backups.blobs.watch_lost().borrow().is_empty();
            let has_losses = has_lost_blobs
                || record.is_partial
                    && backups
                        .engines
                        .unstored()
                        .await
                        .is_ok_and(|ids| !ids.is_empty());
            if Instant::now() < retry_at || !is_due(record, config.period, now_ms(), has_losses) {
                continue;
            }
        }
        // A new leader may not have applied the latest record yet.
        if !backups.blobs.catch_up(CATCH_UP_TIMEOUT).await
            || backups.schedule_record().await != record
        {
            continue;
        }
        if attempt(backups, config, record).await {
            backoff.reset();
        } else {
            retry_at = Instant::now() + backoff.next_delay().min(config.period);
        }
    }
}

fn is_due(record: &ScheduleRecord, period: Duration, now_ms: u64, has_losses: bool) -> bool {
    let age = Duration::from_millis(now_ms.saturating_sub(record.written_ms));
    age >= period
        || record.written_ms > now_ms + CLOCK_TOLERANCE_MS
        || record.is_partial && !has_losses
}

/// Takes a backup and records the outcome. Returns whether it is complete.
async fn attempt(
    backups: &Backups,
    config: &BackupConfig,
    previous: Option<ScheduleRecord>,
) -> bool {
    let started_ms = now_ms();
    let mut record = match previous {
        Some(record) => record,
        None => {
            let cluster_id = backups
                .cluster
                .cluster_id()
                .map(|id| id.to_string())
                .unwrap_or_default();
            let mut record = ScheduleRecord {
                cluster_id,
                complete_ms: started_ms,
                ..ScheduleRecord::default()
            };
            // The age must grow even if restarts interrupt every attempt.
            backups.set_schedule_record(&mut record).await;
            record
        }
    };
    record.complete_ms = record.complete_ms.min(started_ms);
    let failure = match take(backups, config).await {
        Ok(backup) => {
            record.written_ms = started_ms;
            record.is_partial = backup.losses.is_some();
            if !record.is_partial {
                record.complete_ms = started_ms;
                tracing::info!(path = %backup.path.display(), "scheduled backup completed");
            }
            backup.losses.as_ref().map(describe_losses)
        }
        Err(error) => Some(error.to_string()),
    };
    if let Some(error) = &failure {
        tracing::error!(%error, "scheduled backup failed");
        backups.progress.failures.inc();
    }
    record.failure = failure
        .iter()
        .flat_map(|text| text.chars())
        .take(FAILURE_CHARS_MAX)
        .collect();
    backups.set_schedule_record(&mut record).await;
    failure.is_none()
}

async fn take(backups: &Backups, config: &BackupConfig) -> Result<StoredBackup, Error> {
    let path = config.directory.clone();
    let (backup, repository) = if config.incremental {
        let opened = spawn_blocking(move || Repository::open(&path)).await;
        let repository = opened.expect("opening a directory should not panic")?;
        let have = repository.intact_blobs().await?;
        (
            repository.store(backups.save(have, true)).await?,
            Some(repository),
        )
    } else {
        (
            directory::store(path, None, backups.save(BTreeSet::new(), true)).await?,
            None,
        )
    };
    let config = config.clone();
    let latest = backup.clone();
    let pruned = spawn_blocking(move || match repository {
        Some(repository) => repository.prune(&latest, config.count),
        None => directory::prune(&config.directory, &latest, config.count, &mut Vec::new()),
    });
    // The new backup is valid regardless, and repeating it would only fill the disk.
    if let Err(error) = pruned.await.expect("removing files should not panic") {
        tracing::error!(%error, "cannot delete old backups");
    }
    Ok(backup)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_due_when_old_misdated_or_needlessly_partial() {
        let period = Duration::from_secs(100);
        let mut record = ScheduleRecord {
            written_ms: 1_000_000,
            ..ScheduleRecord::default()
        };
        for (now_ms, expected) in [
            (1_099_999, false),
            (1_100_000, true),
            (999_000, false),
            (900_000, true),
        ] {
            assert_eq!(is_due(&record, period, now_ms, false), expected, "{now_ms}");
        }
        record.is_partial = true;
        assert!(!is_due(&record, period, 1_000_001, true));
        assert!(is_due(&record, period, 1_000_001, false));
    }
}
