//! The settings of sessions, tasks and agents.

macro_rules! durable { ($($earlier:tt)*) => { settings! { $($earlier)*
    /// The `[history]` table of the configuration file.
    #[arg(skip)]
    history: crate::config::HistoryConfig,
    /// Maximum idle session processes to keep warm [default: as many as the limits on open files and processes allow]
    ///
    /// An evicted session is restored from its history on its next run.
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    sessions_warm_max: usize,
    /// Maximum total private memory of warm session processes, in MiB
    /// [default: three quarters of the memory; without a cgroup limit, at most 4096 or a third]
    #[arg(long, value_name = "MIB", help_heading = "Session limits")]
    sessions_warm_mb: u64,
    /// Maximum size of the disk cache that speeds up restoring evicted sessions, in MiB; 0 disables it [default: 2048]
    #[arg(long, value_name = "MIB", help_heading = "Session limits")]
    heap_cache_mb: u64,
    /// Maximum engines of other versions running alongside this node's own; each uses about 60 MB [default: 8]
    ///
    /// An engine that no process uses is stopped after a minute, or sooner if another engine needs its slot.
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    engines_max: usize,
    /// Maximum runs waiting for one session; further requests get 429 [default: 64]
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    session_queue_max: usize,
    /// Retain an unreferenced heap for this many seconds [default: 604800]
    ///
    /// Use the same value on all nodes, because the leader's value applies.
    #[arg(long, value_name = "SECONDS", help_heading = "Session limits")]
    heap_ttl_secs: u64,
    /// Delete a session after it has been unused for this many seconds; 0 disables expiry [default: 0]
    ///
    /// Use the same value on all nodes, because the leader's value applies. A deleted session's heaps are removed after
    /// --heap-ttl-secs.
    #[arg(long, value_name = "SECONDS", help_heading = "Session limits")]
    session_idle_secs: u64,
    /// Delete all but this many of each session's latest runs [default: no limit]
    ///
    /// It overrides `runs-max` in the `[history]` table. Use the same value on all nodes, because the leader's value applies.
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    history_runs_max: u64,
    /// Maximum stored size of the changes that one run makes to its session, in bytes [default: 67108864]
    ///
    /// A run that exceeds this limit or one of the next four is not committed, and its session is unchanged.
    /// For Python runs, the defaults of this limit and of --touched-pages-max are four times as large.
    #[arg(long, value_name = "BYTES", help_heading = "Session limits")]
    delta_bytes_max: u64,
    /// Maximum 4 KiB pages that a run may touch, whether or not it changes them [default: 65536]
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    touched_pages_max: u64,
    /// Maximum memory mappings in a session's process [default: 8192]
    #[arg(long, value_name = "N", help_heading = "Session limits")]
    mappings_max: usize,
    /// Maximum address space of a session's process, in GiB; each WebAssembly memory reserves 8 [default: 1024]
    #[arg(long, value_name = "GIB", help_heading = "Session limits")]
    address_gb_max: u64,
    /// Maximum size of the page tables of a session's process, in MiB [default: 64]
    #[arg(long, value_name = "MIB", help_heading = "Session limits")]
    page_tables_mb_max: u64,
    /// Compare a session's entire memory with its stored state after each run; slow, intended for debugging
    /// [default: false; true in a debug build]
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Session limits"
    )]
    verify_states: bool,

    /// Maximum concurrent tasks on this node; with 0, the node runs no tasks [default: --runs-max, at most 64]
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    tasks_running_max: usize,
    /// Maximum unfinished tasks in the cluster, excluding suspended tasks; further requests get 429 [default: 100000]
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    tasks_live_max: u64,
    /// Maximum suspended tasks (waiting without a process) in the cluster; further requests get 429 [default: 1000000]
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    tasks_waiting_max: u64,
    /// Maximum new tasks that this node accepts per second; further requests get 429 [default: 1000]
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    tasks_per_sec_max: u64,
    /// Retain a finished task for this many seconds [default: 604800]
    ///
    /// Use the same value on all nodes, because the leader's value applies.
    #[arg(long, value_name = "SECONDS", help_heading = "Tasks")]
    task_ttl_secs: u64,
    /// Maximum finished tasks to retain; the oldest is deleted first [default: 1000000]
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    tasks_kept_max: u64,
    /// Suspend a task to disk and free its process if it waits at least this many milliseconds [default: 1000]
    #[arg(long, value_name = "MS", help_heading = "Tasks")]
    task_park_ms: u64,
    /// What a run or a reset does in a session in which a task waits: `refuse` or `overtake` [default: refuse]
    ///
    /// An overtaken task continues, but its variables and files do not enter the session. Use the same value on all nodes.
    #[arg(long, value_enum, value_name = "ACTION", help_heading = "Tasks", hide_possible_values = true)]
    while_waiting: crate::config::WhileWaiting,
    /// Retain at least this many of a task's latest steps, and at most twice as many [default: 10000]
    ///
    /// A task that runs in a session or on a heap retains all its steps, just as a session retains all its runs.
    #[arg(long, value_name = "N", help_heading = "Tasks")]
    task_steps_kept: u64,
    /// Maximum time that a cancelled task may spend cleaning up, in seconds [default: 60]
    #[arg(long, value_name = "SECONDS", help_heading = "Tasks")]
    task_cancel_secs: u64,
    /// Maximum body size of a task's request that has side effects, in MiB [default: 8]
    #[arg(long, value_name = "MIB", help_heading = "Tasks")]
    task_request_mb: u64,
    /// Maximum size of a response that is buffered for a task so that it survives a node failure, in MiB [default: 8]
    #[arg(long, value_name = "MIB", help_heading = "Tasks")]
    task_reply_mb: u64,
    /// The `[agents]` table of the configuration file.
    #[arg(skip)]
    agents: crate::config::AgentsConfig,

    /// Use this model for agents that name none, such as claude-sonnet-5-6 or chat/qwen3
    /// [default: the default model of the first provider that has a key]
    #[arg(long, value_name = "MODEL", help_heading = "Agents")]
    default_model: String,
    /// The `[models]` table of the configuration file.
    #[arg(skip)]
    models: crate::config::ModelsConfig,
} } }
