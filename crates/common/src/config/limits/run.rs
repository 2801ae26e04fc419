//! Settings for executions.

use crate::config::{Bound, MemoryConfig, PerLimit, ProgramsConfig, PythonConfig, WorkspaceConfig};

/// Concurrency, limits and retention of executions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunConfig {
    /// Maximum concurrent executions.
    pub runs_max: usize,
    /// Number of worker processes forked ahead of requests.
    pub runs_ready: usize,
    /// Maximum executions waiting for a run slot.
    pub queue_max: usize,
    /// Maximum executions that have released their run slot while waiting for a response or a timer.
    pub runs_waiting_max: usize,
    /// Limits for durable programs.
    pub programs: ProgramsConfig,
    /// Maximum size of the source code, in bytes.
    pub code_bytes_max: u64,
    /// The default and maximum of each run limit.
    pub limits: PerLimit<Bound>,
    /// Maximum execution records to retain, including unfinished executions.
    pub executions_max: usize,
    /// How long a finished execution is retained.
    pub execution_ttl_secs: u64,
    /// Maximum total size of the results and console output of retained executions, in bytes.
    pub kept_bytes_max: u64,
    /// How long a retry with the same idempotency key returns the stored execution.
    pub idempotency_ttl_secs: u64,
    /// The file system that runs see.
    pub workspace: WorkspaceConfig,
    /// Python, or `None` if it is off.
    pub python: Option<PythonConfig>,
    /// The default memory limit of Python runs that this machine can afford, in MiB.
    pub python_memory_mb: u64,
    /// The settings of the node's memory budget.
    pub memory: MemoryConfig,
}

impl Default for RunConfig {
    /// The built-in values. `runs_max` and `runs_ready` are conservative placeholders: a node derives them from its
    /// available memory and CPUs.
    fn default() -> Self {
        Self {
            runs_max: 8,
            runs_ready: 4,
            queue_max: 256,
            runs_waiting_max: 1000,
            programs: ProgramsConfig::default(),
            code_bytes_max: 1 << 20,
            limits: PerLimit::BUILTIN,
            executions_max: 10_000,
            execution_ttl_secs: 3600,
            kept_bytes_max: 256 << 20,
            idempotency_ttl_secs: 3600,
            workspace: WorkspaceConfig::default(),
            python: None,
            python_memory_mb: 1024,
            memory: MemoryConfig::default(),
        }
    }
}
