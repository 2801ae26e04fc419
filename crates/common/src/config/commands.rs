//! Settings for shell commands: `--allow-commands` and the `[commands]` table.

use std::collections::BTreeMap;
use std::path::{Component, PathBuf};
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    HostEntry, HostError, Hosts, Mount, NetRule, SecretConfig, SecretSource, Settings,
    WorkspaceConfig,
};
use crate::caller::Role;

/// The user and group `nobody`.
const NOBODY: u32 = 65_534;
/// The default memory limit of a command, and the least to which a small node lowers it, in MiB.
const DEFAULT_MEMORY_MB: u64 = 2048;
const DEFAULT_MEMORY_MB_MIN: u64 = 96;
const DAY_SECS: u64 = 86_400;
const TEBIBYTE_MB: u64 = 1 << 20;

/// The `[commands]` table of the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct CommandsTable {
    /// The roles that may run commands. Default: `["user", "admin"]`.
    #[schemars(with = "Option<Vec<String>>")]
    roles: Option<Vec<Role>>,
    /// Host paths that commands can read at the same location, in addition to the system's programs.
    read_only_paths: Vec<PathBuf>,
    /// Environment variables of every command. All users of commands can read them.
    env: BTreeMap<String, String>,
    /// The names of the `--mount` directories that commands see under `/mnt`. `--commands-mounts` replaces it.
    mounts: Vec<String>,
    /// Names of directories that stay in the checkout and are never committed. Default: `["__pycache__"]`.
    caches: Option<Vec<String>>,
    /// The option `persist_tmp` of the sessions that do not set it. `false` gives each command an empty `/tmp` and home
    /// directory, and `true` also stores `~/.cache`. Default: both directories persist, without `~/.cache`.
    persist_tmp: Option<bool>,
    /// Maximum total size of the node's idle checkouts, in MiB. Default: 4096.
    checkout_cache_mb: Option<u64>,
    /// The hosts that commands can reach, in the syntax of `--allow-net`. `--commands-allow-net` replaces it.
    allow_net: Vec<String>,
    /// Further hosts, by the name of a rule.
    net: BTreeMap<String, CommandRuleTable>,
    /// The time limit of a `bash` run whose request sets none. Default: 120.
    timeout_secs: Option<u64>,
    /// Maximum time limit that a request may set. Default: 3600.
    timeout_secs_max: Option<u64>,
    /// Maximum memory of a command's processes, in MiB. Default: 2048, or less on a small node.
    memory_mb: Option<u64>,
    /// Maximum processes and threads of a command. Default: 512.
    processes: Option<u64>,
    /// Maximum size of a session's files on disk including caches, in MiB. Default: twice `--workspace-mb`.
    disk_mb: Option<u64>,
    /// Maximum total size of `/dev/shm` and, unless they persist, `/tmp` and the home directory, in MiB.
    /// Default: 1024.
    tmp_mb: Option<u64>,
    /// Maximum total size of standard output and standard error, in MiB. Default: 16.
    output_mb: Option<u64>,
    /// How long the processes of `keep_processes` continue without a run or forwarded bytes. Default: 1800.
    background_secs: Option<u64>,
    /// Maximum number of sessions with such processes on this node; 0 turns `keep_processes` off. Default: 8.
    background_sessions: Option<u64>,
    /// The host user of commands if the node runs as root. Default: 65534.
    user_id: Option<u32>,
    /// The host group of commands if the node runs as root. Default: 65534.
    group_id: Option<u32>,
    /// A delegated cgroup v2 directory. Default: detected.
    cgroup: Option<PathBuf>,
    /// The bubblewrap executable. Default: `bwrap` in `PATH`.
    bubblewrap: Option<PathBuf>,
}

/// A `[commands.net.NAME]` table. The proxy cannot see methods or paths, so it has fewer keys than `[net.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct CommandRuleTable {
    /// The hosts that commands can reach.
    hosts: Vec<String>,
    /// Whether they may resolve to addresses that are not public.
    #[serde(default)]
    private: bool,
}

