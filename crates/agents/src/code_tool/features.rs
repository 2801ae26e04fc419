//! What code may use on this node, and the sentences that tell a model about it.

use std::sync::Arc;

use common::caller::{Owner, Role};
use common::config::{
    CommandsConfig, Config, HostEntry, Hosts, McpConfig, Mount, NetConfig, NetRule, SecretConfig,
    ServerConfig,
};
use runs::run::Allowlists;
use runs::tools;

use super::{TcpAccess, is_tcp_entry};

/// Approximate maximum length of each list in a description: hosts, secrets, mounts and packages.
pub(super) const LIST_BYTES_MAX: usize = 300;
/// Approximate maximum length of a list within one entry, such as the hosts of a secret.
const INNER_LIST_BYTES_MAX: usize = 100;
/// How a model that has no search tool finds the signatures of tools.
pub(super) const SEARCH_IN_CODE: &str = "`await searchTools(\"words\")`";

/// The optional features of a node that affect the tool list and its descriptions.
#[derive(Clone, Copy)]
pub struct Features<'a> {
    /// Whether sessions are enabled.
    pub has_sessions: bool,
    /// Whether Python is enabled.
    pub has_python: bool,
    /// Whether stored data survives a restart.
    pub is_persistent: bool,
    /// The hosts that `fetch` can reach, as listed by [`reachable_hosts`], or `None` if no host is allowed.
    pub hosts: Option<&'a str>,
    /// The databases and other TCP servers that code can reach, or `None` if there is none.
    pub tcp: Option<&'a TcpAccess>,
    /// The allowed npm packages, or `None` if packages are disabled.
    pub packages: Option<&'a [String]>,
    /// The mounted host directories.
    pub mounts: &'a [Mount],
    /// The secrets. Descriptions show only their names and hosts.
    pub secrets: &'a [SecretConfig],
    /// The settings for shell commands, or `None` if commands are disabled.
    pub commands: Option<&'a CommandsConfig>,
    /// The other MCP servers that code can call. Descriptions show only their names.
    pub servers: &'a [Arc<ServerConfig>],
    /// The settings that limit the MCP tools, or `None` if there is no limit.
    pub mcp: Option<&'a McpConfig>,
}

impl Default for Features<'_> {
    /// A node that offers every tool and allows no hosts or packages.
    fn default() -> Self {
        Self {
            has_sessions: true,
            has_python: false,
            is_persistent: true,
            hosts: None,
            tcp: None,
            packages: None,
            mounts: &[],
            secrets: &[],
            commands: None,
            servers: &[],
            mcp: None,
        }
    }
}

impl Features<'_> {
    /// Whether `--mcp-tools` admits a tool, so that another tool's description may name it.
    pub fn offers(self, tool: &str) -> bool {
        self.mcp.is_none_or(|mcp| mcp.offers(tool))
    }

    /// How an MCP client finds the signatures of tools: with `tools_search`, or else with `in_code`.
    pub(super) fn search_or(self, in_code: &'static str) -> &'static str {
        if self.offers("tools_search") {
            "tools_search"
        } else {
            in_code
        }
    }

    /// Describes the databases for JavaScript on a line of their own, or returns an empty string.
    pub(super) fn databases(self) -> String {
        let describe =
            |tcp: &TcpAccess| tcp.describe(process_env, "a driver such as pg, mysql2 or ioredis");
        self.tcp.map(describe).unwrap_or_default()
    }

    /// Describes the packages, mounts, secrets, databases and MCP servers on one line, for an agent's system prompt.
    pub(crate) fn summary(self) -> String {
        let text = format!(
            "In run_js: {}. {}{}{}\n{}",
            package_access(self.packages),
            mount_access(self.mounts),
            secret_access(self.secrets, process_env),
            self.databases(),
            tool_access(self, SEARCH_IN_CODE),
        );
        text.trim_end().replace('\n', " ")
    }
}

/// The part of a node's features that depends on the caller and its allowlists.
pub struct Permissions {
    hosts: Option<String>,
    tcp: TcpAccess,
    servers: Vec<Arc<ServerConfig>>,
    may_run_commands: bool,
}

impl Permissions {
    /// Everything that the node offers.
    pub fn of_node(config: &Config) -> Self {
        Self {
            hosts: reachable_hosts(&config.net),
            tcp: TcpAccess::new(&config.net.rules, &config.net.secrets, &[]),
            servers: config.tools.servers.clone(),
            may_run_commands: true,
        }
    }

    /// What the code of one caller may use within `allowlists`.
    pub fn of_caller(config: &Config, owner: &Owner, role: Role, allowlists: Allowlists) -> Self {
        let hosts = reachable_hosts(&config.net).and_then(|hosts| {
            allowlists.net.iter().try_fold(hosts, |hosts, list| {
                let entries = list.iter().filter(|entry| !is_tcp_entry(entry));
                let list = bounded_list(entries.cloned(), LIST_BYTES_MAX);
                (!list.is_empty()).then(|| format!("{hosts}; but of those only {list}"))
            })
        });
        let tcp = TcpAccess::new(&config.net.rules, &config.net.secrets, &allowlists.net);
        let patterns = tools::parse_allowlists(allowlists.tool_lists());
        let servers = tools::usable_servers(&config.tools, owner, role, &patterns)
            .cloned()
            .collect();
        Self {
            hosts,
            tcp,
            servers,
            may_run_commands: config
                .commands
                .as_ref()
                .is_some_and(|commands| commands.roles.contains(&role)),
        }
    }

