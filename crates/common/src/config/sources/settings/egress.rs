//! The settings of what code can reach: the network, MCP servers and packages.

macro_rules! egress { ($($earlier:tt)*) => { settings! { $($earlier)*
    /// Allow code to reach these hosts, comma-separated: names, *.NAME, addresses, networks, localhost or public, each
    /// with an optional :PORT, or tcp://HOST:PORT for a database
    ///
    /// `public` allows all public addresses. Any other address must be allowed explicitly: list the address or its
    /// network, or `localhost` for that name. To restrict methods and paths, use `[net.NAME]` tables in the
    /// configuration file.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "Network access")]
    allow_net: Vec<String>,
    /// The `[net.NAME]` tables of the configuration file.
    #[arg(skip)]
    net: BTreeMap<String, NetTable>,
    /// The `[secrets.NAME]` tables of the configuration file.
    #[arg(skip)]
    secrets: BTreeMap<String, SecretTable>,
    /// Trust the certificates in this PEM file for outbound calls, in addition to the system's roots
    #[arg(long, value_name = "FILE", help_heading = "Network access")]
    net_ca: PathBuf,
    /// Maximum calls of one run in progress at once; further calls wait in a queue [default: 64]
    #[arg(long, value_name = "N", help_heading = "Network access")]
    net_run_calls_max: usize,
    /// Maximum calls in progress at once across all runs on this node [default: 4096]
    #[arg(long, value_name = "N", help_heading = "Network access")]
    net_calls_max: usize,
    /// Maximum data that one run may send, in MiB [default: 256]
    #[arg(long, value_name = "MIB", help_heading = "Network access")]
    net_sent_mb: u64,
    /// Maximum data that one run may receive, in MiB, after decompression [default: 1024]
    #[arg(long, value_name = "MIB", help_heading = "Network access")]
    net_received_mb: u64,
    /// Maximum redirects per request [default: 20]
    #[arg(long, value_name = "N", help_heading = "Network access")]
    net_redirects_max: u32,
    /// Maximum size of a response's headers, in KiB [default: 64]
    #[arg(long, value_name = "KIB", help_heading = "Network access")]
    net_header_kb: u64,
    /// Maximum time to establish a connection, in seconds [default: 10]
    #[arg(long, value_name = "SECONDS", help_heading = "Network access")]
    net_connect_secs: u64,
    /// How long a session's or a task's TCP connections stay open between runs, in seconds; 0 keeps none [default: 300]
    #[arg(long, value_name = "SECONDS", help_heading = "Network access")]
    tcp_idle_secs: u64,
    /// Maximum size of the network responses recorded with each run of a session, in MiB; 0 records none [default: 16]
    ///
    /// `mcp-v8 session migrate` replays a session's code and answers its calls from these records without sending them.
    #[arg(long, value_name = "MIB", help_heading = "Network access")]
    replies_kept_mb: u64,

    /// Allow code to call the MCP servers in these JSON or TOML files, comma-separated
    ///
    /// Reads the files of Claude, VS Code, Cursor, Cline, Codex and Gemini CLI, and skips an unusable entry with a
    /// warning. Servers can also be `[mcp_servers.NAME]` tables in the configuration file, whose `[tools]` table
    /// sets limits and approval rules.
    #[arg(long, value_name = "FILE", value_delimiter = ',', help_heading = "MCP servers")]
    mcp_servers: Vec<PathBuf>,
    /// The `[mcp_servers.NAME]` tables of the configuration file.
    #[arg(skip)]
    #[serde(rename = "mcp_servers")]
    mcp_server_tables: BTreeMap<String, ServerEntry>,
    /// The `[tools]` table of the configuration file.
    #[arg(skip)]
    tools: ToolsTable,

    /// Allow code to import these npm packages, comma-separated: lodash, @acme/*, or * for all [default: none]
    ///
    /// The dependencies of an allowed package are installed with it.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Packages")]
    allow_packages: Vec<String>,
    /// Load these npm packages into the default template, comma-separated: zod, yaml@2 [default: none]
    ///
    /// Runs then start with the packages already evaluated. The packages are also allowed.
    #[arg(long, value_name = "PACKAGES", value_delimiter = ',', help_heading = "Packages")]
    preload: Vec<String>,
    /// The `[restore]` table of the configuration file.
    #[arg(skip)]
    restore: crate::config::RestoreConfig,
    /// The `[placement]` table of the configuration file.
    #[arg(skip)]
    placement: crate::config::PlacementConfig,
    /// The `[memory]` table of the configuration file.
    #[arg(skip)]
    memory: crate::config::MemoryConfig,
    /// The `[scrub]` table of the configuration file.
    #[arg(skip)]
    scrub: crate::config::ScrubConfig,
    /// The `[open-webui]` table of the configuration file.
    #[arg(skip)]
    open_webui: crate::config::OpenWebUiConfig,
    /// The `[dify]` table of the configuration file.
    #[arg(skip)]
    dify: crate::config::DifyConfig,
    /// The `[templates]` table of the configuration file.
    #[arg(skip)]
    templates: crate::config::TemplatesTable,
    /// Install packages from this registry
    /// [default: the npm_config_registry environment variable, then the registry in --npmrc, then npm's default]
    #[arg(long, value_name = "URL", hide_env_values = true, help_heading = "Packages")]
    npm_registry: String,
    /// Read registries, scopes and tokens from this .npmrc file; no other .npmrc is read
    #[arg(long, value_name = "FILE", help_heading = "Packages")]
    npmrc: PathBuf,
    /// Allow package downloads from these additional hosts, such as a registry's CDN, comma-separated [default: none]
    ///
    /// Entries have the form of --allow-net. They apply to package downloads only: code cannot reach these hosts.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "Packages")]
    npm_hosts: Vec<String>,
    /// Maximum duration of one registry request, in seconds [default: 20]
    #[arg(long, value_name = "SECONDS", help_heading = "Packages")]
    npm_timeout_secs: u64,
    /// Maximum unpacked size of the packages that one run may install, in MiB [default: 512]
    #[arg(long, value_name = "MIB", help_heading = "Packages")]
    packages_mb: u64,
    /// Maximum memory for cached packages and those in use, in MiB [default: 256]
    #[arg(long, value_name = "MIB", help_heading = "Packages")]
    packages_cache_mb: u64,
    /// Maximum size of the cluster-wide package cache, excluding packages that sessions use, in MiB; 0 disables it
    /// [default: 1024]
    #[arg(long, value_name = "MIB", help_heading = "Packages")]
    packages_kept_mb: u64,
} } }
