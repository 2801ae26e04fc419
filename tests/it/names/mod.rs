//! No conversion gives two files, sessions, labels or signals the same name.

mod files;
mod mcp;
mod requests;

use reqwest::{Client, Method};
use serde_json::Value;

use crate::support::Node;

async fn send(
    node: &Node,
    method: Method,
    path: &str,
    content_type: &str,
    body: impl Into<Vec<u8>>,
) -> (u16, Value) {
    let request = Client::new()
        .request(method, node.url(path))
        .header("content-type", content_type)
        .header("accept", "application/json");
    let response = request.body(body.into()).send().await.expect("a response");
    (
        response.status().as_u16(),
        response.json().await.unwrap_or_default(),
    )
}

#[track_caller]
fn assert_refused((status, problem): (u16, Value), reason: &str) {
    let detail = problem["detail"].as_str().unwrap_or_default();
    assert!(
        status == 400 && detail.contains(reason),
        "{reason}: {status} {problem}"
    );
}

async fn assert_no_sessions(node: &Node) {
    let list: Value = node.get("/api/sessions").await.json().await.expect("JSON");
    assert_eq!(list["sessions"], serde_json::json!([]));
}
