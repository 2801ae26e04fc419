//! A cluster whose runs send POST requests to a web server that counts them.

use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::cluster::fleet::Fleet;
use crate::support::web_server::WebServer;
use crate::support::{PATIENCE, wait_until};

pub const STREAM: (&str, &str) = ("accept", "text/event-stream");
pub const ASYNC: (&str, &str) = ("prefer", "respond-async");

pub struct Payments {
    pub fleet: Fleet,
    pub web: WebServer,
}

impl Payments {
    pub async fn three_nodes() -> Self {
        Self::start(Fleet::three_nodes_unstarted()).await
    }

    pub async fn one_node(flags: &[&str]) -> Self {
        let mut fleet = Fleet::new();
        fleet.runs_max = 2;
        fleet.add("n1", flags);
        Self::start(fleet).await
    }

    pub async fn start(mut fleet: Fleet) -> Self {
        let web = WebServer::start().await;
        fleet.environment.extend([
            ("MCP_V8_ALLOW_NET", web.host()),
            // An overloaded machine must not lose its leader, because these tests allow no failed request.
            ("MCP_V8_ELECTION_MS_MIN", "1500".to_owned()),
            ("MCP_V8_ELECTION_MS_MAX", "3000".to_owned()),
            ("MCP_V8_NODE_LEASE_SECS", "30".to_owned()),
            ("MCP_V8_VERIFY_STATES", "false".to_owned()),
            ("MCP_V8_TIMEOUT_SECS", "120".to_owned()),
            ("MCP_V8_DRAIN_TIMEOUT_SECS", "120".to_owned()),
            ("PATH", std::env::var("PATH").expect("PATH is set")),
        ]);
        fleet.start_all().await;
        Self { fleet, web }
    }

    /// A statement that pays for `key`.
    pub fn pay(&self, key: &str) -> String {
        format!(
            "await fetch('{}', {{method: 'POST'}});",
            self.web.url(&format!("/pay/{key}"))
        )
    }

    /// A statement without side effects that waits until the web server is released.
    pub fn hold(&self) -> String {
        format!("await fetch('{}');", self.web.url("/held"))
    }

    /// Adds a key to `fields`, and code that pays, waits and sets the variable `paid`.
    pub fn request(&self, key: &str, mut fields: Value) -> Value {
        fields["code"] = json!(format!(
            "{}{} globalThis.paid = Math.random()",
            self.pay(key),
            self.hold()
        ));
        fields["idempotency_key"] = json!(key);
        fields
    }

    pub fn count(&self, key: &str) -> usize {
        self.web
            .requests()
            .iter()
            .filter(|request| request["path"] == format!("/pay/{key}"))
            .count()
    }

    pub async fn wait_until_held(&self, runs: u32) {
        wait_until("the runs to reach the web server", async || {
            self.web.held() >= runs
        })
        .await;
    }

    /// Sends a run in the background. The result is the body or its last event, or null if the connection is lost.
    pub fn send(&self, node: usize, body: &Value, headers: &[(&str, &str)]) -> JoinHandle<Value> {
        self.post(node, "/api/exec", body, headers)
    }

    pub fn send_mcp(
        &self,
        node: usize,
        arguments: &Value,
        headers: &[(&str, &str)],
    ) -> JoinHandle<Value> {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "run_js", "arguments": arguments}});
        self.post(
            node,
            "/mcp?replies=structured",
            &body,
            &[
                headers,
                &[("accept", "application/json, text/event-stream")],
            ]
            .concat(),
        )
    }

    pub async fn exec(&self, node: usize, body: &Value, headers: &[(&str, &str)]) -> Value {
        response(self.send(node, body, headers)).await
    }

    fn post(
        &self,
        node: usize,
        path: &str,
        body: &Value,
        headers: &[(&str, &str)],
    ) -> JoinHandle<Value> {
        let mut request = self
            .fleet
            .client
            .post(self.fleet.members[node].url(path))
            .json(body)
            .timeout(PATIENCE * 2);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        tokio::spawn(async move {
            let text = async { request.send().await?.text().await }
                .await
                .unwrap_or_default();
            let last_event = text
                .lines()
                .rev()
                .find_map(|line| line.strip_prefix("data: "));
            serde_json::from_str(last_event.unwrap_or(&text)).unwrap_or_default()
        })
    }
}

pub async fn response(sent: JoinHandle<Value>) -> Value {
    sent.await.expect("the request does not panic")
}

/// The result of a run that must have completed.
#[track_caller]
pub fn result(reply: &Value) -> Value {
    assert_eq!(reply["status"], "completed", "{reply}");
    reply["result"].clone()
}
