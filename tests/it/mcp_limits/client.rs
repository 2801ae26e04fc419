//! A client that sends any bytes over one of the three transports, to a node of its own.

use std::process::Stdio;

use reqwest::Response;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

use crate::support::{Node, NodeLog, PATIENCE, program};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Http,
    Sse,
    Stdio,
}

impl Transport {
    pub const ALL: [Self; 3] = [Self::Http, Self::Sse, Self::Stdio];
}

pub struct Client {
    link: Link,
    last_id: u64,
}

enum Link {
    Http(Node),
    Sse {
        node: Node,
        endpoint: String,
        events: Box<Events>,
    },
    Stdio {
        child: Child,
        input: ChildStdin,
        lines: Lines<BufReader<ChildStdout>>,
        _files: (NodeLog, TempDir),
    },
}

struct Events {
    response: Response,
    buffer: Vec<u8>,
}

impl Events {
    /// The data of the next event.
    async fn next(&mut self) -> Option<String> {
        let mut searched = 0;
        loop {
            let Some(end) = memchr::memchr(b'\n', &self.buffer[searched..]) else {
                searched = self.buffer.len();
                self.buffer
                    .extend_from_slice(&self.response.chunk().await.ok()??);
                continue;
            };
            let rest = self.buffer.split_off(searched + end + 1);
            let line = String::from_utf8(std::mem::replace(&mut self.buffer, rest));
            searched = 0;
            if let Some(data) = line.expect("UTF-8").strip_prefix("data: ") {
                return Some(data.trim_end().to_owned());
            }
        }
    }
}

impl Client {
    /// Starts a node with structured replies and these further variables, and initializes the connection.
    pub async fn start(transport: Transport, variables: &[(&str, String)]) -> Self {
        let mut command = program();
        command.args(["--verify-states=false", "--mcp-replies=structured"]);
        command.envs(variables.iter().cloned());
        let link = match transport {
            Transport::Http => {
                command.arg("--http-port=0");
                Link::Http(Node::spawn(command, 1).await)
            }
            Transport::Sse => {
                command.args(["--http-port=0", "--sse-port=0"]);
                let node = Node::spawn(command, 2).await;
                let response = node.client.get(node.url_of("sse", "/sse")).send().await;
                let (response, buffer) = (response.expect("a stream"), Vec::new());
                let mut events = Box::new(Events { response, buffer });
                let endpoint = node.url_of("sse", &events.next().await.expect("an endpoint"));
                Link::Sse {
                    node,
                    endpoint,
                    events,
                }
            }
            Transport::Stdio => {
                let (log, directory) = (NodeLog::new(), tempfile::tempdir().expect("a directory"));
                command.env("MCP_V8_DIRECTORY_PATH", directory.path().join("data"));
                command
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .stderr(log.stdio());
                let mut child = command.spawn().expect("the program starts");
                Link::Stdio {
                    input: child.stdin.take().expect("a pipe"),
                    lines: BufReader::new(child.stdout.take().expect("a pipe")).lines(),
                    child,
                    _files: (log, directory),
                }
            }
        };
        let mut client = Self { link, last_id: 0 };
        let opened = client.ask("initialize", &handshake()).await;
        assert!(opened["result"].is_object(), "{opened}");
        let initialized = json!({ "jsonrpc": "2.0", "method": "notifications/initialized" });
        client.send(initialized.to_string().into()).await;
        client
    }

    pub fn pid(&self) -> i32 {
        match &self.link {
            Link::Stdio { child, .. } => child.id().expect("a process").cast_signed(),
            _ => self.node().pid(),
        }
    }

    /// The node of an HTTP transport.
    pub fn node(&self) -> &Node {
        match &self.link {
            Link::Http(node) | Link::Sse { node, .. } => node,
            Link::Stdio { .. } => panic!("the node has no port"),
        }
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// A request with a new id, which comes last, as some SDKs write it.
    pub fn request(&mut self, method: &str, params: &dyn std::fmt::Display) -> (u64, String) {
        let id = self.next_id();
        (
            id,
            format!(r#"{{"method":"{method}","params":{params},"jsonrpc":"2.0","id":{id}}}"#),
        )
    }

    /// Sends a message. Returns the answer if it cannot be expected on a stream.
    pub async fn send(&mut self, mut message: Vec<u8>) -> Option<Value> {
        let (node, url) = match &mut self.link {
            Link::Http(node) => (&*node, node.url("/mcp")),
            Link::Sse { node, endpoint, .. } => (&*node, endpoint.clone()),
            Link::Stdio { input, .. } => {
                message.push(b'\n');
                let written = timeout(PATIENCE, input.write_all(&message)).await;
                written.expect("the node reads").expect("the pipe is open");
                return None;
            }
        };
        let request = node
            .client
            .post(url)
            .header("content-type", "application/json");
        let response = request.body(message).timeout(PATIENCE).send().await;
        let response = response.expect("a response");
        if response.status() == 202 {
            return None;
        }
        let answer: Value = response.json().await.expect("JSON");
        (matches!(self.link, Link::Http(_)) || answer["id"].is_null()).then_some(answer)
    }

    /// The next response on the stream.
    pub async fn receive(&mut self) -> Value {
        loop {
            let text = match &mut self.link {
                Link::Http(_) => panic!("the request was accepted without an answer"),
                Link::Sse { events, .. } => timeout(PATIENCE, events.next()).await,
                Link::Stdio { lines, .. } => {
                    let line = timeout(PATIENCE, lines.next_line()).await;
                    line.map(|line| line.expect("UTF-8"))
                }
            };
            let text = text.expect("TIMEOUT waiting for an answer");
            let message: Value = text.expect("the stream is open").parse().expect("JSON");
            if message["method"].is_null() {
                return message;
            }
        }
    }

    /// Sends a request, and returns its answer.
    pub async fn exchange(&mut self, request: impl Into<Vec<u8>>) -> Value {
        match self.send(request.into()).await {
            Some(answer) => answer,
            None => self.receive().await,
        }
    }

    /// Sends a message that needs no answer, and waits until the node has read it. Returns the answer, if there is one.
    pub async fn notify(&mut self, message: String) -> Option<Value> {
        let mut answer = self.send(message.into()).await;
        let (id, ping) = self.request("ping", &"{}");
        let mut next = self.exchange(ping).await;
        while next["id"] != id {
            answer = Some(std::mem::replace(&mut next, self.receive().await));
        }
        answer
    }

    pub async fn ask(&mut self, method: &str, params: &Value) -> Value {
        let (id, request) = self.request(method, params);
        let answer = self.exchange(request).await;
        assert_eq!(answer["id"], id, "{:.500}", answer.to_string());
        answer
    }

    /// Calls a tool that must succeed, and returns its structured content.
    pub async fn call(&mut self, tool: &str, arguments: Value) -> Value {
        let params = json!({ "name": tool, "arguments": arguments });
        let mut answer = self.ask("tools/call", &params).await;
        assert_eq!(
            answer["result"]["isError"],
            false,
            "{:.500}",
            answer.to_string()
        );
        answer["result"]["structuredContent"].take()
    }
}

/// The `params` of `initialize`.
pub fn handshake() -> Value {
    let client = json!({ "name": "test", "version": "1" });
    json!({ "protocolVersion": "2025-03-26", "capabilities": {}, "clientInfo": client })
}
