//! Exports traces over OTLP. One trace covers a request on every node that handles it.

use std::time::Duration;

use anyhow::Context as _;
use base::erased::spawn_blocking;
use common::config::TracesConfig;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{SpanExporter, WithExportConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tracing::Subscriber;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::registry::LookupSpan;

/// Spans are dropped if the collector takes longer than this to accept them.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time to flush the remaining spans at shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// An exporter that sends spans to a collector.
pub struct TraceExporter(SdkTracerProvider);

impl TraceExporter {
    /// Starts exporting. If the collector does not respond, spans are lost but nothing else is affected.
    pub(super) fn to_collector(config: &TracesConfig) -> anyhow::Result<Self> {
        let exporter = SpanExporter::builder()
            .with_tonic()
            .with_endpoint(&config.endpoint)
            .with_timeout(EXPORT_TIMEOUT)
            .build()
            .with_context(|| format!("cannot send traces to {}", config.endpoint))?;
        let node = config.node.clone();
        let node = node.map(|node| KeyValue::new("service.instance.id", node));
        let resource = Resource::builder()
            .with_service_name("mcp-v8")
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
            .with_attributes(node)
            .build();
        // Follow the caller's sampling decision, so that a trace is either complete or absent.
        let share = Sampler::TraceIdRatioBased(f64::from(config.sample_percent) / 100.0);
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter)
            .with_sampler(Sampler::ParentBased(Box::new(share)))
            .with_resource(resource)
            .build();
        Ok(Self(provider))
    }

    /// A layer that exports this crate's spans. Library spans are excluded because there are too many.
    pub(super) fn layer<S>(&self) -> impl Layer<S> + Send + Sync + 'static
    where
        S: Subscriber + for<'span> LookupSpan<'span> + Send + Sync,
    {
        let ours = filter_fn(|of| of.is_span() && of.target().starts_with("mcp_v8"));
        tracing_opentelemetry::layer()
            .with_tracer(self.0.tracer("mcp-v8"))
            .with_filter(ours)
    }

    /// Flushes the remaining spans and stops the exporter.
    pub async fn close(self) {
        let closed = spawn_blocking(move || self.0.shutdown_with_timeout(FLUSH_TIMEOUT));
        if let Ok(Err(error)) = closed.await {
            tracing::debug!(%error, "failed to flush the remaining spans");
        }
    }
}
