//! Tests of `bash` runs and of the files that commands share with JavaScript. They need bubblewrap, Python and Node.js.

mod access_warnings;
mod checkouts;
mod conflicts;
mod databases;
mod failures;
mod kept;
mod mounts;
mod options;
mod output;
mod packs;
mod scripts;
mod servers;
mod shared_memory;
mod state;
mod temporary;

use std::path::Path;

use reqwest::{Client, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Node, program};

/// A node with commands, and its data directory.
struct ShellNode {
    node: Node,
    directory: TempDir,
}

impl ShellNode {
    /// `config` is the text of the configuration file.
    async fn start(config: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("config.toml"), config)
            .expect("write the configuration");
        let node = start_in(directory.path()).await;
        Self { node, directory }
    }

    async fn exec(&self, body: Value) -> Value {
        let (status, reply) = self.node.exec(body.clone()).await;
        assert_eq!(status, StatusCode::OK, "{body}: {reply}");
        reply
    }

    async fn bash(&self, session: &str, script: &str) -> Value {
        self.exec(bash(session, script)).await
    }

    /// Returns the output of a script that must succeed.
    async fn output(&self, session: &str, script: &str) -> String {
        let reply = self.bash(session, script).await;
        assert_eq!(reply["exit_code"], 0, "{script}: {reply}");
        reply["output"].as_str().expect("text").to_owned()
    }

    /// Returns the result of JavaScript that must succeed. It can use `fs` and `cp`.
    async fn js(&self, session: &str, code: &str) -> Value {
        let code = format!("var fs = require('fs'), cp = require('child_process');\n{code}");
        let reply = self.exec(json!({"session": session, "code": code})).await;
        assert_eq!(reply["status"], "completed", "{code}: {reply}");
        reply["result"].clone()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        post(&self.node.url(path), body).await
    }

    async fn get(&self, path: &str) -> Value {
        self.node.get(path).await.json().await.expect("JSON")
    }

    /// Replays the runs of a session in a new one, as a migration does, and compares their output.
    async fn replay(&self, session: &str, copy: &str) {
        let log = self
            .get(&format!("/api/sessions/{session}/log?limit=100"))
            .await;
        for commit in log["commits"].as_array().expect("commits").iter().rev() {
            let replay = json!({
                "session": copy, "code": commit["code"], "language": commit["language"], "replies_of": commit["heap"],
            });
            let reply = self.exec(replay).await;
            for field in ["status", "output", "exit_code"] {
                assert_eq!(reply[field], commit[field], "{}", commit["code"]);
            }
        }
    }

    fn checkout_count(&self) -> usize {
        let checkouts = std::fs::read_dir(self.directory.path().join("data/checkouts"));
        checkouts.expect("the directory of checkouts").count()
    }
}

async fn start_in(directory: &Path) -> Node {
    let mut command = program();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.args(["--http-port", "0", "--allow-commands", "--runs-max", "4"]);
    command.arg("--config").arg(directory.join("config.toml"));
    command.arg("--directory-path").arg(directory.join("data"));
    Node::spawn(command, 1).await
}

fn bash(session: &str, script: &str) -> Value {
    json!({"session": session, "language": "bash", "code": script})
}

fn bash_with(session: &str, script: &str, mut options: Value) -> Value {
    options["session"] = json!(session);
    options["language"] = json!("bash");
    options["code"] = json!(script);
    options
}

async fn post(url: &str, body: Value) -> Value {
    let reply = Client::new()
        .post(url)
        .json(&body)
        .send()
        .await
        .expect("a response");
    let status = reply.status();
    let reply = reply.json().await.expect("JSON");
    assert!(status.is_success(), "{url} {body}: {reply}");
    reply
}
