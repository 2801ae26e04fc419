//! Errors from entering the sandbox.

use super::Errno;

/// A sandbox failure that prevents the zygote from starting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A required layer is unavailable.
    #[error("sandbox layer {layer} is required but unavailable: {cause}. {}", advice(.layer))]
    Layer {
        /// The layer's name.
        layer: &'static str,
        /// The reason that the layer is unavailable.
        cause: Cause,
    },
    /// The node requires layers that this worker does not support.
    #[error(
        "sandbox layers {bits:#x} are required but unknown to this worker. \
         Use a worker that is at least as new as the node"
    )]
    UnknownLayers {
        /// The bits of the unknown layers.
        bits: u32,
    },
    /// The parent is not the node: the node has exited, or another process started the worker.
    #[error("the parent is process {parent_pid}, not the node {node_pid}: the node has exited")]
    Orphan {
        /// The node's process id, from the start frame.
        node_pid: u32,
        /// The process id of the actual parent.
        parent_pid: u32,
    },
}

/// The reason that a layer is not active.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// A system call failed.
    #[error("{call}: {errno}")]
    System {
        /// The system call and, where useful, its argument.
        call: &'static str,
        /// The error that the kernel returned.
        errno: Errno,
    },
    /// The kernel accepted a setting, but reading it back returned a different value.
    #[error("{what} is still {found}")]
    NotTaken {
        /// The name of the setting.
        what: &'static str,
        /// The value that was read back.
        found: i64,
    },
    /// The seccomp filter could not be applied to another thread.
    #[error("failed to apply the seccomp filter to thread {tid}")]
    Thread {
        /// The thread id.
        tid: usize,
    },
    /// The process was started with environment variables, or still has some.
    #[error("the environment has {variables} variables")]
    Environment {
        /// The number of variables.
        variables: usize,
    },
    /// Landlock reported an invalid ABI version.
    #[error("the kernel reported invalid landlock version {version}")]
    LandlockVersion {
        /// The reported version.
        version: usize,
    },
    /// This build does not support the layers.
    #[error("layers {bits:#x} are unknown to this worker")]
    Unknown {
        /// The bits of the unknown layers.
        bits: u32,
    },
}

/// Returns the remedy to show an operator when `layer` is unavailable.
fn advice(layer: &str) -> &'static str {
    match layer {
        "landlock" => {
            "Use a kernel of 5.13 or later with landlock in its `lsm=` list and a container \
             profile that allows it, or start with --sandbox=auto"
        }
        "seccomp" => {
            "Use a kernel with CONFIG_SECCOMP_FILTER and a container profile that allows \
             seccomp(2)"
        }
        "clean_start" => {
            "Let the node start the worker with an empty environment, and make sure that /dev/null exists"
        }
        "oom_score" => "Mount /proc so that /proc/self is writable, or start with --sandbox=auto",
        _ => "Start with --sandbox=auto to continue without this layer",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_layer_cause_and_remedy() {
        let cause = Cause::System {
            call: "landlock_create_ruleset",
            errno: Errno(libc::ENOSYS),
        };
        let text = Error::Layer {
            layer: "landlock",
            cause,
        }
        .to_string();
        assert!(text.contains("layer landlock is required"), "{text}");
        assert!(
            text.contains("landlock_create_ruleset: Function not implemented"),
            "{text}"
        );
        assert!(text.contains("--sandbox=auto"), "{text}");
    }
}
