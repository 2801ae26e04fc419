//! Tests of cancelling running and queued executions.

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::LOOP;
use crate::support::{Node, wait_until};

async fn cancel(server: &Node, id: &str) -> Value {
    let path = format!("/api/executions/{id}/cancel");
    let reply = server.post_json(&path, &json!({})).await;
    assert_eq!(reply.status(), 200);
    reply.json().await.expect("JSON")
}

/// The response contains the final status. `bench/all cancel` measures how long it takes.
#[tokio::test]
async fn cancels_running_loop() {
    let server = Node::start(&[]).await;
    let id = server
        .exec_async(&format!("console.log('on'); {LOOP}"))
        .await;
    server.until_status(&id, "running").await;
    let reply = cancel(&server, &id).await;
    assert_eq!(
        (&reply["ok"], &reply["status"]),
        (&json!(true), &json!("cancelled"))
    );
    assert_eq!(server.execution(&id).await["error"]["code"], "cancelled");
    // Cancelling twice, or after completion, has no effect.
    assert_eq!(cancel(&server, &id).await["status"], "cancelled");
    let done = server.exec_ok(json!({"code": "1"})).await;
    let done = done["execution_id"].as_str().expect("an id");
    assert_eq!(cancel(&server, done).await["status"], "completed");
}

/// An execution cancelled while queued never starts.
#[tokio::test]
async fn cancels_queued_execution_immediately() {
    let server = Node::start(&["--runs-max", "1", "--runs-ready", "1"]).await;
    let runs = server.exec_async(LOOP).await;
    server.until_status(&runs, "running").await;
    let waits = server.exec_async("1").await;
    assert_eq!(server.execution(&waits).await["status"], "queued");
    assert_eq!(cancel(&server, &waits).await["status"], "cancelled");
    assert!(server.execution(&waits).await.get("started_at").is_none());
    cancel(&server, &runs).await;
    assert_eq!(server.exec_ok(json!({"code": "3"})).await["result"], 3);
}

async fn send_raw_exec(server: &Node, headers: &str) -> TcpStream {
    let url = server.url("");
    let address = url.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address)
        .await
        .expect("connect to the server");
    let request = format!(
        "POST /api/exec HTTP/1.1\r\nHost: {address}\r\nContent-Type: text/plain\r\n{headers}\
         Content-Length: {}\r\n\r\n{LOOP}",
        LOOP.len()
    );
    stream
        .write_all(request.as_bytes())
        .await
        .expect("the write succeeds");
    stream
}

async fn wait_for_running_id(server: &Node) -> String {
    let mut id = None;
    wait_until("a run", async || {
        let path = "/api/executions?status=running";
        let (_, list) = server.status_and_json(path).await;
        id = list["executions"][0]["execution_id"]
            .as_str()
            .map(str::to_owned);
        id.is_some()
    })
    .await;
    id.expect("set by the preceding wait")
}

/// A client disconnect cancels the execution, unless the request has an idempotency key.
#[tokio::test]
async fn disconnect_cancels_execution() {
    let server = Node::start(&[]).await;
    let stream = send_raw_exec(&server, "").await;
    let id = wait_for_running_id(&server).await;
    drop(stream);
    let execution = server.until_status(&id, "cancelled").await;
    assert_eq!(execution["error"]["code"], "cancelled");

    let stream = send_raw_exec(&server, "Idempotency-Key: k\r\n").await;
    let id = wait_for_running_id(&server).await;
    drop(stream);
    let (_, body) = server
        .status_and_json(&format!("/api/executions/{id}?wait=0.3"))
        .await;
    assert_eq!(
        body["status"], "running",
        "the run must continue, because the client may retry"
    );
    cancel(&server, &id).await;
}
