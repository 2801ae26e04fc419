//! The arguments of `mcp-v8 task`.

use clap::{Args, Subcommand};
use wire::Overlap;

use super::args::LanguageArg;
use super::run_options::RunOptionArgs;
use super::server::Server;

/// Arguments of `task`.
#[derive(Debug, Args)]
pub struct TaskArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: TaskCommand,
}

/// The `task` subcommands.
#[derive(Debug, Subcommand)]
pub enum TaskCommand {
    /// Create a task and print its id
    Create(Box<CreateArgs>),
    /// List tasks, newest first
    List {
        /// List only tasks with this status: scheduled, queued, running, succeeded, failed, cancelled or dead
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        /// List only tasks in this session
        #[arg(long, value_name = "SESSION")]
        session: Option<String>,
        /// List only tasks with this label; may be repeated
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
        /// List only tasks with these words in their name, code, session or labels
        #[arg(long, value_name = "WORDS")]
        search: Option<String>,
        /// List only tasks that wait for a timer, a signal or an approval
        #[arg(long)]
        waiting: bool,
        /// Maximum number of tasks to list
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Show a task's status and result
    Show {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Wait for a task to finish; the exit code is 0 if it succeeded and 1 otherwise
    Wait {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Print a task's console output
    Log {
        #[arg(value_name = "TASK")]
        task: String,
        /// Keep printing until the task finishes
        #[arg(long, short)]
        follow: bool,
    },
    /// List a task's calls, sleeps, questions, approvals and moves between nodes
    Timeline {
        #[arg(value_name = "TASK")]
        task: String,
        /// List about this many of the latest events
        #[arg(long, value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Run a finished task again as a new task, and print the new id
    Rerun {
        #[arg(value_name = "TASK")]
        task: String,
        /// Run it even if that may repeat side effects
        #[arg(long)]
        force: bool,
    },
    /// Pause a schedule
    Pause {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Resume a paused schedule at its next occurrence
    Resume {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Run a schedule now, and print the new task's id
    Trigger {
        #[arg(value_name = "TASK")]
        task: String,
    },
    /// Cancel a task
    Cancel {
        #[arg(value_name = "TASK")]
        task: String,
        /// Stop the task immediately, without letting it clean up
        #[arg(long)]
        force: bool,
    },
    /// Send a signal to a task; the task's `signal(NAME)` call resolves with the value
    Signal {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "NAME")]
        name: String,
        /// The signal's value: JSON, or @FILE to read the JSON from a file [default: null]
        #[arg(value_name = "JSON|@FILE", allow_negative_numbers = true)]
        value: Option<String>,
        /// Answer only the question with this id, as shown by `task show`
        #[arg(long, value_name = "ID")]
        question: Option<String>,
    },
    /// List a task's last 100 steps (its committed checkpoints)
    Steps {
        #[arg(value_name = "TASK")]
        task: String,
        /// List only steps before this one
        #[arg(long, value_name = "STEP")]
        before: Option<u64>,
    },
    /// Create a session that holds a task paused at one of its steps; `session resume` continues from there
    Fork {
        #[arg(value_name = "TASK@STEP", value_parser = step)]
        from: (String, u64),
        #[arg(value_name = "SESSION")]
        name: String,
    },
    /// Transfer a task to another owner (admins only): a person, team:NAME, or admin
    Chown {
        #[arg(value_name = "TASK")]
        task: String,
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Delete a finished task
    Delete {
        #[arg(value_name = "TASK")]
        task: String,
    },
}

/// Arguments of `task create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// The code, a file that contains it, or `-` for standard input
    #[arg(value_name = "CODE", required_unless_present = "from")]
    pub code: Option<String>,
    /// Name the task, for lists and search
    #[arg(long, value_name = "NAME", conflicts_with = "from")]
    pub name: Option<String>,
    /// Set the language; auto uses the file extension, or else tries JavaScript and then TypeScript
    #[arg(long, value_enum, default_value_t = LanguageArg::Auto)]
    pub language: LanguageArg,
    /// Resume from a step of another task instead of running new code
    #[arg(long, value_name = "TASK@STEP", value_parser = step, conflicts_with_all = [
        "code", "input", "session", "run_at", "delay_ms", "cron", "retries", "labels", "idempotency_key", "deadline",
        "template", "heap",
    ], conflicts_with_all = RunOptionArgs::ids())]
    pub from: Option<(String, u64)>,
    /// Fail the task if it has not finished this long after it was due to start, such as 30d
    #[arg(long, value_name = "TIME")]
    pub deadline: Option<String>,
    /// Choose what happens when --cron fires while the previous task is unfinished [default: allow]
    #[arg(long, value_enum, requires = "cron")]
    pub overlap: Option<Overlap>,
    /// Set the global `input` to this JSON, or to the JSON in @FILE
    #[arg(long, value_name = "JSON|@FILE")]
    pub input: Option<String>,
    /// Start the task, or its session if that is new, from this template
    #[arg(long, value_name = "NAME")]
    pub template: Option<String>,
    /// Run the task in this session
    #[arg(long, value_name = "SESSION")]
    pub session: Option<String>,
    /// Run the task from this heap, as an unnamed branch
    #[arg(long, value_name = "HEAP", conflicts_with_all = ["session", "template"])]
    pub heap: Option<String>,
    /// Start no earlier than this time (RFC 3339)
    #[arg(long, value_name = "TIME", conflicts_with_all = ["delay_ms", "cron"])]
    pub run_at: Option<String>,
    /// Delay the start by this many milliseconds
    #[arg(long, value_name = "MS", conflicts_with = "cron")]
    pub delay_ms: Option<u64>,
    /// Run repeatedly on this cron schedule
    #[arg(long, value_name = "CRON")]
    pub cron: Option<String>,
    /// Interpret --cron in this time zone [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "cron")]
    pub time_zone: Option<String>,
    /// Maximum number of retries after an error [default: 0]
    #[arg(long, value_name = "N")]
    pub retries: Option<u32>,
    /// Attach a label for filtering; may be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
    pub labels: Vec<(String, String)>,
    /// Make the command safe to retry: the server creates only one task for this key
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
    #[command(flatten)]
    pub options: RunOptionArgs,
}

pub(super) fn label(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn step(text: &str) -> Result<(String, u64), &'static str> {
    let parsed = text
        .split_once('@')
        .and_then(|(task, step)| Some((task.to_owned(), step.parse().ok()?)));
    parsed.ok_or("expected TASK@NUMBER, with a step number from `task steps`")
}
