//! Tests of heaps that many runs start from.

use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::mapped::session_metric;
use super::{delete, node_in, run};
use crate::support::{Node, children, wait_until};

const RESTORES: &str = "restore_seconds_count";

/// Adds `amount` to the counter in `heap`, checks the sum, and returns the resulting heap.
async fn add(node: &Node, heap: &Value, amount: u64, expected: u64) -> Value {
    let request = json!({"code": "counters[300_000] += input", "input": amount, "heap": heap});
    let (_, mut reply) = node.exec(request).await;
    assert_eq!(reply["result"], expected, "{reply}");
    assert_eq!(reply["parent"], *heap);
    assert_ne!(reply["heap"], *heap);
    reply["heap"].take()
}

/// Creates a file-backed heap whose counter is 1, and runs from it until it counts as reused.
async fn reused_heap(node: &Node) -> Value {
    let setup = "var counters = new Uint32Array(400_000).fill(1); 0";
    let heap = run(node, "origin", setup).await["heap"].take();
    for amount in 1..=3 {
        add(node, &heap, amount, 1 + amount).await;
    }
    heap
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_need_no_restore_and_are_isolated_and_durable() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let heap = reused_heap(&node).await;
    let restores = session_metric(&node, RESTORES).await;
    let processes = session_metric(&node, "warm_processes").await;
    for code in [
        "counters.fill(9); throw 1",
        "counters.fill(9); for (;;);",
        "(",
    ] {
        let (_, reply) = node
            .exec(json!({"code": code, "heap": heap, "timeout_ms": 100}))
            .await;
        assert!(reply["error"].is_object(), "{reply}");
        add(&node, &heap, 5, 6).await;
    }
    let keyed = json!({"code": "Math.random()", "heap": heap, "idempotency_key": "once"});
    let (_, first) = node.exec(keyed.clone()).await;
    assert_eq!(node.exec(keyed).await.1["heap"], first["heap"]);
    let (_, other) = node
        .exec(json!({"code": "Math.random()", "heap": heap}))
        .await;
    assert_ne!(other["result"], first["result"]);
    assert_eq!(session_metric(&node, RESTORES).await, restores);
    assert_eq!(session_metric(&node, "warm_processes").await, processes);

    let branches = join_all((10..14).map(|amount| add(&node, &heap, amount, 1 + amount))).await;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = node_in(directory.path(), &[]).await;
    for (amount, branch) in (10..).zip(&branches) {
        add(&node, branch, 100, 101 + amount).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn results_stay_warm_once_a_caller_continues_from_one() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let heap = reused_heap(&node).await;
    let branch = add(&node, &heap, 10, 11).await;
    add(&node, &branch, 1, 12).await;

    let restores = session_metric(&node, RESTORES).await;
    let mut head = heap;
    for step in 1..=4 {
        head = add(&node, &head, 20, 1 + 20 * step).await;
    }
    assert_eq!(session_metric(&node, RESTORES).await, restores);
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_are_bounded_and_replaced_when_they_die() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &["--sessions-warm-max", "2"]).await;
    let heap = reused_heap(&node).await;
    join_all((10..15).map(|amount| add(&node, &heap, amount, 1 + amount))).await;
    add(&node, &heap, 6, 7).await;
    assert!(session_metric(&node, "warm_processes").await <= 2);

    let workers = children(node.pid());
    for worker in &workers {
        // The worker may have exited already.
        let _ = kill_process(
            Pid::from_raw(worker.pid).expect("a process id"),
            Signal::KILL,
        );
    }
    wait_until("the workers to exit", async || {
        workers.iter().all(|worker| {
            std::fs::read_to_string(format!("/proc/{}/stat", worker.pid))
                .map_or(true, |stat| stat.contains(") Z "))
        })
    })
    .await;
    add(&node, &heap, 7, 8).await;
    add(&node, &heap, 8, 9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn collected_heap_is_not_found_although_it_has_a_process() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &["--heap-ttl-secs", "1"]).await;
    let heap = reused_heap(&node).await;
    let holder = json!({"heap": heap});
    let tagged = reqwest::Client::new()
        .put(node.url("/api/tags/holder"))
        .json(&holder)
        .send()
        .await;
    assert!(tagged.expect("a response").status().is_success());
    assert_eq!(delete(&node, "/api/sessions/origin").await, 204);
    add(&node, &heap, 7, 8).await;
    assert!(delete(&node, "/api/tags/holder").await.is_success());

    // A run that times out commits nothing that would keep the heap alive.
    let probe = json!({"code": "for (;;);", "heap": heap, "timeout_ms": 1});
    wait_until("the heap to be collected", async || {
        node.exec(probe.clone()).await.1["code"] == "heap_not_found"
    })
    .await;
}
