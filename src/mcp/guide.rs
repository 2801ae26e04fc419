//! The server instructions and the tool descriptions that depend on this node's configuration.

use std::path::Path;

use common::config::{
    CommandsConfig, HostEntry, Hosts, Mount, NetConfig, NetRule, RunConfig, SecretConfig,
};

/// Approximate maximum length of each list in a description: hosts, secrets, mounts and packages.
const LIST_BYTES_MAX: usize = 300;
/// Approximate maximum length of a list within one entry, such as the hosts of a secret.
const INNER_LIST_BYTES_MAX: usize = 100;

/// The optional features of a node that affect the tool list and its descriptions.
#[derive(Clone, Copy)]
pub(super) struct Features<'a> {
    /// Whether sessions are enabled.
    pub has_sessions: bool,
    /// Whether stored data survives a restart.
    pub is_persistent: bool,
    /// The hosts that `fetch` can reach, as listed by [`reachable_hosts`], or `None` if no host is allowed.
    pub hosts: Option<&'a str>,
    /// The allowed npm packages, or `None` if packages are disabled.
    pub packages: Option<&'a [String]>,
    /// The mounted host directories.
    pub mounts: &'a [Mount],
    /// The secrets. Descriptions show only their names and hosts.
    pub secrets: &'a [SecretConfig],
    /// The settings for shell commands, or `None` if commands are disabled.
    pub commands: Option<&'a CommandsConfig>,
    /// The other MCP servers that code can call. Descriptions show only their names.
    pub servers: &'a [std::sync::Arc<common::config::ServerConfig>],
}

impl Default for Features<'_> {
    /// A node that offers every tool and allows no hosts or packages.
    fn default() -> Self {
        Self {
            has_sessions: true,
            is_persistent: true,
            hosts: None,
            packages: None,
            mounts: &[],
            secrets: &[],
            commands: None,
            servers: &[],
        }
    }
}

