//! Maps every server setting to an environment variable: `--http-port` is `MCP_V8_HTTP_PORT`.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsStr;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use common::removed::RemovedName;

/// Pairs of a flag and an alias variable, which applies when the flag's `MCP_V8_…` variable is not set.
const ALIASES: [(&str, &str); 5] = [
    ("http-port", "PORT"),
    ("directory-path", "STATE_PATH"),
    ("projects-path", "PROJECTS_PATH"),
    ("jwt-secret", "JWT_SECRET"),
    ("jwks-url", "JWKS_URL"),
];
/// The flags that select an action instead of a setting, and so have no variable.
const ACTIONS: [&str; 3] = ["help", "print-openapi", "version"];
/// The variable with the API key or token that client commands send to the server.
pub const TOKEN: &str = "MCP_V8_TOKEN";
/// The variable with the owner on whose resources an admin's command acts.
pub const OWNER: &str = "MCP_V8_OWNER";
/// A PEM file with certificates that commands trust in addition to the system's roots.
pub const CA_FILE: &str = "MCP_V8_CA_FILE";
/// Variables that only client commands use.
const CLIENT_VARIABLES: [&str; 5] = ["MCP_V8_URL", "MCP_V8_ENDPOINTS", TOKEN, OWNER, CA_FILE];
/// The flags without which a node would start with less protection than was meant.
const PROTECTIONS: [&str; 10] = [
    "audit-log",
    "auth",
    "cluster-secret",
    "cluster-secret-file",
    "config",
    "jwks-url",
    "jwt-secret",
    "oauth-issuer",
    "tls-cert",
    "tls-key",
];
/// The suffix of a variable that Kubernetes sets for every Service in a pod's namespace.
const SERVICE_HOST_SUFFIX: &str = "_SERVICE_HOST";

/// Binds each flag of `command` and of its `serve` subcommand to its environment variable.
pub fn with_variables(command: Command) -> Command {
    command
        .mut_args(with_variable)
        .mut_subcommand("serve", |serve| serve.mut_args(with_variable))
}

/// Whether the only port setting is the generic `PORT` variable, which is often meant for another program.
pub fn port_is_from_generic_variable(serve: &ArgMatches) -> bool {
    let own = is_set(&variable("http-port"));
    !own && serve.value_source("http_port") == Some(ValueSource::EnvVariable)
        && !serve.contains_id("sse_port")
}

/// Fails if the variable of a removed setting is set. Ignoring it could start the node on another data directory.
pub fn refuse_removed_variables() -> Result<(), RemovedName> {
    env::vars_os()
        .filter(|(_, value)| !value.is_empty())
        .find_map(|(name, _)| RemovedName::variable(name.to_str()?))
        .map_or(Ok(()), Err)
}

/// Returns an unrecognized variable that resembles one of a protection, and that variable.
pub fn misspelled_protection() -> Option<(String, String)> {
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    unknown(names)
        .into_iter()
        .filter(|name| is_set(name))
        .find_map(|name| {
            let mut protections = PROTECTIONS.iter().map(|flag| variable(flag));
            let meant = protections.find(|known| common::config::resembles(&name, known))?;
            Some((name, meant))
        })
}

/// Warns about each unrecognized `MCP_V8_…` variable, which is most likely a typo.
pub fn warn_of_unknown_variables() {
    for variable in common::config::ignored_store_variables() {
        tracing::warn!(
            "ignoring {variable}: nodes share their state through Raft, and only with the nodes of --peers or --join"
        );
    }
    for name in unknown(env::vars_os().filter_map(|(name, _)| name.into_string().ok())) {
        let flag = name
            .trim_start_matches("MCP_V8_")
            .to_lowercase()
            .replace('_', "-");
        let hint = common::config::mcp_js_advice(&flag);
        tracing::warn!(
            variable = name,
            hint = hint.as_deref(),
            "ignoring an unknown environment variable"
        );
    }
}

fn is_set(name: &str) -> bool {
    env::var_os(name).is_some_and(|value| is_setting(name, &value))
}

