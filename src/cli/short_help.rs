//! Limits `-h` to the server flags that most people need. `--help` lists all of them.

use clap::{Arg, Command};

/// The server flags that `-h` shows. A new flag appears only in `--help` unless it is added here.
const COMMON_FLAGS: &[&str] = &[
    "config",
    "http-port",
    "bind-host",
    "allowed-hosts",
    "auth",
    "directory-path",
    "node-id",
    "cluster-addr",
    "peers",
    "s3-bucket",
    "timeout-secs",
    "memory-mb",
    "mount",
    "allow-net",
    "allow-commands",
    "mcp-servers",
    "allow-packages",
    "python",
];

const FOOTER: &str = "\
Examples:
  mcp-v8 --http-port 8080    Serve HTTP, MCP and the web console
  mcp-v8 exec '1 + 2'        Run code without a server
  mcp-v8 repl                Run code interactively
  mcp-v8 docs                List the tutorials and the manual's other pages

These are the most common flags. Run `mcp-v8 --help` for all flags and examples.";

/// Shortens the `-h` output of `command` and of its `serve` subcommand.
pub fn shorten(command: Command) -> Command {
    hide_uncommon_flags(command).mut_subcommand("serve", hide_uncommon_flags)
}

fn hide_uncommon_flags(command: Command) -> Command {
    let hide = |arg: Arg| {
        let is_common = COMMON_FLAGS
            .iter()
            .any(|flag| arg.get_long() == Some(*flag));
        arg.hide_short_help(!is_common)
    };
    command.mut_args(hide).after_help(FOOTER)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The root command and `serve`, with line wrapping turned off.
    fn commands() -> [Command; 2] {
        let root = shorten(crate::cli::command());
        let serve = root.find_subcommand("serve").unwrap().clone();
        [root.term_width(0), serve.term_width(0)]
    }

    /// The flags that start a line of `help`. This excludes `--help` and `--version`, which follow a short form.
    fn listed_flags(help: &str) -> BTreeSet<&str> {
        help.lines()
            .filter_map(|line| line.trim_start().strip_prefix("--"))
            .filter_map(|rest| rest.split([' ', '[']).next())
            .collect()
    }

    #[test]
    fn short_help_lists_common_flags_and_points_to_long_help() {
        let expected: BTreeSet<&str> = COMMON_FLAGS.iter().copied().collect();
        for mut command in commands() {
            let help = command.render_help().to_string();
            assert_eq!(listed_flags(&help), expected);
            assert!(help.trim_end().ends_with(FOOTER), "{help}");
        }
    }

    #[test]
    fn long_help_lists_all_flags() {
        let root = crate::cli::command();
        let serve = root.find_subcommand("serve").unwrap().clone();
        for (mut shortened, original) in commands().into_iter().zip([root, serve]) {
            let help = shortened.render_long_help().to_string();
            let original = original.term_width(0).render_long_help().to_string();
            assert_eq!(listed_flags(&help), listed_flags(&original));
            assert!(listed_flags(&help).contains("heartbeat-ms"), "{help}");
            assert!(!help.contains(FOOTER), "{help}");
        }
    }
}