/// Joins as many items as fit in `bytes_max`, and says if there are more. The first item is always included.
pub(super) fn bounded_list(items: impl IntoIterator<Item = String>, bytes_max: usize) -> String {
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
pub(super) fn reachable_hosts(config: &NetConfig) -> Option<String> {
    let hosts = config.rules.iter().flat_map(|rule| {
        let restriction = restriction(rule);
        let hosts = rule.hosts.iter();
        hosts.map(move |host| host_name(host) + &restriction)
    });
    Some(bounded_list(hosts, LIST_BYTES_MAX)).filter(|list| !list.is_empty())
}

/// Describes which hosts the code can reach.
fn network_access(hosts: Option<&str>) -> String {
    match hosts {
        Some(hosts) => format!("`fetch` can reach {hosts}"),
        None => "`fetch` is not allowed to reach any outside host".to_owned(),
    }
}

/// Describes which packages the code can import.
fn package_access(allowed: Option<&[String]>) -> String {
    let Some(allowed) = allowed else {
        return "npm packages are not available".to_owned();
    };
    let which = match allowed.iter().any(|entry| entry == "*") {
        true => "any".to_owned(),
        false => bounded_list(allowed.iter().cloned(), LIST_BYTES_MAX),
    };
    format!("import npm packages ({which}) by name or as npm:name@range")
}

/// Describes the secrets on a line of their own, or returns an empty string if there are none.
fn secret_access(secrets: &[SecretConfig]) -> String {
    let secrets = secrets.iter().map(|secret| {
        let hosts = bounded_list(secret.hosts.iter().map(host_name), INNER_LIST_BYTES_MAX);
        format!("process.env.{} (for {hosts})", secret.name)
    });
    match bounded_list(secrets, LIST_BYTES_MAX).as_str() {
        "" => String::new(),
        list => format!(
            "\nSecrets: {list}. Each is a placeholder; put it in a request header and the server fills in the value."
        ),
    }
}

/// Describes the other MCP servers on a line of their own, or returns an empty string if there are none.
fn tool_access(features: Features<'_>) -> String {
    let names = features.servers.iter().map(|it| it.name.clone());
    match bounded_list(names, 2 * LIST_BYTES_MAX).as_str() {
        "" => String::new(),
        list => format!(
            "Tools: `await tools.SERVER.TOOL({{...}})` calls a tool of the MCP servers {list}. It returns the parsed \
             result and throws on an error. Get signatures from tools_search first, then combine the calls in one script.\n"
        ),
    }
}

/// Describes which of the host's files the code can access.
fn mount_access(mounts: &[Mount]) -> String {
    let mounts = mounts.iter().map(|mount| match mount.is_writable {
        true => format!("/mnt/{} (writable)", mount.name),
        false => format!("/mnt/{} (read-only)", mount.name),
    });
    match bounded_list(mounts, LIST_BYTES_MAX).as_str() {
        "" => "The host's files are not visible.".to_owned(),
        list => format!("Mounted from the host: {list}; its other files are not visible."),
    }
}

/// Where sessions, tasks and tags are stored.
#[derive(Clone, Copy)]
pub(super) enum DataLocation<'a> {
    /// In memory only. They are lost when the server stops.
    Nowhere,
    /// In a directory on the client's machine.
    Here(&'a Path),
    /// In storage that the client cannot access.
    Elsewhere,
}

/// Builds the server instructions for the client's system prompt. They mention only the tools that are offered.
pub(super) fn instructions(
    config: &RunConfig,
    offers: impl Fn(&str) -> bool,
    location: DataLocation<'_>,
) -> String {
    let mut text =
        "Runs JavaScript and TypeScript in V8. Each run has its own sandboxed process.".to_owned();
    let most = duration(config.limits.timeout_ms.max);
    let sentences = [
        (
            "run_js",
            format!(" Use run_js to run code and get the result. A run's timeout can be raised to at most {most}."),
        ),
        (
            "execution_start",
            " Use execution_start to run code in the background, up to the same maximum, and execution_get for the result."
                .to_owned(),
        ),
        (
            "session_log",
            " Runs with the same `session` share variables and files, so longer work can be split into several runs. Use session_log to see a session's history, \
             session_fork to branch it and session_reset to roll it back."
                .to_owned(),
        ),
        (
            "task_create",
            match location {
                DataLocation::Nowhere => " Use task_create for delayed or recurring work.",
                _ => " Use task_create for delayed or recurring work, or work that must survive a server restart.",
            }
            .to_owned(),
        ),
        (
            "tag_put",
            " Use tag_put and tag_get for notes shared with other agents; code cannot access tags.".to_owned(),
        ),
    ];
    for (tool, sentence) in sentences {
        if offers(tool) {
            text.push_str(&sentence);
        }
    }
    match location {
        DataLocation::Nowhere => text.push_str(
            " This server stores data in memory only; all of it is lost when the server stops.",
        ),
        DataLocation::Here(directory) => {
            text.push_str(&format!(" Data is stored in {}.", directory.display()));
        }
        DataLocation::Elsewhere => {}
    }
    text
}

/// Builds the description of run_js. Some clients truncate long descriptions, so this server's features come early.
pub(super) fn run_js_description(config: &RunConfig, features: Features<'_>) -> String {
    let network = network_access(features.hosts);
    let secrets = secret_access(features.secrets);
    let tools = tool_access(features);
    let mounts = mount_access(features.mounts);
    let packages = package_access(features.packages);
    let processes = if features.commands.is_some() {
        "There is no DOM or canvas. node:child_process works."
    } else {
        "There is no DOM, canvas or child process."
    };
    let memory = match features.has_sessions {
        true => "Variables and files are discarded after the run unless you pass `session`.",
        false => "Variables and files are discarded after the run.",
    };
    format!(
        "Runs JavaScript or TypeScript (types are stripped, not checked) and returns the value of the last expression \
         and the console output. Top-level `await` and `return` work. Pass data as `input` or `files`.\n\
         {tools}Files: node:fs works in /workspace, the working directory. {mounts} {memory}\n\
         Network: {network}. A run can reach its own node:http servers at localhost.{secrets}\n\
         Modules: `import` and `require` load Node.js built-in modules, including node:sqlite and node:test (run test \
         files with `run({{files}})`); {packages}. Web APIs such as streams, crypto.subtle, WebAssembly and Intl are \
         available. {processes}\n\
         Results: long text is truncated, so filter in the code. Return image bytes or SVG \
         text to display an image. To hand over a file, return `new File([data], name)` or use `return_files`.\n\
         The default limits are {} and {} MB of memory (`timeout_ms`, `heap_mb`).",
        duration(config.limits.timeout_ms.default),
        config.limits.heap_mb.default,
    )
}

/// Builds the description of execution_start.
pub(super) fn execution_start_description(config: &RunConfig) -> String {
    format!(
        "Like run_js, but returns an execution_id at once. `timeout_ms` defaults to its maximum, {}. {}",
        duration(config.limits.timeout_ms.max),
        retention(config)
    )
}

/// Describes how long a finished execution can still be fetched.
fn retention(config: &RunConfig) -> String {
    format!(
        "The result is kept in memory for {}.",
        duration(config.execution_ttl_secs.saturating_mul(1000)),
    )
}

fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        _ if ms.is_multiple_of(3_600_000) => plural(ms / 3_600_000, "hour"),
        _ if ms.is_multiple_of(60_000) => plural(ms / 60_000, "minute"),
        _ if ms.is_multiple_of(1000) => plural(ms / 1000, "second"),
        _ => format!("{:.1} seconds", ms as f64 / 1000.0),
    }
}