    /// The permitted features, for a node that stores sessions.
    pub fn features<'a>(&'a self, config: &'a Config) -> Features<'a> {
        Features {
            hosts: self.hosts.as_deref(),
            tcp: Some(&self.tcp).filter(|tcp| !tcp.is_empty()),
            packages: config
                .packages
                .as_ref()
                .map(|packages| packages.allowed.as_slice()),
            mounts: &config.run.workspace.mounts,
            secrets: &config.net.secrets,
            commands: config.commands.as_ref().filter(|_| self.may_run_commands),
            servers: &self.servers,
            has_python: config.run.python.is_some(),
            mcp: Some(&config.mcp),
            ..Features::default()
        }
    }
}

/// Joins as many items as fit in `bytes_max`, and says if there are more. The first item is always included.
pub fn bounded_list(items: impl IntoIterator<Item = String>, bytes_max: usize) -> String {
    let mut list = String::new();
    for item in items {
        if !list.is_empty() {
            if list.len() + item.len() > bytes_max {
                return list + " and others";
            }
            list.push_str(", ");
        }
        list.push_str(&item);
    }
    list
}

fn host_name(entry: &HostEntry) -> String {
    match (&entry.hosts, entry.port) {
        (Hosts::Public, None) => "any public host".to_owned(),
        _ => entry.to_string(),
    }
}

/// Describes the methods and paths that a rule is limited to, or returns an empty string if it allows all.
fn restriction(rule: &NetRule) -> String {
    let methods = rule.methods.join("/");
    let paths = bounded_list(rule.paths.iter().cloned(), INNER_LIST_BYTES_MAX);
    match format!("{methods} {paths}").trim() {
        "" => String::new(),
        allowed => format!(" (only {allowed})"),
    }
}

/// Lists the hosts that `fetch` can reach, or returns `None` if no host is allowed.
pub fn reachable_hosts(config: &NetConfig) -> Option<String> {
    let hosts = config.rules.iter().flat_map(|rule| {
        let restriction = restriction(rule)
            + if rule.approve {
                " (needs approval)"
            } else {
                ""
            };
        let hosts = rule.hosts.iter().filter(|host| !host.is_tcp);
        hosts.map(move |host| host_name(host) + &restriction)
    });
    Some(bounded_list(hosts, LIST_BYTES_MAX)).filter(|list| !list.is_empty())
}

/// Describes which hosts the code can reach.
pub(super) fn network_access(hosts: Option<&str>) -> String {
    match hosts {
        Some(hosts) => format!("`fetch` can reach {hosts}"),
        None => "`fetch` is not allowed to reach any outside host".to_owned(),
    }
}

/// Describes which packages the code can import.
pub(super) fn package_access(allowed: Option<&[String]>) -> String {
    let Some(allowed) = allowed else {
        return "npm packages are not available".to_owned();
    };
    let which = match allowed.iter().any(|entry| entry == "*") {
        true => "any".to_owned(),
        false => bounded_list(allowed.iter().cloned(), LIST_BYTES_MAX),
    };
    format!("import npm packages ({which}) by name or as npm:name@range")
}

/// The JavaScript expression that reads an environment variable.
pub(super) fn process_env(name: &str) -> String {
    format!("process.env.{name}")
}

/// Describes the secrets on a line of their own, or returns an empty string if there are none.
pub(super) fn secret_access(secrets: &[SecretConfig], expression: fn(&str) -> String) -> String {
    let keys = secrets.iter().filter(|secret| secret.is_hmac_key);
    let keys = match bounded_list(keys.map(|key| expression(&key.name)), LIST_BYTES_MAX).as_str() {
        "" => String::new(),
        list => format!(
            "\nSigning keys: {list}. Each is a placeholder that works as the key of an HMAC and in a constant-time \
             comparison, but not with `==` or in shell commands."
        ),
    };
    let secrets = secrets
        .iter()
        .filter(|secret| !secret.is_login && !secret.is_hmac_key);
    let secrets = secrets.map(|secret| {
        let hosts = bounded_list(secret.hosts.iter().map(host_name), INNER_LIST_BYTES_MAX);
        format!("{} (for {hosts})", expression(&secret.name))
    });
    match bounded_list(secrets, LIST_BYTES_MAX).as_str() {
        "" => keys,
        list => format!(
            "\nSecrets: {list}. Each is a placeholder; put it in a request header and the server fills in the value.{keys}"
        ),
    }
}

/// Lists the other MCP servers.
pub(super) fn server_names(features: Features<'_>) -> String {
    let names = features.servers.iter().map(|server| server.name.clone());
    bounded_list(names, 2 * LIST_BYTES_MAX)
}

/// Describes the other MCP servers on a line of their own, or returns an empty string if there are none. `search`
/// is how the model finds their tools.
pub(super) fn tool_access(features: Features<'_>, search: &str) -> String {
    match server_names(features).as_str() {
        "" => String::new(),
        list => format!(
            "Tools: `await tools.SERVER.TOOL({{...}})` calls a tool of the MCP servers {list}. It returns the parsed \
             result and throws on an error. Get signatures from {search} first, then combine the calls in one script.\n"
        ),
    }
}

/// Describes which of the host's files the code can access.
pub(super) fn mount_access(mounts: &[Mount]) -> String {
    let mounts = mounts.iter().map(|mount| match mount.is_writable {
        true => format!("/mnt/{} (writable)", mount.name),
        false => format!("/mnt/{} (read-only)", mount.name),
    });
    match bounded_list(mounts, LIST_BYTES_MAX).as_str() {
        "" => "The host's files are not visible.".to_owned(),
        list => format!("Mounted from the host: {list}; its other files are not visible."),
    }
}
