//! Arguments of `mcp-v8 admin`. The doc comments in this file are the `--help` text.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::connection_args::ConnectionArgs;
use super::erase::EraseCommand;
use super::location::BackupLocation;

/// Administer a cluster.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  mcp-v8 admin status
  mcp-v8 admin --endpoints n1:7000,n2:7000,n3:7000 members
  mcp-v8 admin members remove n3 --drain
  mcp-v8 admin hash --json

Any node can be the endpoint: it forwards the command to the leader or to the
target node. A command returns once its change has taken effect, and is safe
to repeat.

The exit code is 0 on success, 1 if the cluster rejects the command or is
unhealthy, 2 for a usage error, 3 if no endpoint can serve it, and 124 if the
change did not take effect in time (it may still take effect later).")]
pub struct AdminArgs {
    #[command(flatten)]
    pub connection: ConnectionArgs,
    #[command(subcommand)]
    pub command: AdminCommand,
}

/// The subcommands of `admin tasks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Subcommand)]
pub enum TasksCommand {
    /// Start and wake no tasks, and fire no schedules; running tasks continue until they end or wait
    Pause,
    /// End the pause
    Resume,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text
    Table,
    /// One JSON object, for scripts
    Json,
}

/// The `admin` subcommands. A member is identified by its name or its id.
#[derive(Debug, Subcommand)]
pub enum AdminCommand {
    /// Show each node's view of itself and of the cluster; works without a quorum
    Status,
    /// List, add and remove members [default: list]
    Members {
        #[command(subcommand)]
        command: Option<MembersCommand>,
    },
    /// Transfer leadership to another voter
    TransferLeader {
        /// Make this member the leader [default: the voter with the most up-to-date log]
        #[arg(value_name = "MEMBER")]
        to: Option<String>,
    },
    /// Stop giving a node new work, and wait for its current work to finish
    Drain {
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Return without waiting for the current work to finish
        #[arg(long)]
        no_wait: bool,
    },
    /// Let a drained node accept work again
    Undrain {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// Take a snapshot of a node's state now
    Snapshot {
        /// Take the snapshot on this member [default: the node that responds]
        #[arg(value_name = "MEMBER")]
        member: Option<String>,
    },
    /// Delete the log entries that a node's last snapshot covers
    Purge {
        /// Purge this member's log [default: the node that responds]
        #[arg(value_name = "MEMBER")]
        member: Option<String>,
    },
    /// Compact a node's state to free disk space; the node keeps running
    Compact {
        /// Compact this member's state [default: the node that responds]
        #[arg(value_name = "MEMBER")]
        member: Option<String>,
    },
    /// Free disk space on all nodes: delete data that no session, branch, tag or task references, without waiting for
    /// --heap-ttl-secs, and trim the log and the state
    Reclaim,
    /// Permanently erase an owner, a session or a task from all nodes and the bucket
    Erase {
        #[command(subcommand)]
        command: EraseCommand,
    },
    /// Count the cluster's sessions, heaps, tasks, agents, templates, tags and blobs
    Contents,
    /// Show what uses the disks: bytes by kind, the largest sessions, and what `reclaim` would delete
    Usage {
        /// List this many sessions
        #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(..=1000))]
        top: u32,
    },
    /// Pause or resume all tasks, schedules and agents
    Tasks {
        #[command(subcommand)]
        command: TasksCommand,
    },
    /// Show the MCP servers that code may call: their state, login, tool count and last lines of standard error
    Servers {
        /// Start each server first, and exit with code 1 if any fails
        #[arg(long)]
        start: bool,
    },
    /// Log in to an MCP server with OAuth, for all nodes and all callers that may use the server
    Login {
        /// The server's name, as `admin servers` shows it
        server: String,
        /// Request these scopes in addition to those of the current login, comma-separated
        #[arg(long, value_name = "SCOPES", value_delimiter = ',')]
        scope: Vec<String>,
        /// Log in through this member, if the endpoint does not have the server
        #[arg(long, value_name = "MEMBER")]
        node: Option<String>,
    },
    /// Delete the login to an MCP server, and ask its provider to revoke the token
    Logout {
        /// The server's name
        server: String,
    },
    /// Show each node's blob copies, including missing, damaged and unneeded ones [default: report without checking]
    Blobs {
        #[command(subcommand)]
        command: Option<BlobsCommand>,
    },
    /// Print the Raft log of a stopped node
    Log(LogArgs),
    /// Compare all nodes' state hashes at one log index; the exit code is 1 if they differ
    Hash {
        /// Recompute each hash from disk, at each node's own log index
        #[arg(long)]
        scan: bool,
    },
    /// Manage the engines that sessions run in [default: list]
    Engines {
        #[command(subcommand)]
        command: Option<EnginesCommand>,
    },
    /// Save, verify or restore a backup of the whole cluster
    Backup {
        #[command(subcommand)]
        command: BackupCommand,
    },
    /// Create a new cluster from one node of a cluster that has permanently lost its majority; data that only the other
    /// nodes had is lost
    UnsafeRecover(RecoverArgs),
    /// Run cluster diagnostics
    Check {
        #[command(subcommand)]
        command: CheckCommand,
    },
}

/// The `admin members` subcommands.
#[derive(Debug, Subcommand)]
pub enum MembersCommand {
    /// List the cluster's members
    List,
    /// Add the empty node at this address, which must have been started with --standby
    Add {
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// Keep the node as a learner, without a vote
        #[arg(long)]
        learner: bool,
        /// Return without waiting for the node to catch up
        #[arg(long)]
        no_wait: bool,
    },
    /// Wait until a member has caught up and become a voter
    Wait {
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Wait only until the member has caught up, even if it is not a voter
        #[arg(long)]
        learner: bool,
    },
    /// Promote a learner to voter once it has caught up
    Promote {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// Demote a voter to learner; it keeps replicating the log
    Demote {
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Demote the member even if too few other voters respond
        #[arg(long)]
        force: bool,
    },
    /// Remove a member permanently
    Remove {
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Wait for the member's current work even with --force, and keep it drained if the removal fails
        #[arg(long)]
        drain: bool,
        /// Remove the member even if too few other members respond or have copies of its blobs
        #[arg(long)]
        force: bool,
    },
    /// Let a new node with the same name replace a member whose data directory is lost
    Replace {
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Replace the member even if it appears to be alive, or too few other members respond or have copies of its
        /// blobs
        #[arg(long)]
        force: bool,
    },
}

/// The `admin backup` subcommands.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up a running cluster; the exit code is 1 if the backup is partial because blobs or engines are missing
    Save {
        #[arg(value_name = "FILE", required_unless_present = "into")]
        file: Option<PathBuf>,
        /// Save an incremental backup in this directory or under s3://BUCKET/PREFIX; backups there share their blobs,
        /// so only new blobs are copied
        #[arg(long, value_name = "PLACE", conflicts_with = "file")]
        into: Option<BackupLocation>,
        /// Keep only this cluster's newest N backups in the directory, and its last complete one
        #[arg(long, value_name = "N", requires = "into", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
        keep: Option<usize>,
    },
    /// Read a whole backup and summarize its contents; the exit code is 1 if it is damaged or partial
    Verify {
        /// The backup: a file, or s3://BUCKET/KEY
        #[arg(value_name = "FILE")]
        file: BackupLocation,
    },
    /// Restore a backup into an empty directory, as the first node of a new cluster that other nodes can join
    Restore {
        /// The backup: a file, or s3://BUCKET/KEY
        #[arg(value_name = "FILE")]
        file: BackupLocation,
        /// The directory to restore into; pass it to the node as --directory-path
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
        /// Set the node's name [default: a random one]
        #[arg(long, value_name = "NAME")]
        node_id: Option<String>,
        /// Restore the backup even if it lacks lost blobs; the sessions that need them stay damaged
        #[arg(long)]
        allow_partial: bool,
        /// Pause new tasks too, not only the restored ones, until `admin tasks resume`
        #[arg(long)]
        pause_tasks: bool,
    },
}

/// Arguments of `admin unsafe-recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The data directory of a stopped node of the lost cluster; it is not modified
    #[arg(value_name = "OLD")]
    pub old: PathBuf,
    /// The directory to create; pass it to the new cluster's first node as --directory-path
    #[arg(value_name = "NEW")]
    pub new: PathBuf,
    /// Set the new node's name [default: the old node's name]
    #[arg(long, value_name = "NAME")]
    pub node_id: Option<String>,
    /// Take the blobs that OLD lacks from this data directory, backup or directory of backups; can be repeated
    #[arg(long, value_name = "PATH")]
    pub blobs_from: Vec<PathBuf>,
    /// Pause new tasks too, not only the restored ones, until `admin tasks resume`
    #[arg(long)]
    pub pause_tasks: bool,
    /// Confirm that the other nodes are permanently lost, which this command cannot verify
    #[arg(long)]
    pub i_know_that_the_majority_is_lost: bool,
}

