//! Validates one server's settings and expands their variables.
//!
//! The aliases are the spellings of other MCP clients, so that their entries can be used unchanged.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::error::ServerProblem;
use super::oauth::{OAuthSettings, OAuthTable};
use super::pattern::is_glob;
use super::server::{HttpServer, ServerConfig, ServerSharing, ServerTransport, StdioServer};
use super::variables::{PRIVATE_DIRECTORY, Template, Variables};
use super::working_directory::needs_workspace;
use super::{TIMEOUT_SECS_MAX, env_file, http_url};
use crate::caller::{Owner, Role};
use crate::config::SecretText;

const NAME_BYTES_MAX: usize = 64;
/// Programs whose arguments are paths on another machine, where `~` is another directory.
const REMOTE_LAUNCHERS: [&str; 4] = ["ssh", "docker", "podman", "kubectl"];
/// The options of those programs that take a path on this machine.
const LOCAL_PATH_OPTIONS: [&str; 4] = ["-v", "--volume", "--env-file", "--kubeconfig"];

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

    fn transport(
        &self,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<ServerTransport, ServerProblem> {
        let is_http = match &self.transport {
            None => self.url.is_some(),
            Some(transport) => match transport
                .to_ascii_lowercase()
                .replace(['-', '_'], "")
                .as_str()
            {
                "stdio" | "local" => false,
                "http" | "streamablehttp" | "streamable" | "remote" | "sse" => true,
                _ => {
                    return Err(ServerProblem::Transport {
                        transport: transport.clone(),
                    });
                }
            },
        };
        match (is_http, &self.command, &self.url) {
            (false, Some(command), None) => self
                .stdio(command, variables, warnings)
                .map(ServerTransport::Stdio),
            (true, None, Some(url)) => self
                .http(url, variables, warnings)
                .map(ServerTransport::Http),
            _ => Err(ServerProblem::Address),
        }
    }

    /// Whether the command runs the server on another machine or in a container.
    fn is_remote(&self, variables: &Variables<'_>) -> bool {
        let (program, _) = split_command(self.command.as_deref().unwrap_or_default());
        let program = variables
            .expand_plain("command", program)
            .unwrap_or_else(|_| program.to_owned());
        REMOTE_LAUNCHERS
            .iter()
            .any(|name| Path::new(&program).ends_with(name))
    }

    fn environment(
        &self,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<(String, Template)>, ServerProblem> {
        let mut env = match &self.env_file {
            Some(file) => env_file::read(
                &variables
                    .workspace
                    .join(expand_path("env-file", file, variables)?),
            )?,
            None => Vec::new(),
        };
        for name in &self.env_vars {
            env.extend(
                optional_variable(name, variables, warnings).map(|value| (name.clone(), value)),
            );
        }
        // A value may refer to the file's variables, and to other values that need only the node's.
        let mut known = env.clone();
        for (name, value) in &self.env {
            known.extend(
                variables
                    .expand(value.reveal())
                    .map(|value| (name.clone(), value)),
            );
        }
        let variables = Variables {
            entry_env: &known,
            ..variables.clone()
        };
        let is_local = self.command.is_some() && !self.is_remote(&variables);
        for (name, value) in &self.env {
            let value = if is_local {
                variables.expand_with_home(value.reveal())?
            } else {
                variables.expand(value.reveal())?
            };
            env.push((name.clone(), value));
        }
        let is_invalid = |name: &str| name.is_empty() || name.contains(['=', '\0']);
        if env.iter().any(|(name, _)| is_invalid(name)) {
            return Err(invalid("env", "a name cannot be empty or contain `=`"));
        }
        Ok(env)
    }

    fn stdio(
        &self,
        command: &str,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<StdioServer, ServerProblem> {
        if self.oauth.is_some() || !self.scopes.is_empty() {
            warnings
                .push("ignoring `oauth` and `scopes`, which apply only to HTTP servers".to_owned());
        }
        if !self.headers.is_empty() {
            let (key, transport) = ("headers", "stdio");
            return Err(ServerProblem::WrongTransport { key, transport });
        }
        let env = self.environment(variables, warnings)?;
        let variables = Variables {
            entry_env: &env,
            ..variables.clone()
        };
        let (program, leading_args) = split_command(command);
        let command = expand_path("command", program, &variables)?;
        if command.is_empty() {
            return Err(invalid("command", "expected a program"));
        }
        let is_local = !self.is_remote(&variables);
        let mut previous = "";
        let mut args = Vec::new();
        for argument in leading_args
            .split_whitespace()
            .chain(self.args.iter().map(SecretText::reveal))
        {
            let option = argument.split_once('=').map_or(previous, |(name, _)| name);
            let is_local_path =
                LOCAL_PATH_OPTIONS.contains(&option) && !Path::new(&command).ends_with("ssh");
            args.push(if is_local || is_local_path {
                variables.expand_with_home(argument)?
            } else {
                variables.expand(argument)?
            });
            previous = argument;
        }
        let workspace = &variables.workspace;
        let is_cwd_private = self.cwd.as_deref() == Some(PRIVATE_DIRECTORY);
        let roots = self
            .roots
            .iter()
            .map(|root| variables.expand_with_home(root));
        let roots = roots.collect::<Result<_, _>>()?;
        let cwd = if is_cwd_private {
            None
        } else if let Some(cwd) = &self.cwd {
            Some(workspace.join(expand_path("cwd", cwd, &variables)?))
        } else {
            let samples: Vec<_> = args.iter().map(sample).collect();
            let words: Vec<_> = samples.iter().map(SecretText::reveal).collect();
            let node_directory = std::env::current_dir().unwrap_or_default();
            needs_workspace(&command, &words, workspace, &node_directory).then(|| workspace.clone())
        };
        Ok(StdioServer {
            command,
            args,
            env,
            cwd,
            is_cwd_private,
            roots,
        })
    }

    fn http(
        &self,
        url: &SecretText,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<HttpServer, ServerProblem> {
        if !self.args.is_empty() {
            let (key, transport) = ("args", "HTTP");
            return Err(ServerProblem::WrongTransport { key, transport });
        }
        if !self.roots.is_empty() {
            let (key, transport) = ("roots", "HTTP");
            return Err(ServerProblem::WrongTransport { key, transport });
        }
        // Here the environment only supplies variables. If one is needed and missing, its expansion fails.
        let env = self.environment(variables, warnings).unwrap_or_default();
        let variables = Variables {
            entry_env: &env,
            ..variables.clone()
        };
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
            headers.extend(
                optional_variable(variable, &variables, warnings)
                    .map(|value| (name.clone(), value)),
            );
        }
        if let Some(token) = &self.bearer_token {
            let value = variables.expand_header(&format!("Bearer {}", token.reveal()))?;
            headers.push(("Authorization".to_owned(), value));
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
        for (index, (name, _)) in headers.iter().enumerate() {
            let mut earlier = headers[..index].iter();
            if earlier.any(|(other, _)| other.eq_ignore_ascii_case(name)) {
                warnings.push(format!(
                    "the header {name:?} is set more than once, and only one value is sent; header names ignore case"
                ));
            }
        }
        let has_credentials = headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        let oauth = if has_credentials {
            if self.oauth.as_ref().is_some_and(Value::is_object) {
                warnings.push(
                    "ignoring `oauth`, because the server has an Authorization header".to_owned(),
                );
            }
            None
        } else {
            self.oauth(&variables, warnings)?
        };
        let prefers_sse = self
            .transport
            .as_ref()
            .is_some_and(|name| name.eq_ignore_ascii_case("sse"));
        Ok(HttpServer {
            url,
            headers,
            prefers_sse,
            oauth,
        })
    }

    fn oauth(
        &self,
        variables: &Variables<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Arc<OAuthSettings>>, ServerProblem> {
        let table = match &self.oauth {
            Some(value) => OAuthTable::parse(value, warnings)?,
            None => OAuthTable::default(),
        };
        Ok(table.validate(variables)?.map(|mut settings| {
            settings.scopes.extend_from_slice(&self.scopes);
            Arc::new(settings)
        }))
    }
}

/// Renders a template with a stand-in for each secret.
fn sample(template: &Template) -> SecretText {
    template.render(|_| "secret".to_owned().into())
}

fn expand_path(
    key: &'static str,
    text: &str,
    variables: &Variables<'_>,
) -> Result<String, ServerProblem> {
    let path = variables.expand_plain(key, text)?;
    Ok(variables.expand_home(&path).unwrap_or(path))
}

/// Splits a command line such as `npx -y server`, which Cursor accepts. A path may contain spaces, and is not split.
fn split_command(command: &str) -> (&str, &str) {
    let is_command_line = |(program, rest): &(&str, &str)| {
        let is_path = program.contains(['/', '$']) || Path::new(command).exists();
        !is_path && !rest.contains(['"', '\'', '\\'])
    };
    command
        .split_once(' ')
        .filter(is_command_line)
        .unwrap_or((command, ""))
}

/// The value of a variable that is passed on only if it is set, as in Codex.
fn optional_variable(
    name: &str,
    variables: &Variables<'_>,
    warnings: &mut Vec<String>,
) -> Option<Template> {
    let value = (variables.environment)(name);
    if value.is_none() {
        warnings.push(format!(
            "the environment variable {name} is not set, so it is not passed on"
        ));
    }
    value.map(|value| Template::variable(name, &value))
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
