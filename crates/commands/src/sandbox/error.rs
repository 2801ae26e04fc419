//! Why the sandbox is unusable on this host, or why one command could not start.

use std::io;
use std::path::PathBuf;

use egress::policy::PolicyError;
use supervisor::namespaces::{NamespaceError, Step};

/// Why the node cannot confine commands, and therefore must not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Bubblewrap is not installed.
    #[error(
        "--allow-commands needs bubblewrap, but {searched} was not found: install the package `bubblewrap` (0.6 or \
         later), or set `bubblewrap` in [commands] to the path of `bwrap`"
    )]
    BubblewrapMissing {
        /// The configured path, or a description of the search.
        searched: String,
    },
    /// A path that commands should see cannot be resolved.
    #[error("commands cannot use {}: {cause}; correct `read-only-paths` or `mounts` in [commands]", path.display())]
    Path {
        /// The path.
        path: PathBuf,
        /// The kernel's error.
        cause: io::Error,
    },
    /// A path that commands should see overlaps the node's own data.
    #[error(
        "commands would see {}, which overlaps {} ({what}): move one of them, or remove the entry from \
         `read-only-paths` or `mounts` in [commands]",
        visible.display(),
        private.display()
    )]
    Exposed {
        /// The path that commands would see.
        visible: PathBuf,
        /// The path that they must not see.
        private: PathBuf,
        /// What the private path holds.
        what: &'static str,
    },
    /// The configured cgroup is unusable.
    #[error(
        "cannot use the cgroup {}: {cause}; `cgroup` in [commands] must name a cgroup v2 directory that is delegated \
         to the node's user, with the memory and pids controllers",
        path.display()
    )]
    Cgroup {
        /// The directory.
        path: PathBuf,
        /// The kernel's error.
        cause: io::Error,
    },
    /// The seccomp filter cannot be built for this processor.
    #[error("cannot build the seccomp filter for commands: {0}")]
    Seccomp(String),
    /// A trial command failed.
    #[error("--allow-commands is set, but this host cannot confine commands: {cause}. {remedy}")]
    Probe {
        /// What failed.
        cause: String,
        /// What the operator can do about it.
        remedy: &'static str,
    },
}

/// Why a command did not start. It has had no effect.
#[derive(Debug, thiserror::Error)]
pub enum SpawnError {
    /// The program does not exist in the sandbox.
    #[error("{program}: command not found")]
    NotFound {
        /// The program's name or path.
        program: String,
    },
    /// The program exists, but cannot be executed.
    #[error("{program}: not an executable file")]
    NotExecutable {
        /// The program's name or path.
        program: String,
    },
    /// The working directory does not exist in the sandbox.
    #[error("the working directory {cwd} does not exist")]
    NoWorkingDirectory {
        /// The directory.
        cwd: String,
    },
    /// The arguments or the environment cannot be passed to a program.
    #[error("the command is not valid: {reason}")]
    Invalid {
        /// What is wrong.
        reason: &'static str,
    },
    /// An `allow_net` list is invalid.
    #[error(transparent)]
    Hosts(#[from] PolicyError),
    /// The sandbox could not be created.
    #[error("cannot create the command's sandbox: {cause}")]
    Setup {
        /// What failed.
        cause: String,
        /// The failed step, if the failure happened before bubblewrap started.
        step: Option<Step>,
    },
}

impl SpawnError {
    /// The `errno` name that `execve` would report for this error, if there is one.
    pub fn errno_name(&self) -> Option<&'static str> {
        match self {
            Self::NotFound { .. } | Self::NoWorkingDirectory { .. } => Some("ENOENT"),
            Self::NotExecutable { .. } => Some("EACCES"),
            Self::Invalid { .. } => Some("EINVAL"),
            Self::Hosts(_) | Self::Setup { .. } => None,
        }
    }

    pub(super) fn setup(cause: impl std::fmt::Display) -> Self {
        Self::Setup {
            cause: cause.to_string(),
            step: None,
        }
    }
}

impl From<NamespaceError> for SpawnError {
    fn from(error: NamespaceError) -> Self {
        if error.source.kind() == io::ErrorKind::ArgumentListTooLong {
            return Self::Invalid { reason: TOO_LONG };
        }
        Self::Setup {
            cause: error.to_string(),
            step: Some(error.step),
        }
    }
}

pub(super) const TOO_LONG: &str =
    "its arguments or environment variables are too many, or one is longer than 128 KiB";

const BLOCKED_NAMESPACES: &str = "Allow unprivileged user namespaces. In Docker, use the options in \
    docker-compose.commands.yml. In Kubernetes, the RuntimeDefault seccomp profile forbids them: use the recipe in \
    `mcp-v8 docs kubernetes`. On a host, set the sysctls user.max_user_namespaces to more than 0 and, where it \
    exists, kernel.unprivileged_userns_clone to 1. With AppArmor (Ubuntu 23.10 and later), load the profile \
    mcp-v8.apparmor from the release, which allows `userns`. Under systemd, remove \
    RestrictNamespaces. See `mcp-v8 docs commands-setup`";
const MASKED_PROC: &str = "The kernel refuses a new /proc while parts of the existing one are hidden. In Docker, add \
    `--security-opt systempaths=unconfined`, as docker-compose.commands.yml does. In Kubernetes, set \
    `procMount: Unmasked` and `hostUsers: false`, as in `mcp-v8 docs kubernetes`. Under systemd, remove \
    ProtectKernelTunables, ProtectKernelLogs and ProtectHostname. See `mcp-v8 docs commands-setup`";
const UNMAPPED_USER: &str = "A node that runs as root runs commands as `user-id` and `group-id` of [commands]. Those ids \
    must exist in the node's user namespace, and the node needs CAP_SETUID and CAP_SETGID. Running the node as \
    another user avoids both requirements. See `mcp-v8 docs commands-setup`";
const OTHER: &str = "Commands need Linux 5.14 or later, bubblewrap 0.6 or later without the setuid bit, and unprivileged \
    user namespaces. The user of commands must be able to reach bubblewrap and all `read-only-paths`. See \
    `mcp-v8 docs commands-setup`";

impl StartError {
    /// Chooses the remedy for a trial command that did not start.
    pub(super) fn of_probe(error: SpawnError, switches_user: bool) -> Self {
        let (cause, step) = match error {
            SpawnError::Setup { cause, step } => (cause, step),
            other => (other.to_string(), None),
        };
        let remedy = match step {
            Some(Step::User) if switches_user => UNMAPPED_USER,
            Some(Step::Namespaces | Step::User | Step::Mount | Step::Network) => BLOCKED_NAMESPACES,
            Some(Step::Proc) => MASKED_PROC,
            Some(Step::Process | Step::Exec) | None => OTHER,
        };
        Self::Probe { cause, remedy }
    }
}
