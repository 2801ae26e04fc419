//! One server's entry, as written in a JSON file or a `[mcp_servers.NAME]` table.
//!
//! The aliases are the spellings of other MCP clients, so that their entries can be used unchanged.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::error::{ServerProblem, ToolsError};
use super::server::{HttpServer, ServerConfig, ServerSharing, ServerTransport, StdioServer};
use super::variables::{Template, Variables};
use super::{TIMEOUT_SECS_MAX, http_url};
use crate::caller::{Owner, Role};
use crate::config::SecretText;

const NAME_BYTES_MAX: usize = 64;

/// A server's settings before validation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ServerTable {
    #[serde(rename = "type", alias = "transport")]
    transport: Option<String>,
    enabled: Option<bool>,
    disabled: bool,

    command: Option<String>,
    args: Vec<SecretText>,
    env: BTreeMap<String, SecretText>,
    #[serde(alias = "env_vars")]
    env_vars: Vec<String>,
    #[serde(alias = "envFile")]
    env_file: Option<String>,
    cwd: Option<String>,

    #[serde(alias = "httpUrl", alias = "serverUrl")]
    url: Option<SecretText>,
    #[serde(alias = "http_headers")]
    headers: BTreeMap<String, SecretText>,
    #[serde(alias = "env_http_headers")]
    env_http_headers: BTreeMap<String, String>,
    #[serde(alias = "bearer_token_env_var")]
    bearer_token_env_var: Option<String>,

    #[serde(
        alias = "includeTools",
        alias = "include_tools",
        alias = "enabled_tools"
    )]
    include_tools: Option<Vec<String>>,
    #[serde(
        alias = "excludeTools",
        alias = "exclude_tools",
        alias = "disabled_tools",
        alias = "disabledTools"
    )]
    exclude_tools: Vec<String>,
    #[serde(alias = "startup_timeout_sec")]
    start_timeout_secs: Option<u64>,
    #[serde(alias = "tool_timeout_sec")]
    timeout_secs: Option<u64>,
    /// The time limit for a call, in milliseconds.
    timeout: Option<u64>,

    shared: bool,
    per: Option<Per>,
    roles: Option<Vec<Role>>,
    owners: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Per {
    Owner,
    Session,
}

/// Whether a server's name may contain this character.
pub(super) fn is_name_character(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || letter == '-'
}

fn invalid(key: &str, expected: impl ToString) -> ServerProblem {
    ServerProblem::Value {
        key: key.to_owned(),
        expected: expected.to_string(),
    }
}

impl ServerTable {
    /// Validates the settings and expands their variables. Returns `None` for a disabled server.
    pub(super) fn server(
        &self,
        name: &str,
        variables: &Variables<'_>,
    ) -> Result<Option<ServerConfig>, ToolsError> {
        if self.disabled || self.enabled == Some(false) {
            return Ok(None);
        }
        let server = self.validate(name, variables);
        server.map(Some).map_err(|problem| ToolsError::Server {
            name: name.to_owned(),
            problem,
        })
    }

    /// Whether the entry starts mcp-v8 with a list of servers, as it does when a client and mcp-v8 share one file.
    pub(super) fn is_this_program(&self) -> bool {
        let is_flag = |arg: &SecretText| arg.reveal().starts_with("--mcp-servers");
        self.args.iter().any(is_flag) || self.env.contains_key("MCP_V8_MCP_SERVERS")
    }

