//! Metrics and spans for model calls.

use std::time::Instant;

use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGauge, Opts, Registry};
use tracing::{Span, field};

use crate::protocol::Protocol;
use crate::{Model, ModelError, Reply};

/// The labels name the provider and not the model, because callers choose model names freely.
#[derive(Debug)]
pub(crate) struct ModelMetrics {
    calls: IntCounterVec,
    retries: IntCounterVec,
    tokens: IntCounterVec,
    seconds: HistogramVec,
    open: IntGauge,
}

impl ModelMetrics {
    pub fn new() -> Self {
        let counter = |name: &str, help: &str, labels: &[&str]| {
            IntCounterVec::new(Opts::new(name, help), labels).expect("the name is valid")
        };
        // From 0.1 s to about 55 minutes.
        let buckets =
            prometheus::exponential_buckets(0.1, 2.0, 16).expect("the bucket parameters are valid");
        let seconds = HistogramOpts::new(
            "mcp_v8_model_call_seconds",
            "Duration of a model call including its retries, in seconds.",
        );
        Self {
            calls: counter(
                "mcp_v8_model_calls_total",
                "Finished model calls, by provider and outcome.",
                &["provider", "outcome"],
            ),
            retries: counter(
                "mcp_v8_model_retries_total",
                "Model requests that were repeated after a transient failure.",
                &["provider"],
            ),
            tokens: counter(
                "mcp_v8_model_tokens_total",
                "Tokens of successful model calls, by provider and kind.",
                &["provider", "kind"],
            ),
            seconds: HistogramVec::new(seconds.buckets(buckets), &["provider"])
                .expect("the name is valid"),
            open: IntGauge::new(
                "mcp_v8_model_open_calls",
                "Model calls that are currently open.",
            )
            .expect("the name is valid"),
        }
    }

    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(self.calls.clone()))?;
        registry.register(Box::new(self.retries.clone()))?;
        registry.register(Box::new(self.tokens.clone()))?;
        registry.register(Box::new(self.seconds.clone()))?;
        registry.register(Box::new(self.open.clone()))
    }

    pub fn start_call(&self, model: &Model, conversation_id: &str) -> CallGuard<'_> {
        self.open.inc();
        let protocol = model.provider.protocol;
        // Field names follow OpenTelemetry's semantic conventions for generative AI. Prompts are never recorded.
        let span = tracing::debug_span!(
            "model",
            otel.name = format!("chat {}", model.id()),
            otel.kind = "client",
            otel.status_code = field::Empty,
            "gen_ai.operation.name" = "chat",
            "gen_ai.provider.name" = match protocol {
                Protocol::Anthropic => "anthropic",
                Protocol::Gemini => "gcp.gemini",
                Protocol::Responses | Protocol::Chat => "openai",
            },
            "gen_ai.request.model" = model.id(),
            "gen_ai.conversation.id" = conversation_id,
            "server.address" = model
                .provider
                .base_url()
                .ok()
                .and_then(|url| url.host_str()),
            "gen_ai.usage.input_tokens" = field::Empty,
            "gen_ai.usage.output_tokens" = field::Empty,
            "gen_ai.usage.cache_read.input_tokens" = field::Empty,
            "gen_ai.usage.cache_creation.input_tokens" = field::Empty,
            "error.type" = field::Empty,
        );
        CallGuard {
            metrics: self,
            provider: protocol.prefix(),
            started: Instant::now(),
            outcome: "cancelled",
            span,
        }
    }
}

/// Records a call on drop, so that a cancelled call is counted too.
pub(crate) struct CallGuard<'a> {
    metrics: &'a ModelMetrics,
    provider: &'static str,
    started: Instant,
    outcome: &'static str,
    pub span: Span,
}

impl CallGuard<'_> {
    pub fn retried(&self) {
        self.metrics
            .retries
            .with_label_values(&[self.provider])
            .inc();
    }

    pub fn finish(mut self, result: &Result<Reply, ModelError>) {
        let usage = match result {
            Ok(reply) => reply.usage,
            Err(error) => {
                self.outcome = error.kind();
                self.span.record("error.type", error.kind());
                self.span.record("otel.status_code", "ERROR");
                return;
            }
        };
        self.outcome = "ok";
        for (kind, tokens) in [
            ("input", usage.input_tokens),
            ("cache_read", usage.cache_read_tokens),
            ("cache_write", usage.cache_write_tokens),
            ("output", usage.output_tokens),
        ] {
            let counter = self
                .metrics
                .tokens
                .with_label_values(&[self.provider, kind]);
            counter.inc_by(tokens);
        }
        for (name, tokens) in [
            ("gen_ai.usage.input_tokens", usage.prompt_tokens()),
            ("gen_ai.usage.output_tokens", usage.output_tokens),
            (
                "gen_ai.usage.cache_read.input_tokens",
                usage.cache_read_tokens,
            ),
            (
                "gen_ai.usage.cache_creation.input_tokens",
                usage.cache_write_tokens,
            ),
        ] {
            // OpenTelemetry has no unsigned integers, and would export one as a string.
            self.span
                .record(name, i64::try_from(tokens).unwrap_or(i64::MAX));
        }
    }
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        let Self {
            metrics,
            provider,
            outcome,
            ..
        } = *self;
        metrics.calls.with_label_values(&[provider, outcome]).inc();
        let seconds = metrics.seconds.with_label_values(&[provider]);
        seconds.observe(self.started.elapsed().as_secs_f64());
        metrics.open.dec();
    }
}
