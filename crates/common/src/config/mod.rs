//! The server's configuration: one immutable [`Config`].
//!
//! Each source is read into a [`Settings`]. Flags override environment variables (`MCP_V8_…`), which override the
//! `--config` file, which overrides the defaults. [`Config::new`] validates the result once, including against the
//! resources of the [`Machine`].

mod agents;
mod auth;
mod client_access;
mod cluster;
mod commands;
mod dify;
mod error;
mod external_stores;
mod history;
mod http;
mod limits;
mod load;
mod mcp;
mod mcp_js;
mod memory;
mod models;
mod net;
mod node_settings;
mod open_webui;
mod packages;
mod placement;
mod project_access;
mod python;
mod python_availability;
mod python_packages;
mod python_requirement;
mod range;
mod restore;
mod run_options;
mod scrub;
mod sources;
mod table_schemas;
mod templates;
mod tools;
mod traces;
mod webhook;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub use agents::{AgentsConfig, AgentsError, ProjectEnvironment};
pub use auth::access::{AccessConfig, AuditConfig, AuthMethod};
pub use auth::credentials::{CredentialSource, CredentialsError};
pub use auth::exposure::ExposureError;
pub use auth::quotas::{OwnerQuota, QuotasConfig, QuotasError};
pub use auth::tokens::TokensConfig;
pub use auth::tokens_error::TokensError;
pub use client_access::ClientAccess;
pub use cluster::ClusterConfig;
pub use cluster::backup::BackupConfig;
pub use cluster::blobs::{BlobCopies, BlobsConfig, BlobsTable, BucketConfig, S3Durability};
pub use cluster::data_directory::{
    default_directory, is_own_directory, other_data_notice, project_subdirectory,
    temporary_directory, with_project_directories,
};
pub use cluster::error::ClusterError;
pub use commands::{CommandLimits, CommandsConfig, CommandsError};
pub use dify::DifyConfig;
pub use error::Error;
pub use external_stores::ignored_store_variables;
pub use history::{HistoryConfig, HistoryError};
pub use http::HttpConfig;
pub use limits::hazards::{Hazard, hazards};
pub use limits::machine::{MEMORY_LIMIT_FILES, Machine, MemorySource, parse_cgroup_limit};
pub use limits::programs::{ProgramsConfig, WhileWaiting};
pub use limits::run::RunConfig;
pub use limits::sessions::SessionsConfig;
pub use limits::state::StateConfig;
pub use limits::tasks::TasksConfig;
pub use limits::workspace::{Mount, WorkspaceConfig};
pub use limits::{Bound, LimitOverrides, PerLimit, capacity};
pub use mcp::{McpConfig, McpReplies};
pub use mcp_js::mcp_js_advice;
pub use memory::MemoryConfig;
pub use models::{ModelOptions, ModelsConfig, Price, Prices, ProviderConfig};
pub use net::effects::{Effects, Idempotency, OnUnknown};
pub use net::error::NetError;
pub use net::host_error::HostError;
pub use net::hosts::{HostEntry, Hosts, name as host_name};
pub use net::network::Network;
pub use net::secret::{SecretConfig, SecretLocation, SecretSource, SecretText};
pub use net::{NetConfig, NetLimits, NetRule};
pub use node_settings::NodeSettings;
pub use open_webui::OpenWebUiConfig;
pub use packages::npmrc::Credential;
pub use packages::{PackagesConfig, PackagesError, is_package_name};
pub use placement::PlacementConfig;
pub use project_access::ProjectAccess;
pub use python::{PYODIDE_VERSION, PythonConfig, PythonError, PythonSetting, PythonTable};
pub use python_packages::PythonPackages;
pub use python_requirement::{PythonRequirement, python_package_name};
pub use restore::RestoreConfig;
pub use run_options::RunOptions;
pub use scrub::ScrubConfig;
use serde::Deserialize;
pub use sources::settings::Settings;
pub use table_schemas::table_schemas;
pub use templates::{TemplatesConfig, TemplatesError, TemplatesTable};
pub use tools::error::{ServerProblem, ToolsError};
pub use tools::oauth::{OAuthGrant, OAuthSettings, SigningAlgorithm};
pub use tools::pattern::ToolPattern;
pub use tools::server::{HttpServer, ServerConfig, ServerSharing, ServerTransport, StdioServer};
pub use tools::spelling::resembles;
pub use tools::variables::Template;
pub use tools::{Approver, SafeTools, ToolLimits, ToolsConfig};
pub use traces::TracesConfig;
pub use webhook::{WebhookSecret, WebhookSecretError, WebhookSigner};

/// The complete configuration. It is built and validated at startup and never changes afterwards.
#[derive(Clone, Debug)]
pub struct Config {
    /// Concurrency, limits and retention of executions.
    pub run: RunConfig,
    /// Whether sessions are enabled, and how many stay warm.
    pub sessions: SessionsConfig,
    /// Limits and retention of tasks.
    pub tasks: TasksConfig,
    /// Rights and budgets of coding agents.
    pub agents: AgentsConfig,
    /// Blob storage and its maintenance.
    pub blobs: BlobsConfig,
    /// Periodic backups, if enabled.
    pub backup: Option<BackupConfig>,
    /// Limits on the state of one session.
    pub state: StateConfig,
    /// Cluster membership, addresses and timing.
    pub cluster: ClusterConfig,
    /// How the nodes of a cluster share their load.
    pub placement: PlacementConfig,
    /// The background checks of stored data.
    pub scrub: ScrubConfig,
    /// The HTTP listeners.
    pub http: HttpConfig,
    /// Authentication, quotas and the audit log.
    pub access: AccessConfig,
    /// The tools offered to MCP clients.
    pub mcp: McpConfig,
    /// How the chats of Open WebUI are served.
    pub open_webui: OpenWebUiConfig,
    /// How the steps of Dify's workflows are run.
    pub dify: DifyConfig,
    /// The language models that agents use.
    pub models: ModelsConfig,
    /// The MCP servers that user code may call, and the rules for those calls.
    pub tools: ToolsConfig,
    /// Network access for user code.
    pub net: NetConfig,
    /// Package installation, or `None` if no packages are allowed.
    pub packages: Option<PackagesConfig>,
    /// Shell commands, or `None` if they are disabled.
    pub commands: Option<CommandsConfig>,
    /// The access that these settings give to code, for sharing a node with other stdio clients.
    pub client_access: Arc<ClientAccess>,
    /// The engine file for new sessions, or `None` for the built-in engine.
    pub engine_file: Option<PathBuf>,
    /// How strictly the sandbox is enforced.
    pub sandbox: SandboxMode,
    /// How long the node keeps accepting requests after shutdown begins.
    pub stop_delay: Duration,
    /// How long shutdown waits for running executions.
    pub drain_timeout: Duration,
    /// The log format.
    pub log_format: LogFormat,
    /// Trace export, if enabled.
    pub traces: Option<TracesConfig>,
}

/// How strictly the sandbox is enforced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum SandboxMode {
    /// Refuse to start unless every sandbox layer works on this host.
    Require,
    /// Require seccomp, and use the other layers, such as Landlock, where this host has them.
    #[default]
    Auto,
    /// Disable all layers; only for debugging on your own machine.
    Off,
}

impl SandboxMode {
    /// The value as written for `--sandbox`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Require => "require",
            Self::Auto => "auto",
            Self::Off => "off",
        }
    }
}

/// The log format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable lines.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}
