//! Helpers for running the built binary, either to completion or as a node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use reqwest::Client;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::{NodeLog, PATIENCE};

/// Returns a command for the binary with a cleared environment, so that inherited variables cannot configure it.
pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mcp-v8"));
    // Put the nodes' data under Cargo's temporary directory instead of the shared system one.
    let temporary = shared_temporary_directory();
    std::fs::create_dir_all(&temporary).expect("a directory for temporary files");
    command.env_clear().env("TMPDIR", temporary);
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

fn shared_temporary_directory() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("nodes")
}

/// Runs the command to completion.
pub async fn run(command: &mut Command) -> ProcessOutput {
    // A server refuses to start while that of another test has the default data directory.
    let shared = shared_temporary_directory();
    let is_shared = command
        .as_std()
        .get_envs()
        .any(|(name, value)| name == "TMPDIR" && value == Some(shared.as_os_str()));
    let own = is_shared.then(|| tempfile::tempdir_in(&shared).expect("a temporary directory"));
    if let Some(own) = &own {
        command.env("TMPDIR", own.path());
    }
    let output = timeout(PATIENCE, command.output())
        .await
        .expect("TIMEOUT waiting for the process to exit")
        .expect("spawn the process");
    if is_shared {
        command.env("TMPDIR", shared);
    }
    output.into()
}

/// The exit code and output of a finished process.
#[derive(Debug)]
pub struct ProcessOutput {
    /// The exit code, or `None` if a signal killed the process.
    pub code: Option<i32>,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl From<Output> for ProcessOutput {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            out: String::from_utf8(output.stdout).expect("UTF-8 output"),
            err: String::from_utf8(output.stderr).expect("UTF-8 output"),
        }
    }
}

/// A node that listens on a free port.
pub struct Node {
    child: Child,
    /// The base URL of each listener, by listener name.
    urls: BTreeMap<String, String>,
    /// Held open, because the node may announce further listeners.
    _stdout: Lines<BufReader<ChildStdout>>,
    log: NodeLog,
    pub client: Client,
    /// The node's data directory, unless its arguments name another one.
    _temporary: TempDir,
}

impl Node {
    /// Starts a node with `--http-port 0` and these arguments.
    pub async fn start(arguments: &[&str]) -> Self {
        let mut command = program();
        command.args(["--http-port", "0"]).args(arguments);
        Self::spawn(command, 1).await
    }

    /// Spawns `command` and waits until it has announced `listeners` listeners.
    pub async fn spawn(mut command: Command, listeners: usize) -> Self {
        let temporary = tempfile::tempdir().expect("a directory for temporary files");
        command.env("TMPDIR", temporary.path());
        let log = NodeLog::new();
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(log.stdio())
            .spawn()
            .expect("the program starts");
        let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
        let mut urls = BTreeMap::new();
        while urls.len() < listeners {
            let line = timeout(PATIENCE, lines.next_line())
                .await
                .expect("TIMEOUT waiting for the node to listen");
            let Some(line) = line.expect("UTF-8 output") else {
                panic!("the node exited: {}", log.text());
            };
            let (name, url) = line
                .split_once(": listening on ")
                .expect("a listener announcement");
            urls.insert(name.to_owned(), url.to_owned());
        }
        Self {
            child,
            urls,
            _stdout: lines,
            log,
            client: Client::builder().no_proxy().build().expect("a client"),
            _temporary: temporary,
        }
    }

    /// Returns the URL of `path` on the `http` listener.
    pub fn url(&self, path: &str) -> String {
        self.url_of("http", path)
    }

    /// Returns the URL of `path` on the named listener.
    pub fn url_of(&self, listener: &str, path: &str) -> String {
        format!("{}{path}", self.urls[listener])
    }

    /// Returns the node's process id.
    pub fn pid(&self) -> i32 {
        let pid = self.child.id().expect("the node has not been reaped");
        pid.cast_signed()
    }

    /// Whether the node has logged `text` so far.
    pub fn has_logged(&self, text: &str) -> bool {
        self.log.text().contains(text)
    }

    /// Sends a signal to the node process only, not to its workers.
    pub fn signal(&self, signal: Signal) {
        super::signal(self.pid(), signal);
    }

    /// Waits for the node to exit, and returns its exit code and log.
    pub async fn wait_for_exit(mut self) -> (Option<i32>, String) {
        let status = timeout(PATIENCE, self.child.wait())
            .await
            .expect("TIMEOUT waiting for the process to exit");
        let log = self.log.text();
        (status.expect("wait for the process").code(), log)
    }
}
