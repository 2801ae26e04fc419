//! Defaults for package managers: their caches, the proxy, retries, certificates and a writable prefix.

use std::collections::BTreeMap;
use std::path::Path;

use common::config::CommandsConfig;
use common::util::wildcard;
use url::Url;

use super::layout::{HOME, OWN_HOSTS, find_program};
use super::proxy::PORT;
use super::types::CommandSpec;
use crate::pnpm;

/// Where commands see the download caches.
pub(super) const DOWNLOADS: &str = "/var/cache/user";
/// Holds a second mount of an agent's workspace, under its project's name.
pub(super) const NAMED_WORKSPACE_PARENT: &str = "/var/project";
const WRAPPER_DIRECTORY: &str = "/var/lib/mcp-v8/bin";
const WRAPPERS: [(&str, &str); 2] = [
    ("npm", include_str!("npm.sh")),
    ("corepack", include_str!("corepack.sh")),
];
const CA_BUNDLES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
];

/// For a command that can reach no host. Retries would only delay the error, for npm by more than a minute. The checks
/// for updates and advisories would be reported as attempts to use the network.
const OFFLINE_VARIABLES: [(&str, &str); 12] = [
    ("npm_config_fetch_retries", "0"),
    ("npm_config_update_notifier", "false"),
    ("npm_config_audit", "false"),
    ("pnpm_config_fetch_retries", "0"),
    ("pnpm_config_update_notifier", "false"),
    ("YARN_HTTP_RETRY", "0"),
    ("PIP_RETRIES", "0"),
    ("PIP_DISABLE_PIP_VERSION_CHECK", "1"),
    ("UV_HTTP_RETRIES", "0"),
    ("CARGO_NET_RETRY", "0"),
    ("CONDA_REMOTE_MAX_RETRIES", "0"),
    ("BUNDLE_RETRY", "0"),
];

/// The caches that no variable can move without side effects, as pairs of a directory and a name. A final `*` matches
/// any text. Each name is too specific for a user's own directory, which would not be committed.
const TOOL_CACHES: [(&str, &str); 11] = [
    ("/tmp", "node-compile-cache"),
    ("/tmp", "v8-compile-cache-1000"),
    ("/tmp", "yarn--*"),
    ("/tmp", "bunx-1000-*"),
    ("/tmp", "bun-node-*"),
    ("/tmp", "tsx-1000"),
    // Jest writes the user's id in base 36.
    ("/tmp", "jest_rs"),
    ("/tmp", "pytest-of-user"),
    ("/tmp", "hsperfdata_user"),
    ("/home/user/.cache", "pnpm"),
    ("/home/user/.cache", "yarn"),
];

/// Whether a directory in a persistent `/tmp` or home directory stays in the checkout.
pub(crate) fn is_tool_cache(parent: &str, name: &str) -> bool {
    TOOL_CACHES
        .iter()
        .any(|(directory, pattern)| *directory == parent && wildcard::matches(pattern, name))
}

/// Whether a temporary path can be discarded without a warning.
pub(super) fn is_tool_leftover(path: &str) -> bool {
    // Yarn 1 creates this directory in every call.
    path == "/home/user/.yarn"
        || path
            .rsplit_once('/')
            .is_some_and(|(parent, name)| is_tool_cache(parent, name))
}

/// The settings that are the same for all commands of a node.
pub(super) struct PackageManagers {
    /// Executable scripts, as pairs of a path and the contents.
    pub wrappers: Vec<(String, String)>,
    variables: BTreeMap<&'static str, String>,
    has_network: bool,
}

