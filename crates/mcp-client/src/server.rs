//! The state that all connections to one server share: its settings, secrets and diagnostics.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use common::caller::Owner;
use common::config::{SecretText, ServerConfig, Template, ToolLimits, ToolPattern};
use common::net::http_client::HttpClient;
use egress::secrets::{Secrets, TokenRedactor};
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::directories::PrivateDirectories;
use crate::oauth::{LoginStore, OAuthCache};
use crate::{McpMetrics, ServerState, ServerStatus};

/// The number of output lines that are kept for each server.
const LINES_MAX: usize = 20;
/// Maximum length of an output line, or of a message from a server in an error.
const EXCERPT_CHARS_MAX: usize = 1000;

/// The parts of the node that connections use.
pub(crate) struct Host {
    pub limits: ToolLimits,
    pub approve: Vec<ToolPattern>,
    pub secrets: Arc<Secrets>,
    pub http: HttpClient,
    /// Unset in `mcp-v8 exec`, which has no replicated state.
    pub logins: OnceLock<LoginStore>,
    pub directories: PrivateDirectories,
    pub metrics: McpMetrics,
    /// All background tasks. Each one ends soon after `stop` is cancelled.
    pub tasks: TaskTracker,
    pub stop: CancellationToken,
}

impl Host {
    /// Runs an operation on the private directories, on a thread that may block.
    pub async fn with_directories<T: Send + 'static>(
        self: &Arc<Self>,
        operation: impl FnOnce(&PrivateDirectories) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let host = Arc::clone(self);
        base::erased::spawn_blocking(move || operation(&host.directories))
            .await
            .map_err(io::Error::other)?
    }
}

/// One configured server.
pub(crate) struct Server {
    pub config: Arc<ServerConfig>,
    pub host: Arc<Host>,
    pub connections: IntGauge,
    pub oauth: OAuthCache,
    pub tokens: TokenRedactor,
    credentials: TokenRedactor,
    calls: IntCounterVec,
    seconds: Histogram,
    failures: IntCounter,
    diagnostics: Mutex<Diagnostics>,
}

#[derive(Default)]
struct Diagnostics {
    tools: Option<usize>,
    protocol_version: Option<String>,
    last_error: Option<String>,
    /// Whether `last_error` is more recent than the last tool list.
    is_failing: bool,
    /// About the latest tool list.
    warnings: Vec<String>,
    output: VecDeque<String>,
}

impl Server {
    pub fn new(config: Arc<ServerConfig>, host: Arc<Host>) -> Self {
        let (metrics, label) = (&host.metrics, [config.name.as_str()]);
        Self {
            connections: metrics.connections.with_label_values(&label),
            calls: metrics.calls.clone(),
            seconds: metrics.seconds.with_label_values(&label),
            failures: metrics.failures.with_label_values(&label),
            diagnostics: Mutex::default(),
            oauth: OAuthCache::default(),
            tokens: TokenRedactor::default(),
            credentials: TokenRedactor::of(config.credentials()),
            config,
            host,
        }
    }

    pub fn call_timeout(&self) -> Duration {
        let default = self.host.limits.call_timeout;
        self.config.call_timeout.unwrap_or(default)
    }

    pub fn start_timeout(&self) -> Duration {
        let default = self.host.limits.start_timeout;
        self.config.start_timeout.unwrap_or(default)
    }

    /// Fills in the current values of a setting's secrets.
    pub fn render(&self, template: &Template) -> SecretText {
        template.render(|name| {
            let value = self.host.secrets.value(name);
            value.expect("the configuration was checked for unknown secrets")
        })
    }

    /// Redacts these OAuth credentials from now on.
    pub fn hide_tokens(&self, tokens: &[Option<&str>]) {
        for token in tokens.iter().flatten() {
            self.tokens.add(token);
        }
    }

    /// Replaces this server's secrets, tokens and other credentials with placeholders.
    pub fn redact(&self, bytes: Vec<u8>) -> Vec<u8> {
        let bytes = self.tokens.redact(&bytes).unwrap_or(bytes);
        let bytes = match self.host.secrets.redactor_for(&self.config.secret_names()) {
            Some(redactor) => redactor.header(&bytes),
            None => bytes,
        };
        self.credentials.redact(&bytes).unwrap_or(bytes)
    }

