//! Prometheus metrics for MCP servers.

use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry};

/// The calls, connections and failures of each MCP server.
#[derive(Clone, Debug)]
pub struct McpMetrics {
    pub(crate) calls: IntCounterVec,
    pub(crate) seconds: HistogramVec,
    pub(crate) connections: IntGaugeVec,
    pub(crate) failures: IntCounterVec,
}

impl McpMetrics {
    pub(crate) fn new() -> Self {
        let calls = Opts::new(
            "mcp_v8_mcp_server_calls_total",
            "Finished calls to the tools of other MCP servers, by server and outcome.",
        );
        // From 1 ms to about 17 minutes.
        let buckets = prometheus::exponential_buckets(0.001, 2.0, 21)
            .expect("the bucket parameters are valid");
        let seconds = HistogramOpts::new(
            "mcp_v8_mcp_server_call_seconds",
            "Duration of calls to the tools of other MCP servers, in seconds.",
        );
        let connections = Opts::new(
            "mcp_v8_mcp_server_connections",
            "Open connections to other MCP servers, including their processes.",
        );
        let failures = Opts::new(
            "mcp_v8_mcp_server_failures_total",
            "Failed starts and unexpected exits of other MCP servers.",
        );
        let valid = "the name is valid";
        Self {
            calls: IntCounterVec::new(calls, &["server", "outcome"]).expect(valid),
            seconds: HistogramVec::new(seconds.buckets(buckets), &["server"]).expect(valid),
            connections: IntGaugeVec::new(connections, &["server"]).expect(valid),
            failures: IntCounterVec::new(failures, &["server"]).expect(valid),
        }
    }

    /// Adds the metrics to a registry.
    ///
    /// # Errors
    /// The metrics are already registered.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.calls.clone()))?;
        registry.register(Box::new(self.seconds.clone()))?;
        registry.register(Box::new(self.connections.clone()))?;
        registry.register(Box::new(self.failures.clone()))
    }
}