/// The validated settings for shell commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandsConfig {
    /// The roles that may run commands.
    pub roles: Vec<Role>,
    /// Host paths that commands can read at the same location, in addition to the system's programs.
    pub read_only_paths: Vec<PathBuf>,
    /// Environment variables that every command starts with.
    pub env: BTreeMap<String, String>,
    /// The entries of `--mount` that commands see under `/mnt`.
    pub mounts: Vec<Mount>,
    /// Names of directories, at any depth, that stay in the checkout and are never committed.
    pub caches: Vec<String>,
    /// The default of the session option `persist_tmp`.
    pub persist_tmp: Option<bool>,
    /// Maximum total size of this node's idle checkouts.
    pub checkout_cache_bytes: u64,
    /// The hosts that commands may reach through the proxy.
    pub allow_net: Vec<HostEntry>,
    /// The entries of `allow_net` that may resolve to addresses that are not public.
    pub private_hosts: Vec<HostEntry>,
    /// The timeout of a command whose request sets none.
    pub timeout: Duration,
    /// Maximum timeout that a request may set.
    pub timeout_max: Duration,
    /// How long kept processes continue without a run or forwarded bytes.
    pub background_idle: Duration,
    /// Maximum number of sessions with kept processes.
    pub background_sessions: usize,
    /// The resource limits of one command.
    pub limits: CommandLimits,
    /// The host user that commands run as if the node runs as root.
    pub user_id: u32,
    /// The host group that commands run as if the node runs as root.
    pub group_id: u32,
    /// A delegated cgroup v2 directory, or `None` to detect one.
    pub cgroup: Option<PathBuf>,
    /// The bubblewrap executable, or `None` to search `PATH`.
    pub bubblewrap: Option<PathBuf>,
    /// The node's files and directories that hold secrets or sessions. No path that commands see may overlap one.
    pub private_paths: Vec<PathBuf>,
}

/// The resource limits of one command, including all its child processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandLimits {
    /// Maximum memory.
    pub memory_bytes: u64,
    /// Maximum number of processes and threads.
    pub processes: u64,
    /// Maximum size of the checkout, including caches.
    pub disk_bytes: u64,
    /// Maximum total size of `/tmp`, `/dev/shm` and the home directory.
    pub tmp_bytes: u64,
    /// Maximum total size of standard output and standard error.
    pub output_bytes: u64,
}

/// An invalid `[commands]` table.
#[derive(Debug, thiserror::Error)]
pub enum CommandsError {
    /// A number is outside its allowed range.
    #[error("`{key}` of [commands] is {value}, but must be from {min} to {max}")]
    OutOfRange {
        /// The key.
        key: &'static str,
        /// The configured value.
        value: u64,
        /// The minimum allowed value.
        min: u64,
        /// The maximum allowed value.
        max: u64,
    },
    /// An entry of a list or table is invalid.
    #[error("`{key}` of [commands] has the invalid entry {entry:?}: {remedy}")]
    Entry {
        /// The key.
        key: &'static str,
        /// The entry.
        entry: String,
        /// What a valid entry looks like.
        remedy: &'static str,
    },
    /// An entry of `--commands-mounts` names no mount.
    #[error(
        "--commands-mounts has the invalid entry {name:?}: use the name of a directory that --mount defines"
    )]
    MountFlag {
        /// The entry.
        name: String,
    },
    /// An entry of `--commands-allow-net` is invalid.
    #[error("--commands-allow-net is not valid: {0}")]
    HostFlag(HostError),
    /// An entry of `allow-net` is invalid.
    #[error("`allow-net` of [commands] is not valid: {0}")]
    Host(#[from] HostError),
    /// An entry of a rule's `hosts` is invalid.
    #[error("`hosts` of [commands.net.{name}] is not valid: {cause}")]
    RuleHost {
        /// The rule's name.
        name: String,
        /// Why the entry is invalid.
        cause: HostError,
    },
}

