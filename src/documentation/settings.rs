//! Generates the reference for the server's flags, the commands and the run limits.

use clap::{Arg, Command};

use super::{check_generated_section, head, line, row};
use crate::cli;

#[test]
fn settings_page_is_current() {
    let command = cli::command();
    let serve = command
        .find_subcommand("serve")
        .expect("the serve command exists");
    let arguments: Vec<_> = serve
        .get_arguments()
        .filter(|arg| arg.get_long().is_some())
        .collect();
    let mut headings = Vec::new();
    for arg in &arguments {
        let heading = arg.get_help_heading().unwrap_or("Configuration file");
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }
    let mut page = String::new();
    for heading in headings {
        page += &format!("## {heading}\n\n");
        page += &head(&["flag", "variable", "default", "meaning"]);
        for arg in &arguments {
            if arg.get_help_heading().unwrap_or("Configuration file") == heading {
                page += &setting(arg);
            }
        }
        page += "\n";
    }
    page += "## Commands\n\nWithout a command, `mcp-v8` runs the server. \
             `mcp-v8 COMMAND --help` lists a command's flags.\n\n";
    page += &head(&["command", "description"]);
    commands(&command, "mcp-v8", &mut page);
    check_generated_section("settings.md", &page);
}

/// Checks the table of limits that a request may set, and of the flags that configure them.
#[test]
fn run_limits_table_is_current() {
    let limits = [
        ("wall-clock time", "timeout-secs", "timeout_ms", "`timeout`"),
        ("JavaScript heap", "heap-mb", "heap_mb", "`heap_limit`"),
        (
            "all ArrayBuffers",
            "array-buffer-mb",
            "array_buffer_mb",
            "`array_buffer_limit`",
        ),
        ("process memory", "memory-mb", "memory_mb", "`memory_limit`"),
        ("call stack", "stack-kb", "stack_kb", "`stack_overflow`"),
        (
            "result",
            "result-bytes",
            "result_bytes",
            "truncated, with a warning",
        ),
        (
            "console output",
            "output-bytes",
            "output_bytes",
            "truncated: the beginning and the end are kept",
        ),
    ];
    let command = cli::command();
    let serve = command
        .find_subcommand("serve")
        .expect("the serve command exists");
    let amount = |flag: &str| {
        let arg = serve
            .get_arguments()
            .find(|arg| arg.get_long() == Some(flag))
            .expect("the flag exists");
        let unit = match arg.get_value_names().and_then(|names| names.first()) {
            Some(name) if name == "SECONDS" => "s",
            Some(name) if name == "MIB" => "MiB",
            Some(name) if name == "KIB" => "KiB",
            _ => "bytes",
        };
        format!("{} {unit}", split_help(arg).0)
    };
    let mut table = head(&[
        "limit",
        "field",
        "default",
        "maximum",
        "flags",
        "when exceeded",
    ]);
    for (what, flag, field, end) in limits {
        table += &row(&[
            what,
            &format!("`{field}`"),
            &amount(flag),
            &amount(&format!("{flag}-max")),
            &format!("`--{flag}`, `--{flag}-max`"),
            end,
        ]);
    }
    check_generated_section("running-code.md", &table);
}

fn setting(arg: &Arg) -> String {
    let flag = arg.get_long().expect("the argument is a long flag");
    let (default, meaning) = split_help(arg);
    let value = arg
        .get_value_names()
        .map(|names| format!(" {}", names.join(" ")));
    let variables = cli::variables(flag).into_iter();
    let variables: Vec<_> = variables.map(|name| format!("`{name}`")).collect();
    row(&[
        &format!("`--{flag}{}`", value.unwrap_or_default()),
        &variables.join(", "),
        &default,
        &meaning,
    ])
}

/// Splits a flag's help text into its default and its description.
fn split_help(arg: &Arg) -> (String, String) {
    let help = arg
        .get_long_help()
        .or(arg.get_help())
        .expect("every flag has help text");
    let mut meaning = line(&help.to_string());
    let mut default = String::new();
    if let Some((before, rest)) = meaning.split_once(" [default: ")
        && let Some((told, after)) = rest.split_once(']')
    {
        default = told.to_owned();
        meaning = format!("{before}{after}");
    }
    if !arg.is_hide_possible_values_set() {
        for value in arg.get_possible_values() {
            if let Some(help) = value.get_help() {
                meaning += &format!(". `{}`: {help}", value.get_name());
            }
        }
    }
    (default, meaning)
}

fn commands(command: &Command, name: &str, page: &mut String) {
    for one in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        let name = format!("{name} {}", one.get_name());
        let about = one.get_about().map(|about| line(&about.to_string()));
        *page += &row(&[&format!("`{name}`"), &about.unwrap_or_default()]);
        commands(one, &name, page);
    }
}
