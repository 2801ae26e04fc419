//! Top-level command-line arguments. The doc comments on clap types are the `--help` text.

use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use common::config::{SandboxMode, Settings};
use runs::run::Language;
use wire::LanguageName;

use super::admin::AdminArgs;
use super::approvals::ApprovalsArgs;
use super::image::ImageArgs;
use super::key::KeyArgs;
use super::run_options::RunOptionArgs;
use super::server::DEFAULT_URL;
use super::session_args::SessionArgs;
use super::tag::TagArgs;
use super::task_args::TaskArgs;

const EXAMPLES: &str = "\
Examples:
  Serve the HTTP API and MCP on port 8080, and run code on it:
    mcp-v8 --http-port 8080
    curl -X POST localhost:8080/api/exec -H 'Content-Type: application/json' -d '{\"code\":\"1 + 2\"}'
  Serve MCP over stdio, which is how a desktop client starts it:
    mcp-v8
  Accept requests from other machines, under the host name that they use:
    mcp-v8 --http-port 8080 --bind-host 0.0.0.0 --auth keys
  Set limits in a configuration file or with environment variables:
    printf 'timeout-secs = 5\\nheap-mb = 32\\n' > mcp-v8.toml && mcp-v8 --config mcp-v8.toml
    MCP_V8_HTTP_PORT=8080 MCP_V8_TIMEOUT_SECS=5 mcp-v8
  Run code without a server:
    mcp-v8 exec '[3, 1, 2].sort()'
    mcp-v8 repl

Flags override environment variables, which override the --config file, which
overrides the defaults. The file's keys are the flag names without the leading
dashes. See `mcp-v8 exec --help` for how to run code.";

/// Runs JavaScript, TypeScript and Python in sandboxed V8 processes, over MCP and HTTP.
///
/// Each execution gets its own process, forked from a warm one and discarded afterwards. The process has time and
/// memory limits and no access to the host's files or environment. Code can connect only to the hosts listed in
/// --allow-net.
#[derive(Debug, Parser)]
#[command(
    name = "mcp-v8",
    version = version(),
    after_long_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    subcommand_help_heading = "Commands (default: serve)"
)]
pub struct Cli {
    #[command(flatten)]
    pub serve: ServeArgs,
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// The version, with the commit if it was known at build time: `0.4.0 (abc1234 2026-12-21)`.
fn version() -> String {
    let version = env!("CARGO_PKG_VERSION");
    built_from::COMMIT.map_or(version.to_owned(), |commit| format!("{version} ({commit})"))
}

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start the server (the default command)
    #[command(after_long_help = EXAMPLES)]
    Serve(Box<ServeArgs>),
    /// Run code and print its output and result
    Exec(Box<ExecArgs>),
    /// Run code interactively in a session, locally or on a server
    Repl(Box<super::repl::ReplArgs>),
    /// Test the sandbox from inside, and report which layer blocks each forbidden operation
    Sandbox(SandboxArgs),
    /// Check the sandbox, model and programs that agents need, and propose settings
    Doctor(Box<super::doctor::DoctorArgs>),
    /// Check whether a server is ready; the exit code is 0 if it is
    Health(HealthArgs),
    /// Show the built-in engine: its id, V8 version and CPU requirements
    Engine(EngineArgs),
    /// Inspect session images, or run code from one
    #[command(subcommand)]
    Image(ImageArgs),
    /// Manage sessions: view their history, fork, reset, export and import them
    Session(Box<SessionArgs>),
    /// Manage templates: named heaps that runs, sessions, tasks and agents start from
    Template(Box<super::template::TemplateArgs>),
    /// Manage tags: small named values and heap names that all nodes share
    Tag(TagArgs),
    /// Create and manage tasks: background code that runs even if nodes fail
    Task(Box<TaskArgs>),
    /// List the calls that wait for approval, and approve or deny them
    Approvals(Box<ApprovalsArgs>),
    /// Run coding agents, inspect their work and apply it to a project
    Agent(Box<super::agent::AgentArgs>),
    /// Create, list and revoke API keys
    Key(Box<KeyArgs>),
    /// Administer a cluster: its members, leader and state
    Admin(Box<AdminArgs>),
    /// Print the manual's index or one of its pages, or search it
    Docs(super::docs::DocsArgs),
    /// Print a completion script for a shell
    Completions(super::completions::CompletionsArgs),
}

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// Read settings from this TOML file; each key is a flag's name without the leading dashes
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Print the OpenAPI document of the HTTP API and exit
    #[arg(long)]
    pub print_openapi: bool,
    #[command(flatten)]
    pub settings: Settings,
}

