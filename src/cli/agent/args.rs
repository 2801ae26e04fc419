//! The arguments of `mcp-v8 agent`.

use std::path::PathBuf;

use agents::Budget;
use clap::{Args, Subcommand};

use super::branch::BranchArgs;
use crate::cli::run_options::RunOptionArgs;
use crate::cli::server::Server;

const EXIT_CODES: &str = "\
Progress goes to standard error and the diff to standard output. Ctrl-C stops
following, but not the agent.

Exit codes:
    0  the agent has answered
    1  the agent failed, asks a question or has used up its budget
    3  the request was refused, or the server is unreachable
  130  the agent was cancelled";

/// Arguments of `agent`.
#[derive(Debug, Args)]
pub struct AgentArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: AgentCommand,
}

/// The `agent` subcommands.
#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// Start an agent, show its progress, and print its diff
    #[command(after_long_help = EXIT_CODES)]
    Run {
        /// What the agent should do, or `-` for standard input
        prompt: String,
        /// Attach a PNG, JPEG, GIF or WebP image; repeat for more
        #[arg(long, value_name = "FILE")]
        image: Vec<PathBuf>,
        /// Work on a copy of this project [default: start without files]
        #[arg(long, value_name = "NAME")]
        project: Option<String>,
        /// Work on a fork of this session
        #[arg(long, value_name = "SESSION", conflicts_with = "project")]
        session: Option<String>,
        /// Start the workspace from this template
        #[arg(long, value_name = "NAME", conflicts_with = "session")]
        template: Option<String>,
        /// Use this model, such as claude-sonnet-5-6 or chat/qwen3 [default: the server's default model]
        #[arg(long, value_name = "MODEL")]
        model: Option<String>,
        /// Show this title in lists [default: the prompt's first line]
        #[arg(long, value_name = "TEXT")]
        title: Option<String>,
        #[command(flatten)]
        budget: BudgetArgs,
        #[command(flatten)]
        start: StartArgs,
        #[command(flatten)]
        options: Box<RunOptionArgs>,
    },
    /// Send further instructions or an answer, show the progress, and print the diff
    #[command(after_long_help = EXIT_CODES)]
    Send {
        agent: String,
        /// The message, or `-` for standard input
        text: String,
        /// Attach a PNG, JPEG, GIF or WebP image; repeat for more
        #[arg(long, value_name = "FILE")]
        image: Vec<PathBuf>,
        /// Stop the running command, so that the agent reads the message at once
        #[arg(long)]
        interrupt: bool,
        #[command(flatten)]
        budget: BudgetArgs,
        #[command(flatten)]
        start: StartArgs,
    },
    /// Create an agent with the conversation, files and variables that another had after a turn
    #[command(after_long_help = EXIT_CODES)]
    Fork {
        agent: String,
        /// Keep the turns up to this one, as numbered by `agent log`; 0 starts over
        #[arg(long, value_name = "N")]
        turn: u64,
        /// A message that starts the fork, or `-` for standard input [default: only print the fork's id]
        text: Option<String>,
        #[command(flatten)]
        start: StartArgs,
    },
    /// List agents, newest first
    List {
        /// List only agents with this status: running, idle, waiting, failed or cancelled
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        /// Maximum number of agents to list
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Show an agent's status, usage and answer
    Show { agent: String },
    /// Print an agent's conversation
    Log {
        agent: String,
        /// Keep printing until the agent stops
        #[arg(long, short)]
        follow: bool,
        /// Print tool calls and their results in full
        #[arg(long)]
        full: bool,
    },
    /// Print an agent's changes as a patch for `git apply`
    Diff {
        agent: String,
        /// Print only the changes since the last apply
        #[arg(long)]
        since_apply: bool,
    },
    /// Print a report in Markdown: the request, summary, changed files, commands, tokens and cost
    Report { agent: String },
    /// Merge an agent's changes into its project, all or nothing, or fetch them as a branch
    Apply {
        agent: String,
        #[command(flatten)]
        target: BranchArgs,
    },
    /// Merge the project's later edits and commits into an agent's workspace, all or nothing
    Refresh {
        agent: String,
        /// Write conflict markers for the agent to resolve, instead of refusing overlapping edits
        #[arg(long)]
        mark_conflicts: bool,
    },
    /// Take an agent's last apply back, and preserve later edits
    Undo { agent: String },
    /// Stop an agent; its conversation and files remain
    Cancel { agent: String },
    /// Delete an agent, with its conversation and files
    Delete { agent: String },
}

/// The options of the commands that set an agent to work.
#[derive(Debug, Args)]
pub struct StartArgs {
    /// Print the agent's id and exit without following its work
    #[arg(long, short)]
    pub detach: bool,
    /// Make the command safe to retry: the server acts only once for this key
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

/// What an agent may spend on a message.
#[derive(Debug, Args)]
pub struct BudgetArgs {
    /// Maximum model calls for each message
    #[arg(long, value_name = "N")]
    budget_turns: Option<u64>,
    /// Maximum tokens for each message
    #[arg(long, value_name = "N")]
    budget_tokens: Option<u64>,
    /// Maximum cost for each message, in US dollars; the model must have prices
    #[arg(long, value_name = "USD", value_parser = usd)]
    budget_usd: Option<f64>,
}

impl BudgetArgs {
    /// The budget, if any limit is given.
    pub fn budget(&self) -> Option<Budget> {
        let budget = Budget {
            turns: self.budget_turns,
            tokens: self.budget_tokens,
            usd: self.budget_usd,
        };
        (budget != Budget::default()).then_some(budget)
    }
}

/// JSON has no NaN or infinity, so they would silently mean no limit.
fn usd(text: &str) -> Result<f64, &'static str> {
    let amount = text.parse().ok().filter(|it: &f64| it.is_finite());
    amount.ok_or("expected an amount such as 2.50")
}
