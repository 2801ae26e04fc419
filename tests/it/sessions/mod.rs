//! Tests of persistent sessions: on one node, across node crashes, and in a three-node cluster.

mod bucket;
mod bucket_fixture;
mod bucket_losses;
mod bucket_procedures;
mod bucket_providers;
mod cluster;
mod code_tool;
mod corruption;
mod diff;
mod durable;
pub mod engines;
mod erased_storage;
mod file_archives;
mod file_copies;
mod file_mounts;
mod file_packs;
mod file_requests;
mod file_routes;
mod files;
mod first_start;
mod foreign_objects;
mod garbage;
mod history;
mod hostile;
mod identity;
mod keys;
mod mapped;
pub mod mcp;
pub mod mcp_replies;
mod mcp_reply_forms;
mod node_memory;
pub mod pack_access;
mod packing;
mod persistence;
#[path = "../../../crates/supervisor/src/session/tests/programs.rs"]
pub mod programs;
mod redeclaration;
mod reused_heaps;
mod shadowing;
mod sqlite;
mod top_level_return;
mod top_level_using;
mod transfer;
mod trimming;
pub mod twins;
mod typescript_positions;
mod warm;

pub use cluster::exec_with_retries;
pub use programs::Random;
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};

use crate::support::{Node, program};

/// Starts a node that stores its data in `directory`, so that the data outlives the node.
pub async fn node_in(directory: &std::path::Path, flags: &[&str]) -> Node {
    let mut command = program();
    command.args(["--http-port", "0", "--directory-path"]);
    command.arg(directory).args(flags);
    Node::spawn(command, 1).await
}

/// Runs code in a session and returns the finished execution. The HTTP status must be 200.
async fn run(node: &Node, session: &str, code: &str) -> Value {
    let (status, reply) = node.exec(json!({"code": code, "session": session})).await;
    assert_eq!(status, StatusCode::OK, "{code}: {reply}");
    assert_eq!(reply["session"], session, "{reply}");
    reply
}

/// Runs code in a session and returns its `result_text`.
async fn result_text(node: &Node, session: &str, code: &str) -> String {
    let reply = run(node, session, code).await;
    reply["result_text"]
        .as_str()
        .unwrap_or_else(|| panic!("{code}: {reply}"))
        .to_owned()
}

async fn post(node: &Node, path: &str, body: Value) -> (StatusCode, Value) {
    let sent = Client::new().post(node.url(path)).json(&body).send().await;
    let reply = sent.expect("a response");
    let status = reply.status();
    (status, reply.json().await.unwrap_or(Value::Null))
}

async fn delete(node: &Node, path: &str) -> StatusCode {
    let sent = Client::new().delete(node.url(path)).send().await;
    sent.expect("a response").status()
}

async fn get(node: &Node, path: &str) -> (StatusCode, Value) {
    let reply = node.get(path).await;
    (reply.status(), reply.json().await.expect("JSON"))
}