/// Run code and print its output and result.
///
/// Console output and then the result go to standard output. Errors go to standard error.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  mcp-v8 exec '1 + 2'
  mcp-v8 exec script.ts
  mcp-v8 exec analysis.py
  mcp-v8 exec --test
  echo 'input.length' | mcp-v8 exec - --input '[1, 2, 3]'
  mcp-v8 exec --url http://localhost:8080 'await new Promise(done => setTimeout(done, 100, \"late\"))'
  mcp-v8 exec --json --timeout-secs 1 'for (;;);' | jq .error.code

The exit code is 0 if the execution completed, 1 if the script failed, 2 for a
usage error, 3 if the code could not be run, 124 if it timed out, 130 if it was
cancelled, 137 if it ran out of memory, and 139 if its process crashed.
With --language bash, a script that exits passes on its own exit code.")]
#[command(group = ArgGroup::new("server").args(["url", "session", "heap", "template"]).multiple(true))]
pub struct ExecArgs {
    /// The code, a file that contains it, or - for standard input; put -- before code that starts with a minus sign
    #[arg(
        value_name = "CODE|FILE|-",
        allow_negative_numbers = true,
        required_unless_present = "test"
    )]
    pub source: Option<String>,
    /// With --test, more test files or directories
    #[arg(value_name = "FILE")]
    pub more_files: Vec<String>,
    /// Run the code on the server at this URL instead of locally [default with --session, --heap or --template:
    /// http://127.0.0.1:8080]
    #[arg(
        long,
        env = "MCP_V8_URL",
        value_name = "URL",
        default_value_if("session", ArgPredicate::IsPresent, DEFAULT_URL),
        default_value_if("template", ArgPredicate::IsPresent, DEFAULT_URL),
        default_value_if("heap", ArgPredicate::IsPresent, DEFAULT_URL)
    )]
    pub url: Option<String>,
    /// Run the code in this session on the server, continuing from the session's last run
    #[arg(long, value_name = "NAME", conflicts_with = "heap")]
    pub session: Option<String>,
    /// Run the code from this heap, as an unnamed branch
    #[arg(long, value_name = "HEAP")]
    pub heap: Option<String>,
    /// Start the run, or its session if that is new, from this template on the server
    #[arg(long, value_name = "NAME", conflicts_with = "heap")]
    pub template: Option<String>,
    /// Print only the full execution record, as JSON
    #[arg(long)]
    pub json: bool,
    /// Set the language; auto uses the file extension, or else tries JavaScript and then TypeScript
    #[arg(long, value_enum, default_value_t = LanguageArg::Auto)]
    pub language: LanguageArg,
    /// Set the global `input` to this JSON, or to the JSON in @FILE
    #[arg(long, value_name = "JSON|@FILE")]
    pub input: Option<String>,
    /// Make the command safe to retry: a retry with this key never repeats side effects
    #[arg(long, value_name = "KEY", requires = "server")]
    pub idempotency_key: Option<String>,
    /// Run the code again if the result for the key is lost, even if that repeats side effects
    #[arg(long, requires = "idempotency_key")]
    pub allow_repeat: bool,
    #[command(flatten)]
    pub options: RunOptionArgs,
    #[command(flatten)]
    pub local: super::local_args::LocalArgs,
    #[command(flatten)]
    pub script: super::script_args::ScriptArgs,
    #[command(flatten)]
    pub tests: TestArgs,
}

