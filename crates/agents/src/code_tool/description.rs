//! The description of `run_js`. Some clients truncate long descriptions, so this node's features come early.

use common::config::{LimitOverrides, RunConfig};
use common::util::duration;

use super::features::{
    Features, SEARCH_IN_CODE, mount_access, network_access, package_access, process_env,
    secret_access, tool_access,
};

/// The parts of the description that depend on the tool's arguments and on the other tools of the model.
struct Wording<'a> {
    inputs: &'a str,
    search: &'a str,
    state: &'a str,
    /// Who can reach a `node:http` server after its run.
    server_lifetime: &'a str,
    other_file_results: &'a str,
    limits: String,
}

/// Describes the MCP tool, whose arguments select a session, files and limits.
pub fn run_js_description(config: &RunConfig, features: Features<'_>) -> String {
    let state = if features.has_sessions {
        "Variables and files are discarded after the run unless you pass `session`."
    } else {
        "Variables and files are discarded after the run."
    };
    let limits = limits(config, &LimitOverrides::default());
    let wording = Wording {
        inputs: " Pass data as `input` or `files`.",
        search: features.search_or(SEARCH_IN_CODE),
        state,
        server_lifetime: if features.has_sessions {
            "; in a session, they last for later runs"
        } else {
            ""
        },
        other_file_results: " or use `return_files`",
        limits: format!("The default limits are {limits} (`timeout_ms`, `heap_mb`)."),
    };
    describe(features, wording)
}

/// Describes a tool whose only argument is the code. The application has chosen the session and the limits.
pub(super) fn code_only_description(
    config: &RunConfig,
    features: Features<'_>,
    overrides: &LimitOverrides,
    has_session: bool,
) -> String {
    let state = code_only_state(has_session);
    let wording = Wording {
        inputs: "",
        search: SEARCH_IN_CODE,
        state,
        server_lifetime: if has_session {
            "; they last between calls"
        } else {
            ""
        },
        other_file_results: "",
        limits: format!("The limits are {}.", limits(config, overrides)),
    };
    describe(features, wording)
}

/// What becomes of variables and files, for a tool without the argument `session`.
pub(super) fn code_only_state(has_session: bool) -> &'static str {
    if has_session {
        "Variables and files persist between calls."
    } else {
        "Variables and files are discarded after the run."
    }
}

fn describe(features: Features<'_>, wording: Wording<'_>) -> String {
    let Wording {
        inputs,
        search,
        state,
        server_lifetime,
        other_file_results,
        limits,
    } = wording;
    let network = network_access(features.hosts);
    let secrets = secret_access(features.secrets, process_env) + &features.databases();
    let tools = tool_access(features, search);
    let mounts = mount_access(features.mounts);
    let packages = package_access(features.packages);
    let processes = if features.commands.is_some() {
        "There is no DOM or canvas. node:child_process works, but commands cannot reach those servers."
    } else {
        "There is no DOM, canvas or child process."
    };
    format!(
        "Runs JavaScript or TypeScript (types are stripped, not checked) and returns the value of the last expression \
         and the console output. Top-level `await` and `return` work.{inputs}\n\
         {tools}Files: node:fs works in /workspace, the working directory. {mounts} {state}\n\
         Network: {network}. Code can reach its own node:http servers at localhost{server_lifetime}.{secrets}\n\
         Modules: `import` and `require` load Node.js built-in modules, including node:sqlite and node:test (run test \
         files with `run({{files}})`); {packages}. Web APIs such as streams, crypto.subtle, WebAssembly and Intl are \
         available. {processes}\n\
         Results: long text is truncated, so filter in the code. Return image bytes or SVG \
         text to display an image. To hand over a file, return `new File([data], name)`{other_file_results}.\n\
         {limits}"
    )
}

fn limits(config: &RunConfig, overrides: &LimitOverrides) -> String {
    let timeout_ms = overrides
        .timeout_ms
        .unwrap_or(config.limits.timeout_ms.default);
    let heap_mb = overrides.heap_mb.unwrap_or(config.limits.heap_mb.default);
    format!("{} and {heap_mb} MB of memory", duration::exact(timeout_ms))
}

#[cfg(test)]
mod tests {
    use common::config::{HostEntry, Mount, NetConfig, NetRule, SecretConfig, SecretSource};

    use super::*;
    use crate::code_tool::reachable_hosts;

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
                allowed: Vec::new(),
            }],
            secrets: &[SecretConfig {
                name: "API_KEY".to_owned(),
                source: SecretSource::Value("hunter2".to_owned().into()),
                hosts: vec![host("a.example")],
                places: Vec::new(),
                aws4_key_id: None,
                is_hmac_key: false,
                is_login: false,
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
}
