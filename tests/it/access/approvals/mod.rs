//! Approvals: the life of an approval (`waiting`), who may decide (`authors`, `contributors`), other names of a host
//! (`aliases`), MCP clients (`clients`, `event_streams`), lost or unequal nodes (`nodes`), and both
//! webhooks (`webhooks`).

mod aliases;
mod authors;
mod clients;
mod contributors;
mod event_streams;
mod nodes;
mod waiting;
mod webhooks;

use std::path::Path;

use serde_json::{Value, json};

use super::AuthNode;
use super::person::Person;
use crate::support::web_server::WebServer;
use crate::support::{program, wait_until};

/// A node whose rules allow a web server and call it safe, except that two of its paths need approval.
struct ApprovalScene {
    server: AuthNode,
    web: WebServer,
    /// A user who runs code.
    author: Person,
    /// An admin.
    approver: Person,
}

impl ApprovalScene {
    /// `tools` is the content of the `[tools]` table, in which `WEB` stands for the web server's URL.
    async fn start(tools: &str) -> Self {
        let (web, directory) = (
            WebServer::start().await,
            tempfile::tempdir().expect("a directory"),
        );
        let (host, tools) = (web.host(), tools.replace("WEB", &web.url("")));
        let audit = directory.path().join("audit.jsonl");
        let config = format!(
            "audit-log = {audit:?}\n\
             [net.open]\nhosts = ['{host}']\nsafe = true\nunknown = 'again'\n\
             [net.guarded]\nhosts = ['{host}']\npaths = ['/pay', '/held']\napprove = true\n\
             [tools]\n{tools}"
        );
        std::fs::write(directory.path().join("config.toml"), config)
            .expect("write the configuration");
        let server = start_node(directory).await;
        Self {
            author: server.person("alice", &[]).await,
            approver: server.person("root", &["--role", "admin"]).await,
            server,
            web,
        }
    }

    /// Kills the node with SIGKILL and starts it again.
    async fn crash(self) -> Self {
        self.server.node.signal(rustix::process::Signal::KILL);
        self.server.node.wait_for_exit().await;
        let server = start_node(self.server.directory).await;
        let url = server.node.url("");
        Self {
            author: self.author.moved_to(url.clone()),
            approver: self.approver.moved_to(url),
            web: self.web,
            server,
        }
    }

    /// Replaces `WEB` in code with the web server's URL.
    fn code(&self, code: &str) -> String {
        code.replace("WEB", &self.web.url(""))
    }

    async fn start_task(&self, code: &str) -> String {
        create(&self.author, json!({"code": self.code(code)})).await
    }

    /// The bodies of the requests that have arrived at a path.
    fn received(&self, path: &str) -> Vec<Value> {
        let requests = self.web.requests().into_iter();
        let requests = requests.filter(|it| it["path"] == path);
        requests.map(|mut it| it["body"].take()).collect()
    }

    /// Waits until the audit log has `count` decisions, and returns them.
    async fn audited_decisions(&self, count: usize) -> Vec<Value> {
        let mut decisions = Vec::new();
        wait_until("the audit log to have the decisions", async || {
            decisions = json_lines(&self.server.directory.path().join("audit.jsonl"));
            decisions.retain(|it| it["action"] == "decideApproval");
            decisions.len() >= count
        })
        .await;
        decisions
    }
}

async fn start_node(directory: tempfile::TempDir) -> AuthNode {
    let mut command = program();
    command.args(["--auth", "keys", "--config"]);
    command.arg(directory.path().join("config.toml"));
    AuthNode::spawn(directory, command).await
}

fn json_lines(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.lines().flat_map(serde_json::from_str).collect()
}

fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("not a string: {value}"))
}

async fn create(person: &Person, body: Value) -> String {
    text(&person.succeeds("POST /api/tasks", body).await["task_id"]).to_owned()
}

/// Waits until a task has no process and waits for `count` approvals. Returns them as the list of approvals has them.
async fn parked(person: &Person, task: &str, count: usize) -> Vec<Value> {
    wait_until("the task to wait for approval", async || {
        let (_, task) = person
            .ask(&format!("GET /api/tasks/{task}"), Value::Null)
            .await;
        assert!(task["finished_at"].is_null(), "{task}");
        let waiting = &task["waiting"];
        waiting["parked"] == true
            && waiting["approvals"].as_array().map_or(0, Vec::len) == count
            && (count > 0 || !waiting["signals"].is_null())
    })
    .await;
    let listed = person.get("/api/approvals?limit=1000").await;
    let listed = listed["approvals"].as_array().expect("a list").iter();
    listed.filter(|it| it["task_id"] == task).cloned().collect()
}

/// The request line that decides an approval.
fn decision_route(approval: &Value) -> String {
    let (task, id) = (text(&approval["task_id"]), text(&approval["approval_id"]));
    format!("POST /api/tasks/{task}/approvals/{id}")
}

async fn approve(person: &Person, approval: &Value) {
    let decided = person
        .succeeds(&decision_route(approval), json!({"approve": true}))
        .await;
    assert_eq!(decided["approved"], true);
}

/// Waits for a task to succeed and returns its result.
async fn result(person: &Person, task: &str) -> Value {
    let mut task = person.get(&format!("/api/tasks/{task}?wait=60")).await;
    assert_eq!(task["status"], "succeeded", "{task}");
    task["report"]["result"].take()
}

/// Sends an MCP request of protocol version 2026-07-28, and returns its result or its error.
async fn mcp(person: &Person, method: &str, mut params: Value, capabilities: Value) -> Value {
    let name = params.get("name").unwrap_or(&params["taskId"]).clone();
    params["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": capabilities,
    });
    let request = person
        .request("POST /mcp?replies=structured")
        .header("accept", "application/json, text/event-stream")
        .header("mcp-protocol-version", "2026-07-28")
        .header("mcp-method", method)
        .header("mcp-name", text(&name))
        .json(&json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params}));
    let reply = request.send().await.expect("the node responds");
    let reply = reply.text().await.expect("a complete body");
    let message = reply.lines().rev().find(|line| line.contains("jsonrpc"));
    let message = message.expect("a message").trim_start_matches("data: ");
    let message: Value = serde_json::from_str(message).expect("JSON");
    message.get("result").unwrap_or(&message["error"]).clone()
}

fn tasks_extension() -> Value {
    json!({"extensions": {"io.modelcontextprotocol/tasks": {}}})
}

/// The form response that approves an approval.
fn accepted(approval: &Value) -> Value {
    json!({text(&approval["approval_id"]): {"action": "accept", "content": {"approve": true}}})
}
