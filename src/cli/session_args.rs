//! The arguments of `mcp-v8 session`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use wire::CreateSessionBody;

use super::forward::PortMapping;
use super::server::Server;

/// Arguments of `session`.
#[derive(Debug, Args)]
pub struct SessionArgs {
    #[command(flatten)]
    pub server: Server,
    #[command(subcommand)]
    pub command: SessionCommand,
}

/// The options that `create` and `fork` share.
#[derive(Debug, Args)]
pub struct NewSessionArgs {
    /// Limit the session's code to these comma-separated hosts, among those that the server allows; '' allows none
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    pub allow_net: Option<Vec<String>>,
    /// Limit the session's code to these comma-separated MCP servers and tools, such as github or slack.post_*; ''
    /// allows none [default: all; none with --allow-net]
    #[arg(long, value_name = "TOOLS", value_delimiter = ',')]
    pub allow_tools: Option<Vec<String>>,
    /// Attach a label for filtering; may be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = super::task_args::label)]
    pub labels: Vec<(String, String)>,
    /// Delete the session after it has been unused for this many seconds
    #[arg(long, value_name = "SECONDS")]
    pub idle_secs: Option<u64>,
    /// Make the command safe to retry: the server creates only one session for this key
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl NewSessionArgs {
    /// Returns a request that has only these options.
    pub fn into_body(self) -> CreateSessionBody {
        // clap parses '' as one empty entry.
        let entries = |mut list: Vec<String>| {
            list.retain(|entry| !entry.is_empty());
            list
        };
        CreateSessionBody {
            allow_net: self.allow_net.map(entries),
            allow_tools: self.allow_tools.map(entries),
            labels: self.labels.into_iter().collect(),
            idle_secs: self.idle_secs,
            idempotency_key: self.idempotency_key,
            ..CreateSessionBody::default()
        }
    }
}

/// The `session` subcommands.
#[derive(Debug, Subcommand)]
pub enum SessionCommand {
    /// List sessions, sorted by name
    List {
        /// List only sessions whose names start with this prefix
        #[arg(value_name = "PREFIX", default_value = "")]
        prefix: String,
    },
    /// Create a session with options; a run or an upload creates its session with the defaults
    Create {
        /// The session's name [default: a random name]
        #[arg(value_name = "SESSION")]
        name: Option<String>,
        #[command(flatten)]
        options: NewSessionArgs,
        /// Start from this template
        #[arg(long, value_name = "NAME")]
        template: Option<String>,
        /// With false, each shell command gets an empty /tmp and home directory; true also stores ~/.cache [default:
        /// the server's setting]
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        persist_tmp: Option<bool>,
    },
    /// Show a session's current status
    Show {
        #[arg(value_name = "SESSION")]
        session: String,
    },
    /// Show a session's latest runs, with their code, results and console output
    Log {
        #[arg(value_name = "SESSION")]
        session: String,
        /// Start at this point: head, a heap, or a run number [default: head]
        #[arg(long, value_name = "POINT")]
        from: Option<String>,
        /// Maximum number of runs to show
        #[arg(long, value_name = "N", default_value_t = 20)]
        limit: usize,
    },
    /// List the heaps a session was at before it was reset, deleted or replaced; `reset --heap` and `fork --heap`
    /// restore them
    Reflog {
        #[arg(value_name = "SESSION")]
        session: String,
        /// Maximum number of entries to show
        #[arg(long, value_name = "N", default_value_t = 20)]
        limit: usize,
    },
    /// Free the quota and disk space of deleted data now; its deletion can no longer be undone
    Purge {
        /// A deleted session
        #[arg(
            value_name = "SESSION",
            required_unless_present = "all",
            conflicts_with = "all"
        )]
        session: Option<String>,
        /// Purge everything that you have deleted
        #[arg(long)]
        all: bool,
        /// Also purge the heaps that resets left behind and, with --all, all your other unreferenced heaps
        #[arg(long)]
        unreferenced: bool,
    },
    /// Show which variables and files differ between two states of a session
    Diff {
        #[arg(value_name = "SESSION")]
        session: String,
        /// Compare from this point: head, a heap, a run number, or another session [default: the parent of --to, or
        /// head if --to is a session]
        #[arg(long, value_name = "POINT")]
        from: Option<String>,
        /// Compare to this point
        #[arg(long, value_name = "POINT", default_value = "head")]
        to: String,
        /// Compare only the files in this file, directory or glob pattern, and no variables
        #[arg(long, value_name = "PATH")]
        path: Option<String>,
        /// Also print a patch for `git apply`; exit with code 1 if a limit leaves it incomplete
        #[arg(long, short)]
        patch: bool,
    },
    /// Create a session from the current or an earlier state of another session
    Fork {
        #[arg(value_name = "SESSION")]
        session: String,
        /// The new session's name
        #[arg(value_name = "NEW")]
        name: String,
        #[command(flatten)]
        point: PointArgs,
        #[command(flatten)]
        options: NewSessionArgs,
        /// With false, each shell command gets an empty /tmp and home directory; true also stores ~/.cache [default: as
        /// in SESSION; with --heap, the server's setting]
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        persist_tmp: Option<bool>,
    },
    /// Resume the paused durable program in a session created by `task fork`, and print the id of its task
    Resume {
        #[arg(value_name = "SESSION")]
        session: String,
    },
    /// Reset a session to an earlier state
    Reset {
        #[arg(value_name = "SESSION")]
        session: String,
        #[command(flatten)]
        point: PointArgs,
    },
    /// Rename a session
    Rename {
        #[arg(value_name = "SESSION")]
        session: String,
        #[arg(value_name = "NEW")]
        name: String,
        /// Delete any existing session that has the new name
        #[arg(long)]
        replace: bool,
    },
    /// Transfer a session to another owner (admins only): a person, team:NAME, or admin
    Chown {
        #[arg(value_name = "SESSION")]
        session: String,
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Delete a session
    Delete {
        #[arg(value_name = "SESSION")]
        session: String,
    },
    /// Copy files or whole directories into, out of or between sessions
    ///
    /// One of FROM and TO must be SESSION:PATH. The other is a second SESSION:PATH, a local path, or - for standard input or output. If a name contains a colon, SESSION:/workspace/PATH is unambiguous.
    Cp {
        #[arg(value_name = "FROM")]
        from: String,
        #[arg(value_name = "TO")]
        to: String,
    },
    /// Forward a local port to a server that runs in a session, and print its URL
    ///
    /// Start the server in a bash run with --keep-processes. This command listens only on the loopback interface, and
    /// runs until it is interrupted or its key is refused.
    Forward {
        #[arg(value_name = "SESSION")]
        session: String,
        /// The server's port, and the local port if it differs; a local port of 0 selects a free one
        #[arg(value_name = "[LOCAL:]PORT")]
        ports: PortMapping,
    },
    /// Migrate a session to the server's current engine by replaying all of its runs
    ///
    /// If a replayed run gives a different result or output, for example because it reads the clock or uses random
    /// numbers, the session is left unchanged and the exit code is 1. Runs that arrive during the migration are
    /// replayed too.
    Migrate {
        #[arg(value_name = "SESSION")]
        session: String,
        /// Migrate even if results differ, stored values may change, or the session already uses the current engine
        #[arg(long)]
        force: bool,
    },
    /// Export a session and its history to a new file
    Export {
        #[arg(value_name = "SESSION")]
        session: String,
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Include the session's engine, for import into a cluster that runs another version
        #[arg(long)]
        engine: bool,
    },
    /// Import a session from a file
    Import {
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// The name for the imported session
        #[arg(value_name = "SESSION")]
        session: String,
    },
}

/// A point in a session's history.
#[derive(Debug, Args)]
pub struct PointArgs {
    /// Use the state after run N; 0 is the start, with the session's template or Python, and -1 is before the last run
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "heap",
        allow_negative_numbers = true
    )]
    pub commit: Option<i64>,
    /// Use this heap
    #[arg(long, value_name = "HEAP")]
    pub heap: Option<String>,
}
