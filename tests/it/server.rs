//! A server process for tests, with helpers for HTTP requests and for inspecting processes.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use reqwest::{Client, RequestBuilder, Response};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

const LISTENING_PREFIX: &str = "http: listening on ";

/// A server process that is killed when this value is dropped.
pub struct TestServer {
    child: Child,
    /// Held open, because the server would exit if it could not write to stdout.
    _stdout: BufReader<ChildStdout>,
    pub url: String,
    pub client: Client,
    _temporary: TempDir,
}

impl TestServer {
    /// Starts a server on a free port and waits until it is listening.
    pub fn start(flags: &[&str]) -> Self {
        let temporary = tempfile::tempdir().expect("a directory for temporary files");
        let mut child = Command::new(env!("CARGO_BIN_EXE_mcp-v8"))
            .args(["--http-port", "0"])
            .args(flags)
            .env("RUST_LOG", "error")
            // Each server gets its own data directory.
            .env("TMPDIR", temporary.path())
            .env("XDG_DATA_HOME", temporary.path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("spawn the binary");
        let mut stdout = BufReader::new(child.stdout.take().expect("the stream is piped"));
        let mut line = String::new();
        let url = loop {
            line.clear();
            if stdout.read_line(&mut line).expect("readable") == 0 {
                panic!("the server exited early: {:?}", child.wait());
            }
            if let Some(url) = line.trim().strip_prefix(LISTENING_PREFIX) {
                break url.to_owned();
            }
        };
        let client = Client::builder().no_proxy().build().expect("a client");
        Self {
            child,
            _stdout: stdout,
            url,
            client,
            _temporary: temporary,
        }
    }

    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("the process id fits in i32")
    }

    pub fn signal(&self, to: Signal) {
        signal(self.pid(), to);
    }

    /// Waits for the server to exit by itself.
    pub async fn wait_for_exit(&mut self, deadline: Duration) -> ExitStatus {
        let mut status = None;
        wait_until("the server to end", deadline, async || {
            status = self.child.try_wait().expect("poll the child process");
            status.is_some()
        })
        .await;
        status.expect("set by the preceding wait")
    }

    pub fn get(&self, path: &str) -> RequestBuilder {
        self.client.get(format!("{}{path}", self.url))
    }

    pub fn post(&self, path: &str) -> RequestBuilder {
        self.client.post(format!("{}{path}", self.url))
    }

    pub async fn get_json(&self, path: &str) -> Value {
        let response = self.get(path).send().await.expect("a response");
        response.json().await.expect("JSON")
    }

    pub async fn post_exec(&self, body: &Value) -> Response {
        let request = self.post("/api/exec").json(body);
        request.send().await.expect("a response")
    }

