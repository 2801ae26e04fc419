//! The annotations of all tools. Clients decide by them whether to ask the user before a call.

use common::config::{CommandsConfig, Config, NetRule};
use rmcp::model::ToolAnnotations;

/// What a tool does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Reads,
    /// Creates stored data, and destroys none.
    Adds,
    /// Deletes or overwrites stored data. A second call changes nothing more.
    Deletes,
    /// Discards stored data with each call.
    Rewinds,
    /// Stops a durable program, whose clean-up code then runs.
    Cancels,
    /// Starts or continues code, which can also run commands.
    RunsCode,
    RunsCommands,
    /// Sends files to a model's provider, and runs the model's code.
    RunsAgent,
}

fn effect(tool: &str) -> Option<Effect> {
    Some(match tool {
        "execution_get" | "execution_output" | "execution_list" | "session_list"
        | "session_info" | "session_log" | "session_diff" | "task_get" | "task_list"
        | "tag_get" | "tag_list" | "agent_get" | "agent_list" | "tools_search" => Effect::Reads,
        "session_fork" | "session_rename" | "template_create" => Effect::Adds,
        "execution_cancel" | "session_delete" | "tag_put" | "tag_delete" => Effect::Deletes,
        "session_reset" => Effect::Rewinds,
        "task_cancel" | "agent_cancel" => Effect::Cancels,
        "run_js" | "run_python" | "execution_start" | "task_create" | "task_signal" => {
            Effect::RunsCode
        }
        "bash" => Effect::RunsCommands,
        "agent_start" | "agent_send" => Effect::RunsAgent,
        _ => return None,
    })
}

/// Whether a tool is read-only. Returns false for an unknown tool.
pub(in crate::mcp) fn is_read_only(tool: &str) -> bool {
    effect(tool) == Some(Effect::Reads)
}

/// What code or commands can do outside of sessions, whose changes can be undone.
#[derive(Clone, Copy, Default)]
pub(super) struct Reach {
    can_destroy: bool,
    is_open_world: bool,
}

impl Reach {
    fn of_commands(commands: &CommandsConfig) -> Self {
        let is_open_world = !commands.allow_net.is_empty();
        Self {
            can_destroy: is_open_world || commands.has_writable_mount(),
            is_open_world,
        }
    }

    fn of_code(config: &Config, commands: Self) -> Self {
        let has_servers = !config.tools.servers.is_empty();
        let has_writable_mount = config
            .run
            .workspace
            .mounts
            .iter()
            .any(|mount| mount.is_writable);
        Self {
            can_destroy: commands.can_destroy
                || has_servers
                || has_writable_mount
                || config.net.rules.iter().any(allows_changes),
            is_open_world: commands.is_open_world
                || has_servers
                || config.packages.is_some()
                || !config.net.rules.is_empty(),
        }
    }

    fn annotations(self) -> ToolAnnotations {
        ToolAnnotations::new()
            .destructive(self.can_destroy)
            .open_world(self.is_open_world)
    }
}

fn allows_changes(rule: &NetRule) -> bool {
    let is_read = |method: &String| matches!(method.as_str(), "GET" | "HEAD" | "OPTIONS");
    let only_reads = !rule.methods.is_empty() && rule.methods.iter().all(is_read);
    rule.approve || !(only_reads || rule.effects.safe)
}

/// A tool's annotations on a node with `config`, or on one that grants no access.
pub(super) fn of(tool: &str, config: Option<&Config>) -> Option<ToolAnnotations> {
    let commands = config
        .and_then(|config| config.commands.as_ref())
        .map(Reach::of_commands)
        .unwrap_or_default();
    let code = config
        .map(|config| Reach::of_code(config, commands))
        .unwrap_or_default();
    let closed = ToolAnnotations::new().open_world(false);
    Some(match effect(tool)? {
        Effect::Reads => closed.read_only(true),
        Effect::Adds => closed.destructive(false),
        Effect::Deletes => closed.destructive(true).idempotent(true),
        Effect::Rewinds => closed.destructive(true),
        Effect::Cancels => closed
            .destructive(true)
            .idempotent(true)
            .open_world(code.is_open_world),
        Effect::RunsCode => code.annotations(),
        Effect::RunsCommands => commands.annotations(),
        Effect::RunsAgent => code.annotations().open_world(true),
    })
}

#[cfg(test)]
mod tests {
    use common::config::{Machine, Settings};

    use super::*;

    #[test]
    fn every_tool_is_in_the_table() {
        for name in super::super::names() {
            assert!(effect(&name).is_some(), "{name}");
        }
    }

    #[test]
    fn hints_follow_the_access_of_the_node() {
        // Each pair is `destructiveHint` and `openWorldHint`.
        let none = (false, false);
        for (settings, of_code, of_bash) in [
            ("", none, none),
            ("mount = ['a=/usr']", none, none),
            ("mount = ['a=/usr:rw']", (true, false), none),
            (
                "mount = ['a=/usr:rw']\ncommands.mounts = ['a']",
                (true, false),
                (true, false),
            ),
            ("allow-net = ['a.example']", (true, true), none),
            (
                "net.a = { hosts = ['a.example'], methods = ['GET'] }",
                (false, true),
                none,
            ),
            (
                "net.a = { hosts = ['a.example'], methods = ['WEBSOCKET'] }",
                (true, true),
                none,
            ),
            ("allow-packages = ['zod']", (false, true), none),
            ("mcp_servers.a.command = 'true'", (true, true), none),
            (
                "commands.allow-net = ['a.example']",
                (true, true),
                (true, true),
            ),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, format!("allow-commands = true\n{settings}")).unwrap();
            let config =
                Config::new(Settings::from_file(file.path()).unwrap(), &Machine::read()).unwrap();
            let hints = |tool| {
                let annotations = of(tool, Some(&config)).unwrap();
                (
                    annotations.destructive_hint.unwrap_or(true),
                    annotations.open_world_hint.unwrap_or(true),
                )
            };
            for tool in [
                "run_js",
                "run_python",
                "execution_start",
                "task_create",
                "task_signal",
            ] {
                assert_eq!(hints(tool), of_code, "{tool}: {settings}");
            }
            assert_eq!(hints("bash"), of_bash, "{settings}");
            assert_eq!(hints("agent_send"), (of_code.0, true), "{settings}");
            assert_eq!(hints("task_cancel"), (true, of_code.1), "{settings}");
            assert_eq!(hints("session_fork"), none, "{settings}");
        }
    }
}
