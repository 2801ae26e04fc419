//! The settings of disk space, the sandbox, shutdown and telemetry.

macro_rules! operations { ($($earlier:tt)*) => { settings! { $($earlier)*
    /// Run code in the engine from this file, as written by `mcp-v8 engine --save` [default: the built-in engine]
    ///
    /// Sessions created by another engine of the cluster continue to run in that engine.
    #[arg(long, value_name = "FILE", help_heading = "Operations")]
    engine_file: PathBuf,
    /// Require this much free space on the disk of --directory-path, in MiB; 0 disables the check [default: 256]
    ///
    /// Below this threshold, writes are rejected with 507 and reads continue. Below a quarter of it, the node stores no
    /// new data at all. The node recovers automatically when space is freed.
    #[arg(long, value_name = "MIB", help_heading = "Operations")]
    disk_free_min_mb: u64,
    /// Choose how strictly the sandbox is enforced [default: auto]
    #[arg(long, value_name = "MODE", value_enum, help_heading = "Operations")]
    sandbox: SandboxMode,
    /// Maximum time to wait for running executions at shutdown, in seconds [default: 25]
    #[arg(long, value_name = "SECONDS", help_heading = "Operations")]
    drain_timeout_secs: u64,
    /// Keep accepting requests for this many seconds at shutdown, so that load balancers see /readyz fail first
    /// [default: 0]
    #[arg(long, value_name = "SECONDS", help_heading = "Operations")]
    stop_delay_secs: u64,
    /// Export traces over OTLP/gRPC to this collector, such as `http://localhost:4317`
    #[arg(long, value_name = "URL", help_heading = "Operations")]
    otlp_endpoint: String,
    /// Trace this percentage of requests; a request with a `traceparent` header follows that header's sampling flag
    /// [default: 100]
    #[arg(long, value_name = "PERCENT", help_heading = "Operations")]
    otlp_sample_percent: u64,
    /// Choose the format of the log on standard error; RUST_LOG sets the level [default: text]
    #[arg(long, value_name = "FORMAT", value_enum, help_heading = "Operations")]
    log_format: LogFormat,
} } }
