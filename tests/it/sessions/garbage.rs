//! Tests of garbage collection: unreferenced heaps and blobs expire, and referenced ones never do.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::cluster::exec_with_retries;
use super::engines::admin;
use super::{delete, get, node_in, post, result_text, run};
use crate::cluster::fleet::Fleet;
use crate::support::{Node, wait_until};

const LARGE: &str = "var big = Array.from({length: 50_000}, (_, i) => ({i})); big.length";

/// Increments a counter and rewrites a large array, so that every run produces a large delta.
const LARGE_INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1; \
     var big = Array.from({length: 50_000}, (_, i) => ({i: i * Math.random()})); n";

/// Returns the names of a node's blobs. The engine's blobs appear a few seconds after the first session.
pub fn blobs(directory: &Path) -> BTreeSet<String> {
    let entries = std::fs::read_dir(directory.join("blobs")).expect("blobs");
    let of_names = entries
        .flatten()
        .filter(|entry| entry.file_name().len() == 2);
    let files = of_names.flat_map(|entry| {
        let files = std::fs::read_dir(entry.path());
        files.into_iter().flatten().flatten()
    });
    files
        .map(|file| file.file_name().into_string().expect("hex"))
        .collect()
}

async fn heap_exists(node: &Node, heap: &Value) -> bool {
    let (status, _) = node.exec(json!({"code": "1", "heap": heap})).await;
    status == 200
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_session_preserves_branch_heaps() {
    let directory = tempfile::tempdir().expect("a directory");
    let flags = ["--heap-ttl-secs", "2", "--blob-check-secs", "1"];
    let node = node_in(directory.path(), &flags).await;
    let mut heaps = Vec::new();
    for code in ["let n = 1; n", "n = 2", "n = 3", LARGE] {
        heaps.push(run(&node, "main", code).await["heap"].clone());
    }
    let large = blobs(directory.path());
    assert_eq!(large.len(), 1);
    let fork = json!({"name": "branch", "from": "main", "commit": 2});
    assert_eq!(post(&node, "/api/sessions", fork).await.0, 201);
    assert_eq!(delete(&node, "/api/sessions/main").await, 204);

    wait_until("the large heap's blob to be deleted", async || {
        blobs(directory.path()).is_disjoint(&large)
    })
    .await;
    let (_, log) = get(&node, "/api/sessions/branch/log").await;
    let kept = log["commits"].as_array().expect("a list");
    assert_eq!(kept.len(), 2, "{log}");
    assert_eq!((&kept[0]["heap"], &kept[1]["heap"]), (&heaps[1], &heaps[0]));
    assert_eq!(result_text(&node, "branch", "n").await, "2");
    // Running from a collected heap fails and does not revive it. Running from a retained heap creates a branch.
    for heap in &heaps[2..] {
        assert!(!heap_exists(&node, heap).await, "{heap}");
    }
    for heap in &heaps[..2] {
        assert!(heap_exists(&node, heap).await, "{heap}");
    }
}

/// `admin reclaim` frees space without waiting for the TTL, and concurrent writers lose no data.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reclaim_deletes_unreferenced_blobs() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    run(&node, "gone", LARGE).await;
    let large = blobs(directory.path());
    assert_eq!(delete(&node, "/api/sessions/gone").await, 204);
    let done = AtomicBool::new(false);
    let writing = async {
        let mut written = 0_u64;
        while !done.load(Ordering::Relaxed) {
            written += 1;
            assert_eq!(
                result_text(&node, "busy", LARGE_INCREMENT).await,
                written.to_string()
            );
        }
        written
    };
    let reclaiming = async {
        wait_until("the large heap's blob to be deleted", async || {
            let (code, told, log) = admin(directory.path(), &["reclaim"]).await;
            assert_eq!(code, Some(0), "{log}");
            assert!(
                told["nodes"][0]["disk_free_bytes"].as_u64() > Some(0),
                "{told}"
            );
            blobs(directory.path()).is_disjoint(&large)
        })
        .await;
        done.store(true, Ordering::Relaxed);
    };
    let (written, ()) = tokio::join!(writing, reclaiming);
    // Restart the node, so that every acknowledged commit has to be read from disk.
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = node_in(directory.path(), &[]).await;
    assert_eq!(result_text(&node, "busy", "n").await, written.to_string());
}

