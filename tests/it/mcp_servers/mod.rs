//! Connections to other MCP servers. Most tests use the client directly, against
//! `tests/harness/mcp_servers/upstream.py`.

mod client_files;
mod directories;
mod faults;
mod http;
mod node;
mod pool;

use std::fs;
use std::path::PathBuf;

use common::caller::Role;
use common::config::{Config, Machine, Settings};
use egress::{Egress, TaskLease};
use mcp_client::{Arguments, Error, McpServers, ServerStatus, ToolCaller};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::wait_until;

const UPSTREAM: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/mcp_servers/upstream.py"
);
const STATELESS: &str = "2026-07-28";

/// A directory for a configuration file and the test servers' logs.
struct Setup(TempDir);

impl Setup {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The table of a stdio server that logs to a file of its own name. More keys may be appended.
    fn table(&self, name: &str, options: &[&str]) -> String {
        let log = self.path(name).display().to_string();
        let args = [&[UPSTREAM, "--log", log.as_str()], options].concat();
        format!("\n[mcp_servers.{name}]\ncommand = 'python3'\nargs = {args:?}\n")
    }

    fn write_config(&self, text: &str) -> PathBuf {
        let path = self.path("config.toml");
        fs::write(&path, text).expect("written");
        path
    }

    fn client(&self, config: &str) -> Client {
        let settings = Settings::from_file(&self.write_config(config)).expect("valid TOML");
        let config = Config::new(settings, &Machine::read()).expect("valid settings");
        let egress = Egress::new(&config.net).expect("valid secrets");
        Client {
            servers: McpServers::new(&config, &egress).expect("no CA file"),
            lease: TaskLease::default(),
            caller: ToolCaller {
                owner: "ada".parse().expect("an owner"),
                role: Role::User,
                session: None,
            },
        }
    }

    /// The entries of one kind in a server's log.
    fn events(&self, server: &str, event: &str) -> Vec<Value> {
        let log = fs::read_to_string(self.path(server)).unwrap_or_default();
        let entries = log.lines().flat_map(serde_json::from_str::<Value>);
        entries.filter(|entry| entry["event"] == event).collect()
    }

    async fn wait_for_events(&self, server: &str, event: &str, count: usize) {
        let what = format!("{server} has logged {count} times {event}");
        wait_until(&what, async || self.events(server, event).len() >= count).await;
    }
}

/// The client, with the caller that it acts for.
#[derive(Clone)]
struct Client {
    servers: McpServers,
    caller: ToolCaller,
    lease: TaskLease,
}

impl Client {
    fn of(&self, owner: &str, session: Option<&str>) -> Self {
        let mut client = self.clone();
        client.caller.owner = owner.parse().expect("an owner");
        client.caller.session = session.map(str::to_owned);
        client
    }

    /// Calls `SERVER.TOOL`, and returns its structured content.
    async fn call(&self, name: &str, arguments: Value) -> Result<Value, Error> {
        let (server, tool) = name.split_once('.').expect("SERVER.TOOL");
        let arguments = Arguments::parse(&arguments.to_string()).expect("an object");
        let result = self
            .servers
            .call(&self.caller, server, tool, arguments, &self.lease);
        let mut result: Value = serde_json::from_slice(&result.await?).expect("JSON");
        Ok(result["structuredContent"].take())
    }

    async fn ok(&self, name: &str) -> Value {
        self.call(name, json!({})).await.expect(name)
    }

    async fn error(&self, name: &str) -> Error {
        self.call(name, json!({})).await.expect_err(name)
    }

    async fn pid(&self, server: &str) -> Value {
        self.ok(&format!("{server}.whoami")).await["pid"].take()
    }

    async fn has_tool(&self, server: &str, tool: &str) -> bool {
        let catalog = self.servers.catalog(&self.caller, server).await;
        catalog.expect("a tool list").get(tool).is_some()
    }

    fn status(&self, server: &str) -> ServerStatus {
        let mut all = self.servers.status().into_iter();
        all.find(|status| status.name == server).expect(server)
    }
}

/// Whether a process exists and is not a zombie.
fn is_running(pid: &Value) -> bool {
    assert!(pid.is_u64(), "{pid} is not a process id");
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

async fn wait_for_exit(pid: &Value) {
    wait_until("the process has ended", async || !is_running(pid)).await;
}

#[track_caller]
fn assert_mentions(text: &impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}
