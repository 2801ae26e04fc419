//! Settings for the tools of other MCP servers: the servers themselves, and the rules of the `[tools]` table.

mod client_file;
mod credentials;
pub(super) mod entry;
mod env_file;
pub(super) mod error;
pub(super) mod oauth;
pub(super) mod pattern;
pub(super) mod server;
mod server_list;
pub(super) mod server_table;
pub(super) mod spelling;
#[cfg(test)]
mod tests;
pub(super) mod variables;
mod working_directory;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use url::Url;

use self::error::ToolsError;
use self::pattern::ToolPattern;
use self::server::ServerConfig;
use self::server_list::ServerList;
use self::variables::Variables;
use super::{Settings, WebhookSecret};
use crate::caller::{Caller, Owner, Principal, Role};

/// The configured MCP servers, and the rules for calls to their tools.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolsConfig {
    /// The enabled servers, sorted by name.
    pub servers: Vec<Arc<ServerConfig>>,
    /// The tools that have no side effects.
    pub safe: SafeTools,
    /// The tools whose calls wait for approval.
    pub approve: Vec<ToolPattern>,
    /// Who may decide on approvals.
    pub approvers: Vec<Approver>,
    /// Whether an MCP client may approve the calls of its own runs.
    pub approve_in_client: bool,
    /// The URL that is notified of each new approval request.
    pub webhook: Option<Url>,
    /// Signs the events of `webhook`: a `whsec_` secret, or a table with its `env` or `file`.
    pub webhook_secret: Option<WebhookSecret>,
    /// The file with the keys that encrypt OAuth logins.
    pub login_key_file: Option<PathBuf>,
    /// Limits on calls and connections.
    pub limits: ToolLimits,
    /// Problems that do not prevent startup, for the log and `admin status`.
    pub warnings: Vec<String>,
    secret_names: Vec<String>,
}

/// The tools that have no side effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SafeTools {
    /// The tools that their servers annotate with `readOnlyHint`.
    Hinted,
    /// The tools that match a pattern.
    Listed(Vec<ToolPattern>),
}

/// An entry of `approvers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Approver {
    /// `role:NAME`: every caller with at least this role.
    Role(Role),
    /// `owner:NAME`: every member of this owner, except viewers.
    Owner(Owner),
    /// An API key's name or a token's subject.
    Principal(String),
}

/// Limits on tool calls and on connections to MCP servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ToolLimits {
    /// Maximum tool calls of one run.
    pub run_calls_max: usize,
    /// Maximum duration of a call, unless its server sets another.
    pub call_timeout: Duration,
    /// Maximum time for a server to start and list its tools, unless the server sets another.
    pub start_timeout: Duration,
    /// Maximum size of a call's arguments, as JSON.
    pub arguments_bytes_max: usize,
    /// Maximum size of a message from a server.
    pub result_bytes_max: usize,
    /// Maximum processes and connections on this node.
    pub connections_max: usize,
    /// How long an unused process or connection is kept.
    pub idle_timeout: Duration,
}

/// The `[tools]` table of the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ToolsTable {
    /// Patterns of the tools that have no side effects, or `"hints"` to trust each tool's `readOnlyHint`.
    safe: Option<SafeValue>,
    /// Patterns of the tools whose calls wait for approval. `client.NAME` matches a tool that a client declares.
    approve: Vec<String>,
    /// The approvers: a key's name, a token's subject, `owner:NAME` or `role:NAME`. Default: `["role:admin"]`.
    approvers: Option<Vec<String>>,
    /// Whether MCP clients may decide approvals.
    approve_in_client: bool,
    /// The URL that is notified of new approvals.
    webhook: Option<String>,
    /// Signs the events of `webhook`: a `whsec_` secret, or a table with its `env` or `file`.
    webhook_secret: Option<WebhookSecret>,
    /// A file with the key that encrypts OAuth logins. Default: the key in `MCP_V8_LOGIN_KEY`.
    login_key_file: Option<PathBuf>,
    /// Maximum tool calls of one run. Default: 10000.
    run_calls_max: Option<u64>,
    /// Maximum duration of a call. Default: 60.
    timeout_secs: Option<u64>,
    /// Maximum time for a server to start and list its tools. Default: 60.
    start_timeout_secs: Option<u64>,
    /// Maximum size of a call's arguments, in MiB. Default: 4.
    arguments_mb: Option<u64>,
    /// Maximum size of a message from a server, in MiB. Default: 8.
    result_mb: Option<u64>,
    /// Maximum server processes and connections on a node. Default: 64.
    connections_max: Option<u64>,
    /// The time after which an unused process or connection is stopped. Default: 600.
    idle_secs: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected \"hints\" or a list of patterns")]
