//! The node's Prometheus metrics. Other modules report events through functions and never see the metric types.
//!
//! Names follow `mcp_v8_<module>_<what>_<unit>`. Label values come from fixed sets, never from API input.

pub mod risks;

use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;

use base::overload;
use prometheus::{
    Encoder, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, Opts, Registry,
    TextEncoder,
};

struct Metrics {
    registry: Registry,
    finished: [IntCounter; 6],
    refused: IntCounter,
    overload_refusals: IntCounterVec,
    handovers: IntCounterVec,
    placement_peers: IntGauge,
    queued: IntGauge,
    running: IntGauge,
    away: IntGauge,
    queue_wait: Histogram,
    run: Histogram,
    output_bytes: IntCounter,
    kept: IntGauge,
    kept_bytes: IntGauge,
    http_requests: IntCounterVec,
    http_seconds: Histogram,
    package_imports: IntCounterVec,
    zygote_starts: IntCounter,
    children_ready: IntGauge,
    workers_running: IntGauge,
    zygote_rss_bytes: IntGauge,
    memory_limit_bytes: IntGauge,
    memory_available_bytes: IntGauge,
    memory_waiting: IntGauge,
    memory_stops: IntCounter,
    in_flight_bytes: IntGauge,
    in_flight_limit_bytes: IntGauge,
    in_flight_refusals: IntCounter,
    in_flight_stalls: IntCounter,
    cluster_is_leader: IntGauge,
    cluster_has_leader: IntGauge,
    cluster_term: IntGauge,
    cluster_applied: IntGauge,
    cluster_proposals: IntGauge,
    cluster_state_bytes: IntGauge,
    disk_free_bytes: IntGauge,
    disk_level: IntGauge,
}

/// The final statuses, in the order of `Metrics::finished`.
const FINAL: [&str; 6] = [
    "completed",
    "failed",
    "timed_out",
    "out_of_memory",
    "cancelled",
    "crashed",
];

static METRICS: LazyLock<Metrics> = LazyLock::new(Metrics::new);

