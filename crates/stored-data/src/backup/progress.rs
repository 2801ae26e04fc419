//! The record of the scheduled backups, which outlives restarts and leaders, and the health that follows from it.

use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{BackupHealth, SetSetting};
use common::util::clock::now_ms;
use prometheus::{IntCounter, IntGauge, Registry};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::Backups;
use crate::proposal::Proposal;

/// The cluster setting that holds a [`ScheduleRecord`] as JSON.
const SETTING: &str = "backup.schedule";
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The outcome of a cluster's scheduled backups so far. This is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ScheduleRecord {
    /// A restored cluster inherits the setting, but has no backup of its own.
    pub cluster_id: String,
    /// Increases with each write, and orders records without a clock.
    pub revision: u64,
    /// When the last complete backup began or, without one, the first attempt.
    pub complete_ms: u64,
    /// When the last backup that left a file began, or 0.
    pub written_ms: u64,
    /// Whether that file is partial.
    pub is_partial: bool,
    /// Why the last attempt failed or is partial; empty otherwise.
    pub failure: String,
}

/// A node's view of the scheduled backups.
pub(super) struct ScheduleProgress {
    period: Option<Duration>,
    started: Instant,
    /// The last record that this node made. It stands in while the cluster accepts no writes, as on a low disk.
    local: watch::Sender<Option<ScheduleRecord>>,
    age: IntGauge,
    interval: IntGauge,
    pub failures: IntCounter,
}

impl ScheduleProgress {
    pub fn new(period: Option<Duration>) -> Self {
        let gauge = |name, help| IntGauge::new(name, help).expect("the name is valid");
        let failures = IntCounter::new(
            "mcp_v8_backup_failures_total",
            "Number of scheduled backups on this node that failed or are partial.",
        );
        Self {
            period,
            started: Instant::now(),
            local: watch::Sender::new(None),
            age: gauge(
                "mcp_v8_backup_age_seconds",
                "Time since the cluster's last complete scheduled backup or, without one, since backups were enabled.",
            ),
            interval: gauge(
                "mcp_v8_backup_interval_seconds",
                "Interval between scheduled backups, or 0 if this node takes none.",
            ),
            failures: failures.expect("the name is valid"),
        }
    }
}

impl Backups {
    /// Returns the newest record that this node knows.
    pub(super) async fn schedule_record(&self) -> Option<ScheduleRecord> {
        let replicated = self.replicated_record().await;
        let local = self.progress.local.borrow().clone();
        local
            .into_iter()
            .chain(replicated)
            .max_by_key(|record| record.revision)
    }

    async fn replicated_record(&self) -> Option<ScheduleRecord> {
        let setting = self.cluster.state().setting(SETTING).await.ok()??;
        let record: ScheduleRecord = serde_json::from_str(&setting.value).ok()?;
        (record.cluster_id == self.cluster.cluster_id()?.to_string()).then_some(record)
    }

    pub(super) async fn set_schedule_record(&self, record: &mut ScheduleRecord) {
        record.revision += 1;
        self.progress.local.send_replace(Some(record.clone()));
        self.replicate_record(record).await;
    }

    /// Writes the record to the cluster unless it is there.
    pub(super) async fn replicate_record(&self, record: &ScheduleRecord) {
        if self
            .replicated_record()
            .await
            .is_some_and(|stored| stored.revision >= record.revision)
        {
            return;
        }
        let setting = SetSetting {
            name: SETTING.to_owned(),
            value: serde_json::to_string(record).expect("plain data serializes to JSON"),
        };
        let proposal = Proposal::internal(
            &self.cluster,
            Kind::SetSetting(setting),
            Instant::now() + WRITE_TIMEOUT,
        );
        if let Err(error) = proposal.applied_locally().send().await {
            tracing::debug!(%error, "cannot record the last backup; will retry");
        }
    }

    /// Reports on the cluster's scheduled backups, or returns `None` if this node takes none.
    #[boxed]
    pub async fn health(&self) -> Option<BackupHealth> {
        let mut health = BackupHealth {
            interval_secs: self.progress.period?.as_secs(),
            age_secs: self.progress.started.elapsed().as_secs(),
            failure: String::new(),
            awaits_first: true,
        };
        if let Some(record) = self.schedule_record().await {
            health.age_secs = now_ms().saturating_sub(record.complete_ms) / 1000;
            health.awaits_first = record.written_ms == 0;
            health.failure = record.failure;
        }
        Some(health)
    }

    /// Registers the backup metrics.
    ///
    /// # Errors
    /// A metric name is already registered.
    pub fn register_metrics(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.progress.age.clone()))?;
        registry.register(Box::new(self.progress.interval.clone()))?;
        registry.register(Box::new(self.progress.failures.clone()))
    }

    /// Updates the backup metrics from the local state.
    pub async fn update_metrics(&self) {
        let health = self.health().await.unwrap_or_default();
        self.progress.age.set(health.age_secs.cast_signed());
        self.progress
            .interval
            .set(health.interval_secs.cast_signed());
    }
}