enum SafeValue {
    Keyword(String),
    Patterns(Vec<String>),
}

/// The longest timeout that can be configured, in seconds.
const TIMEOUT_SECS_MAX: u64 = 86_400;

impl Default for ToolsConfig {
    /// No servers, and the default rules.
    fn default() -> Self {
        Self::from_table(&ToolsTable::default(), ServerList::default())
            .expect("the defaults are valid")
    }
}

impl ToolsConfig {
    /// The server name under which `approve` matches the tools that clients declare.
    pub const CLIENT: &str = "client";

    /// Reads the servers' files, expands their variables from the environment, and validates the result.
    pub(super) fn new(settings: &Settings) -> Result<Self, ToolsError> {
        Self::with_environment(settings, &|name| std::env::var(name).ok())
    }

    fn with_environment(
        settings: &Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, ToolsError> {
        let secrets = settings.secrets.iter().flatten();
        let variables = Variables {
            environment,
            secrets: secrets.map(|(name, _)| name.as_str()).collect(),
            workspace: std::env::current_dir().unwrap_or_default(),
            entry_env: &[],
            input_defaults: &[],
        };
        let table = settings.tools.clone().unwrap_or_default();
        Self::from_table(&table, ServerList::read(settings, &variables)?)
    }

    fn from_table(table: &ToolsTable, list: ServerList) -> Result<Self, ToolsError> {
        let ServerList {
            servers,
            names,
            mut warnings,
            secret_names,
        } = list;
        let mut patterns = |key: &'static str, texts: &[String]| {
            let mut patterns = Vec::new();
            for text in texts {
                let parsed =
                    ToolPattern::parse(text).filter(|_| key != "approve" || pattern::is_glob(text));
                let pattern = parsed.ok_or_else(|| ToolsError::Pattern {
                    key,
                    pattern: text.clone(),
                })?;
                let is_for_clients = key == "approve" && pattern.matches_server(Self::CLIENT);
                if !is_for_clients && !names.iter().any(|name| pattern.matches_server(name)) {
                    // Without servers, a pattern can miss only the tools of clients. An unused `safe` permits nothing.
                    if key == "approve"
                        && (!servers.is_empty() || pattern.resembles_server(Self::CLIENT))
                    {
                        let servers: Vec<_> = names
                            .iter()
                            .map(String::as_str)
                            .chain([Self::CLIENT])
                            .collect();
                        return Err(ToolsError::UnknownServer {
                            pattern: text.clone(),
                            servers: servers.join(", "),
                        });
                    }
                    warnings.push(format!(
                        "`{key}` in [tools] has the pattern {text:?}, which matches no MCP server of this node"
                    ));
                }
                patterns.push(pattern);
            }
            Ok::<_, ToolsError>(patterns)
        };
        let safe = match &table.safe {
            None => SafeTools::Listed(Vec::new()),
            Some(SafeValue::Patterns(texts)) => SafeTools::Listed(patterns("safe", texts)?),
            Some(SafeValue::Keyword(word)) if word == "hints" => SafeTools::Hinted,
            Some(SafeValue::Keyword(_)) => return Err(ToolsError::Safe),
        };
        let approve = patterns("approve", &table.approve)?;
        let approvers = match &table.approvers {
            None => vec![Approver::Role(Role::Admin)],
            Some(texts) if texts.is_empty() => return Err(ToolsError::NoApprovers),
            Some(texts) => {
                let approvers = texts.iter().map(|text| Approver::parse(text));
                approvers.collect::<Result<_, _>>()?
            }
        };
        let webhook = table.webhook.as_deref();
        let webhook = webhook.map(|text| http_url(text).ok_or(ToolsError::Webhook));
        Ok(Self {
            servers: servers.into_iter().map(Arc::new).collect(),
            safe,
            approve,
            approvers,
            approve_in_client: table.approve_in_client,
            webhook: webhook.transpose()?,
            webhook_secret: table.webhook_secret.clone(),
            login_key_file: table.login_key_file.clone(),
            limits: table.limits()?,
            warnings,
            secret_names,
        })
    }

