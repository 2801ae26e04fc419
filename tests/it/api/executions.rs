//! Tests of polling, listing and retention of executions.

use std::collections::HashSet;
use std::time::Duration;

use reqwest::StatusCode;
use serde_json::json;
use tokio::time::Instant;

use super::{LOOP, problem};
use crate::support::Node;

/// An asynchronous caller gets an id immediately and can fetch the result later.
#[tokio::test]
async fn respond_async_then_wait() {
    let server = Node::start(&[]).await;
    let request = server
        .client
        .post(server.url("/api/exec"))
        .header("prefer", "respond-async");
    let code = "await new Promise(done => setTimeout(done, 300)); 'late'";
    let reply = request
        .json(&json!({ "code": code }))
        .send()
        .await
        .expect("a response");
    assert_eq!(reply.status(), StatusCode::ACCEPTED);
    assert_eq!(reply.headers()["preference-applied"], "respond-async");
    let location = reply.headers()["location"]
        .to_str()
        .expect("ASCII")
        .to_owned();
    let body: serde_json::Value = reply.json().await.expect("JSON");
    assert_eq!(body["durable"], false);
    assert!(
        body["notice"]
            .as_str()
            .is_some_and(|notice| notice.contains("lost"))
    );
    assert_eq!(body["location"], location);

    let (_, now) = server.status_and_json(&location).await;
    assert!(
        now["status"] == "queued" || now["status"] == "running",
        "{now}"
    );
    let asked = Instant::now();
    let (_, end) = server.status_and_json(&format!("{location}?wait=10")).await;
    assert_eq!(
        (&end["status"], &end["result"]),
        (&json!("completed"), &json!("late"))
    );
    assert!(
        asked.elapsed() < Duration::from_secs(5),
        "the response must arrive as soon as the run finishes"
    );
}

/// When `wait` expires, the current status is returned. The `Prefer` header also accepts `wait`.
#[tokio::test]
async fn expired_wait_returns_current_status() {
    let server = Node::start(&[]).await;
    let id = server.exec_async(LOOP).await;
    let (_, body) = server
        .status_and_json(&format!("/api/executions/{id}?wait=0.05"))
        .await;
    assert_eq!(body["status"], "running");
    let request = server.client.post(server.url("/api/exec"));
    let request = request.header("prefer", "respond-async, wait=5");
    let reply = request
        .json(&json!({"code": "1"}))
        .send()
        .await
        .expect("a response");
    assert_eq!(reply.status(), StatusCode::OK);
    let reply = server
        .client
        .get(server.url(&format!("/api/executions/{id}?wait=61")));
    let problem = problem(reply.send().await.expect("a response")).await;
    assert_eq!(problem["field"], "wait");
}

/// The paginated list contains every execution exactly once, newest first.
#[tokio::test]
async fn list_is_paginated() {
    let server = Node::start(&[]).await;
    let mut ids = Vec::new();
    for number in 0..12 {
        let code = if number % 3 == 0 { "throw 1" } else { "1" };
        let reply = server.exec_ok(json!({ "code": code })).await;
        ids.push(reply["execution_id"].as_str().expect("an id").to_owned());
    }
    ids.reverse();
    let mut seen = Vec::new();
    let mut cursor = String::new();
    loop {
        let (_, page) = server
            .status_and_json(&format!("/api/executions?limit=5{cursor}"))
            .await;
        let executions = page["executions"].as_array().expect("a list");
        assert!(executions.len() <= 5);
        for execution in executions {
            assert!(execution.get("output").is_none() && execution.get("result").is_none());
            let failed = execution["status"] == "failed";
            assert_eq!(execution["summary"], if failed { "throw 1" } else { "1" });
            seen.push(
                execution["execution_id"]
                    .as_str()
                    .expect("an id")
                    .to_owned(),
            );
        }
        match page["next_cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    assert_eq!(seen, ids);
    let (_, failed) = server
        .status_and_json("/api/executions?status=failed")
        .await;
    assert_eq!(failed["executions"].as_array().map(Vec::len), Some(4));
    let in_session = json!({"code": "// Why\nlet kept = 1", "session": "work"});
    server.exec_ok(in_session).await;
    let (_, newest) = server.status_and_json("/api/executions?limit=1").await;
    let newest = &newest["executions"][0];
    assert_eq!(
        (&newest["summary"], &newest["session"]),
        (&json!("let kept = 1"), &json!("work"))
    );
    for wrong in ["limit=0", "limit=1001", "cursor=x", "status=odd", "page=2"] {
        let reply = server
            .client
            .get(server.url(&format!("/api/executions?{wrong}")));
        let problem = problem(reply.send().await.expect("a response")).await;
        assert_eq!(problem["code"], "invalid_request", "{wrong}");
    }
}

/// Only `--executions-max` executions are retained. An unknown, evicted or malformed id returns 404.
#[tokio::test]
async fn evicted_executions_return_404() {
    let server = Node::start(&[
        "--runs-max",
        "1",
        "--queue-max",
        "1",
        "--executions-max",
        "3",
        "--runs-ready",
        "1",
    ])
    .await;
    let mut ids = Vec::new();
    for _ in 0..6 {
        let reply = server.exec_ok(json!({"code": "1"})).await;
        ids.push(reply["execution_id"].as_str().expect("an id").to_owned());
    }
    assert_eq!(ids.iter().collect::<HashSet<_>>().len(), 6);
    let forgotten = ids[0].as_str();
    for id in [
        forgotten,
        "e7-1-00000000000000000000",
        "nonsense",
        "..%2F..%2Fetc",
    ] {
        for (method, path) in [
            ("GET", ""),
            ("GET", "/output"),
            ("GET", "/events"),
            ("POST", "/cancel"),
        ] {
            let url = server.url(&format!("/api/executions/{id}{path}"));
            let request = server
                .client
                .request(method.parse().expect("a method"), url);
            let reply = request.send().await.expect("a response");
            assert_eq!(reply.status(), StatusCode::NOT_FOUND, "{id}{path}");
            assert_eq!(problem(reply).await["code"], "execution_not_found");
        }
    }
    assert_eq!(server.execution(&ids[5]).await["result"], 1);
}