    fn validate(
        &self,
        name: &str,
        variables: &Variables<'_>,
    ) -> Result<ServerConfig, ServerProblem> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.chars().all(is_name_character) {
            return Err(ServerProblem::Name);
        }
        let sharing = match (self.shared, self.per) {
            (true, None) => ServerSharing::Shared,
            (true, Some(_)) => return Err(ServerProblem::Sharing),
            (false, None | Some(Per::Owner)) => ServerSharing::PerOwner,
            (false, Some(Per::Session)) => ServerSharing::PerSession,
        };
        let owners = self.owners.as_ref().map(|names| {
            let owners = names.iter().map(|name| name.parse::<Owner>());
            owners.collect::<Result<Vec<_>, _>>()
        });
        let call_timeout = self.timeout_secs.map(Duration::from_secs);
        let call_timeout = call_timeout.or(self.timeout.map(Duration::from_millis));
        let start_timeout = self.start_timeout_secs.map(Duration::from_secs);
        Ok(ServerConfig {
            name: name.to_owned(),
            transport: self.transport(variables)?,
            sharing,
            roles: self.roles.clone(),
            owners: owners.transpose().map_err(|it| invalid("owners", it))?,
            include_tools: self.include_tools.clone(),
            exclude_tools: self.exclude_tools.clone(),
            start_timeout: check_timeout("start-timeout-secs", start_timeout)?,
            call_timeout: check_timeout("timeout-secs", call_timeout)?,
        })
    }

    fn transport(&self, variables: &Variables<'_>) -> Result<ServerTransport, ServerProblem> {
        let is_http = match self.transport.as_deref() {
            None => self.url.is_some(),
            Some("stdio") => false,
            Some("http" | "streamable-http" | "streamable_http" | "streamableHttp") => true,
            Some(other) => {
                let transport = other.to_owned();
                return Err(ServerProblem::Transport { transport });
            }
        };
        match (is_http, &self.command, &self.url) {
            (false, Some(command), None) => {
                self.stdio(command, variables).map(ServerTransport::Stdio)
            }
            (true, None, Some(url)) => self.http(url, variables).map(ServerTransport::Http),
            _ => Err(ServerProblem::Address),
        }
    }

    fn stdio(
        &self,
        command: &str,
        variables: &Variables<'_>,
    ) -> Result<StdioServer, ServerProblem> {
        if !self.headers.is_empty() {
            let (key, transport) = ("headers", "stdio");
            return Err(ServerProblem::WrongTransport { key, transport });
        }
        let path = |key, text: &str| {
            let path = variables.expand_plain(key, text)?;
            Ok::<_, ServerProblem>(variables.workspace.join(path))
        };
        let mut env = match &self.env_file {
            Some(file) => read_env_file(&path("env-file", file)?)?,
            None => Vec::new(),
        };
        for name in &self.env_vars {
            env.push((name.clone(), Template::literal(&variables.require(name)?)));
        }
        for (name, value) in &self.env {
            env.push((name.clone(), variables.expand(value.reveal())?));
        }
        let is_invalid = |name: &str| name.is_empty() || name.contains(['=', '\0']);
        if env.iter().any(|(name, _)| is_invalid(name)) {
            return Err(invalid("env", "a name cannot be empty or contain `=`"));
        }
        let command = variables.expand_plain("command", command)?;
        if command.is_empty() {
            return Err(invalid("command", "expected a program"));
        }
        let args = self.args.iter().map(|arg| variables.expand(arg.reveal()));
        let cwd = self.cwd.as_deref().map(|cwd| path("cwd", cwd));
        Ok(StdioServer {
            command,
            args: args.collect::<Result<_, _>>()?,
            env,
            cwd: cwd.transpose()?,
        })
    }

    fn http(
        &self,
        url: &SecretText,
        variables: &Variables<'_>,
    ) -> Result<HttpServer, ServerProblem> {
        if !self.args.is_empty() {
            let (key, transport) = ("args", "HTTP");
            return Err(ServerProblem::WrongTransport { key, transport });
        }
        let sample = |template: &Template| template.render(|_| "secret".to_owned().into());
        let url = variables.expand(url.reveal())?;
        let Some(parsed) = http_url(sample(&url).reveal()) else {
            return Err(invalid("url", "expected an http:// or https:// URL"));
        };
        if !parsed.username().is_empty() || parsed.password().is_some() {
            return Err(invalid("url", "send credentials in `headers` instead"));
        }
        let mut headers = Vec::new();
        for (name, value) in &self.headers {
            headers.push((name.clone(), variables.expand_header(value.reveal())?));
        }
        for (name, variable) in &self.env_http_headers {
            let value = variables.require(variable)?;
            headers.push((name.clone(), Template::literal(&value)));
        }
        if let Some(variable) = &self.bearer_token_env_var {
            let value = format!("Bearer {}", variables.require(variable)?);
            headers.push(("Authorization".to_owned(), Template::literal(&value)));
        }
        for (name, value) in &headers {
            if name.parse::<HeaderName>().is_err()
                || sample(value).reveal().parse::<HeaderValue>().is_err()
            {
                let expected = format!("the header {name:?} contains an invalid character");
                return Err(invalid("headers", expected));
            }
        }
        Ok(HttpServer { url, headers })
    }
}

fn check_timeout(key: &str, timeout: Option<Duration>) -> Result<Option<Duration>, ServerProblem> {
    match timeout {
        Some(timeout) if timeout.is_zero() || timeout.as_secs() > TIMEOUT_SECS_MAX => {
            Err(invalid(key, "expected more than zero and at most a day"))
        }
        timeout => Ok(timeout),
    }
}

/// Reads `NAME=value` lines. A line may start with `export`, and a value may be quoted.
fn read_env_file(path: &Path) -> Result<Vec<(String, Template)>, ServerProblem> {
    let problem = |reason: String| ServerProblem::EnvFile {
        path: path.to_owned(),
        reason,
    };
    let text = std::fs::read_to_string(path).map_err(|error| problem(error.to_string()))?;
    let text = Zeroizing::new(text);
    let mut env = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let assignment = line.strip_prefix("export ").unwrap_or(line);
        let Some((name, value)) = assignment.split_once('=') else {
            return Err(problem(format!("line {} is not NAME=value", index + 1)));
        };
        let value = value.trim();
        let unquote = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
        let value = unquote('"').or_else(|| unquote('\'')).unwrap_or(value);
        env.push((name.trim().to_owned(), Template::literal(value)));
    }
    Ok(env)
}
