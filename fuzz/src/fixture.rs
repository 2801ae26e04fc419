//! The parts of a node that the targets call, configured so that no input can reach the network, a file or a process.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use common::caller::{Owner, Role};
use common::config::{
    Config, Machine, Mount, NetRule, SecretConfig, SecretLocation, SecretSource, Settings,
};
use egress::Egress;
use egress::net::Sockets;
use futures::future::BoxFuture;
use mcp_client::McpServers;
use runs::packages::Packages;
use runs::workspace::{RunFileRequest, Workspace, Workspaces};
use tokio::net::TcpStream;

/// The value of every secret. No reply may contain it.
pub const SECRET: &str = "c4n4ry-7d1f0b6a93e25c48";

pub static FIXTURE: LazyLock<Fixture> = LazyLock::new(Fixture::new);

pub struct Fixture {
    config: Config,
    packages: Packages,
    pub egress: Egress,
    /// Has no servers.
    pub servers: McpServers,
}

/// Fails every lookup and connection, and checks that the rules allow the attempt.
struct OfflineSockets;

impl Sockets for OfflineSockets {
    fn resolve<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        assert!(
            name.trim_end_matches('.').ends_with(".example"),
            "no rule allows {name:?}"
        );
        Box::pin(async { Err(io::ErrorKind::NotFound.into()) })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<TcpStream>> {
        let is_allowed = address
            .ip()
            .to_canonical()
            .to_string()
            .starts_with("203.0.113.");
        assert!(is_allowed, "no rule allows {address}");
        Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
    }
}

impl Fixture {
    fn new() -> Self {
        let config = config();
        let egress = Egress::over(&config.net, Box::new(OfflineSockets)).expect("valid secrets");
        Self {
            packages: Packages::new(&config, &egress, None),
            servers: McpServers::new(&config, &egress).expect("no CA file to read"),
            egress,
            config,
        }
    }

    /// Creates an empty pack cache, and the files of one run.
    pub fn workspace(&self, request: RunFileRequest) -> (Workspaces, Arc<Workspace>) {
        let config = &self.config.run.workspace;
        let all = Workspaces::new(config, self.packages.clone(), None, unreachable_directory());
        let owner = Owner::default();
        let projects = config.project_access(&owner, Role::User);
        let workspace = Workspace::new(all.clone(), &owner, Some(Arc::new(request)), projects);
        (all, workspace)
    }
}

/// A path that cannot exist.
fn unreachable_directory() -> PathBuf {
    "/dev/null/none".into()
}

fn config() -> Config {
    let settings = Settings {
        allow_packages: Some(vec!["left*".to_owned(), "@scope/*".to_owned()]),
        npm_registry: Some("https://registry.example/".to_owned()),
        ..Settings::default()
    };
    let mut config = Config::new(settings, &Machine::read()).expect("valid settings");
    // Nothing ever answers, so waits and retries would only slow the fuzzer down.
    config.packages.as_mut().expect("allowed above").timeout = Duration::ZERO;
    config.tools.limits.call_timeout = Duration::ZERO;
    for (name, is_writable) in [("in", false), ("out", true)] {
        config.run.workspace.mounts.push(Mount {
            name: name.to_owned(),
            directory: unreachable_directory(),
            is_writable,
            allowed: Vec::new(),
        });
    }
    let rule = |host: &str| NetRule::of(host.parse().expect("a valid host"));
    config.net.rules = vec![
        rule("*.open.example"),
        rule("203.0.113.0/24"),
        rule("tcp://*.open.example:5432"),
        rule("tcp://203.0.113.0/24:6379"),
        NetRule {
            methods: vec!["GET".to_owned()],
            paths: vec!["/repos/a%2Fb".to_owned()],
            ..rule("narrow.example:443")
        },
        NetRule {
            approve: true,
            paths: vec!["/pay".to_owned()],
            ..rule("bank.example:8443")
        },
    ];
    let secret = |name: &str| SecretConfig {
        name: name.to_owned(),
        source: SecretSource::Value(format!("{SECRET}{name}").into()),
        hosts: rule("api.open.example").hosts,
        places: Vec::new(),
        aws4_key_id: None,
        is_hmac_key: false,
        is_login: false,
    };
    config.net.secrets = vec![
        SecretConfig {
            places: vec![
                SecretLocation::Query,
                SecretLocation::Path,
                SecretLocation::Body,
            ],
            ..secret("TOKEN")
        },
        secret("KEY_ID"),
        SecretConfig {
            aws4_key_id: Some("KEY_ID".to_owned()),
            ..secret("SIGNING_KEY")
        },
        SecretConfig {
            source: SecretSource::Value(format!("postgres://app:{SECRET}@db.open.example").into()),
            hosts: Vec::new(),
            is_login: true,
            ..secret("DB")
        },
    ];
    config
}