fn plural(count: u64, unit: &str) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{count} {unit}{s}")
}

#[cfg(test)]
mod tests {
    use common::config::SecretSource;

    use super::*;

    #[test]
    fn descriptions_use_configured_limits() {
        let mut config = RunConfig::default();
        config.limits.timeout_ms.default = 1500;
        config.limits.timeout_ms.max = 60_000;
        config.limits.heap_mb.default = 77;
        config.execution_ttl_secs = 7200;
        let text = run_js_description(&config, Features::default());
        assert!(text.contains("1.5 seconds and 77 MB"), "{text}");
        assert!(retention(&config).contains("for 2 hours"));
        assert!(
            instructions(&config, |_| true, DataLocation::Elsewhere).contains("at most 1 minute")
        );
    }

    #[test]
    fn description_lists_hosts_and_packages() {
        let rule = |host: &str| NetRule::of(host.parse().expect("a host"));
        let mut net = NetConfig::default();
        assert_eq!(reachable_hosts(&net), None);
        net.rules = ["a.example", "*.b.example:8443"].map(rule).into();
        let description = reachable_hosts(&net).expect("two hosts");
        assert_eq!(description, "a.example, *.b.example:8443");
        net.rules = vec![rule("a-rather-long-name.example"); 100];
        let many = reachable_hosts(&net).expect("many hosts");
        assert!(many.len() < 350 && many.ends_with(" and others"), "{many}");

        let packages = ["zod".to_owned()];
        let features = Features {
            hosts: Some(description.as_str()),
            packages: Some(packages.as_slice()),
            ..Features::default()
        };
        let text = run_js_description(&RunConfig::default(), features);
        assert!(text.contains("npm packages (zod)"), "{text}");
        assert!(
            text.contains(&format!("`fetch` can reach {description}")),
            "{text}"
        );
        assert!(!text.contains(&network_access(None)), "{text}");
    }

    #[test]
    fn description_lists_restrictions_mounts_and_secret_names() {
        let host = |text: &str| text.parse::<HostEntry>().expect("a host");
        let limited = NetRule {
            methods: vec!["GET".to_owned()],
            paths: vec!["/lodash".to_owned()],
            ..NetRule::of(host("a.example"))
        };
        let net = NetConfig {
            rules: vec![limited, NetRule::of(host("public"))],
            ..NetConfig::default()
        };
        assert_eq!(
            reachable_hosts(&net).as_deref(),
            Some("a.example (only GET /lodash), any public host")
        );
        let features = Features {
            mounts: &[Mount {
                name: "data".to_owned(),
                directory: "/srv/private".into(),
                is_writable: false,
            }],
            secrets: &[SecretConfig {
                name: "API_KEY".to_owned(),
                source: SecretSource::Value("hunter2".to_owned().into()),
                hosts: vec![host("a.example")],
                places: Vec::new(),
                aws4_key_id: None,
            }],
            ..Features::default()
        };
        let text = run_js_description(&RunConfig::default(), features);
        assert!(text.contains("/mnt/data (read-only)"), "{text}");
        assert!(
            text.contains("process.env.API_KEY (for a.example)"),
            "{text}"
        );
        assert!(
            !text.contains("hunter2") && !text.contains("/srv"),
            "{text}"
        );
    }

    #[test]
    fn instructions_mention_only_offered_tools() {
        let config = RunConfig::default();
        let all = instructions(&config, |_| true, DataLocation::Elsewhere)
            + &run_js_description(&config, Features::default());
        assert!(
            all.contains("`session`") && all.contains("task_create"),
            "{all}"
        );
        let no_sessions = Features {
            has_sessions: false,
            ..Features::default()
        };
        let few = instructions(&config, |tool| tool == "run_js", DataLocation::Elsewhere)
            + &run_js_description(&config, no_sessions);
        assert!(
            few.contains("run_js") && !few.contains("session") && !few.contains("task_"),
            "{few}"
        );
        let description = |location| instructions(&config, |_| true, location);
        assert!(description(DataLocation::Here(Path::new("/a/b"))).contains("stored in /a/b"));
        assert!(description(DataLocation::Nowhere).contains("in memory only"));
    }
}