impl Metrics {
    fn new() -> Self {
        let registry = Registry::new();
        let finished = counters(
            &registry,
            "mcp_v8_run_executions_total",
            "Finished executions, by status.",
            &["status"],
        );
        let handovers = counters(
            &registry,
            "mcp_v8_placement_handovers_total",
            "Runs handed over to a less loaded node, by reason: queue_full, cold, imbalance.",
            &["reason"],
        );
        for reason in ["queue_full", "cold", "imbalance"] {
            handovers.with_label_values(&[reason]).reset();
        }
        Self {
            handovers,
            overload_refusals: counters(
                &registry,
                "mcp_v8_overload_refusals_total",
                "Requests refused because the node had too much work, by queue: runs, writes, files, requests.",
                &["queue"],
            ),
            placement_peers: gauge(
                &registry,
                "mcp_v8_placement_peers",
                "Other nodes that are ready and configured alike, and can therefore take this node's runs.",
            ),
            finished: FINAL.map(|status| finished.with_label_values(&[status])),
            refused: counter(
                &registry,
                "mcp_v8_run_refused_total",
                "Runs rejected because the queue was full or too slow.",
            ),
            queued: gauge(
                &registry,
                "mcp_v8_run_queued_executions",
                "Executions waiting in the queue.",
            ),
            running: gauge(
                &registry,
                "mcp_v8_run_running_executions",
                "Executions currently running.",
            ),
            away: gauge(
                &registry,
                "mcp_v8_run_away_executions",
                "Executions that have released their run slot while waiting for a response or a timer.",
            ),
            queue_wait: histogram(
                &registry,
                "mcp_v8_run_queue_wait_seconds",
                "Time from accepting an execution until it gets a run slot.",
                0.0001,
            ),
            run: histogram(
                &registry,
                "mcp_v8_run_duration_seconds",
                "Time that an execution spends in the worker.",
                0.0001,
            ),
            output_bytes: counter(
                &registry,
                "mcp_v8_run_output_bytes_total",
                "Bytes of console output printed, including output that was truncated.",
            ),
            kept: gauge(
                &registry,
                "mcp_v8_run_kept_executions",
                "Execution records retained in memory.",
            ),
            kept_bytes: gauge(
                &registry,
                "mcp_v8_run_kept_bytes",
                "Bytes of results and output of finished executions retained in memory.",
            ),
            http_requests: counters(
                &registry,
                "mcp_v8_http_requests_total",
                "HTTP requests, by route and status.",
                &["route", "status"],
            ),
            package_imports: counters(
                &registry,
                "mcp_v8_packages_imports_total",
                "First imports of a package in a run or session, by whether they were prepared: yes, not_yet, no.",
                &["prepared"],
            ),
            http_seconds: histogram(
                &registry,
                "mcp_v8_http_request_seconds",
                "Time from receiving a request's headers to sending the response's headers.",
                0.0001,
            ),
            zygote_starts: counter(
                &registry,
                "mcp_v8_workers_zygote_starts_total",
                "Zygote starts, including the first.",
            ),
            children_ready: gauge(
                &registry,
                "mcp_v8_workers_ready_children",
                "Idle worker processes forked ahead of requests.",
            ),
            workers_running: gauge(
                &registry,
                "mcp_v8_workers_running_children",
                "Worker processes currently running code.",
            ),
            zygote_rss_bytes: gauge(
                &registry,
                "mcp_v8_workers_zygote_rss_bytes",
                "Resident memory of the zygote, in bytes.",
            ),
            memory_limit_bytes: gauge(
                &registry,
                "mcp_v8_memory_limit_bytes",
                "Memory of the node's cgroup or machine.",
            ),
            memory_available_bytes: gauge(
                &registry,
                "mcp_v8_memory_available_bytes",
                "The part of it that is free, or that the kernel can reclaim.",
            ),
            memory_waiting: gauge(
                &registry,
                "mcp_v8_memory_waiting_runs",
                "Runs and restores that are waiting for memory.",
            ),
            memory_stops: counter(
                &registry,
                "mcp_v8_memory_stops_total",
                "Runs and commands that the node has stopped for lack of memory, including those that it repeated.",
            ),
            in_flight_bytes: gauge(
                &registry,
                "mcp_v8_memory_in_flight_bytes",
                "Bytes of the requests and replies that the node holds.",
            ),
            in_flight_limit_bytes: gauge(
                &registry,
                "mcp_v8_memory_in_flight_limit_bytes",
                "The bytes of requests and replies that one owner can hold.",
            ),
            in_flight_refusals: counter(
                &registry,
                "mcp_v8_memory_in_flight_refusals_total",
                "Requests refused because their owner's share of those bytes was in use.",
            ),
            in_flight_stalls: counter(
                &registry,
                "mcp_v8_memory_in_flight_stalls_total",
                "Transfers ended because the client sent or read too slowly.",
            ),
            cluster_is_leader: gauge(
                &registry,
                "mcp_v8_cluster_is_leader",
                "1 if this node is the cluster's leader, otherwise 0.",
            ),
            cluster_has_leader: gauge(
                &registry,
                "mcp_v8_cluster_has_leader",
                "1 if this node follows a leader or leads a majority, otherwise 0.",
            ),
            cluster_term: gauge(&registry, "mcp_v8_cluster_term", "Current Raft term."),
            cluster_applied: gauge(
                &registry,
                "mcp_v8_cluster_applied_index",
                "Index of the last log entry applied to this node's state.",
            ),
            cluster_proposals: gauge(
                &registry,
                "mcp_v8_cluster_open_proposals",
                "Writes proposed by this node that are still in progress.",
            ),
            disk_free_bytes: gauge(
                &registry,
                "mcp_v8_disk_free_bytes",
                "Free space on the disk of the data directory, in bytes.",
            ),
            disk_level: gauge(
                &registry,
                "mcp_v8_disk_level",
                "Disk space level: 0 sufficient, 1 low (writes are rejected), 2 critical (no new data is stored).",
            ),
            cluster_state_bytes: gauge(
                &registry,
                "mcp_v8_cluster_state_bytes",
                "Size of the replicated state on disk, in bytes.",
            ),
            registry,
        }
    }
}

fn add(registry: &Registry, collector: impl prometheus::core::Collector + 'static) {
    registry
        .register(Box::new(collector))
        .expect("each name is registered once");
}

fn counter(registry: &Registry, name: &str, help: &str) -> IntCounter {
    let counter = IntCounter::new(name, help).expect("the name is valid");
    add(registry, counter.clone());
    counter
}

