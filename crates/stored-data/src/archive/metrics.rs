//! Prometheus metrics of the archive.

use prometheus::{IntCounter, IntGauge, Registry};

/// Metrics for the archive's throughput, lag and failures.
#[derive(Clone, Debug)]
pub struct ArchiveMetrics {
    /// Index of the last archived log entry.
    pub(super) index: IntGauge,
    /// Number of applied entries that are not archived yet.
    pub(super) behind: IntGauge,
    /// Bytes written to the bucket.
    pub(super) bytes: IntCounter,
    /// Number of failed archive rounds.
    pub(super) failures: IntCounter,
    /// Number of snapshots that replaced a damaged archive.
    pub(super) repairs: IntCounter,
    /// 1 if the last round failed.
    pub(super) failing: IntGauge,
}

impl ArchiveMetrics {
    pub(super) fn new() -> Self {
        let gauge = |name, help| IntGauge::new(name, help).expect("the name is valid");
        let counter = |name, help| IntCounter::new(name, help).expect("the name is valid");
        Self {
            index: gauge(
                "mcp_v8_archive_index",
                "Index of the last Raft log entry archived in the bucket. Reported by the leader.",
            ),
            behind: gauge(
                "mcp_v8_archive_behind_entries",
                "Number of applied log entries not yet archived in the bucket. Reported by the leader.",
            ),
            bytes: counter(
                "mcp_v8_archive_bytes_total",
                "Bytes of state snapshots and log entries written to the bucket.",
            ),
            failures: counter(
                "mcp_v8_archive_failures_total",
                "Number of failed archive rounds. Failed rounds are retried.",
            ),
            repairs: counter(
                "mcp_v8_archive_repairs_total",
                "Number of times that a new snapshot replaced missing or damaged objects of the archive.",
            ),
            failing: gauge(
                "mcp_v8_archive_failing",
                "1 if this node is the leader and its last archive round failed, otherwise 0.",
            ),
        }
    }

    /// Registers all archive metrics.
    ///
    /// # Errors
    /// A metric name is already registered.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.index.clone()))?;
        registry.register(Box::new(self.behind.clone()))?;
        registry.register(Box::new(self.bytes.clone()))?;
        registry.register(Box::new(self.failures.clone()))?;
        registry.register(Box::new(self.repairs.clone()))?;
        registry.register(Box::new(self.failing.clone()))
    }
}