impl Default for CommandsConfig {
    fn default() -> Self {
        let config = CommandsTable::default().validate(&WorkspaceConfig::default());
        config.expect("the defaults are valid")
    }
}

impl CommandsConfig {
    /// Validates the `[commands]` table. Returns `None` without `--allow-commands`.
    pub(super) fn new(
        settings: &Settings,
        workspace: &WorkspaceConfig,
        secrets: &[SecretConfig],
        spare_memory_mb: u64,
    ) -> Result<Option<Self>, CommandsError> {
        let mut table = settings.commands.clone().unwrap_or_default();
        table
            .memory_mb
            .get_or_insert(spare_memory_mb.clamp(DEFAULT_MEMORY_MB_MIN, DEFAULT_MEMORY_MB));
        let mut config = table.with_flags(settings, workspace)?.validate(workspace)?;
        let secret_files = secrets.iter().filter_map(|secret| match &secret.source {
            SecretSource::File(path) => Some(path),
            SecretSource::Env(_) | SecretSource::Value(_) => None,
        });
        let other_files = [
            &settings.npmrc,
            &settings.audit_log,
            &settings.cluster_secret_file,
            &settings.cluster_secondary_secret_file,
            &settings.cluster_tls_key,
            &settings.tls_key,
            &settings.cache_dir,
            &settings.backup_dir,
        ];
        let files = secret_files.chain(other_files.into_iter().flatten());
        config.private_paths = files.cloned().collect();
        Ok((settings.allow_commands == Some(true)).then_some(config))
    }

    /// The network rules of the proxy.
    pub fn net_rules(&self) -> Vec<NetRule> {
        let rule = |entry: &HostEntry| NetRule {
            private: self.private_hosts.contains(entry),
            ..NetRule::of(entry.clone())
        };
        self.allow_net.iter().map(rule).collect()
    }

    /// A sentence for tool descriptions that lists the mounts that commands see.
    pub fn describe_mounts(&self) -> String {
        if self.mounts.is_empty() {
            return "No mounts under /mnt are visible.".to_owned();
        }
        let describe = |mount: &Mount| {
            let access = if mount.is_writable {
                "writable"
            } else {
                "read-only"
            };
            format!("/mnt/{} ({access})", mount.name)
        };
        let mounts: Vec<_> = self.mounts.iter().map(describe).collect();
        format!("The only visible mounts are {}.", mounts.join(", "))
    }

    /// Whether commands can change a host directory, which makes them unsafe to repeat.
    pub fn has_writable_mount(&self) -> bool {
        self.mounts.iter().any(|mount| mount.is_writable)
    }
}

impl CommandsTable {
    /// Replaces the keys whose flags are set. The flags are checked here, so that an error names the flag.
    fn with_flags(
        mut self,
        settings: &Settings,
        workspace: &WorkspaceConfig,
    ) -> Result<Self, CommandsError> {
        let entries = |list: &[String]| -> Vec<String> {
            let trimmed = list.iter().map(|entry| entry.trim().to_owned());
            trimmed.filter(|entry| !entry.is_empty()).collect()
        };
        if let Some(names) = &settings.commands_mounts {
            self.mounts = entries(names);
            let is_defined = |name: &str| workspace.mounts.iter().any(|mount| mount.name == name);
            if let Some(name) = self.mounts.iter().find(|name| !is_defined(name)) {
                return Err(CommandsError::MountFlag { name: name.clone() });
            }
        }
        if let Some(hosts) = &settings.commands_allow_net {
            self.allow_net = entries(hosts);
            HostEntry::list(&self.allow_net).map_err(CommandsError::HostFlag)?;
        }
        Ok(self)
    }