    /// Runs a request that must be accepted, and returns the finished execution.
    pub async fn exec(&self, body: Value) -> Value {
        let response = self.post_exec(&body).await;
        let status = response.status();
        let text = response.text().await.expect("a complete response body");
        assert_eq!(status, 200, "{body}: {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    pub async fn run(&self, code: &str) -> Value {
        self.exec(json!({ "code": code })).await
    }

    /// Sends a request that must be rejected, and returns the HTTP status and problem document.
    pub async fn exec_rejected(&self, body: Value) -> (u16, Value) {
        problem(self.post_exec(&body).await).await
    }

    /// Starts an execution without waiting for it, and returns its id.
    pub async fn submit(&self, body: Value) -> String {
        let request = self.post("/api/exec").header("prefer", "respond-async");
        let response = request.json(&body).send().await.expect("a response");
        assert_eq!(response.status(), 202);
        let body: Value = response.json().await.expect("JSON");
        body["execution_id"].as_str().expect("an id").to_owned()
    }

    /// Starts a run that prints a line and then loops forever. Returns once the line is printed.
    pub async fn submit_loop(&self) -> String {
        let id = self
            .submit(json!({"code": "console.log('on'); for (;;);"}))
            .await;
        self.wait_for_output(&id).await;
        id
    }

    pub async fn wait_for_output(&self, id: &str) {
        let path = format!("/api/executions/{id}/output");
        wait_until("a line of the run", Duration::from_secs(20), async || {
            self.get_json(&path).await["total_lines"] != 0
        })
        .await;
    }

    pub async fn wait(&self, id: &str) -> Value {
        self.get_json(&format!("/api/executions/{id}?wait=30"))
            .await
    }

    pub async fn execution_stats(&self) -> Value {
        self.get_json("/health?verbose").await["executions"].take()
    }

    pub async fn zygote_pid(&self) -> i32 {
        let mut pid = None;
        wait_until("a zygote", Duration::from_secs(30), async || {
            pid = self.execution_stats().await["zygote_pid"].as_i64();
            pid.is_some()
        })
        .await;
        i32::try_from(pid.expect("set by the preceding wait")).expect("the process id fits in i32")
    }

    /// Waits until the node is idle and its pool of forks is full. Returns its child process and file descriptor
    /// counts.
    pub async fn wait_until_idle(&self) -> (usize, usize) {
        let mut seen = (0, 0);
        let mut same = 0;
        wait_until("the node to settle", Duration::from_secs(60), async || {
            let figures = self.execution_stats().await;
            let limits = &self.get_json("/health?verbose").await["limits"];
            let idle = figures["running"] == 0 && figures["queued"] == 0;
            let now = (children(self.pid()).len(), descriptors(self.pid()));
            let processes = |ready| ready + if ready > 1 { ZYGOTES as u64 } else { 1 };
            let full = figures["workers_ready"] == limits["runs_ready"]
                && Some(now.0 as u64) == limits["runs_ready"].as_u64().map(processes);
            same = if idle && full && now == seen {
                same + 1
            } else {
                0
            };
            seen = now;
            same >= 5
        })
        .await;
        seen
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        // The server may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub async fn problem(response: Response) -> (u16, Value) {
    let status = response.status().as_u16();
    let content_type = response.headers().get("content-type").cloned();
    let text = response.text().await.expect("a complete response body");
    let content_type = content_type.unwrap_or_else(|| panic!("{status} {text}: no content type"));
    assert_eq!(content_type, "application/problem+json", "{text}");
    let body: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(body["status"], status);
    for field in ["type", "title", "detail", "code"] {
        assert!(body[field].is_string(), "{field} is missing: {body}");
    }
    (status, body)
}

/// Polls `condition` until it is true. Panics after `deadline`.
///
/// The pause grows to a tenth of the time waited so far. Many conditions start a process or query a node, so polling at
/// a fixed short interval would occupy a core for the whole wait.
pub async fn wait_until(what: &str, deadline: Duration, mut condition: impl AsyncFnMut() -> bool) {
    const PAUSE_MIN: Duration = Duration::from_millis(5);
    const PAUSE_MAX: Duration = Duration::from_millis(250);
    let start = Instant::now();
    while !condition().await {
        assert!(start.elapsed() < deadline, "timed out waiting for {what}");
        tokio::time::sleep((start.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

pub fn signal(pid: i32, signal: Signal) {
    let pid = Pid::from_raw(pid).expect("a process id");
    kill_process(pid, signal).expect("the process exists");
}

/// Selected fields of `/proc/PID/stat`.
#[derive(Clone, Debug)]
pub struct Process {
    pub pid: i32,
    pub state: char,
    pub parent: i32,
    pub group: i32,
    pub user_ticks: u64,
    pub start_ticks: u64,
}

pub fn process(pid: i32) -> Option<Process> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command name in parentheses can contain any character, so parse after the last `)`.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    Some(Process {
        pid,
        state: fields.first()?.chars().next()?,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        user_ticks: fields.get(11)?.parse().ok()?,
        start_ticks: fields.get(19)?.parse().ok()?,
    })
}

/// Number of zygotes on a node that pre-forks several workers: the main zygote and its fork for stateless runs.
pub const ZYGOTES: usize = 2;

/// Returns all children of a process, including zombies.
pub fn children(parent: i32) -> Vec<Process> {
    std::fs::read_dir("/proc")
        .expect("/proc is readable")
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(process)
        .filter(|process| process.parent == parent)
        .collect()
}

pub fn descriptors(pid: i32) -> usize {
    std::fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
}
