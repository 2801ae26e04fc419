//! Tests of erasure. They store canaries, erase them, and search the disks and the API for them.
//!
//! * `writer`: sends canaries through the API; `search`: finds them in files.
//! * `cluster`: erases owners from several nodes; `scopes`: erases tasks, sessions and owners from one node.
//! * `holders`: checks what forks, transfers and undo retain.
//! * `identity`: checks what belongs to a renamed or copied session, on the node of `holders`.
//! * `transfers`: checks what a former owner loses; `recovery`: erases after a restore and on a low disk.

mod cluster;
mod holders;
mod identity;
mod recovery;
mod scopes;
mod search;
mod transfers;
mod writer;

use serde_json::{Value, json};

use self::search::{Findings, canary};
use super::person::Person;
use crate::cluster::fleet::{Fleet, Member};
use crate::support::{PATIENCE, ProcessOutput, program};

/// The erasures must also find several tasks that wait in one session.
const FLAGS: &[&str] = &[
    "--auth=keys",
    "--verify-states=false",
    "--while-waiting=overtake",
];

fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    let text = value.pointer(pointer).and_then(Value::as_str);
    text.unwrap_or_else(|| panic!("no string at {pointer} in {value}"))
}

/// Runs `mcp-v8 admin erase` through one node, with space-separated arguments.
async fn erase(node: &Member, arguments: &str) -> ProcessOutput {
    let mut command = program();
    command.args([
        "admin",
        "--timeout-secs",
        "240",
        "--endpoints",
        &node.endpoint(),
        "-o",
        "json",
        "erase",
    ]);
    command.args(arguments.split(' '));
    // An erasure may wait for a lease to expire and then retry its steps, which outlasts the usual time limit.
    let ended = tokio::time::timeout(5 * PATIENCE, command.output()).await;
    let output = ended.expect("the command ends");
    output.expect("the command starts").into()
}

/// Like [`erase`], for a command that must succeed. Returns its report.
async fn erase_ok(node: &Member, arguments: &str) -> Value {
    let output = erase(node, arguments).await;
    assert_eq!(output.code, Some(0), "{arguments}: {output:?}");
    serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{arguments}: {output:?}"))
}

fn search_nodes<'m>(nodes: impl IntoIterator<Item = &'m Member>) -> Findings {
    let mut findings = Findings::default();
    for node in nodes {
        findings.add_node(&node.directory, node.pid());
    }
    findings
}

/// An owner whose history, fork and undo no erasure may affect.
struct Bystander {
    client: Person,
    log: Value,
    /// The last heap of a deleted session.
    deleted_heap: Value,
    execution: String,
}

impl Bystander {
    async fn create(fleet: &Fleet) -> Self {
        let client = super::member_of(fleet, &["bob"]).await;
        let code = format!(
            "var fs = require('fs'), n = 1; fs.writeFileSync('f', '{}'.repeat(9000))",
            canary("bob", "file")
        );
        client.runs("kept", &code).await;
        client
            .succeeds(
                "POST /api/sessions",
                json!({"name": "fork", "from": "kept"}),
            )
            .await;
        client.runs("kept", "n = 2").await;
        let deleted = client.runs("deleted", "var n = 3").await;
        client
            .succeeds("DELETE /api/sessions/deleted", Value::Null)
            .await;
        client
            .succeeds("PUT /api/tags/kept", json!({"value": 4}))
            .await;
        Self {
            log: client.get("/api/sessions/kept/log").await["commits"].take(),
            deleted_heap: deleted["heap"].clone(),
            execution: format!("/api/executions/{}", text(&deleted, "/execution_id")),
            client,
        }
    }

    async fn assert_whole(&self, node_url: String) {
        let client = self.client.moved_to(node_url);
        assert_eq!(
            client.get("/api/sessions/kept/log").await["commits"],
            self.log
        );
        assert_eq!(client.get("/api/tags/kept").await["value"], 4);
        let read = client
            .runs("fork", "[n, fs.readFileSync('f', 'utf8').length]")
            .await;
        assert_eq!(
            read["result"],
            json!([1, canary("bob", "file").len() * 9000])
        );
        let reflog = client.get("/api/sessions/deleted/reflog").await.to_string();
        assert!(reflog.contains(text(&self.deleted_heap, "")), "{reflog}");
        let undone = client
            .succeeds("POST /api/sessions", json!({"heap": self.deleted_heap}))
            .await;
        assert_eq!(client.runs(text(&undone, "/name"), "n").await["result"], 3);
    }
}
