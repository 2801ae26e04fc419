//! Tests of MCP over stdio, as desktop clients use it. All such processes of a data directory share one service, which
//! survives the exit of any of them.

mod access;
mod directories;
mod takeover;

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::support::{Node, NodeLog, PATIENCE, program, wait_until};

/// A simulated OS user with a private data directory.
struct User(TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn data(&self) -> PathBuf {
        self.0.path().join("mcp-v8")
    }

    /// The program, told to share the directory [`Self::data`].
    fn program(&self) -> Command {
        let mut command = self.with_default_directory();
        command.env("MCP_V8_DIRECTORY_PATH", self.data());
        command
    }

    fn with_default_directory(&self) -> Command {
        let mut command = program();
        command
            .env("MCP_V8_MCP_REPLIES", "structured")
            .env("XDG_DATA_HOME", self.0.path())
            .env("TMPDIR", self.0.path());
        command
    }

    async fn client(&self) -> Client {
        Client::start(self.program()).await
    }

    /// Returns the id of the process that holds the data directory lock.
    fn lock_holder(&self) -> u32 {
        let pid = std::fs::read_to_string(self.data().join("mcp.lock"));
        pid.expect("the lock file exists")
            .parse()
            .expect("a process id")
    }
}

/// An MCP client and the server process that it spawned.
struct Client {
    child: Child,
    input: Option<ChildStdin>,
    lines: Lines<BufReader<ChildStdout>>,
    log: NodeLog,
    asked: u64,
    instructions: String,
}

impl Client {
    fn spawn(mut command: Command) -> Self {
        let log = NodeLog::new();
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.stdio());
        let mut child = command.spawn().expect("the program starts");
        let lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
        Self {
            input: child.stdin.take(),
            child,
            lines,
            log,
            asked: 0,
            instructions: String::new(),
        }
    }

    async fn start(command: Command) -> Self {
        let mut client = Self::spawn(command);
        let opening = json!({
            "protocolVersion": "2025-06-18",
            "capabilities": { "elicitation": {} },
            "clientInfo": { "name": "test", "version": "1" },
        });
        let id = client.send_request("initialize", opening).await;
        let opened = client.wait_for_response(id).await;
        let instructions = opened["instructions"]
            .as_str()
            .expect("server instructions");
        client.instructions = instructions.to_owned();
        client
            .send_message(json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }))
            .await;
        client
    }

    async fn send_message(&mut self, message: Value) {
        let input = self.input.as_mut().expect("stdin is open");
        let line = format!("{message}\n");
        input
            .write_all(line.as_bytes())
            .await
            .expect("write to stdin");
    }

    async fn send_request(&mut self, method: &str, params: Value) -> u64 {
        self.asked += 1;
        let id = self.asked;
        let request = json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params });
        self.send_message(request).await;
        id
    }

    async fn start_run(&mut self, code: &str, session: Option<&str>) -> u64 {
        let mut arguments = json!({ "code": code });
        if let Some(session) = session {
            arguments["session"] = session.into();
        }
        let call = json!({ "name": "run_js", "arguments": arguments });
        self.send_request("tools/call", call).await
    }

    async fn receive_message(&mut self) -> Value {
        let line = timeout(PATIENCE, self.lines.next_line())
            .await
            .expect("a message before the timeout")
            .expect("UTF-8 output")
            .expect("stdout is still open");
        serde_json::from_str(&line).expect("stdout contains only JSON")
    }

    async fn wait_for_response(&mut self, id: u64) -> Value {
        loop {
            let heard = self.receive_message().await;
            if heard["id"] == id {
                assert!(heard["result"].is_object(), "{heard}");
                return heard["result"].clone();
            }
            assert!(heard["method"].is_string(), "{heard}");
        }
    }

    async fn run(&mut self, code: &str, session: &str) -> Value {
        let id = self.start_run(code, Some(session)).await;
        let answer = self.wait_for_response(id).await;
        assert_eq!(answer["isError"], false, "{answer}");
        answer["structuredContent"]["result"].clone()
    }

    fn pid(&self) -> u32 {
        self.child.id().expect("the process is running")
    }

    /// Closes the server's stdin, as an exiting client does, and waits for a clean exit.
    async fn disconnect(mut self) {
        self.input = None;
        let ended = timeout(PATIENCE, self.child.wait())
            .await
            .expect("the process exits");
        assert!(ended.expect("wait for the process").success());
    }
}

