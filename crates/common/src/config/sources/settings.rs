//! Every server setting. The field comments are the `--help` text and the source of `docs/settings.md`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use serde::Deserialize;

use crate::config::auth::quotas::QuotaTable;
use crate::config::commands::CommandsTable;
use crate::config::net::tables::{NetTable, SecretTable};
use crate::config::tools::ToolsTable;
use crate::config::tools::entry::ServerEntry;
use crate::config::{AuthMethod, LogFormat, S3Durability, SandboxMode};

/// Generates the `Settings` struct and `Settings::or`, which must cover every field.
macro_rules! settings {
    ($($(#[$meta:meta])* $field:ident: $kind:ty,)*) => {
        /// The settings from one source: flags and environment variables, or the configuration file.
        ///
        /// `None` means that the source does not set the value. Flag names, environment variable names (`MCP_V8_…`)
        /// and configuration file keys are all derived from these fields.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, clap::Args)]
        #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
        pub struct Settings {
            $(
                $(#[$meta])*
                #[serde(deserialize_with = "super::flag_syntax::deserialize")]
                pub $field: Option<$kind>,
            )*
        }

        impl Settings {
            /// Merges two sources, taking each unset value from `other`.
            #[must_use]
            pub fn or(self, other: Self) -> Self {
                Self { $($field: self.$field.or(other.$field),)* }
            }
        }
    };
}

settings! {
    /// Serve the HTTP API and MCP (/mcp) on this port; 0 picks a free port
    ///
    /// Without this flag or --sse-port, the server speaks MCP over stdio. The PORT environment variable also sets this
    /// port, unless a client writes to standard input immediately after startup.
    #[arg(long, value_name = "PORT", help_heading = "Listening")]
    http_port: u16,
    /// Serve the legacy MCP transport (/sse and /message) on this port; must differ from --http-port
    #[arg(long, value_name = "PORT", help_heading = "Listening")]
    sse_port: u16,
    /// Listen on this address; 0.0.0.0 means all IPv4 interfaces [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", help_heading = "Listening")]
    bind_host: IpAddr,
    /// Serve HTTPS on --http-port and --sse-port, with the certificate chain in this PEM file
    ///
    /// The node reloads the certificate and its key when the files change.
    #[arg(long, value_name = "FILE", help_heading = "Listening")]
    tls_cert: PathBuf,
    /// Read the private key of --tls-cert from this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Listening")]
    tls_key: PathBuf,
    /// Serve requests without a key under these host names in addition to loopback names, comma-separated; * allows all
    ///
    /// The check prevents DNS rebinding, in which a web page points its own domain name at this server. A request with
    /// a valid key or token may use any name. With *, such a page can read, and with --allow-anonymous also run code.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Listening")]
    allowed_hosts: Vec<String>,
    /// Accept browser requests from these origins, such as `https://app.example.com`, comma-separated; * allows all
    #[arg(long, value_name = "ORIGINS", value_delimiter = ',', help_heading = "Listening")]
    allowed_origins: Vec<String>,
    /// Set the URL at which clients reach this server through a reverse proxy, such as `https://js.example.com` or `https://example.com/js`
    /// [default: from the request's headers]
    ///
    /// The OAuth metadata names this URL, and its host is allowed as if it were in --allowed-hosts.
    #[arg(long, value_name = "URL", help_heading = "Listening")]
    public_url: String,
    /// Maximum size of a request body, in bytes [default: 25165824]
    #[arg(long, value_name = "BYTES", help_heading = "Listening")]
    body_bytes_max: u64,
    /// Offer only these MCP tools, comma-separated, such as `run_js,session_*` [default: all]
    ///
    /// Clients send the whole tool list to their model in every conversation, so a shorter list saves tokens.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Listening")]
    mcp_tools: Vec<String>,
    /// Reply to MCP tool calls with `text` only, or also with `structured` content [default: text]
    ///
    /// Use `structured` for a program: some clients show their model only `structuredContent` if a reply has it. Over
    /// HTTP, `?replies=` in the URL overrides this setting.
    #[arg(long, value_enum, value_name = "FORM", help_heading = "Listening", hide_possible_values = true)]
    mcp_replies: crate::config::McpReplies,
    /// Replace the instructions for MCP clients with this text, or with the contents of `@FILE`
    #[arg(long, value_name = "TEXT", help_heading = "Listening")]
    instructions: String,
    /// Replace the description of the MCP tool `run_js` with this text, or with the contents of `@FILE`
    #[arg(long, value_name = "TEXT", help_heading = "Listening")]
    run_js_description: String,
    /// Do not serve the web console at /ui
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Listening"
    )]
    no_ui: bool,

    /// Authenticate callers with these methods, comma-separated: off, keys, tokens
    /// [default: tokens if JWT_SECRET, --oauth-issuer or --jwks-url is set, otherwise off]
    ///
    /// Create API keys with `mcp-v8 key create`. Requests send a key or token in `Authorization: Bearer`. With `off`,
    /// only other machines need a key. Use the same value on all nodes.
    #[arg(
        long,
        value_enum,
        value_name = "METHODS",
        value_delimiter = ',',
        help_heading = "Authentication and audit",
        hide_possible_values = true
    )]
    auth: Vec<AuthMethod>,
    /// Serve other machines and proxies without a key, as admin, even with commands, mounts or secrets
    ///
    /// The Host header must still be an IP address, a loopback name or in --allowed-hosts.
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Authentication and audit"
    )]
    allow_anonymous: bool,
    /// Declare where the container's port is published, such as 127.0.0.1:8080; the Compose files set this
    ///
    /// With a loopback address, the containers on the node's network need no key. With any other, the node starts only
    /// with authentication or --allow-anonymous.
    #[arg(long, value_name = "ADDRESS", help_heading = "Authentication and audit")]
    published_at: String,
    /// Serve /metrics without authentication
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Authentication and audit"
    )]
    metrics_open: bool,
    /// Verify HS256 tokens with this secret of at least 32 bytes; also read from JWT_SECRET
    ///
    /// Prefer the environment variable, because other users can see the command line.
    #[arg(long, value_name = "SECRET", hide_env_values = true, help_heading = "Authentication and audit")]
    jwt_secret: String,
    /// Accept tokens from this issuer; the URL must match the `iss` claim and is used to discover the signing keys
    #[arg(long, value_name = "URL", help_heading = "Authentication and audit")]
    oauth_issuer: String,
    /// Fetch the token signing keys from this URL; also read from JWKS_URL [default: discovered from the issuer]
    #[arg(long, value_name = "URL", help_heading = "Authentication and audit")]
    jwks_url: String,
    /// Require tokens to have one of these audiences (`aud`), comma-separated
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "Authentication and audit")]
    oauth_audience: Vec<String>,
    /// Read the audience from this claim; Amazon Cognito needs `client_id` [default: aud]
    #[arg(long, value_name = "CLAIM", help_heading = "Authentication and audit")]
    audience_claim: String,
    /// Tell MCP clients to request these scopes from --oauth-issuer, comma-separated
    ///
    /// The server advertises these scopes and does not check them in tokens.
    #[arg(long, value_name = "SCOPES", value_delimiter = ',', help_heading = "Authentication and audit")]
    oauth_scopes: Vec<String>,
    /// Read the caller's identity from this claim [default: sub]
    #[arg(long, value_name = "CLAIM", help_heading = "Authentication and audit")]
    person_claim: String,
    /// Read the caller's team from this claim; the team then owns everything that the caller creates
    #[arg(long, value_name = "CLAIM", help_heading = "Authentication and audit")]
    team_claim: String,
    /// Read the caller's role from this claim, a string or a list [default: none; every caller has the user role]
    ///
    /// Use dots for nested claims, as in realm_access.roles.
    #[arg(long, value_name = "CLAIM", help_heading = "Authentication and audit")]
    role_claim: String,
    /// Map values of --role-claim to roles, such as `ops=admin,guests=viewer`
    /// [default: admin, user and viewer map to themselves]
    #[arg(long, value_name = "VALUE=ROLE", value_delimiter = ',', help_heading = "Authentication and audit")]
    role_names: Vec<String>,

    /// Maximum concurrent runs per owner [default: unlimited]
    ///
    /// Quotas apply to every owner except `admin`. A `[quotas.NAME]` table in the configuration file overrides them for
    /// one owner.
    #[arg(long, value_name = "N", help_heading = "Quotas")]
    quota_runs: u64,
    /// Maximum CPU time per owner per hour, in seconds [default: unlimited]
    #[arg(long, value_name = "SECONDS", help_heading = "Quotas")]
    quota_cpu_secs: u64,
    /// Maximum outbound network calls per owner per hour [default: unlimited]
    #[arg(long, value_name = "N", help_heading = "Quotas")]
    quota_calls: u64,
    /// Maximum sessions per owner [default: unlimited]
    #[arg(long, value_name = "N", help_heading = "Quotas")]
    quota_sessions: u64,
    /// Maximum unfinished tasks per owner [default: unlimited]
    #[arg(long, value_name = "N", help_heading = "Quotas")]
    quota_tasks: u64,
    /// Maximum storage per owner for heaps, tags and tasks, in MiB [default: unlimited]
    #[arg(long, value_name = "MIB", help_heading = "Quotas")]
    quota_stored_mb: u64,
    /// The `[quotas.NAME]` tables of the configuration file.
    #[arg(skip)]
    quotas: BTreeMap<String, QuotaTable>,

    /// Write an audit log to this file as JSON lines; `-` means standard output
    #[arg(long, value_name = "FILE", help_heading = "Authentication and audit")]
    audit_log: PathBuf,
    /// Include the executed code in the audit log
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Authentication and audit"
    )]
    audit_code: bool,
    /// Sync a line to the audit log before each request takes effect, so that even a crash hides none
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Authentication and audit"
    )]
    audit_strict: bool,

    /// Store this node's data in this directory [default: mcp-v8 in the user's data directory]
    ///
    /// Over stdio, each working directory has its own default. Clients that name the same directory share their data.
    #[arg(long, value_name = "PATH", help_heading = "Cluster")]
    directory_path: PathBuf,
    /// Set this node's name in the cluster; it must not change for the lifetime of the data directory
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    node_id: String,
    /// Listen on this address for other nodes, `mcp-v8 admin` and gRPC clients
    ///
    /// A non-loopback address requires --cluster-secret or --cluster-tls-*.
    #[arg(long, value_name = "ADDRESS:PORT", help_heading = "Cluster")]
    cluster_addr: SocketAddr,
    /// Advertise this address to other nodes [default: this node's entry in --peers, otherwise --cluster-addr]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Cluster")]
    advertise_addr: String,
    /// Form a cluster from these nodes, comma-separated; a node that is not listed joins through them
    #[arg(long, value_name = "NAME=HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    peers: Vec<String>,
    /// Join an existing cluster through these members, comma-separated; every address of a name is tried
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', help_heading = "Cluster")]
    join: Vec<String>,
    /// Start empty and wait until `mcp-v8 admin members add` adds this node to a cluster
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    standby: bool,
    /// Join as a non-voting member until promoted with `mcp-v8 admin members promote`
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    learner: bool,
    /// Join as a compute node, which never votes, needs no durable disk and leaves the cluster when it stops
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Cluster"
    )]
    compute: bool,
    /// Promote joining nodes only up to this number of voters, and manage the other members automatically
    ///
    /// A voter that returns with an empty directory is replaced, learners that stay down are removed, and a removed
    /// node joins again when it is restarted. Use the same value on all nodes.
    #[arg(long, value_name = "COUNT", help_heading = "Cluster")]
    voters: u64,
    /// Remove a compute node, or with --voters any learner, after it has been down for this many seconds [default: 300]
    #[arg(long, value_name = "SECONDS", help_heading = "Cluster")]
    remove_after_secs: u64,
    /// Authenticate nodes and operators with this shared secret of at least 16 bytes
    ///
    /// Prefer the environment variable or --cluster-secret-file, because other users can see the command line.
    #[arg(long, value_name = "SECRET", hide_env_values = true, help_heading = "Cluster")]
    cluster_secret: String,
    /// Read the cluster secret from this file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_secret_file: PathBuf,
    /// Also accept this cluster secret, but never send it, to rotate the secret without an outage
    #[arg(long, value_name = "SECRET", hide_env_values = true, help_heading = "Cluster")]
    cluster_secondary_secret: String,
    /// Read the secondary cluster secret from this file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_secondary_secret_file: PathBuf,
    /// Trust node and operator certificates signed by the CA in this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_ca: PathBuf,
    /// Read this node's certificate from this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_cert: PathBuf,
    /// Read this node's private key from this PEM file
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    cluster_tls_key: PathBuf,
    /// Expect this name in every node's certificate [default: the host in each node's address]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    cluster_tls_domain: String,
    /// Set the interval between leader heartbeats, in milliseconds [default: 100]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    heartbeat_ms: u64,
    /// Set the minimum election timeout, in milliseconds [default: 300]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    election_ms_min: u64,
    /// Maximum election timeout, in milliseconds; also the leader lease that must expire first [default: 600]
    #[arg(long, value_name = "MS", help_heading = "Cluster")]
    election_ms_max: u64,
    /// Maximum time a node may be unreachable before its executions are considered lost, in seconds [default: 5]
    #[arg(long, value_name = "SECONDS", help_heading = "Cluster")]
    node_lease_secs: u64,
    /// Take a snapshot after the Raft log has grown by this many bytes [default: 268435456]
    ///
    /// The log since the last snapshot must also be larger than the state.
    #[arg(long, value_name = "BYTES", help_heading = "Cluster")]
    snapshot_log_bytes: u64,

    /// Store blobs and the cluster's log and snapshots in this S3 bucket
    ///
    /// Credentials, region and endpoint come from the standard AWS sources (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
    /// AWS_REGION, AWS_ENDPOINT_URL, AWS_S3_FORCE_PATH_STYLE and others). Nodes then hold only copies, and a cluster
    /// that has lost every node is restored from the bucket.
    #[arg(long, value_name = "NAME", help_heading = "Storage")]
    s3_bucket: String,
    /// Add this prefix to all object keys; clusters that share a bucket need different prefixes
    #[arg(long, value_name = "PREFIX", help_heading = "Storage")]
    s3_prefix: String,
    /// Archive new log entries to the bucket at this interval, in milliseconds; with the durability `period`, the
    /// loss of all nodes loses the writes of the last interval [default: 1000]
    #[arg(long, value_name = "MS", help_heading = "Storage")]
    s3_archive_ms: u64,
    /// Choose when a write is acknowledged: `period`, once a majority of nodes has it; `commit`, once it is also in the
    /// bucket, so that it survives the loss of all nodes. Use the same value on all nodes [default: commit with fewer
    /// than three voters, otherwise period]
    #[arg(long, value_enum, value_name = "WHEN", help_heading = "Storage", hide_possible_values = true)]
    s3_durability: S3Durability,
    /// Renew the cluster's claim on the bucket at this interval, in seconds, at most 5 [default: 5]
    ///
    /// After a cluster is killed, an empty node waits three intervals before it restores from the bucket.
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    s3_claim_secs: u64,
    /// Cache blobs from the bucket in this directory [default: in --directory-path]
    #[arg(long, value_name = "PATH", help_heading = "Storage")]
    cache_dir: PathBuf,
    /// Maximum size of the bucket cache, in MiB; the least recently used blobs are evicted first [default: 8192]
    #[arg(long, value_name = "MIB", help_heading = "Storage")]
    cache_mb_max: u64,
    /// Verify this node's blobs and fetch missing ones at this interval, in seconds
    /// [default: 3600]
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    blob_check_secs: u64,
    /// The `[blobs]` table of the configuration file.
    #[arg(skip)]
    blobs: crate::config::BlobsTable,

    /// Write periodic backups to this directory while this node is the leader
    ///
    /// Set this on all nodes, because any of them may become the leader. Verify and restore backups with
    /// `mcp-v8 admin backup`.
    #[arg(long, value_name = "PATH", help_heading = "Storage")]
    backup_dir: PathBuf,
    /// Take a backup at this interval, in seconds [default: 86400]
    #[arg(long, value_name = "SECONDS", help_heading = "Storage")]
    backup_secs: u64,
    /// Maximum backups to retain; the oldest is deleted first [default: 7]
    #[arg(long, value_name = "N", help_heading = "Storage")]
    backup_count: usize,
    /// Share blobs between backups in a `blobs` directory beside them, so that each backup writes only new blobs
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        help_heading = "Storage"
    )]
    backup_incremental: bool,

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
}