/// The `admin blobs` subcommands.
#[derive(Debug, Subcommand)]
pub enum BlobsCommand {
    /// Make each node verify its copies, fetch missing blobs and delete unneeded ones before it reports
    Check,
    /// Stop waiting for blobs that only unresponsive members may have, so that backups and membership changes proceed.
    /// Nothing is deleted, and a copy that turns up later is used
    DeclareLost {
        /// The blobs' ids, as `admin blobs` lists them
        #[arg(value_name = "BLOB", required_unless_present = "unreachable")]
        blobs: Vec<storage::BlobId>,
        /// Declare all blobs that `admin blobs` lists as unreachable
        #[arg(long, conflicts_with = "blobs")]
        unreachable: bool,
    },
}

/// Arguments of `admin log`.
#[derive(Debug, Args)]
pub struct LogArgs {
    /// The node's data directory
    #[arg(value_name = "DIRECTORY")]
    pub directory: PathBuf,
    /// Start at this log index
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    pub from: u64,
    /// Stop after this log index
    #[arg(long, value_name = "INDEX")]
    pub to: Option<u64>,
    /// Print the full contents of each command, including users' code and values
    #[arg(long)]
    pub values: bool,
}

/// The `admin engines` subcommands. An engine is identified by its id or a prefix of it.
#[derive(Debug, Subcommand)]
pub enum EnginesCommand {
    /// List the engines and what depends on each
    List,
    /// Trust the engine in an exported session file. An engine is an executable, so add one only from a cluster whose
    /// operators you fully trust
    Add {
        /// A file written by `mcp-v8 session export --engine`
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Allow new sessions to start in an engine
    Allow {
        #[arg(value_name = "ENGINE")]
        engine: String,
    },
    /// Prevent new sessions and templates in an engine; existing sessions keep working
    Forbid {
        #[arg(value_name = "ENGINE")]
        engine: String,
    },
    /// Stop all code in an engine until `resume`; its sessions are kept and its tasks wait
    Suspend {
        #[arg(value_name = "ENGINE")]
        engine: String,
        /// Suspend a node's own engine, which also stops that node's stateless runs
        #[arg(long)]
        force: bool,
    },
    /// Let a suspended engine run code again
    Resume {
        #[arg(value_name = "ENGINE")]
        engine: String,
    },
    /// Make the nodes move an engine's sessions to their own engine: each at its next run, and the others in the background
    Move {
        #[arg(value_name = "ENGINE")]
        engine: String,
        /// Copy the files and variables of a session that cannot be replayed exactly; its next reply names what is absent
        #[arg(long)]
        carry_values: bool,
        /// The share of each node's CPUs for sessions that nobody uses; with 0, sessions move only at their next run
        #[arg(long, value_name = "PERCENT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(0..=100))]
        sweep_percent: u32,
        /// Leave the remaining sessions in the engine
        #[arg(long, conflicts_with_all = ["carry_values", "sweep_percent"])]
        stop: bool,
    },
    /// Removed: use `move`
    #[command(hide = true)]
    Migrate {
        /// Ignored
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Retire an engine permanently, so that no session can run in it
    Retire {
        #[arg(value_name = "ENGINE")]
        engine: String,
        /// Retire the engine even if it is in use: its sessions become unusable and its waiting tasks fail
        #[arg(long)]
        force: bool,
    },
}

/// The `admin check` subcommands.
#[derive(Debug, Subcommand)]
pub enum CheckCommand {
    /// Measure write throughput and latency by writing temporary tags
    Perf {
        /// Run for this many seconds
        #[arg(long, value_name = "SECONDS", default_value_t = 5)]
        seconds: u64,
        /// Use this many concurrent writers
        #[arg(long, value_name = "N", default_value_t = 16)]
        clients: usize,
    },
}