fn counters(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    let counters = IntCounterVec::new(Opts::new(name, help), labels);
    let counters = counters.expect("the name and the labels are valid");
    add(registry, counters.clone());
    counters
}

fn gauge(registry: &Registry, name: &str, help: &str) -> IntGauge {
    let gauge = IntGauge::new(name, help).expect("the name is valid");
    add(registry, gauge.clone());
    gauge
}

/// Registers a histogram with 23 doubling buckets. Starting at 0.1 ms, they cover the default maximum run time.
fn histogram(registry: &Registry, name: &str, help: &str, first_seconds: f64) -> Histogram {
    let buckets = prometheus::exponential_buckets(first_seconds, 2.0, 23)
        .expect("the bucket parameters are valid");
    let opts = HistogramOpts::new(name, help).buckets(buckets);
    let histogram = Histogram::with_opts(opts).expect("the name is valid");
    add(registry, histogram.clone());
    histogram
}

/// Records a finished execution. `duration` is its time in the worker, if it reached one.
pub(crate) fn execution_finished(status: &str, duration: Option<Duration>, output_bytes: u64) {
    if let Some(index) = FINAL.iter().position(|&known| known == status) {
        METRICS.finished[index].inc();
    }
    if let Some(duration) = duration {
        METRICS.run.observe(duration.as_secs_f64());
    }
    METRICS.output_bytes.inc_by(output_bytes);
}

/// The number of executions that have run on this node, and their total time in workers in microseconds.
pub fn run_totals() -> (u64, u64) {
    let duration_us = METRICS.run.get_sample_sum() * 1e6;
    (METRICS.run.get_sample_count(), duration_us as u64)
}

/// Records a request that was rejected because the queue was full.
pub(crate) fn execution_refused() {
    METRICS.refused.inc();
}

/// Records a run that was handed over to another node.
pub(crate) fn run_handed_over(reason: &'static str) {
    METRICS.handovers.with_label_values(&[reason]).inc();
}

/// Sets the number of nodes that can take this node's runs.
pub(crate) fn set_placement_peers(peers: usize) {
    METRICS
        .placement_peers
        .set(i64::try_from(peers).unwrap_or(i64::MAX));
}

/// Records how long an execution waited for a run slot.
pub(crate) fn execution_waited(waited: Duration) {
    METRICS.queue_wait.observe(waited.as_secs_f64());
}

/// Adjusts the number of queued executions.
pub(crate) fn executions_queued_changed(by: i64) {
    METRICS.queued.add(by);
}

/// Adjusts the number of executions that hold a run slot.
pub(crate) fn executions_running_changed(by: i64) {
    METRICS.running.add(by);
}

/// Adjusts the number of executions that have released their run slot while waiting.
pub(crate) fn executions_waiting_changed(by: i64) {
    METRICS.away.add(by);
}

/// Sets the number and total size of the executions retained in memory.
pub fn set_retained_executions(executions: usize, bytes: u64) {
    METRICS.kept.set(executions as i64);
    METRICS.kept_bytes.set(bytes as i64);
}

/// Records a completed HTTP request. `route` must be the route's pattern, never the request's path.
pub fn http_request(route: &str, status: u16, duration: Duration) {
    let mut digits = [0; 3];
    let mut rest = status.clamp(100, 999);
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    let status = std::str::from_utf8(&digits).expect("digits are ASCII");
    METRICS
        .http_requests
        .with_label_values(&[route, status])
        .inc();
    METRICS.http_seconds.observe(duration.as_secs_f64());
}

/// Records a package import. `prepared` is `yes`, `not_yet`, or `no` if the package cannot be prepared.
pub(crate) fn package_imported(prepared: &'static str) {
    METRICS.package_imports.with_label_values(&[prepared]).inc();
}

/// Updates the worker process metrics.
pub fn update_worker_metrics(
    ready: usize,
    running: usize,
    zygote_starts: u64,
    zygote_rss_bytes: Option<u64>,
) {
    /// Prevents two concurrent scrapes from counting the same zygote start twice.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _one = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    // The worker pool keeps its own total. A counter can only increase, so add the difference.
    let known = METRICS.zygote_starts.get();
    METRICS
        .zygote_starts
        .inc_by(zygote_starts.saturating_sub(known));
    METRICS.children_ready.set(ready as i64);
    METRICS.workers_running.set(running as i64);
    if let Some(bytes) = zygote_rss_bytes {
        METRICS.zygote_rss_bytes.set(bytes as i64);
    }
}