/// In a three-node cluster, `admin reclaim` runs on every node and reports the nodes where it failed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_reclaim_is_safe_during_writes() {
    let mut fleet = Fleet::start_three_nodes().await;
    let run = async |session: &str, code: &str, first: usize| {
        let body = json!({"code": code, "session": session});
        exec_with_retries(&fleet, first, &body).await
    };
    assert_eq!(run("gone", LARGE, 0).await["result"], 50_000);
    let of_all = || {
        let all = fleet.members.iter().flat_map(|it| blobs(&it.directory));
        all.collect::<BTreeSet<_>>()
    };
    let large = of_all();
    assert!(!large.is_empty());
    let gone = fleet.members[1].url("/api/sessions/gone");
    let deleted = fleet.client.delete(gone).send().await.expect("a response");
    assert_eq!(deleted.status(), 204);
    let done = AtomicBool::new(false);
    let writing = async {
        let mut written = 0_u64;
        while !done.load(Ordering::Relaxed) {
            written += 1;
            assert_eq!(run("busy", LARGE_INCREMENT, 2).await["result"], written);
        }
        written
    };
    let reclaiming = async {
        wait_until("the large heap's blob to be deleted", async || {
            let told = fleet.admin_ok(&["-o", "json", "reclaim"]).await;
            let told: Value = serde_json::from_str(&told).expect("JSON");
            assert_eq!(told["nodes"].as_array().map(Vec::len), Some(3), "{told}");
            of_all().is_disjoint(&large)
        })
        .await;
        done.store(true, Ordering::Relaxed);
    };
    let (written, ()) = tokio::join!(writing, reclaiming);
    for index in 0..3 {
        fleet.kill(index);
    }
    fleet.start_all().await;
    let body = json!({"code": "n", "session": "busy"});
    assert_eq!(exec_with_retries(&fleet, 0, &body).await["result"], written);

    let away = fleet.follower().await;
    fleet.kill(away);
    let name = fleet.members[away].name.clone();
    let ended = fleet.admin(&["-o", "json", "reclaim"]).await;
    assert_eq!(ended.code, Some(1), "{}", ended.err);
    let told: Value = serde_json::from_str(&ended.out).expect("JSON");
    let nodes = told["nodes"].as_array().expect("a list");
    for node in nodes {
        assert_eq!(node["error"].is_string(), node["node"] == name, "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unnamed_branch_expires_unless_named() {
    let node = Node::start(&["--heap-ttl-secs", "3"]).await;
    let first = run(&node, "main", "let n = 1; n").await["heap"].clone();
    let branch =
        async || node.exec(json!({"code": "n += 1", "heap": first})).await.1["heap"].clone();
    let (named, other) = (branch().await, branch().await);
    assert_eq!(
        post(
            &node,
            "/api/sessions",
            json!({"name": "kept", "heap": named})
        )
        .await
        .0,
        201
    );
    // Unlike running from a heap, reading its log does not extend its lifetime.
    let look = async |heap: &Value| {
        let heap = heap.as_str().expect("a heap").to_owned();
        get(&node, &format!("/api/sessions/main/log?from={heap}"))
            .await
            .0
    };
    assert_eq!(look(&other).await, 200);
    wait_until("the unnamed branch to be collected", async || {
        look(&other).await == 404
    })
    .await;
    assert_eq!(look(&named).await, 200);
    assert_eq!(result_text(&node, "kept", "n").await, "2");
    assert_eq!(result_text(&node, "main", "n").await, "1");
}

/// A node that loses a blob fetches it again in the background, before any request needs it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_blob_replica_is_repaired() {
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        let flags = ["--blob-check-secs", "1"].map(str::to_owned);
        member.flags.extend(flags);
    }
    fleet.start_all().await;
    let body = json!({"code": LARGE, "session": "s"});
    let request = fleet
        .client
        .post(fleet.members[0].url("/api/exec"))
        .json(&body);
    assert_eq!(request.send().await.expect("a response").status(), 200);
    let directories = || fleet.members.iter().map(|member| member.directory.clone());
    wait_until("a copy on a majority", async || {
        directories().filter(|it| !blobs(it).is_empty()).count() >= 2
    })
    .await;
    let hit = directories().find(|it| !blobs(it).is_empty());
    let hit = hit.expect("a node has the blob");
    let large = blobs(&hit);
    for entry in std::fs::read_dir(hit.join("blobs"))
        .expect("blobs")
        .flatten()
    {
        if entry.file_name().len() == 2 {
            std::fs::remove_dir_all(entry.path()).expect("the removal succeeds");
        }
    }
    assert!(
        blobs(&hit).is_disjoint(&large),
        "the blob must have been removed"
    );
    wait_until("the blob to be fetched again", async || {
        blobs(&hit).is_superset(&large)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_session_expires() {
    let node = Node::start(&["--session-idle-secs", "3"]).await;
    run(&node, "idle", "1").await;
    // Each run resets the idle timer.
    let mut runs = 0;
    wait_until("the idle session to expire", async || {
        runs += 1;
        assert_eq!(
            run(&node, "busy", "globalThis.n = (globalThis.n ?? 0) + 1").await["result"],
            runs
        );
        get(&node, "/api/sessions/idle").await.0 == 404
    })
    .await;
    assert_eq!(get(&node, "/api/sessions/busy").await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn session_does_not_expire_during_run() {
    let node = Node::start(&["--session-idle-secs", "2"]).await;
    let first = run(&node, "s", "let n = 1; n").await;
    run(&node, "idle", "1").await;
    let long = "await new Promise(done => setTimeout(done, 6000)); n += 1";
    let (long, ()) = tokio::join!(
        run(&node, "s", long),
        wait_until("the other session to expire", async || {
            get(&node, "/api/sessions/idle").await.0 == 404
        })
    );
    assert_eq!(
        (&long["result"], &long["parent"]),
        (&json!(2), &first["heap"]),
        "{long}"
    );
}

/// A tag retains a heap, as a session does. A task retains both its starting heap and the heap that it produced.
#[tokio::test(flavor = "multi_thread")]
async fn tags_and_tasks_retain_heaps() {
    let flags = ["--heap-ttl-secs", "2", "--blob-check-secs", "1"];
    let node = Node::start(&flags).await;
    let client = reqwest::Client::new();
    let put = async |tag: &str, body: Value| {
        let request = client
            .put(node.url(&format!("/api/tags/{tag}")))
            .json(&body);
        let reply = request.send().await.expect("a response");
        (
            reply.status().as_u16(),
            reply.json::<Value>().await.expect("JSON"),
        )
    };
    let mut heaps = Vec::new();
    for code in ["let n = 1; n", "n = 2", "n = 3", "n = 4"] {
        heaps.push(run(&node, "main", code).await["heap"].clone());
    }
    let (status, _) = put("good", json!({"heap": heaps[1]})).await;
    assert_eq!(status, 200);
    let (status, problem) = put("bad", json!({"heap": "0".repeat(64)})).await;
    assert_eq!((status, &problem["code"]), (404, &json!("heap_not_found")));
    let listed = async |heap: &Value| {
        let heap = heap.as_str().expect("a heap").to_owned();
        get(&node, &format!("/api/tags?heap={heap}")).await.1["tags"].clone()
    };
    assert_eq!(listed(&heaps[1]).await[0]["name"], "good");
    assert_eq!(listed(&heaps[0]).await, json!([]));
    // Create one task that waits an hour to run in the last heap, and one that has already produced a heap.
    let waits = json!({"code": "n", "heap": heaps[3], "delay_ms": 3_600_000});
    let (status, waits) = post(&node, "/api/tasks", waits).await;
    assert_eq!(status, 201, "{waits}");
    let makes = json!({"code": "n *= 10", "heap": heaps[0]});
    let made = post(&node, "/api/tasks", makes).await.1;
    let made = format!("/api/tasks/{}", made["task_id"].as_str().expect("an id"));
    let (_, ended) = get(&node, &format!("{made}?wait=30")).await;
    assert_eq!(ended["status"], "succeeded", "{ended}");
    let (status, _) = post(
        &node,
        "/api/tasks",
        json!({"code": "1", "heap": "0".repeat(64)}),
    )
    .await;
    assert_eq!(status, 404);
    let look = async |heap: &Value| {
        let heap = heap.as_str().expect("a heap").to_owned();
        get(&node, &format!("/api/sessions/other/log?from={heap}"))
            .await
            .0
    };
    assert_eq!(run(&node, "other", "1").await["result"], 1);
    assert_eq!(delete(&node, "/api/sessions/main").await, 204);
    // Create an unreferenced heap. Once it is gone, the TTL has passed and the collector has run.
    let witness = node
        .exec(json!({"code": "n + 1", "heap": heaps[0]}))
        .await
        .1["heap"]
        .clone();
    wait_until("an unreferenced heap to be collected", async || {
        look(&witness).await == 404
    })
    .await;
    for heap in &heaps {
        assert_eq!(look(heap).await, 200, "{heap}");
    }
    assert_eq!(look(&ended["heap"]).await, 200);
    // Pointing the tag at another heap releases the first heap.
    let (status, _) = put("good", json!({"value": "x", "heap": heaps[0]})).await;
    assert_eq!(status, 200);
    assert_eq!(listed(&heaps[1]).await, json!([]));
    let id = waits["task_id"].as_str().expect("an id");
    assert_eq!(
        post(&node, &format!("/api/tasks/{id}/cancel"), json!({}))
            .await
            .0,
        200
    );
    wait_until("the released heaps to be collected", async || {
        look(&heaps[3]).await == 404 && look(&heaps[1]).await == 404
    })
    .await;
    assert_eq!(look(&heaps[0]).await, 200);
    assert_eq!(delete(&node, &made).await, 204);
    assert_eq!(delete(&node, "/api/tags/good").await, 200);
    wait_until("the last heap to be collected", async || {
        look(&heaps[0]).await == 404
    })
    .await;
}
