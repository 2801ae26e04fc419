//! Tests of streaming, cancelling and disconnecting from a running execution over HTTP.

use futures::StreamExt;
use serde_json::{Value, json};

use crate::support::{Node, wait_until};

/// Reads the event stream until it contains `text`, and returns everything read.
async fn read_until(response: reqwest::Response, text: &str) -> String {
    let mut stream = response.bytes_stream();
    let mut seen = String::new();
    while !seen.contains(text) {
        let chunk = stream.next().await.expect("another chunk").expect("bytes");
        seen += std::str::from_utf8(&chunk).expect("ASCII");
    }
    seen
}

/// Lines are streamed during the run. A client that reconnects resumes after its last event.
#[tokio::test(flavor = "multi_thread")]
async fn events() {
    let server = Node::start(&[]).await;
    let code =
        "console.log('one'); console.warn('two'); await new Promise(r => setTimeout(r, 60000))";
    let id = server
        .submit(json!({"code": code, "timeout_ms": 100_000}))
        .await;
    let path = format!("/api/executions/{id}/events");
    let response = server.get_request(&path).send().await.expect("a response");
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let seen = read_until(response, "two").await;
    assert!(
        seen.contains("event: line") && seen.contains("\"text\":\"one\""),
        "{seen}"
    );
    // The lines arrived before the run finished.
    assert_eq!(
        server.get_json(&format!("/api/executions/{id}")).await["status"],
        "running"
    );
    server
        .post_request(&format!("/api/executions/{id}/cancel"))
        .send()
        .await
        .expect("a response");
    let again = server
        .get_request(&path)
        .header("last-event-id", "1")
        .send()
        .await
        .expect("a response");
    let seen = again.text().await.expect("a complete response body");
    assert!(
        !seen.contains("\"one\"") && seen.contains("\"level\":\"warn\""),
        "{seen}"
    );
    assert!(
        seen.contains("event: end") && seen.contains("\"status\":\"cancelled\""),
        "{seen}"
    );
}

/// Cancelling stops an infinite loop, and cancelling twice is not an error. `api::cancel` tests the latency.
#[tokio::test(flavor = "multi_thread")]
async fn cancel() {
    let server = Node::start(&[]).await;
    let id = server.submit_loop().await;
    let path = format!("/api/executions/{id}/cancel");
    for _ in 0..2 {
        let response = server.post_request(&path).send().await.expect("a response");
        assert_eq!(response.status(), 200);
    }
    let got = server.wait(&id).await;
    assert_eq!(
        (&got["status"], &got["error"]["code"]),
        (&json!("cancelled"), &json!("cancelled"))
    );
    assert_eq!(got["output"], "on\n");
    wait_until("the process to end", async || {
        server.execution_stats().await["running"] == 0
    })
    .await;
}

/// A disconnect cancels the run, unless an idempotency key indicates that the client will retry.
#[tokio::test(flavor = "multi_thread")]
async fn disconnect() {
    let server = Node::start(&[]).await;
    for (key, status) in [(None, "cancelled"), (Some("again"), "completed")] {
        let mut body =
            json!({"code": "console.log('on'); await new Promise(r => setTimeout(r, 3000)); 1"});
        body["idempotency_key"] = json!(key);
        let request = tokio::spawn(server.post_request("/api/exec").json(&body).send());
        wait_until("the execution to start", async || {
            server.get_json("/api/executions?limit=1").await["executions"][0]["status"] == "running"
        })
        .await;
        request.abort();
        let aborted = request.await.expect_err("the response is still pending");
        assert!(aborted.is_cancelled());
        let mut list = Value::Null;
        wait_until("the execution to finish", async || {
            list = server.get_json("/api/executions?limit=1").await["executions"][0].take();
            list["status"] != "running" && list["status"] != "queued"
        })
        .await;
        assert_eq!(list["status"], status, "{list}");
    }
}
