//! Builds a server's stdio or HTTP transport from its settings, and expands their variables.

use std::path::Path;
use std::sync::Arc;

use hyper::header::{HeaderName, HeaderValue};
use serde_json::Value;

use super::{ServerTable, invalid};
use crate::config::SecretText;
use crate::config::tools::error::ServerProblem;
use crate::config::tools::oauth::{OAuthSettings, OAuthTable};
use crate::config::tools::server::{HttpServer, ServerTransport, StdioServer};
use crate::config::tools::variables::{PRIVATE_DIRECTORY, Template, Variables};
use crate::config::tools::working_directory::needs_workspace;
use crate::config::tools::{env_file, http_url};

/// Programs whose arguments are paths on another machine, where `~` is another directory.
const REMOTE_LAUNCHERS: [&str; 4] = ["ssh", "docker", "podman", "kubectl"];
/// The options of those programs that take a path on this machine.
const LOCAL_PATH_OPTIONS: [&str; 4] = ["-v", "--volume", "--env-file", "--kubeconfig"];

impl ServerTable {
    pub(super) fn transport(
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