    /// The server with exactly this name.
    pub fn server(&self, name: &str) -> Option<&Arc<ServerConfig>> {
        self.servers.iter().find(|server| server.name == name)
    }

    /// Whether a call has no side effects. A call that needs approval is never safe. `is_read_only` is the tool's
    /// `readOnlyHint` annotation.
    pub fn is_safe(&self, server: &str, tool: &str, is_read_only: bool) -> bool {
        let is_declared_safe = match &self.safe {
            SafeTools::Hinted => is_read_only,
            SafeTools::Listed(patterns) => patterns.iter().any(|it| it.matches(server, tool)),
        };
        is_declared_safe && !self.needs_approval(server, tool)
    }

    /// Whether `safe` is a list that does not have the tool as it is spelled.
    pub fn safe_list_lacks_spelling(&self, server: &str, tool: &str) -> bool {
        let is_exact = |pattern: &ToolPattern| pattern.matches_exactly(server, tool);
        matches!(&self.safe, SafeTools::Listed(patterns) if !patterns.iter().any(is_exact))
    }

    /// Whether a call must wait for approval.
    pub fn needs_approval(&self, server: &str, tool: &str) -> bool {
        self.approve.iter().any(|it| it.matches(server, tool))
    }

    /// Whether `approvers` includes the caller.
    pub fn is_approver(&self, caller: &Caller) -> bool {
        self.approvers.iter().any(|approver| match approver {
            Approver::Role(role) => caller.role >= *role,
            Approver::Owner(owner) => caller.owner == *owner && caller.role >= Role::User,
            Approver::Principal(name) => *caller.principal == **name,
        })
    }

    /// Whether the caller may decide on a call of a run that `author` started. Without authentication, all callers
    /// have the same empty principal, so the author cannot be excluded.
    pub fn may_approve(&self, caller: &Caller, author: &Principal) -> bool {
        let is_author = !author.is_empty() && caller.principal == *author;
        !is_author && self.is_approver(caller)
    }

    /// Whether a server's settings refer to the named secret.
    pub(super) fn uses_secret(&self, name: &str) -> bool {
        self.secret_names.iter().any(|secret| secret == name)
    }
}

impl Approver {
    fn parse(text: &str) -> Result<Self, ToolsError> {
        let approver = match text.split_once(':') {
            Some(("role", role)) => Role::from_text(role).map(Self::Role),
            Some(("owner", owner)) => owner.parse().ok().map(Self::Owner),
            _ => (!text.is_empty()).then(|| Self::Principal(text.to_owned())),
        };
        approver.ok_or_else(|| ToolsError::Approver {
            entry: text.to_owned(),
        })
    }
}

impl ToolsTable {
    fn limits(&self) -> Result<ToolLimits, ToolsError> {
        let check = |key, value: Option<u64>, default, max| match value.unwrap_or(default) {
            value if (1..=max).contains(&value) => Ok(value),
            value => Err(ToolsError::OutOfRange { key, value, max }),
        };
        let count = |key, value, default, max| check(key, value, default, max).map(|n| n as usize);
        let seconds = |key, value, default| {
            check(key, value, default, TIMEOUT_SECS_MAX).map(Duration::from_secs)
        };
        Ok(ToolLimits {
            run_calls_max: count("run-calls-max", self.run_calls_max, 10_000, 10_000_000)?,
            call_timeout: seconds("timeout-secs", self.timeout_secs, 60)?,
            start_timeout: seconds("start-timeout-secs", self.start_timeout_secs, 60)?,
            arguments_bytes_max: count("arguments-mb", self.arguments_mb, 4, 4)? << 20,
            result_bytes_max: count("result-mb", self.result_mb, 8, 64)? << 20,
            connections_max: count("connections-max", self.connections_max, 64, 65_536)?,
            idle_timeout: seconds("idle-secs", self.idle_secs, 600)?,
        })
    }
}

fn http_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    matches!(url.scheme(), "http" | "https").then_some(url)
}
