//! Summarizes the inventory for the node's status and metrics.

use std::time::{Duration, Instant};

use base::erased::{self, boxed};
use cluster::proto::BlobHealth;
use prometheus::{IntGauge, Registry};

use super::Blobs;
use super::inventory::Condition;

/// Time limit for each of the two steps of a health report, which must also arrive without a quorum.
const STEP_TIMEOUT: Duration = Duration::from_millis(500);
/// A health report looks for deleted files if the last scan is older than this.
const SCAN_AGE_MAX: Duration = Duration::from_secs(5);
const SESSIONS_NAMED_MAX: usize = 20;

pub(super) struct BlobMetrics {
    lost: IntGauge,
    scarce: IntGauge,
    missing: IntGauge,
}

impl BlobMetrics {
    pub fn new() -> Self {
        let gauge = |name, help| IntGauge::new(name, help).expect("the name is valid");
        Self {
            lost: gauge(
                "mcp_v8_blobs_lost",
                "Number of referenced blobs of which this node found no intact copy on any member.",
            ),
            scarce: gauge(
                "mcp_v8_blobs_scarce",
                "Number of blobs that this node found on fewer than a majority of the voters, excluding lost ones.",
            ),
            missing: gauge(
                "mcp_v8_blobs_missing",
                "Number of blobs that this node still has to fetch, excluding lost ones.",
            ),
        }
    }
}

impl Blobs {
    /// Reports on this node's copies. If `known` is set, the counts cover every write acknowledged before the call.
    #[boxed]
    pub async fn health(&self) -> BlobHealth {
        let is_current = self.catch_up(STEP_TIMEOUT).await;
        let blobs = self.clone();
        // A large store is scanned by the maintenance rounds, because a status must not take longer as data is added.
        let scan_age_max = if self.has_many() {
            Duration::MAX
        } else {
            SCAN_AGE_MAX
        };
        // Spawned, so that a scan which exceeds the time limit is not wasted.
        let refresh = erased::spawn(async move { blobs.refresh_inventory(scan_age_max).await });
        let refreshed = tokio::time::timeout(STEP_TIMEOUT, refresh).await;
        BlobHealth {
            known: is_current && matches!(refreshed, Ok(Ok(Ok(())))),
            ..self.summary()
        }
    }

    /// Waits until the local state has all acknowledged writes. Returns false at once if there is no leader.
    pub(crate) async fn catch_up(&self, timeout: Duration) -> bool {
        let cluster = &self.0.cluster;
        cluster.leader().is_some() && cluster.linearizable(Instant::now() + timeout).await.is_ok()
    }

    fn summary(&self) -> BlobHealth {
        let mut health = BlobHealth {
            holds_all: self.holds_all(),
            ..BlobHealth::default()
        };
        let mut largest_bytes = 0;
        let state = self.0.inventory.lock();
        for blob in state.pending.values() {
            match blob.condition() {
                Condition::Lost => health.lost += 1,
                Condition::Cold => health.cold += 1,
                Condition::Unneeded => {}
                condition => {
                    health.scarce += u64::from(condition != Condition::Durable);
                    if blob.is_missing {
                        health.missing += 1;
                        largest_bytes = largest_bytes.max(blob.record.size);
                    }
                }
            }
        }
        if health.lost > 0 {
            health.lost_sessions = state
                .affected_sessions
                .iter()
                .take(SESSIONS_NAMED_MAX)
                .cloned()
                .collect();
        }
        drop(state);
        health.fetching_paused =
            health.missing > 0 && !self.has_space_for_extra_copy(largest_bytes);
        health
    }

    /// Registers the blob metrics.
    ///
    /// # Errors
    /// A metric name is already registered.
    pub fn register_metrics(&self, registry: &Registry) -> prometheus::Result<()> {
        let metrics = &self.0.metrics;
        registry.register(Box::new(metrics.lost.clone()))?;
        registry.register(Box::new(metrics.scarce.clone()))?;
        registry.register(Box::new(metrics.missing.clone()))
    }

    /// Updates the blob metrics from memory.
    pub fn update_metrics(&self) {
        let health = self.summary();
        let metrics = &self.0.metrics;
        metrics.lost.set(health.lost.cast_signed());
        metrics.scarce.set(health.scarce.cast_signed());
        metrics.missing.set(health.missing.cast_signed());
    }
}
