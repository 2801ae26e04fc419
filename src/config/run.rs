use super::{Bound, PerLimit, ProgramsConfig, WorkspaceConfig};

/// Executions: how many at once, how large each, and how long they are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunConfig {
    /// Executions that run at the same time.
    pub runs_max: usize,
    /// Processes forked ahead of the requests.
    pub runs_ready: usize,
    /// Executions that may wait for a place.
    pub queue_max: usize,
    /// Executions that may wait for an answer from outside while others have their places.
    pub runs_waiting_max: usize,
    /// Those of them that are tasks, and take steps.
    pub programs: ProgramsConfig,
    /// The largest source text, in bytes.
    pub code_bytes_max: u64,
    /// How long and how large each may be.
    pub limits: PerLimit<Bound>,
    /// Executions that can still be asked for, the unfinished ones among them.
    pub executions_max: usize,
    /// How long a finished execution can still be asked for.
    pub execution_ttl_secs: u64,
    /// Results and console output of all kept executions together, in bytes.
    pub kept_bytes_max: u64,
    /// How long a retry with an idempotency key gets the stored execution.
    pub idempotency_ttl_secs: u64,
    /// Their files.
    pub workspace: WorkspaceConfig,
}

impl Default for RunConfig {
    /// The built-in values. `runs_max` and `runs_ready` are modest here; a node derives its own from
    /// the memory and the processors that it may use.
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
        }
    }
}
