//! Validates one server's settings.
//!
//! The aliases are the spellings of other MCP clients, so that their entries can be used unchanged.

mod transport;

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::TIMEOUT_SECS_MAX;
use super::error::ServerProblem;
use super::oauth::OAuthTable;
use super::pattern::is_glob;
use super::server::{ServerConfig, ServerSharing};
use super::variables::Variables;
use crate::caller::{Owner, Role};
use crate::config::SecretText;

const NAME_BYTES_MAX: usize = 64;

/// A server's settings before validation.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(in crate::config) struct ServerTable {
    /// `stdio`, `http` or `sse`. Default: follows from `command` or `url`.
    #[serde(rename = "type", alias = "transport")]
    transport: Option<String>,
    /// Whether the entry is used. Default: true.
    enabled: Option<bool>,
    /// The opposite of `enabled`.
    disabled: bool,

    /// The program of a stdio server.
    command: Option<String>,
    /// The program's arguments.
    args: Vec<SecretText>,
    /// The program's environment variables.
    env: BTreeMap<String, SecretText>,
    /// Names of the node's variables that the program inherits.
    #[serde(alias = "env_vars")]
    env_vars: Vec<String>,
    /// A file with further environment variables.
    #[serde(alias = "envFile")]
    env_file: Option<String>,
    /// The program's working directory.
    cwd: Option<String>,
    /// The directories that the program gets as MCP roots. Default: none.
    roots: Vec<String>,

    /// The endpoint of an HTTP server.
    #[serde(alias = "httpUrl", alias = "serverUrl")]
    url: Option<SecretText>,
    /// Headers for every request.
    #[serde(alias = "http_headers")]
    headers: BTreeMap<String, SecretText>,
    /// Further headers, each with the name of the node's variable that holds its value.
    #[serde(alias = "env_http_headers")]
    env_http_headers: BTreeMap<String, String>,
    /// The node's variable that holds a bearer token.
    #[serde(alias = "bearer_token_env_var")]
    bearer_token_env_var: Option<String>,
    /// A bearer token.
    #[serde(alias = "bearer_token")]
    bearer_token: Option<SecretText>,
    /// OAuth settings, or `false`. Most servers need none for `mcp-v8 admin login`.
    #[schemars(with = "Option<OAuthTable>")]
    oauth: Option<Value>,
    /// Further scopes for `oauth.scopes`, as Codex writes them.
    scopes: Vec<String>,

    /// The tools to offer. `*` matches any text. Default: all.
    #[serde(
        alias = "includeTools",
        alias = "include_tools",
        alias = "enabled_tools"
    )]
    include_tools: Option<Vec<String>>,
    /// The tools never to offer.
    #[serde(
        alias = "excludeTools",
        alias = "exclude_tools",
        alias = "disabled_tools",
        alias = "disabledTools"
    )]
    exclude_tools: Vec<String>,
    /// Maximum time to start and list the tools. Default: as in `[tools]`.
    #[serde(alias = "startup_timeout_sec")]
    start_timeout_secs: Option<f64>,
    /// The time limit for starting, in milliseconds.
    #[serde(alias = "startup_timeout_ms")]
    startup_timeout_ms: Option<f64>,
    /// Maximum duration of a call. Default: as in `[tools]`.
    #[serde(alias = "tool_timeout_sec")]
    timeout_secs: Option<f64>,
    /// The time limit for a call, in milliseconds.
    timeout: Option<f64>,
    /// Maximum concurrent calls of each process or connection. Further calls wait. Default: no limit.
    concurrency: Option<NonZeroU16>,

    /// Whether all callers on a node share one process or connection.
    shared: bool,
    /// Whether each `owner` or each `session` has its own process or connection. Default: `owner`.
    #[schemars(with = "Option<String>")]
    per: Option<Per>,
    /// Restricts the server to callers with at least one of these roles.
    #[schemars(with = "Option<Vec<String>>")]
    roles: Option<Vec<Role>>,
    /// Restricts the server to these owners.
    owners: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Per {
    Owner,
    Session,
}

/// Replaces the characters that a server's name cannot contain.
pub(super) fn name_in_code(name: &str) -> String {
    name.replace(
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '-',
        "_",
    )
}

pub(super) fn invalid(key: &str, expected: impl ToString) -> ServerProblem {
    ServerProblem::Value {
        key: key.to_owned(),
        expected: expected.to_string(),
    }
}

impl ServerTable {
    pub(super) fn is_disabled(&self) -> bool {
        self.disabled || self.enabled == Some(false)
    }

    /// The value of `timeout`, unless it is overridden, or is the zero with which clients ask for their default.
    pub(super) fn timeout_ms(&self) -> Option<f64> {
        self.timeout
            .filter(|timeout| self.timeout_secs.is_none() && *timeout != 0.0)
    }

    /// Whether the entry starts mcp-v8 with a list of servers, as it does when a client and mcp-v8 share one file.
    pub(super) fn is_this_program(&self) -> bool {
        let is_flag = |arg: &SecretText| arg.reveal().starts_with("--mcp-servers");
        self.args.iter().any(is_flag) || self.env.contains_key("MCP_V8_MCP_SERVERS")
    }

    pub(super) fn validate(
        &self,
        name: &str,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<ServerConfig, ServerProblem> {
        let name = name_in_code(name);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(ServerProblem::Name);
        }
        let sharing = match (self.shared, self.per) {
            (true, None) => ServerSharing::Shared,
            (true, Some(_)) => return Err(ServerProblem::Sharing),
            (false, None | Some(Per::Owner)) => ServerSharing::PerOwner,
            (false, Some(Per::Session)) => ServerSharing::PerSession,
        };
        if !self.exclude_tools.iter().all(|glob| is_glob(glob)) {
            return Err(invalid(
                "exclude-tools",
                "expected one name in each entry, with `*` as the only wildcard",
            ));
        }
        let owners = self.owners.as_ref().map(|names| {
            let owners = names.iter().map(|name| name.parse::<Owner>());
            owners.collect::<Result<Vec<_>, _>>()
        });
        let seconds = |milliseconds: f64| milliseconds / 1000.0;
        let call_timeout = self.timeout_secs.or(self.timeout_ms().map(seconds));
        let start_timeout = self
            .start_timeout_secs
            .or(self.startup_timeout_ms.map(seconds));
        let server = ServerConfig {
            name,
            transport: self.transport(variables, warnings)?,
            sharing,
            roles: self.roles.clone(),
            owners: owners.transpose().map_err(|it| invalid("owners", it))?,
            include_tools: self.include_tools.clone(),
            exclude_tools: self.exclude_tools.clone(),
            start_timeout: check_timeout("start-timeout-secs", start_timeout, warnings)?,
            call_timeout: check_timeout("timeout-secs", call_timeout, warnings)?,
            concurrency: self.concurrency,
        };
        if server.uses_private_directory() && (self.shared || self.command.is_none()) {
            return Err(ServerProblem::PrivateDirectory);
        }
        Ok(server)
    }
}

fn check_timeout(
    key: &str,
    seconds: Option<f64>,
    warnings: &mut Vec<String>,
) -> Result<Option<Duration>, ServerProblem> {
    match seconds {
        None => Ok(None),
        Some(seconds) if seconds > TIMEOUT_SECS_MAX as f64 => {
            warnings.push(format!("`{key}` is reduced to its maximum of one day"));
            Ok(Some(Duration::from_secs(TIMEOUT_SECS_MAX)))
        }
        Some(seconds) if seconds > 0.0 => Ok(Some(Duration::from_secs_f64(seconds))),
        Some(_) => Err(invalid(key, "expected more than zero")),
    }
}