fn kill(pid: u32) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    kill_process(pid.expect("a process id"), Signal::KILL).expect("the process exists");
}

/// Three clients start at once. The lock holder is killed, then the next holder exits. The remaining clients' requests
/// still complete.
#[tokio::test(flavor = "multi_thread")]
async fn stdio_clients_share_state_across_exits() {
    let user = User::new();
    let (a, b, c) = tokio::join!(user.client(), user.client(), user.client());
    let mut clients = vec![a, b, c];
    let data = user.data();
    for client in &clients {
        let place = format!("stored in {}", data.display());
        assert!(
            client.instructions.contains(&place),
            "{}",
            client.instructions
        );
    }
    let mode = std::fs::metadata(&data).expect("the file exists").mode();
    assert_eq!(mode & 0o777, 0o700, "the data directory must be private");
    assert_eq!(clients[0].run("let n = 1; n", "shared").await, 1);
    for (n, client) in clients.iter_mut().enumerate() {
        assert_eq!(client.run("++n", "shared").await, n + 2);
    }

    let holder = user.lock_holder();
    let place = clients.iter().position(|client| client.pid() == holder);
    let killed = clients.swap_remove(place.expect("one client holds the lock"));
    let [mut one, mut other] = <[Client; 2]>::try_from(clients).ok().expect("two are left");
    let late = "await new Promise(done => setTimeout(done, 300)); 'late'";
    let late = one
        .start_run(&format!("console.log('on'); {late}"), None)
        .await;
    while one.receive_message().await["method"] != "notifications/message" {}
    kill(killed.pid());
    let late = one.wait_for_response(late).await;
    assert_eq!(late["structuredContent"]["result"], "late", "{late}");
    assert_eq!(other.run("++n", "shared").await, 5);
    assert_eq!(one.run("++n", "shared").await, 6);

    // A run that an exiting holder relays for another client takes effect once.
    let (leaves, mut stays) = match user.lock_holder() {
        pid if pid == one.pid() => (one, other),
        _ => (other, one),
    };
    let slow = "console.log('on'); await new Promise(done => setTimeout(done, 1500)); ++n";
    let slow = stays.start_run(slow, Some("shared")).await;
    while stays.receive_message().await["method"] != "notifications/message" {}
    leaves.disconnect().await;
    let slow = stays.wait_for_response(slow).await;
    assert_eq!(slow["structuredContent"]["result"], 7, "{slow}");
    // The former holder may have finished that run, but the next one needs the takeover.
    assert_eq!(stays.run("n", "shared").await, 7);
    assert_eq!(user.lock_holder(), stays.pid());
    stays.disconnect().await;
}

/// A stdio client can share an HTTP server's state. A stateless one reports that it stores nothing on disk.
#[tokio::test]
async fn server_is_shared() {
    let user = User::new();
    let mut command = user.with_default_directory();
    command.args(["--http-port", "0"]);
    let node = Node::spawn(command, 1).await;
    let mut client = user.client().await;
    assert_eq!(client.run("let n = 1; n", "shared").await, 1);
    let (_, seen) = node
        .exec(json!({ "code": "++n", "session": "shared" }))
        .await;
    assert_eq!(seen["result"], 2, "{seen}");

    let mut stateless = user.with_default_directory();
    stateless.arg("--stateless");
    let alone = Client::start(stateless).await;
    assert!(
        alone.instructions.contains("in memory only"),
        "{}",
        alone.instructions
    );

    // When the server exits, the connected client starts its own node.
    node.signal(Signal::TERM);
    let next = client.run("++n", "shared");
    let (ended, next) = tokio::join!(node.wait_for_exit(), next);
    assert_eq!((ended.0, next), (Some(0), json!(3)), "{}", ended.1);
}

/// `PORT` is often set for other software. A client that writes to stdin is still served over stdio.
#[tokio::test]
async fn serves_stdio_when_port_is_set() {
    let user = User::new();
    let mut command = user.program();
    command.env("PORT", "1");
    let mut client = Client::start(command).await;
    assert_eq!(client.run("6 * 7", "s").await, 42);
    // With no input on stdin, the process starts as an HTTP server.
    let another = User::new();
    let mut command = another.program();
    command.env("PORT", "0").stdin(Stdio::piped());
    let node = Node::spawn(command, 1).await;
    assert!(node.get("/livez").await.status().is_success());
    wait_until("the node is ready", async || {
        node.get("/readyz").await.status().is_success()
    })
    .await;
}
