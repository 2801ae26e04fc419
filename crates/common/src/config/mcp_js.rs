//! The flags of mcp-js that this server rejects, with their equivalents. `docs/mcp-js.md` has the same list.

use crate::removed::RemovedName;

/// Space-separated flag names, and what to do instead.
const EQUIVALENTS: &[(&str, &str)] = &[
    ("cluster-port", "use --cluster-addr HOST:PORT"),
    ("join-as-learner", "use --learner"),
    (
        "metadata-only",
        "every node can run code; `mcp-v8 admin drain NODE` moves the work away from one",
    ),
    ("heartbeat-interval", "use --heartbeat-ms"),
    ("election-timeout-min", "use --election-ms-min"),
    ("election-timeout-max", "use --election-ms-max"),
    (
        "session-id",
        "pass `session` in each call, or send the X-MCP-Session-Id header",
    ),
    (
        "session-fork-from",
        "run `mcp-v8 session fork SESSION NEW`, or call the tool session_fork",
    ),
    (
        "session-db-path fs-dir fs-labels-db",
        "use --directory-path, which holds all of a node's data",
    ),
    (
        "fs-store",
        "remove it: a session's files are always stored with its heap",
    ),
    ("fs-passthrough", "use --mount NAME=DIR"),
    (
        "allow-run-js-file",
        "use --mount NAME=DIR, and import the file from /mnt/NAME",
    ),
    (
        "fetch-header fetch-header-config",
        "define a [secrets.NAME] table in the --config file",
    ),
    (
        "policies-json",
        "use --allow-net, --allow-packages, --allow-commands and --mount, or [net.NAME] tables in the --config file",
    ),
    ("allow-external-modules", "use --allow-packages NAMES"),
    (
        "mcp-server mcp-config",
        "use --mcp-servers FILE, or [mcp_servers.NAME] tables in the --config file",
    ),
    (
        "mcp-stubs mcp-stub-prefix",
        "remove it: clients find the tools of other servers with tools_search",
    ),
    (
        "wasm-module wasm-config",
        "instantiate the module in a template; see `mcp-v8 template --help`",
    ),
    ("wasm-default-max-memory", "use --memory-mb"),
    (
        "wasm-stubs wasm-stub-prefix wasm-stub-description",
        "give the module's template a description, which MCP clients see",
    ),
    (
        "sandbox-manifest harden-freeze-ops harden-neutralize-proxy-details harden-neutralize-introspection \
         harden-remove-bootstrap harden-remove-shared-memory",
        "each run has its own sandboxed process; see --sandbox",
    ),
];

/// If `flag`, without its leading dashes, exists only in mcp-js, returns a message that names the equivalent.
pub fn mcp_js_advice(flag: &str) -> Option<String> {
    if let Some(removed) = RemovedName::flag(flag) {
        return Some(removed.to_string());
    }
    let (_, advice) = EQUIVALENTS
        .iter()
        .find(|(flags, _)| flags.split(' ').any(|known| known == flag))?;
    Some(format!("--{flag} is a flag of mcp-js; {advice}"))
}
