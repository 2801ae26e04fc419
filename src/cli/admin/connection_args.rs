//! The options with which a command reaches a cluster. The doc comments in this file are the `--help` text.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use common::config::CredentialSource;

use super::args::OutputFormat;

/// Options for connecting to a cluster and formatting the output.
#[derive(Debug, Args)]
pub struct ConnectionArgs {
    /// Connect to the first of these comma-separated cluster ports that responds [default: the node of
    /// --directory-path, else 127.0.0.1:7000]
    #[arg(
        long,
        env = "MCP_V8_ENDPOINTS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        global = true
    )]
    pub endpoints: Vec<String>,
    /// Connect through the socket in this local node's data directory, which needs no secret
    #[arg(
        long,
        env = "MCP_V8_DIRECTORY_PATH",
        value_name = "PATH",
        global = true
    )]
    pub directory_path: Option<PathBuf>,
    #[command(flatten)]
    pub credentials: CredentialArgs,
    /// Set the output format
    #[arg(long, short, value_enum, value_name = "FORM", default_value_t = OutputFormat::Table, global = true)]
    pub output: OutputFormat,
    /// Print JSON, like --output json
    #[arg(long, global = true)]
    json: bool,
    /// Maximum time to wait for a change to take effect, in seconds. It starts again whenever a long operation makes progress
    #[arg(long, value_name = "SECONDS", default_value_t = 60, global = true)]
    pub timeout_secs: u64,
}

impl ConnectionArgs {
    /// Lets the flag `--directory-path` override `MCP_V8_ENDPOINTS`, which may name another cluster.
    pub fn prefer_flags(&mut self, matches: &ArgMatches) {
        let is_flag = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        if is_flag("directory_path") && !is_flag("endpoints") {
            self.endpoints.clear();
        }
    }

    /// The format that `--output` or `--json` selects.
    pub fn format(&self) -> OutputFormat {
        if self.json {
            OutputFormat::Json
        } else {
            self.output
        }
    }
}

/// Credentials for a node's cluster port.
#[derive(Debug, Args)]
pub struct CredentialArgs {
    /// Authenticate with this cluster secret; prefer the environment variable or a file, because other users can see
    /// command lines
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_SECRET",
        hide_env_values = true,
        value_name = "SECRET",
        global = true
    )]
    cluster_secret: Option<String>,
    /// Read the cluster secret from this file
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_SECRET_FILE",
        value_name = "FILE",
        global = true
    )]
    cluster_secret_file: Option<PathBuf>,
    /// Trust the CA certificates in this PEM file; the CA signs the certificates of all nodes and operators
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_TLS_CA",
        value_name = "FILE",
        global = true
    )]
    cluster_tls_ca: Option<PathBuf>,
    /// Authenticate with the operator certificate in this PEM file
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_TLS_CERT",
        value_name = "FILE",
        global = true
    )]
    cluster_tls_cert: Option<PathBuf>,
    /// Read the operator certificate's private key from this PEM file
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_TLS_KEY",
        value_name = "FILE",
        global = true
    )]
    cluster_tls_key: Option<PathBuf>,
    /// Expect this name in every node's certificate [default: the host of each endpoint]
    #[arg(
        long,
        env = "MCP_V8_CLUSTER_TLS_DOMAIN",
        value_name = "NAME",
        global = true
    )]
    cluster_tls_domain: Option<String>,
}

impl From<&CredentialArgs> for CredentialSource {
    fn from(args: &CredentialArgs) -> Self {
        // An empty environment variable counts as unset, as it does for the server.
        let text = |value: &Option<String>| value.clone().filter(|value| !value.is_empty());
        let file = |value: &Option<PathBuf>| value.clone().filter(|it| !it.as_os_str().is_empty());
        Self {
            secret: text(&args.cluster_secret),
            secret_file: file(&args.cluster_secret_file),
            tls_ca: file(&args.cluster_tls_ca),
            tls_cert: file(&args.cluster_tls_cert),
            tls_key: file(&args.cluster_tls_key),
            tls_domain: text(&args.cluster_tls_domain),
            ..Self::default()
        }
    }
}
