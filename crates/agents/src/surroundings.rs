//! Describes what a new agent's tools can use, for its system prompt.

use base::erased::spawn_blocking;
use common::caller::Caller;
use common::config::{CommandsConfig, HostEntry, RunOptions};
use common::util::clock::{now_ms, rfc3339};
use runs::run::{Allowlists, default_limits, python_defaults};
use sessions::SessionInfo;

use super::{Agents, tool_role};
use crate::code_tool::{Permissions, TcpAccess};

/// The programs that models reach for. Knowing that one is missing saves a turn.
const PROGRAMS: [&str; 28] = [
    "git", "python3", "python", "pip", "uv", "node", "npm", "pnpm", "yarn", "cargo", "go", "java",
    "mvn", "gradle", "ruby", "php", "perl", "gcc", "g++", "clang", "make", "cmake", "curl", "wget",
    "jq", "rg", "sqlite3", "unzip",
];
const LISTED_HOSTS_MAX: usize = 40;

impl Agents {
    /// Returns one note for each fact. `commands` is `None` if the agent cannot run any.
    pub(super) async fn surroundings(
        &self,
        caller: &Caller,
        commands: Option<&CommandsConfig>,
        workspace: &SessionInfo,
        options: &RunOptions,
    ) -> Vec<String> {
        // If the access cannot be applied, the first tool call reports it.
        let grant = self
            .0
            .parts
            .executions
            .runs()
            .grant(caller.access.as_ref())
            .ok()
            .flatten();
        let config = grant.as_ref().map_or(&self.0.config, |grant| &grant.config);
        let now = rfc3339(now_ms());
        let date = now.split('T').next().unwrap_or_default();
        let rules = config.net.rules.iter();
        let hosts: Vec<_> = rules.flat_map(|rule| rule.hosts.iter().cloned()).collect();
        let time_limit = |tool: &str, default_ms: u128, max_ms: u128| match options
            .limits
            .timeout_ms
        {
            Some(ms) => format!("A {tool} call can take at most {ms} ms."),
            None => format!(
                "A {tool} call ends after {default_ms} ms, unless you set timeout_ms (at most {max_ms})."
            ),
        };
        let allowlists = Allowlists {
            net: workspace.allow_net.clone(),
            tools: workspace.allow_tools.clone(),
        };
        let permissions =
            Permissions::of_caller(config, &caller.owner, tool_role(caller), allowlists);
        let mut notes = vec![
            format!("This conversation started on {date} (UTC)."),
            describe_network("run_js", &hosts, &workspace.allow_net),
            permissions.features(config).summary(),
            time_limit(
                "run_js",
                default_limits(&config.run).timeout.as_millis(),
                config.run.limits.timeout_ms.max.into(),
            ),
        ];
        if config.run.python.is_some() {
            notes.push(time_limit(
                "run_python",
                python_defaults(&config.run).timeout_ms.into(),
                config.run.limits.timeout_ms.max.into(),
            ));
        }
        let Some(commands) = commands else {
            notes.push("You cannot run shell commands or other programs.".to_owned());
            return notes;
        };
        notes.push(describe_network(
            "bash",
            &commands.allow_net,
            &workspace.allow_net,
        ));
        let tcp = TcpAccess::new(
            &commands.net_rules(),
            &config.net.secrets,
            &workspace.allow_net,
        );
        if !tcp.is_empty() {
            notes.push(format!(
                "In bash:{}",
                tcp.describe_for_commands().replace('\n', " ")
            ));
        }
        notes.push(time_limit(
            "bash",
            commands.timeout.as_millis(),
            commands.timeout_max.as_millis(),
        ));
        let tmp = if workspace.persist_tmp.or(commands.persist_tmp) != Some(false) {
            "/tmp and the home directory last between calls, and all tools share them. Put scratch files in /tmp."
        } else {
            "Each bash call starts with an empty /tmp and home directory, which the other tools cannot see."
        };
        notes.push(tmp.to_owned());
        let commands = commands.clone();
        notes.extend(
            spawn_blocking(move || describe_programs(&commands))
                .await
                .ok(),
        );
        notes
    }
}

/// Blocks.
fn describe_programs(config: &CommandsConfig) -> String {
    let (present, absent): (Vec<&str>, Vec<&str>) = PROGRAMS
        .into_iter()
        .partition(|name| commands::has_program(config, name));
    format!(
        "Commands run on Linux ({}) without root. On the PATH: {}. Not on it: {}.",
        std::env::consts::ARCH,
        present.join(", "),
        absent.join(", ")
    )
}

/// A host must be in `allowed` and in each of the workspace's `lists`.
fn describe_network(tool: &str, allowed: &[HostEntry], lists: &[Vec<String>]) -> String {
    if allowed.is_empty() || lists.iter().any(Vec::is_empty) {
        return format!("{tool} cannot reach other hosts.");
    }
    let allowed: Vec<_> = allowed.iter().map(HostEntry::to_string).collect();
    let lists = std::iter::once(&allowed).chain(lists).map(|hosts| {
        let names = hosts.iter().map(|host| {
            if host == "public" {
                "any public host"
            } else {
                host.as_str()
            }
        });
        let more = (hosts.len() > LISTED_HOSTS_MAX).then_some("and more");
        names
            .take(LISTED_HOSTS_MAX)
            .chain(more)
            .collect::<Vec<_>>()
            .join(", ")
    });
    format!(
        "{tool} can reach {}.",
        lists.collect::<Vec<_>>().join("; but of those only ")
    )
}