impl PackageManagers {
    /// Blocks.
    pub fn new(config: &CommandsConfig) -> Self {
        let wrappers = WRAPPERS.into_iter().filter_map(|(name, script)| {
            let program = find_program(config, name)?.to_str()?.replace('\'', r"'\''");
            Some((
                format!("{WRAPPER_DIRECTORY}/{name}"),
                script.replace("@PROGRAM@", &program),
            ))
        });
        let mut variables = BTreeMap::from([
            ("npm_config_cache", format!("{DOWNLOADS}/npm")),
            ("BUN_INSTALL_CACHE_DIR", format!("{DOWNLOADS}/bun")),
            ("BUN_INSTALL_BIN", format!("{HOME}/.local/bin")),
            ("pnpm_config_global_bin_dir", format!("{HOME}/.local/bin")),
            (
                "pnpm_config_global_dir",
                format!("{HOME}/.local/share/pnpm/global"),
            ),
            // Installed packages must not be links into a cache.
            (
                "pnpm_config_enable_global_virtual_store",
                "false".to_owned(),
            ),
            ("BUN_INSTALL_GLOBAL_STORE", "0".to_owned()),
        ]);
        if !config.allow_net.is_empty() {
            variables.insert("NODE_USE_ENV_PROXY", "1".to_owned());
            let bundle = CA_BUNDLES.into_iter().find(|path| Path::new(path).exists());
            variables.extend(bundle.map(|path| ("NODE_EXTRA_CA_CERTS", path.to_owned())));
        }
        if let Some(registry) = configured(&config.env, "npm_config_registry") {
            let names = [
                "pnpm_config_registry",
                "YARN_REGISTRY",
                "YARN_NPM_REGISTRY_SERVER",
                "COREPACK_NPM_REGISTRY",
            ];
            variables.extend(names.map(|name| (name, registry.trim_end_matches('/').to_owned())));
            if let Ok(url) = Url::parse(registry)
                && url.scheme() == "http"
            {
                variables.extend(
                    url.host_str()
                        .map(|host| ("YARN_UNSAFE_HTTP_WHITELIST", host.to_owned())),
                );
            }
        }
        Self {
            wrappers: wrappers.collect(),
            variables,
            has_network: !config.allow_net.is_empty(),
        }
    }

    /// Adds the defaults for one command to the base environment.
    pub fn environment(
        &self,
        base: &BTreeMap<String, String>,
        spec: &CommandSpec,
    ) -> BTreeMap<String, String> {
        let mut defaults = self.variables.clone();
        // Without an explicit store, pnpm 12 creates one in the workspace. Up to version 10, only `PNPM_HOME` moves the
        // store without a warning from npm.
        if let Some(home) = base.get("PNPM_HOME") {
            defaults.insert("pnpm_config_store_dir", format!("{home}/store"));
        } else if spec.has_pnpm_store_in_home {
            defaults.insert("pnpm_config_store_dir", pnpm::DEFAULT_STORE.to_owned());
        } else {
            defaults.insert("PNPM_HOME", pnpm::HOME_IN_CACHE.to_owned());
            defaults.insert(
                "pnpm_config_store_dir",
                format!("{}/store", pnpm::HOME_IN_CACHE),
            );
        }
        if !spec.has_caches_in_home {
            defaults.extend([
                ("XDG_CACHE_HOME", format!("{DOWNLOADS}/cache")),
                ("XDG_STATE_HOME", format!("{DOWNLOADS}/state")),
                ("YARN_GLOBAL_FOLDER", format!("{DOWNLOADS}/yarn")),
                // Yarn 4 loads packages from its cache, which must therefore be committed.
                ("YARN_ENABLE_GLOBAL_CACHE", "false".to_owned()),
            ]);
        }
        if !self.has_network || spec.host_lists.iter().any(Vec::is_empty) {
            defaults.extend(OFFLINE_VARIABLES.map(|(name, value)| (name, value.to_owned())));
        }
        defaults.retain(|name, _| {
            configured(base, name)
                .or(configured(&spec.env, name))
                .is_none()
        });
        let mut environment = base.clone();
        environment.extend(
            defaults
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value)),
        );
        if let Some(path) = environment.get_mut("PATH") {
            *path = format!("{HOME}/.local/bin:{WRAPPER_DIRECTORY}:{path}:{HOME}/.yarn/bin");
        }
        environment
    }
}

/// These tools ignore the case of their variables.
fn configured<'e>(environment: &'e BTreeMap<String, String>, name: &str) -> Option<&'e String> {
    environment
        .iter()
        .find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
}

/// The contents of `/.yarnrc.yml`. Yarn 4 ignores the proxy variables, and reads this file in all parents of a project.
pub(super) fn yarn_proxy_settings() -> String {
    let proxy = format!("\"http://127.0.0.1:{PORT}\"");
    let exceptions =
        OWN_HOSTS.map(|host| format!("  \"{host}\": {{ httpProxy: \"\", httpsProxy: \"\" }}\n"));
    format!(
        "httpProxy: {proxy}\nhttpsProxy: {proxy}\nnetworkSettings:\n{}",
        exceptions.concat()
    )
}