/// The options of `exec --test`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Tests")]
pub struct TestArgs {
    /// Run the given files with node:test; directories are searched for test files, by default the current one
    #[arg(long, conflicts_with = "language")]
    pub test: bool,
    /// Run only the tests whose names match this regular expression; can be repeated
    #[arg(long, value_name = "PATTERN", requires = "test")]
    pub test_name_pattern: Vec<String>,
    /// Leave out the tests whose names match this regular expression; can be repeated
    #[arg(long, value_name = "PATTERN", requires = "test")]
    pub test_skip_pattern: Vec<String>,
    /// Run only the tests that are marked `only`
    #[arg(long, requires = "test")]
    pub test_only: bool,
    /// Print the results in this format
    #[arg(long, value_name = "NAME", requires = "test", value_parser = ["spec", "tap", "dot", "junit"])]
    pub test_reporter: Option<String>,
}

/// The language of the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LanguageArg {
    /// Detect from the file extension, or else from the code
    Auto,
    /// JavaScript
    #[value(name = "javascript", alias = "js")]
    JavaScript,
    /// TypeScript
    #[value(name = "typescript", alias = "ts")]
    TypeScript,
    /// A bash script, run in a sandbox; implies --allow-commands
    Bash,
    /// Python; a server needs --python
    #[value(alias = "py")]
    Python,
}

impl From<LanguageArg> for LanguageName {
    fn from(language: LanguageArg) -> Self {
        match language {
            LanguageArg::Auto => Self::Auto,
            LanguageArg::JavaScript => Self::JavaScript,
            LanguageArg::TypeScript => Self::TypeScript,
            LanguageArg::Bash => Self::Bash,
            LanguageArg::Python => Self::Python,
        }
    }
}

impl From<LanguageArg> for Language {
    fn from(language: LanguageArg) -> Self {
        match language {
            LanguageArg::Auto => Self::Auto,
            LanguageArg::JavaScript => Self::JavaScript,
            LanguageArg::TypeScript => Self::TypeScript,
            LanguageArg::Bash => Self::Bash,
            LanguageArg::Python => Self::Python,
        }
    }
}

/// Arguments of `sandbox`.
#[derive(Debug, Args)]
pub struct SandboxArgs {
    /// Set how strictly the sandbox is enforced
    #[arg(long, value_enum, value_name = "MODE", default_value_t = SandboxMode::Auto)]
    pub sandbox: SandboxMode,
    /// Also verify the sandbox of shell commands
    #[arg(long, env = "MCP_V8_ALLOW_COMMANDS", value_parser = clap::builder::FalseyValueParser::new())]
    pub allow_commands: bool,
    /// Take `allow-commands` and the `[commands]` table from this configuration file
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Print the report as JSON
    #[arg(long)]
    pub json: bool,
}

/// Show the built-in engine: its id, V8 version and CPU requirements.
///
/// The exit code is 1 if this CPU lacks a feature that the engine requires.
#[derive(Debug, Args)]
pub struct EngineArgs {
    /// Print the report as JSON
    #[arg(long)]
    pub json: bool,
    /// Show the engine in this file instead of the built-in one
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Derive a new engine from the built-in one by adding V8 flags, such as `--no-opt`
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        conflicts_with = "file"
    )]
    pub v8_flags: Option<String>,
    /// Write the engine to a new file, for use with a node's `--engine-file`
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

/// Arguments of `health`.
#[derive(Debug, Args)]
pub struct HealthArgs {
    /// Check the server at this URL [default: the address of the server running on this machine]
    #[arg(long, value_name = "URL")]
    pub url: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}
