//! Prometheus metrics for sessions.

use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, IntCounter, IntGauge, Registry, exponential_buckets};

/// Metrics for the outcomes of session runs and the duration of their phases.
#[derive(Clone, Debug)]
pub struct SessionMetrics {
    committed: IntCounter,
    discarded: IntCounter,
    replayed: IntCounter,
    claims: IntCounter,
    from_file: IntCounter,
    commit: Histogram,
    restore: Histogram,
    delta_bytes: Histogram,
    warm: IntGauge,
    warm_bytes: IntGauge,
    cache_bytes: IntGauge,
    pub(super) templates: TemplateMetrics,
}

/// Metrics for the processes of templates.
#[derive(Clone, Debug)]
pub(super) struct TemplateMetrics {
    pub runs: IntCounter,
    pub evictions: IntCounter,
    pub load: Histogram,
    pub warm: IntGauge,
    pub warm_bytes: IntGauge,
}

impl TemplateMetrics {
    fn new() -> Self {
        Self {
            runs: counter(
                "mcp_v8_template_runs_total",
                "Runs without a session that started from a template's process.",
            ),
            evictions: counter(
                "mcp_v8_template_evictions_total",
                "Template processes that were stopped to stay within a limit.",
            ),
            load: histogram(
                "mcp_v8_template_load_seconds",
                "Time to start a template's process, in seconds.",
                1e-2,
                12,
            ),
            warm: gauge(
                "mcp_v8_template_warm_processes",
                "Templates that have a process on this node.",
            ),
            warm_bytes: gauge(
                "mcp_v8_template_warm_bytes",
                "Memory used by the processes of templates, in bytes.",
            ),
        }
    }

    fn register(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        registry.register(Box::new(self.runs.clone()))?;
        registry.register(Box::new(self.evictions.clone()))?;
        registry.register(Box::new(self.load.clone()))?;
        registry.register(Box::new(self.warm.clone()))?;
        registry.register(Box::new(self.warm_bytes.clone()))
    }
}

fn counter(name: &str, help: &str) -> IntCounter {
    IntCounter::new(name, help).expect("the name is valid")
}

fn gauge(name: &str, help: &str) -> IntGauge {
    IntGauge::new(name, help).expect("the name is valid")
}

fn histogram(name: &str, help: &str, first: f64, count: usize) -> Histogram {
    let buckets = exponential_buckets(first, 2.0, count).expect("first, factor and count fit");
    Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets))
        .expect("name and buckets are valid")
}

impl SessionMetrics {
    pub(super) fn new() -> Self {
        Self {
            templates: TemplateMetrics::new(),
            committed: counter(
                "mcp_v8_session_runs_kept_total",
                "Runs in sessions and heaps that were committed.",
            ),
            discarded: counter(
                "mcp_v8_session_runs_not_kept_total",
                "Runs in sessions and heaps that were discarded because they were killed or exceeded a limit.",
            ),
            replayed: counter(
                "mcp_v8_session_runs_replayed_total",
                "Requests answered with the reply stored for their idempotency key.",
            ),
            claims: counter(
                "mcp_v8_session_claims_total",
                "Sessions that this node claimed for itself, new or taken over. Sessions handed over by a loaded node are not counted.",
            ),
            from_file: counter(
                "mcp_v8_session_restores_from_file_total",
                "Restores served from a local heap file without reading blobs.",
            ),
            commit: histogram(
                "mcp_v8_session_commit_seconds",
                "Time from the end of a run until it is committed, in seconds.",
                64e-6,
                18,
            ),
            restore: histogram(
                "mcp_v8_session_restore_seconds",
                "Time to restore a heap into a process, in seconds.",
                1e-3,
                16,
            ),
            delta_bytes: histogram(
                "mcp_v8_session_delta_bytes",
                "Stored size of each run's delta, in bytes.",
                256.0,
                20,
            ),
            warm: gauge(
                "mcp_v8_session_warm_processes",
                "Warm session processes waiting for their next run.",
            ),
            warm_bytes: gauge(
                "mcp_v8_session_warm_bytes",
                "Memory used by warm session processes beyond the base image, in bytes.",
            ),
            cache_bytes: gauge(
                "mcp_v8_session_cache_bytes",
                "Size of the heaps of evicted processes in this node's disk cache, in bytes.",
            ),
        }
    }

    /// Registers the metrics with `registry`.
    ///
    /// # Errors
    /// Fails if session metrics are already registered there.
    pub fn register(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        self.templates.register(registry)?;
        for counter in [
            &self.committed,
            &self.discarded,
            &self.replayed,
            &self.claims,
            &self.from_file,
        ] {
            registry.register(Box::new(counter.clone()))?;
        }
        for histogram in [&self.commit, &self.restore, &self.delta_bytes] {
            registry.register(Box::new(histogram.clone()))?;
        }
        registry.register(Box::new(self.warm.clone()))?;
        registry.register(Box::new(self.cache_bytes.clone()))?;
        registry.register(Box::new(self.warm_bytes.clone()))
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "deltas are far below 2^52 bytes"
    )]
    pub(super) fn committed(&self, delta_bytes: u64, took: Duration) {
        self.committed.inc();
        self.delta_bytes.observe(delta_bytes as f64);
        self.commit.observe(took.as_secs_f64());
    }

    pub(super) fn discarded(&self) {
        self.discarded.inc();
    }

    pub(super) fn replayed(&self) {
        self.replayed.inc();
    }

    pub(super) fn claimed(&self) {
        self.claims.inc();
    }

    pub(super) fn restored(&self, took: Duration) {
        self.restore.observe(took.as_secs_f64());
    }

    pub(super) fn restored_from_file(&self, took: Duration) {
        self.from_file.inc();
        self.restored(took);
    }

    pub(super) fn cached(&self, bytes: u64) {
        self.cache_bytes
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(super) fn warm(&self, processes: usize, bytes: u64) {
        self.warm.set(i64::try_from(processes).unwrap_or(i64::MAX));
        self.warm_bytes
            .set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}
