//! Sets up logging and, through the `traces` module, trace export.

mod log_writer;
mod traces;

use std::io;

use common::config::{LogFormat, TracesConfig};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

use self::log_writer::LogWriter;
pub use self::traces::TraceExporter;

/// Starts logging to standard error, because standard output may carry MCP messages or a result.
///
/// `RUST_LOG` sets the filter. Without it, `level` applies, and the MCP, Raft, HTTP/2, AWS and OpenTelemetry libraries
/// log only errors, because they otherwise report every request, state change, abandoned call and missing role.
///
/// Trace export requires a tokio runtime. Later calls leave the logger unchanged, so several tests in one process
/// may call this.
///
/// # Errors
/// The trace collector's address is invalid.
pub fn start(
    format: LogFormat,
    level: &str,
    traces: Option<&TracesConfig>,
) -> anyhow::Result<Option<TraceExporter>> {
    let configured = std::env::var("RUST_LOG")
        .ok()
        .filter(|configured| !configured.is_empty());
    let filter = configured
        .map(with_quiet_libraries)
        .and_then(|configured| EnvFilter::try_new(configured).ok())
        .unwrap_or_else(|| {
            // rmcp's worker logs each refused handshake, even if the next transport succeeds.
            EnvFilter::new(format!(
                "{level},rmcp=error,rmcp::transport::worker=off,openraft=error,h2=error,aws_config=error,opentelemetry=error"
            ))
        });
    // This module logs authorization codes and ID tokens.
    let filter = filter.add_directive("rmcp::transport::auth=off".parse()?);
    let has_color = io::IsTerminal::is_terminal(&io::stderr());
    let log = tracing_subscriber::fmt::layer().with_writer(move || LogWriter { has_color });
    let log = match format {
        LogFormat::Text => log.with_ansi(has_color).boxed(),
        LogFormat::Json => log.json().flatten_event(true).boxed(),
    };
    let traces = traces.map(TraceExporter::to_collector).transpose()?;
    let exported = traces.as_ref().map(TraceExporter::layer);
    let started = tracing_subscriber::registry()
        .with(log.with_filter(filter))
        .with(exported)
        .try_init();
    if started.is_err() {
        tracing::debug!("logging is already initialized");
    }
    Ok(traces)
}

/// Limits the Raft and MCP libraries to errors unless the filter names them or asks for debug output. They log every
/// failed heartbeat to a member that is down, and every client's request.
fn with_quiet_libraries(mut filter: String) -> String {
    let is_routine = filter
        .split(',')
        .any(|directive| matches!(directive.to_lowercase().as_str(), "info" | "warn"));
    for library in ["openraft", "rmcp"] {
        if is_routine && !filter.contains(library) {
            filter.push_str(&format!(",{library}=error"));
        }
    }
    filter
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_verbose_only_on_request() {
        assert_eq!(
            with_quiet_libraries("info".to_owned()),
            "info,openraft=error,rmcp=error"
        );
        for filter in [
            "off",
            "debug",
            "info,openraft=info,rmcp=info",
            "mcp_v8=info",
        ] {
            assert_eq!(with_quiet_libraries(filter.to_owned()), filter);
        }
    }
}
