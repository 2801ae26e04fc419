//! Frames for sandbox probes, which attempt operations that the sandbox should block.

/// Asks the worker to attempt a forbidden operation.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Probe {
    /// The [`ProbeKind`].
    #[prost(enumeration = "ProbeKind", tag = "1")]
    pub kind: i32,
    /// The node's process id.
    #[prost(uint32, tag = "2")]
    pub node_pid: u32,
}

/// An operation that the sandbox forbids. The kernel's response shows which layer blocked it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ProbeKind {
    /// Open `/etc/passwd`.
    OpenFile = 0,
    /// Create a file in `/tmp`.
    CreateFile = 1,
    /// Connect to a TCP port on loopback.
    Connect = 2,
    /// Fork.
    Fork = 3,
    /// Attach to the node with ptrace.
    Ptrace = 4,
    /// Read the node's `/proc/PID/environ`.
    ReadNodeProc = 5,
    /// Signal the node (signal 0: nothing is delivered).
    SignalNode = 6,
    /// Execute a program.
    Exec = 7,
    /// Create a shared memory mapping.
    MapShared = 8,
    /// Create an anonymous file.
    MemfdCreate = 9,
    /// Raise a resource limit.
    RaiseLimit = 10,
    /// Count the open descriptors and the environment variables.
    CountInherited = 11,
    /// Mark the process as non-dumpable.
    Undumpable = 12,
}

/// The kernel's response to a probe.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ProbeDone {
    /// The system call's result, or a negated `errno`.
    #[prost(int64, tag = "1")]
    pub result: i64,
}