    fn validate(self, workspace: &WorkspaceConfig) -> Result<CommandsConfig, CommandsError> {
        self.check_entries()?;
        let timeout_secs = self.timeout_secs.unwrap_or(120);
        let timeout_secs = in_range("timeout-secs", timeout_secs, 1, DAY_SECS)?;
        let max_secs = self.timeout_secs_max.unwrap_or(timeout_secs.max(3600));
        let max_secs = in_range("timeout-secs-max", max_secs, timeout_secs, DAY_SECS)?;
        let background_secs = self.background_secs.unwrap_or(1800);
        let background_secs = in_range("background-secs", background_secs, 1, 365 * DAY_SECS)?;
        let background_sessions = self.background_sessions.unwrap_or(8);
        let background_sessions = in_range("background-sessions", background_sessions, 0, 1024)?;
        let (user_id, group_id) = (self.user_id, self.group_id);
        let (user_id, group_id) = (user_id.unwrap_or(NOBODY), group_id.unwrap_or(NOBODY));
        for (key, id) in [("user-id", user_id), ("group-id", group_id)] {
            in_range(key, id.into(), 1, u64::from(u32::MAX - 1))?;
        }
        let mount = |name: &String| {
            let found = workspace.mounts.iter().find(|mount| mount.name == *name);
            let remedy = "use the name of a directory that --mount defines";
            found
                .cloned()
                .ok_or_else(|| invalid("mounts", name, remedy))
        };
        let mut allow_net = HostEntry::list(&self.allow_net)?;
        let mut private_hosts = Vec::new();
        for (name, rule) in &self.net {
            let hosts = rule.validate(name)?;
            if rule.private {
                private_hosts.extend_from_slice(&hosts);
            }
            allow_net.extend(hosts);
        }
        // The default leaves as much space for caches as for committed files.
        let disk_mb = 2 * u64::from(workspace.workspace_mb);
        Ok(CommandsConfig {
            mounts: self.mounts.iter().map(mount).collect::<Result<_, _>>()?,
            roles: self.roles.unwrap_or_else(|| vec![Role::User, Role::Admin]),
            read_only_paths: self.read_only_paths,
            env: self.env,
            caches: self
                .caches
                .unwrap_or_else(|| vec!["__pycache__".to_owned()]),
            persist_tmp: self.persist_tmp,
            checkout_cache_bytes: bytes("checkout-cache-mb", self.checkout_cache_mb, 4096, 0)?,
            allow_net,
            private_hosts,
            timeout: Duration::from_secs(timeout_secs),
            timeout_max: Duration::from_secs(max_secs),
            background_idle: Duration::from_secs(background_secs),
            background_sessions: background_sessions as usize,
            limits: CommandLimits {
                memory_bytes: bytes("memory-mb", self.memory_mb, DEFAULT_MEMORY_MB, 16)?,
                processes: in_range("processes", self.processes.unwrap_or(512), 4, 1 << 20)?,
                disk_bytes: bytes("disk-mb", self.disk_mb, disk_mb, 1)?,
                tmp_bytes: bytes("tmp-mb", self.tmp_mb, 1024, 1)?,
                output_bytes: bytes("output-mb", self.output_mb, 16, 1)?,
            },
            user_id,
            group_id,
            cgroup: self.cgroup,
            bubblewrap: self.bubblewrap,
            private_paths: Vec::new(),
        })
    }

    fn check_entries(&self) -> Result<(), CommandsError> {
        if self.roles.iter().flatten().any(|it| *it == Role::Viewer) {
            let remedy = "viewers cannot run code; use `user` or `admin`";
            return Err(invalid("roles", Role::Viewer.as_str(), remedy));
        }
        for path in &self.read_only_paths {
            if !path.is_absolute() || path.components().any(|it| it == Component::ParentDir) {
                let remedy = "use an absolute path without `..`";
                return Err(invalid("read-only-paths", &path.to_string_lossy(), remedy));
            }
        }
        for (name, value) in &self.env {
            if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
                let remedy = "a name must not be empty or contain `=`, and NUL is not allowed";
                return Err(invalid("env", name, remedy));
            }
        }
        for name in self.caches.iter().flatten() {
            if matches!(name.as_str(), "" | "." | "..") || name.contains(['/', '\0']) {
                let remedy = "use a directory name without `/`, such as `target`";
                return Err(invalid("caches", name, remedy));
            }
        }
        Ok(())
    }
}

