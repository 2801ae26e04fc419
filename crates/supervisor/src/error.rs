//! Errors from starting the workers and from obtaining a worker process.

use std::io;
use std::time::Duration;

/// Why no worker process was available. No code has run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node is stopping.
    #[error("the workers are stopping")]
    Stopping,
    /// No forked process became ready in time.
    #[error("no worker became ready within {waited:?}")]
    NoneReady {
        /// How long the caller waited.
        waited: Duration,
    },
    /// Every process tried died before it read its request frame.
    #[error("{attempts} workers died before they read the request")]
    Dying {
        /// The number of processes tried.
        attempts: usize,
    },
}

/// Why the workers failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// This machine cannot run workers.
    #[error(transparent)]
    Machine(#[from] process_image::machine::UnsupportedMachine),
    /// The kernel lacks a feature that supervision needs.
    #[error(transparent)]
    Kernel(#[from] crate::kernel::UnsupportedKernel),
    /// The embedded program could not be made executable.
    #[error("failed to prepare the worker executable")]
    Program(#[source] io::Error),
    /// The process could not be started.
    #[error("failed to start the worker process")]
    Spawn(#[source] io::Error),
    /// A socket operation failed during the handshake.
    #[error("failed to communicate with the worker")]
    Socket(#[source] io::Error),
    /// The zygote exited before it was ready.
    #[error(
        "the worker exited before it was ready; it cannot start if `ulimit -v` limits its address space"
    )]
    Ended,
    /// The zygote reported that it cannot run on this machine.
    #[error("the worker cannot run on this machine: {reason}")]
    Refused {
        /// The reason that the zygote reported.
        reason: String,
    },
    /// The host does not let the zygote install its seccomp filter.
    #[error(
        "code cannot be sandboxed, because seccomp is unavailable ({reason}): use a kernel with CONFIG_SECCOMP_FILTER, \
         and allow seccomp(2) in the container's profile, or with `SystemCallFilter=@system-service seccomp \
         landlock_create_ruleset landlock_add_rule landlock_restrict_self` in the systemd unit"
    )]
    NoSeccomp {
        /// The reason that the zygote reported.
        reason: String,
    },
    /// The zygote sent an unexpected or malformed frame.
    #[error("the worker sent an unexpected or malformed frame during startup")]
    Protocol,
    /// The zygote uses a newer protocol than this node.
    #[error(
        "the worker uses protocol version {theirs}, but this node supports only up to {ours}; upgrade the node"
    )]
    Version {
        /// The worker's protocol version.
        theirs: u32,
        /// The node's protocol version.
        ours: u32,
    },
    /// The zygote was not ready in time.
    #[error("the worker was not ready within {waited:?}")]
    TimedOut {
        /// How long the node waited.
        waited: Duration,
    },
}
