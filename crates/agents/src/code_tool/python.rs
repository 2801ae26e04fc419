//! The description of `run_python`, and Python's form of an error.

use common::config::{LimitOverrides, PythonConfig, RunConfig};
use common::util::duration;
use runs::run::python_defaults;

use super::TcpAccess;
use super::description::code_only_state;
use super::features::{Features, bounded_list, mount_access, secret_access, server_names};

/// Approximate maximum length of the list of packages, which keeps the MCP tool within 400 tokens.
const PACKAGES_BYTES_MAX: usize = 160;
const SAME_AS_RUN_JS: &str = "Mounts, allowed hosts (requests, httpx, urllib), secrets (os.environ) and \
                              `tools.SERVER.TOOL(key=value)` are as in run_js.";
/// How Python code finds the signatures of tools.
pub(super) const SEARCH_IN_PYTHON: &str = "`search_tools(\"words\")`";

/// Describes the MCP tool. Beside `run_js`, it refers to that tool instead of repeating this node's features.
pub fn run_python_description(
    config: &RunConfig,
    features: Features<'_>,
    has_run_js: bool,
) -> String {
    let state = if features.has_sessions {
        "Pass `session` to keep variables and files."
    } else {
        "Variables and files are discarded after the run."
    };
    let access = if has_run_js {
        format!(
            "{SAME_AS_RUN_JS} So are the arguments.{}",
            databases(features)
        )
    } else {
        access(features, features.search_or(SEARCH_IN_PYTHON))
            + "\nThe argument `input` is the global `input`, and `files` maps paths to text."
    };
    format!(
        "{} {state}\n{access}",
        introduction(config, features.tcp.is_some())
    )
}

/// Describes the tool of a coding agent, whose system prompt lists the features of `run_js`.
pub(crate) fn agent_python_description(config: &RunConfig) -> String {
    format!(
        "{} Variables and files persist between calls.\n{SAME_AS_RUN_JS} So are any databases.",
        introduction(config, true)
    )
}

/// Describes a tool whose only argument is the code. The application has chosen the session and the limits.
pub(super) fn code_only_description(
    config: &RunConfig,
    features: Features<'_>,
    overrides: &LimitOverrides,
    has_session: bool,
) -> String {
    let state = code_only_state(has_session);
    let defaults = python_defaults(config);
    format!(
        "{} {state}\n{}\nLong text is truncated, so filter in the code. The limits are {} and {} MB of memory.",
        introduction(config, features.tcp.is_some()),
        access(features, SEARCH_IN_PYTHON),
        duration::exact(overrides.timeout_ms.unwrap_or(defaults.timeout_ms)),
        overrides.memory_mb.unwrap_or(defaults.memory_mb),
    )
}

fn databases(features: Features<'_>) -> String {
    let clients = "pandas.read_sql, SQLAlchemy or redis.from_url";
    let describe = |tcp: &TcpAccess| tcp.describe(|name| format!("os.environ[{name:?}]"), clients);
    features.tcp.map(describe).unwrap_or_default()
}

fn introduction(config: &RunConfig, may_have_sockets: bool) -> String {
    let offered = config.python.as_ref().map(PythonConfig::offered_packages);
    let packages = offered.iter().flat_map(|packages| {
        let preloaded = packages.preloaded.iter();
        let names = preloaded.map(|package| package.name.clone());
        let entries = names.chain(packages.on_demand_entries());
        entries.map(|entry| {
            if entry == "*" {
                "any pure-Python package".to_owned()
            } else {
                entry
            }
        })
    });
    let modules = std::iter::once("the standard library".to_owned()).chain(packages);
    let limits = if may_have_sockets {
        "Pools"
    } else {
        "There are no sockets, and pools"
    };
    format!(
        "Runs Python like a notebook cell, and returns the last expression and printed output. A matplotlib figure \
         becomes an image. You can import {}. {limits} run serially. Save files in /workspace. \
         Pass int64 arrays to compiled libraries, whose own 32-bit integers can overflow silently.",
        bounded_list(modules, PACKAGES_BYTES_MAX)
    )
}

fn access(features: Features<'_>, search: &str) -> String {
    let mut text = format!(
        "{}\nNetwork: requests, httpx and urllib can reach {}.{}{}",
        mount_access(features.mounts),
        features.hosts.unwrap_or("no outside host"),
        secret_access(features.secrets, |name| format!("os.environ[{name:?}]")),
        databases(features),
    );
    if !features.servers.is_empty() {
        text += &format!(
            "\nTools: `tools.SERVER.TOOL(key=value)` calls a tool of the MCP servers {}. It returns the parsed result \
             and raises on an error. Get signatures from {search} first, then combine the calls in one script.",
            server_names(features)
        );
    }
    text
}

/// Whether an error's `stack` has Python's format, which shows the source lines and ends with the error.
pub fn is_traceback(stack: &str) -> bool {
    // A syntax error has no heading, and an exception group has a margin.
    stack
        .lines()
        .any(|line| line.trim_start_matches([' ', '|']).starts_with("File \""))
        && !stack.contains("\n    at ")
}
