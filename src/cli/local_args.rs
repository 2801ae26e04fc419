//! The flags with which `exec` and `repl` configure runs without a server.

use std::path::PathBuf;

use anyhow::anyhow;
use clap::Args;
use common::config::{Config, Machine, RunOptions, SandboxMode, Settings};
use runs::run::Allowlists;

use super::args::LanguageArg;

/// What local code may access. The command must have an argument `url` and a group `server`.
#[derive(Debug, Args)]
pub struct LocalArgs {
    /// Let local code run programs in a sandbox, with node:child_process
    #[arg(long, conflicts_with = "server")]
    allow_commands: bool,
    /// Mount directories under `/mnt`: `NAME=DIR` is read-only, `NAME=DIR:rw` is writable
    #[arg(
        long,
        value_name = "NAME=DIR",
        value_delimiter = ',',
        conflicts_with = "server"
    )]
    mount: Option<Vec<String>>,
    /// Trust the CA certificates in this PEM file, in addition to the system's, for the code's requests and the package
    /// registry
    #[arg(long, value_name = "FILE", conflicts_with = "server")]
    net_ca: Option<PathBuf>,
    /// Allow the code to call the MCP servers in these JSON files, comma-separated
    #[arg(
        long,
        value_name = "FILE",
        value_delimiter = ',',
        conflicts_with = "server"
    )]
    mcp_servers: Option<Vec<PathBuf>>,
    #[command(flatten)]
    packages: super::package_args::PackageArgs,
    /// Read the network, secret, package and Python settings from this server configuration file
    #[arg(long, value_name = "FILE", conflicts_with = "server")]
    config: Option<PathBuf>,
    /// Set how strictly the sandbox is enforced; ignored with --url
    #[arg(long, value_enum, value_name = "MODE", default_value_t = SandboxMode::Auto)]
    sandbox: SandboxMode,
}

impl LocalArgs {
    /// Builds the configuration and prints its warnings. Takes `allow_net` out of `options`, because without a server
    /// that flag grants access instead of narrowing it.
    pub fn to_config(
        &self,
        options: &mut RunOptions,
        language: LanguageArg,
    ) -> anyhow::Result<Config> {
        let allow_net = options.allow_net.take();
        Allowlists::check_tools(options.allow_tools.as_deref())
            .map_err(|error| anyhow!("--allow-tools: {error}"))?;
        let from_flags = |file: &Settings| Settings {
            runs_max: Some(1),
            runs_ready: Some(1),
            // A debug build would otherwise verify the whole memory after each input of the REPL.
            verify_states: Some(false),
            sandbox: Some(self.sandbox),
            mount: self.mount.clone(),
            allow_commands: Some(self.allow_commands || language == LanguageArg::Bash),
            python: Some(language == LanguageArg::Python),
            commands: file.commands.clone(),
            commands_mounts: file.commands_mounts.clone(),
            commands_allow_net: file.commands_allow_net.clone(),
            net_ca: self.net_ca.clone(),
            mcp_servers: self.mcp_servers.clone(),
            allow_packages: self.packages.allow_packages.clone(),
            npm_registry: self.packages.npm_registry.clone(),
            npmrc: self.packages.npmrc.clone(),
            npm_hosts: self.packages.npm_hosts.clone(),
            ..Settings::allowing(options.limits)
        };
        let config = Config::with_file(self.config.as_deref(), &|file| {
            let settings = from_flags(&file).or(file.network_settings_only(allow_net.clone()));
            Config::new(settings, &Machine::read())
        })?;
        let package_warnings = config
            .packages
            .iter()
            .flat_map(|packages| &packages.warnings);
        for warning in package_warnings.chain(&config.tools.warnings) {
            eprintln!("mcp-v8: {warning}");
        }
        Ok(config)
    }
}