impl CommandRuleTable {
    fn validate(&self, name: &str) -> Result<Vec<HostEntry>, CommandsError> {
        let hosts = HostEntry::list(&self.hosts).map_err(|cause| CommandsError::RuleHost {
            name: name.to_owned(),
            cause,
        })?;
        if hosts.is_empty() {
            return Err(invalid("net", name, "list at least one host in `hosts`"));
        }
        if self.private && hosts.iter().any(|entry| entry.hosts == Hosts::Public) {
            let remedy =
                "with `private = true`, `public` would allow every address; name the hosts";
            return Err(invalid("net", name, remedy));
        }
        Ok(hosts)
    }
}

fn invalid(key: &'static str, entry: &str, remedy: &'static str) -> CommandsError {
    let entry = entry.to_owned();
    CommandsError::Entry { key, entry, remedy }
}

fn in_range(key: &'static str, value: u64, min: u64, max: u64) -> Result<u64, CommandsError> {
    if (min..=max).contains(&value) {
        return Ok(value);
    }
    Err(CommandsError::OutOfRange {
        key,
        value,
        min,
        max,
    })
}

/// Validates a size in MiB and converts it to bytes.
fn bytes(
    key: &'static str,
    given_mb: Option<u64>,
    default_mb: u64,
    min_mb: u64,
) -> Result<u64, CommandsError> {
    Ok(in_range(key, given_mb.unwrap_or(default_mb), min_mb, TEBIBYTE_MB)? << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(text: &str) -> Result<Option<CommandsConfig>, CommandsError> {
        load_with_memory(text, u64::MAX)
    }

    fn load_with_memory(
        text: &str,
        spare_memory_mb: u64,
    ) -> Result<Option<CommandsConfig>, CommandsError> {
        let settings: Settings = toml::from_str(text).expect(text);
        let workspace = WorkspaceConfig::new(&settings).unwrap();
        CommandsConfig::new(&settings, &workspace, &[], spare_memory_mb)
    }

    #[test]
    fn only_the_default_memory_limit_follows_the_node() {
        for (table, spare_mb, limit_mb) in [
            ("", 1520, 1520),
            ("", 8000, 2048),
            ("", 0, 96),
            ("memory-mb = 4000", 1520, 4000),
        ] {
            let text = format!("allow-commands = true\n[commands]\n{table}");
            let config = load_with_memory(&text, spare_mb).unwrap().unwrap();
            assert_eq!(config.limits.memory_bytes >> 20, limit_mb);
        }
    }

    #[test]
    fn only_the_flag_enables_commands() {
        assert_eq!(load("[commands]\nprocesses = 9").unwrap(), None);
        let config = load("allow-commands = true").unwrap();
        assert_eq!(config, Some(CommandsConfig::default()));
    }

    #[test]
    fn selects_mounts_by_name() {
        let text = "allow-commands = true\nmount = 'a=/usr,b=/tmp:rw'\n[commands]\nmounts = ['a']";
        let config = load(text).unwrap().unwrap();
        assert_eq!(config.mounts.len(), 1);
        assert!(!config.has_writable_mount());
    }

    #[test]
    fn errors_name_the_key() {
        for line in [
            "roles = ['viewer']",
            "read-only-paths = ['opt']",
            "read-only-paths = ['/opt/../etc']",
            "env = { 'A=B' = 'c' }",
            "mounts = ['missing']",
            "caches = ['a/b']",
            "allow-net = ['exa mple']",
            "timeout-secs = 0",
            "timeout-secs-max = 60",
            "memory-mb = 1",
            "processes = 0",
            "user-id = 0",
            "group-id = 0",
        ] {
            let message = load(&format!("[commands]\n{line}"))
                .expect_err(line)
                .to_string();
            let key = line.split(' ').next().unwrap();
            assert!(message.starts_with(&format!("`{key}`")), "{message}");
        }
    }
}
