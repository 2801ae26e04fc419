//! Tests of the run queue under overload.

use std::time::Duration;

use futures::future::join_all;
use reqwest::StatusCode;
use serde_json::json;

use super::{LOOP, problem};
use crate::support::Node;

/// When the queue is full, a request is rejected immediately with `Retry-After` and does not run.
#[tokio::test]
async fn full_queue_returns_429() {
    let server = Node::start(&["--runs-max", "1", "--runs-ready", "1", "--queue-max", "2"]).await;
    let runs = server.exec_async(LOOP).await;
    server.until_status(&runs, "running").await;
    let first = server.exec_async("1").await;
    let second = server.exec_async("2").await;
    let reply = server.post_json("/api/exec", &json!({"code": "3"})).await;
    assert_eq!(reply.status(), StatusCode::TOO_MANY_REQUESTS);
    let seconds: u64 = reply.headers()["retry-after"]
        .to_str()
        .ok()
        .and_then(|seconds| seconds.parse().ok())
        .expect("whole seconds");
    assert!((1..=60).contains(&seconds));
    let problem = problem(reply).await;
    assert_eq!(problem["code"], "queue_full");
    assert!(
        problem["retry_after_ms"]
            .as_u64()
            .is_some_and(|ms| ms <= seconds * 1000)
    );
    let (_, list) = server.status_and_json("/api/executions").await;
    assert_eq!(list["executions"].as_array().map(Vec::len), Some(3));

    // The queue is first come, first served.
    server
        .post_json(&format!("/api/executions/{runs}/cancel"), &json!({}))
        .await;
    let first = server.until_status(&first, "completed").await;
    let second = server.until_status(&second, "completed").await;
    assert!(first["started_at"].as_str() <= second["started_at"].as_str());
}

/// Every request in a flood gets either its result or a 429.
#[tokio::test]
async fn every_request_in_flood_gets_response() {
    let server = Node::start(&["--runs-max", "4", "--queue-max", "8"]).await;
    let replies = join_all((0..200).map(|number| {
        let server = &server;
        async move {
            let body = json!({"code": format!("{number} + 1")});
            let reply = server.post_json("/api/exec", &body).await;
            match reply.status() {
                StatusCode::OK => {
                    let body: serde_json::Value = reply.json().await.expect("JSON");
                    assert_eq!(body["result"], number + 1);
                    true
                }
                StatusCode::TOO_MANY_REQUESTS => false,
                other => panic!("{other}"),
            }
        }
    }))
    .await;
    assert!(
        replies.iter().any(|&ran| ran),
        "at least one request must run"
    );
    let reply = tokio::time::timeout(
        Duration::from_secs(10),
        server.exec_ok(json!({"code": "5"})),
    );
    assert_eq!(reply.await.expect("the server still responds")["result"], 5);
}
