//! The settings of authentication, quotas and the audit log.

macro_rules! access { ($($earlier:tt)*) => { settings! { $($earlier)*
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
} } }
