//! Tests of node shutdown: active runs get until a deadline to finish, and no process is left behind.

use std::time::Instant;

use reqwest::StatusCode;
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::json;

use crate::support::{Node, PATIENCE, wait_until};

/// Waits until exactly `count` executions are running. `/health` does not count one that waits for a timer.
async fn running(node: &Node, count: usize) {
    wait_until("executions run", async || {
        let response = node.get("/api/executions?status=running").await;
        let list: serde_json::Value = response.json().await.expect("JSON");
        list["executions"].as_array().map(Vec::len) == Some(count)
    })
    .await;
}

fn is_alive(pid: i64) -> bool {
    let pid = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .expect("a process id");
    test_kill_process(pid).is_ok()
}

#[tokio::test]
async fn shutdown_finishes_runs_and_rejects_new_ones() {
    let node = Node::start(&[]).await;
    let long =
        node.exec(json!({"code": "await new Promise(done => setTimeout(done, 1500)); 'late'"}));
    let stop = async {
        running(&node, 1).await;
        node.signal(Signal::TERM);
        wait_until("not ready", async || {
            node.get("/readyz").await.status() == StatusCode::SERVICE_UNAVAILABLE
        })
        .await;
        assert!(
            node.get("/livez").await.status().is_success(),
            "still alive"
        );
        let (status, problem) = node.exec(json!({"code": "1"})).await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(problem["code"], "draining");
    };
    let ((status, execution), ()) = tokio::join!(long, stop);
    assert_eq!(status, StatusCode::OK);
    assert_eq!(execution["result"], "late");
    let (code, log) = node.wait_for_exit().await;
    assert_eq!(code, Some(0), "{log}");
}

#[tokio::test]
async fn drain_deadline_cancels_runs() {
    let node = Node::start(&["--drain-timeout-secs", "1"]).await;
    let endless = node.exec(json!({"code": "console.log('begun'); for (;;);"}));
    let stop = async {
        running(&node, 1).await;
        node.signal(Signal::INT);
    };
    let ((status, execution), ()) = tokio::join!(endless, stop);
    assert_eq!(status, StatusCode::OK);
    assert_eq!(execution["status"], "cancelled");
    assert_eq!(execution["error"]["code"], "node_stopped", "{execution}");
    assert_eq!(execution["output"], "begun\n");
    let (code, log) = node.wait_for_exit().await;
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("waiting up to 1 s for 1 run;"), "{log}");
    assert!(log.contains("cancelled=1"), "{log}");
}

#[tokio::test]
async fn second_signal_exits_immediately() {
    let node = Node::start(&["--drain-timeout-secs", "600"]).await;
    let zygote = node.health().await["executions"]["zygote_pid"]
        .as_i64()
        .expect("a zygote process id");
    let client = reqwest::Client::new();
    let endless = client
        .post(node.url("/api/exec"))
        .json(&json!({"code": "for (;;);", "timeout_ms": 60_000}))
        .send();
    let endless = tokio::spawn(endless);
    running(&node, 1).await;
    let started = Instant::now();
    node.signal(Signal::TERM);
    wait_until("not ready", async || {
        !node.get("/readyz").await.status().is_success()
    })
    .await;
    node.signal(Signal::TERM);
    let (code, log) = node.wait_for_exit().await;
    assert_eq!(code, Some(130), "{log}");
    assert!(
        started.elapsed() < PATIENCE,
        "the node must exit before the drain deadline"
    );
    assert!(
        endless.await.expect("no panic").is_err(),
        "the connection must be closed"
    );
    wait_until("the zygote is gone too", async || !is_alive(zygote)).await;
}

/// No worker outlives a node that is killed without cleanup.
#[tokio::test]
async fn workers_exit_when_node_is_killed() {
    let node = Node::start(&[]).await;
    let zygote = node.health().await["executions"]["zygote_pid"]
        .as_i64()
        .expect("a zygote process id");
    assert!(is_alive(zygote));
    node.signal(Signal::KILL);
    let (code, _) = node.wait_for_exit().await;
    assert_eq!(code, None);
    wait_until("the zygote is gone", async || !is_alive(zygote)).await;
}