/// Updates the metrics of the memory budget.
pub fn update_memory_metrics(memory: &supervisor::memory_budget::MemoryBudget) {
    /// Prevents two concurrent scrapes from counting the same stop twice.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _one = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let (stats, in_flight) = (memory.stats(), memory.in_flight().stats());
    for (counter, total) in [
        (&METRICS.memory_stops, stats.stops),
        (&METRICS.in_flight_refusals, in_flight.refusals),
        (&METRICS.in_flight_stalls, in_flight.stalls),
    ] {
        counter.inc_by(total.saturating_sub(counter.get()));
    }
    METRICS.in_flight_bytes.set(in_flight.held_bytes as i64);
    METRICS
        .in_flight_limit_bytes
        .set(in_flight.capacity_bytes as i64);
    METRICS.memory_limit_bytes.set(stats.limit_bytes as i64);
    METRICS
        .memory_available_bytes
        .set(stats.available_bytes as i64);
    METRICS.memory_waiting.set(stats.waiting as i64);
}

/// Registers metrics that another module maintains.
///
/// # Errors
/// A metric's name is already registered.
pub fn register(
    metrics: impl FnOnce(&Registry) -> Result<(), prometheus::Error>,
) -> Result<(), prometheus::Error> {
    metrics(&METRICS.registry)
}

/// Updates the counters of refusals for overload.
pub fn update_overload_metrics() {
    /// Prevents two concurrent scrapes from counting the same refusal twice.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _one = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    for queue in overload::Queue::ALL {
        let counter = METRICS
            .overload_refusals
            .with_label_values(&[queue.as_str()]);
        counter.inc_by(overload::refusals(queue).saturating_sub(counter.get()));
    }
}

/// Updates the cluster and disk metrics.
pub fn update_cluster_metrics(status: &cluster::node::Status, proposals_open: usize) {
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let is_leader = status.role == Some(cluster::node::Role::Leader);
    // A leader that has lost its majority is not reported as the leader.
    let leads = is_leader && status.leader.is_some();
    METRICS.cluster_is_leader.set(i64::from(leads));
    METRICS
        .cluster_has_leader
        .set(i64::from(status.leader.is_some()));
    METRICS.cluster_term.set(number(status.term));
    METRICS.cluster_applied.set(number(status.applied_index));
    METRICS.cluster_proposals.set(number(proposals_open as u64));
    METRICS.cluster_state_bytes.set(number(status.state_bytes));
    METRICS.disk_free_bytes.set(number(status.disk_free_bytes));
    METRICS.disk_level.set(status.disk as i64);
}

/// The content type of [`encode`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Encodes all metrics in the Prometheus text format.
pub fn encode() -> Vec<u8> {
    let mut text = Vec::with_capacity(16 << 10);
    if let Err(error) = TextEncoder::new().encode(&METRICS.registry.gather(), &mut text) {
        tracing::error!(%error, "failed to encode the metrics");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_recorded_metrics() {
        execution_finished("timed_out", Some(Duration::from_millis(3)), 17);
        http_request("/x/{id}", 404, Duration::from_millis(1));
        update_worker_metrics(3, 2, 1, Some(5));
        update_worker_metrics(3, 2, 4, Some(5));
        let text = String::from_utf8(encode()).expect("the format is text");
        for line in [
            "mcp_v8_run_executions_total{status=\"completed\"}",
            "mcp_v8_run_executions_total{status=\"timed_out\"}",
            "mcp_v8_http_requests_total{route=\"/x/{id}\",status=\"404\"} 1",
            "mcp_v8_workers_ready_children 3",
            "mcp_v8_workers_zygote_starts_total 4",
            "mcp_v8_workers_zygote_rss_bytes 5",
            "mcp_v8_run_duration_seconds_bucket{le=\"0.0001\"}",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }

    #[test]
    fn the_longest_run_has_a_bucket() {
        let last = prometheus::exponential_buckets(0.0001, 2.0, 23).expect("valid")[22];
        assert!(last > 300.0, "{last}");
    }
}
