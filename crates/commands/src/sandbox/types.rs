//! What a caller passes to the sandbox, and what it gets back.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use common::caller::Owner;
use egress::{Failure, TaskLease};
use futures::future::BoxFuture;
use supervisor::memory_budget::MemoryBudget;

/// Where a command sees the session's files.
pub const WORKSPACE: &str = "/workspace";

/// Awaited before the proxy connects for a request or a tunnel. An error refuses it.
pub type BeforeConnect = Arc<dyn Fn() -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// A command to run.
#[derive(Clone)]
pub struct CommandSpec {
    /// A path inside the sandbox, or a name to search for in `PATH`.
    pub program: String,
    /// The arguments after the program's name.
    pub args: Vec<String>,
    /// Variables that are added to the base environment, or replace its entries.
    pub env: BTreeMap<String, String>,
    /// The working directory: an absolute path inside the sandbox.
    pub cwd: String,
    /// The host directory that the command sees at [`WORKSPACE`].
    pub workspace: PathBuf,
    /// The parent of `workspace`, if its directories `tmp` and `home` replace the empty `/tmp` and home directory.
    pub persistent_root: Option<PathBuf>,
    /// Whether tools keep their caches in the home directory, instead of beside the downloads.
    pub has_caches_in_home: bool,
    /// A sibling of `workspace` that keeps download caches between commands. Without one, they are temporary.
    pub downloads: Option<PathBuf>,
    /// Whether pnpm must keep its default store.
    pub has_pnpm_store_in_home: bool,
    /// The name of the directory of which the workspace is a copy.
    pub project_name: Option<String>,
    /// Whether the command gets a third output stream, as descriptor 3.
    pub has_report_pipe: bool,
    /// Further host directories. The disk limit does not cover them.
    pub extra_mounts: Vec<ExtraMount>,
    /// Directories in the sandbox that appear empty, except for the extra mounts beneath them.
    pub hidden_directories: Vec<String>,
    /// Paths in the sandbox that become links to [`WORKSPACE`]. They must lie outside all mounts.
    pub workspace_links: Vec<String>,
    /// The `allow_net` lists of the session and the request. Each narrows `[commands] allow-net`.
    pub host_lists: Vec<Vec<String>>,
    /// Records that the command is about to use the network.
    pub before_connect: Option<BeforeConnect>,
    /// The command starts, and the proxy forwards its data, only while this is held.
    pub lease: TaskLease,
    /// The budget that may stop the command when the node runs out of memory, and the command's owner.
    pub memory: Option<(MemoryBudget, Owner)>,
}

impl CommandSpec {
    /// A command that starts in [`WORKSPACE`] with the base environment.
    pub fn new(program: impl Into<String>, args: Vec<String>, workspace: PathBuf) -> Self {
        Self {
            program: program.into(),
            args,
            env: BTreeMap::new(),
            cwd: WORKSPACE.to_owned(),
            workspace,
            persistent_root: None,
            has_caches_in_home: false,
            downloads: None,
            has_pnpm_store_in_home: false,
            project_name: None,
            has_report_pipe: false,
            extra_mounts: Vec::new(),
            hidden_directories: Vec::new(),
            workspace_links: Vec::new(),
            host_lists: Vec::new(),
            before_connect: None,
            lease: TaskLease::default(),
            memory: None,
        }
    }
}

/// A host directory that one command sees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtraMount {
    /// The directory on the host. A symbolic link in this path is refused, so that replacing a directory after it was
    /// checked cannot redirect the mount.
    pub host: PathBuf,
    /// The absolute path inside the sandbox.
    pub guest: String,
    /// Whether the command may change the contents.
    pub is_writable: bool,
}

/// The result of a command. All its processes have exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// How the command ended.
    pub exit: Exit,
    /// The CPU time of all its processes. Without a cgroup, this is an estimate.
    pub cpu_time: Duration,
    /// Why the proxy refused connections, once for each cause. Most programs hide the proxy's explanation.
    pub denied_connections: Vec<String>,
    /// The hooks and settings that appeared in a mount and were disabled, each with the remedy.
    pub mount_notices: Vec<String>,
    /// The first few paths that the command left in a `/tmp` or home directory that does not persist.
    pub discarded_paths: Vec<String>,
}

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// It exited. A signal that did not come from the node appears as 128 plus its number, as in a shell.
    Code(i32),
    /// It was ended by this signal, which the node sent, or the sandbox itself was killed.
    Signal(i32),
    /// It exceeded a limit.
    Limit(LimitExceeded),
}

/// The limit that a command exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitExceeded {
    /// The command's processes used too much memory.
    #[error("the command used more than {} MiB of memory (`memory-mb` of [commands])", max_bytes >> 20)]
    Memory {
        /// The limit.
        max_bytes: u64,
    },
    /// The node ran out of memory while the command was within its own limit.
    #[error(
        "the command was stopped because the node ran out of memory; retry later, or give the node more memory"
    )]
    NodeMemory,
    /// The command had too many processes and threads.
    #[error(
        "the command started more than {max} processes and threads (`processes` of [commands])"
    )]
    Processes {
        /// The limit.
        max: u64,
    },
    /// The checkout became too large.
    #[error(
        "the command's files, including caches, exceeded {} MiB (`disk-mb` of [commands])",
        max_bytes >> 20
    )]
    Disk {
        /// The limit.
        max_bytes: u64,
    },
    /// The file system of the checkout is almost full.
    #[error("the command was stopped because the node's disk is almost full")]
    NodeDisk,
    /// The temporary directories are full.
    #[error(
        "the command filled its temporary directories, such as /dev/shm, which share {} MiB (`tmp-mb` of [commands])",
        max_bytes >> 20
    )]
    Tmp {
        /// The limit.
        max_bytes: u64,
    },
}
