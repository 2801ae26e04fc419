//! End-to-end tests of calls from code to the tools of other MCP servers.

mod fidelity;
mod names;
mod programs;
mod rights;
mod run_options;
mod runs;

use std::path::PathBuf;

use reqwest::Client;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Node, program, wait_until};

const SERVER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/mcp_servers/server.py"
);

/// A node with the servers `shop` and `back-office`, which both run `tests/harness/mcp_servers/server.py`.
struct Shop {
    node: Node,
    directory: TempDir,
}

impl Shop {
    /// Starts a node. `settings` is the start of its configuration file, and `back_office` the end of that server's table.
    async fn start(settings: &str, back_office: &str) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let command = format!(
            "command = 'python3'\nargs = {}",
            json!([SERVER, directory.path()])
        );
        let config = format!(
            "{settings}\n[mcp_servers.shop]\n{command}\n[mcp_servers.back-office]\n{command}\n{back_office}"
        );
        std::fs::write(directory.path().join("config.toml"), config)
            .expect("write the configuration");
        Self::start_in(directory).await
    }

    async fn start_in(directory: TempDir) -> Self {
        let mut command = program();
        command.env("PATH", std::env::var_os("PATH").expect("PATH is set"));
        command
            .args(["--http-port", "0", "--config"])
            .arg(directory.path().join("config.toml"));
        command
            .arg("--directory-path")
            .arg(directory.path().join("data"));
        let node = Node::spawn(command, 1).await;
        Self { node, directory }
    }

    /// Kills the node, and returns the directory in which to start another.
    async fn kill(self) -> TempDir {
        self.node.signal(Signal::KILL);
        self.node.wait_for_exit().await;
        self.directory
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// How many lines of the servers' log start with `prefix`.
    fn logged(&self, prefix: &str) -> usize {
        let log = std::fs::read_to_string(self.path("log")).unwrap_or_default();
        log.lines().filter(|line| line.starts_with(prefix)).count()
    }

    async fn wait_for_log(&self, prefix: &str, count: usize) {
        wait_until(prefix, async || self.logged(prefix) >= count).await;
    }

    /// Posts JSON, with an API key unless `key` is empty.
    async fn post_as(&self, key: &str, path: &str, body: Value) -> (u16, Value) {
        let mut request = Client::new().post(self.node.url(path)).json(&body);
        if !key.is_empty() {
            request = request.bearer_auth(key);
        }
        let reply = request.send().await.expect("the node responds");
        (
            reply.status().as_u16(),
            reply.json().await.unwrap_or_default(),
        )
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let (status, reply) = self.post_as("", path, body).await;
        assert!(status < 300, "{path}: {status} {reply}");
        reply
    }

    /// Runs a request that must complete, and returns its result.
    async fn result(&self, body: Value) -> Value {
        let mut reply = self.post("/api/exec", body).await;
        assert_eq!(reply["status"], "completed", "{reply}");
        reply["result"].take()
    }
}
