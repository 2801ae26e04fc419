//! The settings of the ports, and of what they serve.

macro_rules! listening { ($($earlier:tt)*) => { settings! { $($earlier)*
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
} } }