/// An empty variable counts as unset, so that users can clear a value set by a container image. So does a link to a
/// Kubernetes Service: one named `mcp-v8-sse` sets `MCP_V8_SSE_PORT=tcp://…`.
fn is_setting(name: &str, value: &OsStr) -> bool {
    let is_service_link =
        name.ends_with("_PORT") && value.as_encoded_bytes().starts_with(b"tcp://");
    !value.is_empty() && !is_service_link
}

fn variable(flag: &str) -> String {
    format!("MCP_V8_{}", flag.to_uppercase().replace('-', "_"))
}

/// The environment variables for a server flag, in order of precedence.
pub fn variables(flag: &str) -> Vec<String> {
    if ACTIONS.contains(&flag) {
        return Vec::new();
    }
    let others = ALIASES.iter().filter(|(of, _)| *of == flag);
    let others = others.map(|(_, name)| (*name).to_owned());
    std::iter::once(variable(flag)).chain(others).collect()
}

/// Binds a server flag to its environment variable.
pub fn with_variable(arg: Arg) -> Arg {
    let Some(flag) = arg.get_long().map(str::to_owned) else {
        return arg;
    };
    let names = variables(&flag);
    let set = names.iter().find(|name| is_set(name));
    match set.or(names.first()) {
        Some(name) if set.is_some() || env::var_os(name).is_none() => arg.env(name.clone()),
        _ => arg,
    }
}

fn unknown(names: impl Iterator<Item = String>) -> Vec<String> {
    let known: BTreeSet<String> =
        <super::args::ServeArgs as clap::Args>::augment_args(Command::new(""))
            .get_arguments()
            .filter_map(|arg| arg.get_long().map(variable))
            .chain(ALIASES.iter().map(|(_, name)| (*name).to_owned()))
            .chain([mcp_client::LOGIN_KEY_VARIABLE.to_owned()])
            .chain(CLIENT_VARIABLES.map(str::to_owned))
            .collect();
    let names: Vec<String> = names.collect();
    let link_prefixes: Vec<String> = names
        .iter()
        .filter_map(|name| name.strip_suffix(SERVICE_HOST_SUFFIX))
        .chain(["MCP_V8"])
        .flat_map(|service| [format!("{service}_SERVICE_"), format!("{service}_PORT")])
        .collect();
    names
        .into_iter()
        .filter(|name| name.starts_with("MCP_V8_") && !known.contains(name))
        .filter(|name| !link_prefixes.iter().any(|prefix| name.starts_with(prefix)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_server_flag_has_a_variable() {
        let command = with_variables(<super::super::args::Cli as clap::CommandFactory>::command());
        let serve = command.find_subcommand("serve").unwrap();
        for arg in command.get_arguments().chain(serve.get_arguments()) {
            let Some(flag) = arg.get_long() else { continue };
            if ACTIONS.contains(&flag) || flag == "http-port" {
                continue;
            }
            let name = arg
                .get_env()
                .unwrap_or_else(|| panic!("--{flag} has no variable"));
            assert_eq!(name.to_str().unwrap(), variable(flag));
        }
    }

    #[test]
    fn service_link_is_not_a_port_setting() {
        assert!(!is_setting(
            "MCP_V8_SSE_PORT",
            OsStr::new("tcp://10.0.0.1:8081")
        ));
        assert!(is_setting("MCP_V8_SSE_PORT", OsStr::new("8081")));
        assert!(is_setting("MCP_V8_JOIN", OsStr::new("tcp://10.0.0.1:7000")));
    }

    #[test]
    fn reports_typos_but_not_kubernetes_variables() {
        let names = [
            "MCP_V8_HTTP_PROT",
            "MCP_V8_HTTP_PORT",
            "MCP_V8_CONFIG",
            "MCP_V8_SERVICE_HOST",
            "MCP_V8_PORT_8080_TCP_ADDR",
            "MCP_V8_SSE_SERVICE_HOST",
            "MCP_V8_SSE_PORT_8081_TCP",
            "HOME",
        ];
        assert_eq!(
            unknown(names.into_iter().map(str::to_owned)),
            ["MCP_V8_HTTP_PROT"]
        );
    }
}
