//! The settings of executions: their limits, files, Python and shell commands.

macro_rules! runs { ($($earlier:tt)*) => { settings! { $($earlier)*
    /// Disable sessions, and reject requests that name one
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Executions"
    )]
    stateless: bool,
    /// Maximum concurrent executions [default: derived from memory and CPU count]
    ///
    /// The default is the available memory (the smallest of the cgroup limits and the machine's memory), minus a
    /// reserve for the node, divided by --memory-mb, and at most 32 per CPU. A value that does not fit in memory is
    /// rejected at startup.
    #[arg(long, value_name = "N", help_heading = "Executions")]
    runs_max: usize,
    /// Keep this many worker processes forked ahead of requests [default: 4 per CPU, at most --runs-max]
    #[arg(long, value_name = "N", help_heading = "Executions")]
    runs_ready: usize,
    /// Maximum executions waiting for a run slot; further requests get 429 [default: 256]
    ///
    /// With several owners, no single owner can fill the queue: together they may queue twice this number, and each may
    /// use at most half of what the others leave free.
    #[arg(long, value_name = "N", help_heading = "Executions")]
    queue_max: usize,
    /// Maximum executions waiting for responses or timers, in addition to --runs-max; further requests get 429
    /// [default: 1000]
    #[arg(long, value_name = "N", help_heading = "Executions")]
    runs_waiting_max: usize,
    /// Maximum execution records to retain, including unfinished executions [default: 10000]
    #[arg(long, value_name = "N", help_heading = "Executions")]
    executions_max: usize,
    /// Retain a finished execution for this many seconds [default: 3600]
    #[arg(long, value_name = "SECONDS", help_heading = "Executions")]
    execution_ttl_secs: u64,
    /// Return the original response to a retry with the same idempotency key for this many seconds [default: 3600]
    #[arg(long, value_name = "SECONDS", help_heading = "Executions")]
    idempotency_ttl_secs: u64,
    /// Maximum total size of the results and output of retained executions, in bytes
    /// [default: an eighth of the memory, at least one execution's maximum and at most 268435456]
    #[arg(long, value_name = "BYTES", help_heading = "Executions")]
    kept_bytes_max: u64,

    /// Limit the wall-clock time of a run, in seconds [default: 30]
    #[arg(long, value_name = "SECONDS", help_heading = "Run limits")]
    timeout_secs: u64,
    /// Maximum timeout that a request may set, in seconds [default: 300]
    #[arg(long, value_name = "SECONDS", help_heading = "Run limits")]
    timeout_secs_max: u64,
    /// Limit the JavaScript heap of a run, in MiB; the default is capped at --memory-mb [default: 256]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    heap_mb: u64,
    /// Maximum heap limit that a request may set, in MiB [default: 512]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    heap_mb_max: u64,
    /// Limit the total size of a run's ArrayBuffers, in MiB; the default is capped at --memory-mb [default: 256]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    array_buffer_mb: u64,
    /// Maximum ArrayBuffer limit that a request may set, in MiB [default: 512]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    array_buffer_mb_max: u64,
    /// Limit the private memory of a run's process, in MiB [default: 256]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    memory_mb: u64,
    /// Maximum memory limit that a request may set, in MiB [default: 1024]
    #[arg(long, value_name = "MIB", help_heading = "Run limits")]
    memory_mb_max: u64,
    /// Limit the JavaScript call stack, in KiB [default: 984]
    #[arg(long, value_name = "KIB", help_heading = "Run limits")]
    stack_kb: u64,
    /// Maximum stack limit that a request may set, in KiB [default: 8192]
    #[arg(long, value_name = "KIB", help_heading = "Run limits")]
    stack_kb_max: u64,
    /// Maximum size of the source code, in bytes [default: 1048576]
    #[arg(long, value_name = "BYTES", help_heading = "Run limits")]
    code_bytes_max: u64,
    /// Limit the size of a result, in bytes; applies to its JSON and text forms separately [default: 1048576]
    #[arg(long, value_name = "BYTES", help_heading = "Run limits")]
    result_bytes: u64,
    /// Maximum result limit that a request may set, in bytes [default: 16777216]
    #[arg(long, value_name = "BYTES", help_heading = "Run limits")]
    result_bytes_max: u64,
    /// Limit the retained console output, in bytes; longer output loses its middle [default: 1048576]
    #[arg(long, value_name = "BYTES", help_heading = "Run limits")]
    output_bytes: u64,
    /// Maximum output limit that a request may set, in bytes [default: 16777216]
    #[arg(long, value_name = "BYTES", help_heading = "Run limits")]
    output_bytes_max: u64,

    /// Maximum total size of the files of a session or a stateless run, in MiB [default: 2048]
    #[arg(long, value_name = "MIB", help_heading = "Files")]
    workspace_mb: u64,
    /// Mount host directories under `/mnt` for all code, comma-separated: `NAME=DIR` is read-only, `NAME=DIR:rw` is
    /// writable. `.env` files cannot be read, and git's hooks and settings are read-only, unless `:allow=PATH` names them
    #[arg(long, value_name = "NAME=DIR", value_delimiter = ',', help_heading = "Files")]
    mount: Vec<String>,
    /// Mount this directory as `/mnt/projects`, without its ignored files, for owners who may run agents; the same
    /// as --mount projects=DIR
    #[arg(long, value_name = "DIR", help_heading = "Files")]
    projects_path: String,

    /// Run Python code, with NumPy, pandas and matplotlib
    ///
    /// The node downloads Pyodide once and builds a template in the background. The `[python]` table of the
    /// configuration file also turns Python on, and sets its packages and their sources.
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Python"
    )]
    #[serde(skip)]
    python: bool,
    /// Allow Python code to import these packages, comma-separated: requirements, prefixes such as `acme-*`, * for all,
    /// and @default for the default set [default: @default]
    ///
    /// Replaces `packages` of `[python]`. It has no effect unless Python is on.
    #[arg(long, value_name = "PACKAGES", value_delimiter = ',', help_heading = "Python")]
    python_packages: Vec<String>,
    /// The key `python` of the configuration file: a boolean or the `[python]` table.
    #[arg(skip)]
    #[serde(rename = "python")]
    python_table: crate::config::PythonSetting,

    /// Allow shell commands on a session's files, confined by bubblewrap
    ///
    /// The `[commands]` table of the configuration file sets their roles, paths, environment, network access and
    /// limits. The node does not start if it cannot confine commands.
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Shell commands"
    )]
    allow_commands: bool,
    /// Let shell commands see these --mount directories, by name, comma-separated
    ///
    /// Replaces `mounts` of `[commands]`. A command can change a writable mount, and a reset does not undo that.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Shell commands")]
    commands_mounts: Vec<String>,
    /// Allow shell commands to reach these hosts, in the syntax of --allow-net
    ///
    /// Replaces `allow-net` of `[commands]`. Commands connect through an HTTP proxy, and --allow-net does not apply to
    /// them.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "Shell commands")]
    commands_allow_net: Vec<String>,
    /// The `[commands]` table of the configuration file.
    #[arg(skip)]
    commands: CommandsTable,
} } }