    /// Runs work on a message of `bytes`, on another thread if that is large. A connection may serve all owners, so the
    /// server takes its turns like an owner of its own.
    pub async fn offload<T: Send + 'static>(
        self: &Arc<Self>,
        bytes: usize,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let owner = Owner::of_record(&format!("mcp:{}", self.config.name));
        let server = Arc::clone(self);
        common::offload::run(&owner, bytes, move || work(&server)).await
    }

    /// Makes text from the server fit for a message or a terminal: redacted, short and without control characters.
    pub fn excerpt(&self, text: &[u8]) -> String {
        let text = self.redact(text.trim_ascii_end().to_vec());
        let text = String::from_utf8_lossy(&text);
        let letters = text.chars().take(EXCERPT_CHARS_MAX);
        letters
            .map(|letter| if letter.is_control() { ' ' } else { letter })
            .collect()
    }

    /// Keeps a line of the process's diagnostic output.
    pub fn record_output(&self, line: &[u8]) {
        let line = self.excerpt(line);
        tracing::debug!(server = self.config.name, line, "output of an MCP server");
        let output = &mut self.diagnostics().output;
        if output.len() == LINES_MAX {
            output.pop_front();
        }
        output.push_back(line);
    }

    pub fn clear_output(&self) {
        self.diagnostics().output.clear();
    }

    pub fn record_tool_list(&self, tools: usize, protocol_version: String) {
        let mut diagnostics = self.diagnostics();
        diagnostics.tools = Some(tools);
        diagnostics.protocol_version = Some(protocol_version);
        diagnostics.is_failing = false;
    }

    /// Warns of the patterns of `approve` that miss all of `tools`. The log gets each warning once while it applies.
    pub fn record_unused_approvals(&self, tools: &[String]) {
        let warnings = self.config.approval_warnings(&self.host.approve, tools);
        let mut diagnostics = self.diagnostics();
        for warning in &warnings {
            if !diagnostics.warnings.contains(warning) {
                tracing::warn!("{warning}");
            }
        }
        diagnostics.warnings = warnings;
    }

    pub fn warnings(&self) -> Vec<String> {
        self.diagnostics().warnings.clone()
    }

    /// Records a failed start or an unexpected exit.
    pub fn record_failure(&self, reason: &str) {
        tracing::warn!(server = self.config.name, reason, "an MCP server failed");
        self.failures.inc();
        let mut diagnostics = self.diagnostics();
        diagnostics.last_error = Some(reason.to_owned());
        diagnostics.is_failing = true;
    }

    pub fn record_call(&self, outcome: &str, duration: Duration) {
        let labels = [self.config.name.as_str(), outcome];
        self.calls.with_label_values(&labels).inc();
        self.seconds.observe(duration.as_secs_f64());
    }

    /// Builds the report from the number of open connections, and whether another is being established.
    pub fn status(&self, connections: usize, is_starting: bool) -> ServerStatus {
        let diagnostics = self.diagnostics();
        ServerStatus {
            name: self.config.name.clone(),
            transport: self.config.transport.as_str(),
            sharing: self.config.sharing.as_str(),
            state: match connections {
                1.. => ServerState::Running,
                0 if is_starting => ServerState::Starting,
                0 if diagnostics.is_failing => ServerState::Failed,
                0 => ServerState::Stopped,
            },
            connections,
            tools: diagnostics.tools,
            protocol_version: diagnostics.protocol_version.clone(),
            calls: self.seconds.get_sample_count(),
            failures: self.failures.get(),
            last_error: diagnostics.last_error.clone(),
            stderr: diagnostics.output.iter().cloned().collect(),
        }
    }

    fn diagnostics(&self) -> MutexGuard<'_, Diagnostics> {
        let diagnostics = self.diagnostics.lock();
        diagnostics.unwrap_or_else(PoisonError::into_inner)
    }
}
