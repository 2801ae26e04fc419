//! The server instructions and the description of execution_start, which depend on this node's configuration.

use std::path::Path;

use agents::code_tool::{Features, bounded_list};
use common::config::RunConfig;
use common::util::duration;

/// Some clients show a model only this much of the instructions, and no tool descriptions until it asks for them.
const SUMMARY_BYTES_MAX: usize = 250;
const MOUNT_LIST_BYTES_MAX: usize = 40;
/// What the summary needs around the names of the servers.
const SERVER_CLAUSE_BYTES: usize = "; MCP servers  and others.".len();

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

/// Builds the first sentence of the instructions, which says what code can use.
pub(super) fn summary(features: Features<'_>) -> String {
    let languages = if features.has_python {
        "JavaScript, TypeScript and Python"
    } else {
        "JavaScript and TypeScript"
    };
    let mut access = Vec::new();
    if !features.mounts.is_empty() {
        let paths = features
            .mounts
            .iter()
            .map(|mount| format!("/mnt/{}", mount.name));
        access.push(bounded_list(paths, MOUNT_LIST_BYTES_MAX));
    }
    let others = [
        (features.hosts.is_some(), "network (fetch)"),
        (features.tcp.is_some(), "databases"),
        (
            features.secrets.iter().any(|secret| !secret.is_login),
            "secrets",
        ),
        (features.packages.is_some(), "npm packages"),
        (features.commands.is_some(), "shell commands"),
    ];
    access.extend(
        others
            .into_iter()
            .filter(|(is_on, _)| *is_on)
            .map(|(_, name)| name.to_owned()),
    );
    let sentence = |access: &[String]| format!("Runs {languages} with: {}.", access.join("; "));
    if !features.servers.is_empty() {
        let bytes_left =
            SUMMARY_BYTES_MAX.saturating_sub(sentence(&access).len() + SERVER_CLAUSE_BYTES + 1);
        let names = features.servers.iter().map(|server| server.name.clone());
        access.insert(
            0,
            format!("MCP servers {}", bounded_list(names, bytes_left)),
        );
    }
    if access.is_empty() {
        format!("Runs {languages}.")
    } else {
        sentence(&access)
    }
}

/// Says which of the access in the summary does not extend to shell commands.
pub(super) fn command_limits(features: Features<'_>) -> String {
    let mut text = String::new();
    let Some(commands) = features.commands else {
        return text;
    };
    let is_visible = |name: &str| commands.mounts.iter().any(|mount| mount.name == name);
    if features.mounts.iter().any(|mount| !is_visible(&mount.name)) {
        text.push_str(" Shell commands see only the mounts in --commands-mounts.");
    }
    if commands.allow_net.is_empty() && (features.hosts.is_some() || features.packages.is_some()) {
        text.push_str(" Shell commands cannot download anything without --commands-allow-net.");
    }
    text
}

/// Builds the instructions after the summary. They mention only the tools that are offered.
pub(super) fn instructions(
    config: &RunConfig,
    has_sessions: bool,
    offers: impl Fn(&str) -> bool,
    location: DataLocation<'_>,
) -> String {
    let mut text = " Each run has its own sandboxed V8 process.".to_owned();
    let most = duration::exact(config.limits.timeout_ms.max);
    let run_js = format!(
        " Use run_js to run code and get the result. A run's timeout can be raised to at most {most}."
    );
    let task_create = match location {
        DataLocation::Nowhere => " Use task_create for delayed or recurring work.",
        _ => {
            " Use task_create for delayed or recurring work, or work that must survive a server restart."
        }
    };
    let sessions = if has_sessions {
        " Runs with the same `session` share variables and files, so longer work can be split into several runs."
    } else {
        ""
    };
    // Each sentence follows the tools that it names.
    let sentences: [(&[&str], &str); 11] = [
        (&["run_js"], &run_js),
        (&["run_python"], " Use run_python for Python."),
        (&["bash"], " Use bash for shell commands."),
        (
            &["tools_search"],
            " Use tools_search to find the tools of the MCP servers, and call them from code.",
        ),
        (
            &["execution_start", "execution_get"],
            " Use execution_start to run code in the background, up to the same maximum, and execution_get for the result.",
        ),
        (&[], sessions),
        (
            &["session_log"],
            " Use session_log to see a session's history.",
        ),
        (&["session_fork"], " session_fork branches a session."),
        (&["session_reset"], " session_reset rolls a session back."),
        (&["task_create"], task_create),
        (
            &["tag_put", "tag_get"],
            " Use tag_put and tag_get for notes shared with other agents; code cannot access tags.",
        ),
    ];
    for (tools, sentence) in sentences {
        if tools.iter().all(|tool| offers(tool)) {
            text.push_str(sentence);
        }
    }
    match location {
        DataLocation::Nowhere => text.push_str(
            " This server stores data in memory only; all of it is lost when the server stops.",
        ),
        DataLocation::Here(directory) => {
            text.push_str(&format!(" Data is stored in {}.", directory.display()));
            if let Some(notice) = common::config::other_data_notice(directory) {
                text.extend([" ", notice.as_str()]);
            }
        }
        DataLocation::Elsewhere => {}
    }
    text
}

/// Builds the description of execution_start.
pub(super) fn execution_start_description(config: &RunConfig, features: Features<'_>) -> String {
    let start = if features.offers("run_js") {
        "Like run_js, but"
    } else {
        "Runs JavaScript or TypeScript, and"
    };
    format!(
        "{start} returns an execution_id at once. `timeout_ms` defaults to its maximum, {}. {}",
        duration::exact(config.limits.timeout_ms.max),
        retention(config)
    )
}

/// Describes how long a finished execution can still be fetched.
fn retention(config: &RunConfig) -> String {
    format!(
        "The result is kept in memory for {}.",
        duration::exact(config.execution_ttl_secs.saturating_mul(1000)),
    )
}

#[cfg(test)]
mod tests {
    use agents::code_tool::{Features, run_js_description};

    use super::*;

    #[test]
    fn descriptions_use_configured_limits() {
        let mut config = RunConfig::default();
        config.limits.timeout_ms.default = 1500;
        config.limits.timeout_ms.max = 60_000;
        config.limits.heap_mb.default = 77;
        config.execution_ttl_secs = 7200;
        let text = run_js_description(&config, Features::default());
        assert!(
            text.contains("1 second 500 milliseconds and 77 MB"),
            "{text}"
        );
        assert!(retention(&config).contains("for 2 hours"));
        assert!(
            instructions(&config, true, |_| true, DataLocation::Elsewhere)
                .contains("at most 1 minute")
        );
    }

    #[test]
    fn instructions_mention_only_offered_tools() {
        let config = RunConfig::default();
        let all = instructions(&config, true, |_| true, DataLocation::Elsewhere)
            + &run_js_description(&config, Features::default());
        assert!(
            all.contains("`session`") && all.contains("task_create"),
            "{all}"
        );
        let no_sessions = Features {
            has_sessions: false,
            ..Features::default()
        };
        let few = instructions(
            &config,
            false,
            |tool| tool == "run_js",
            DataLocation::Elsewhere,
        ) + &run_js_description(&config, no_sessions);
        assert!(
            few.contains("run_js") && !few.contains("session") && !few.contains("task_"),
            "{few}"
        );
        let description = |location| instructions(&config, true, |_| true, location);
        assert!(description(DataLocation::Here(Path::new("/a/b"))).contains("stored in /a/b"));
        assert!(description(DataLocation::Nowhere).contains("in memory only"));
    }
}
