//! Tests of large heaps that are backed by memory-mapped files, and of the heap cache.

use std::os::unix::fs::FileExt as _;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::{node_in, post, result_text, run};
use crate::support::{Node, children, wait_until};

fn maps_a_heap(node: &Node) -> bool {
    children(node.pid()).iter().any(|child| {
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", child.pid));
        maps.is_ok_and(|maps| maps.contains("mcp-v8-heap"))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn maps_heap_after_growth_and_restore() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    run(&node, "s", "var n = 0").await;
    assert!(!maps_a_heap(&node));
    run(&node, "s", "var b = new Uint8Array(16 << 20).fill(1); 0").await;
    wait_until("the heap to be mapped", async || maps_a_heap(&node)).await;
    assert_eq!(
        result_text(&node, "s", "b.fill(2, 7 << 20); b[9] + ++n").await,
        "2"
    );
    node.signal(Signal::KILL);
    node.wait_for_exit().await;

    let node = node_in(directory.path(), &[]).await;
    let code = "[b.indexOf(2) >> 20, b.includes(0), n].join()";
    assert_eq!(result_text(&node, "s", code).await, "'7,false,1'");
    assert!(maps_a_heap(&node));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_growth_is_mapped_before_the_response() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    run(&node, "s", "var b = new Uint8Array(40 << 20).fill(1); 0").await;
    assert!(maps_a_heap(&node));
    assert_eq!(result_text(&node, "s", "++b[30 << 20]").await, "2");
    assert_eq!(session_metric(&node, FROM_FILE).await, 0);
    node.signal(Signal::KILL);
    node.wait_for_exit().await;

    let node = node_in(directory.path(), &[]).await;
    let code = "[b.indexOf(2) >> 20, b.includes(0)].join()";
    assert_eq!(result_text(&node, "s", code).await, "'30,false'");
}

const LARGE: &str = "var n = 0, b = new Uint8Array(16 << 20).fill(1); 0";
const FROM_FILE: &str = "restores_from_file_total";

pub(super) async fn session_metric(node: &Node, name: &str) -> u64 {
    let text = node.get("/metrics").await.text().await.expect("text");
    let name = format!("mcp_v8_session_{name} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&name));
    value.expect("the metric exists").parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread")]
async fn forks_share_mapped_heap_and_diverge() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let heap = run(&node, "template", LARGE).await["heap"].take();
    node.signal(Signal::TERM);
    node.wait_for_exit().await;

    let node = node_in(directory.path(), &[]).await;
    let branch = async |number: u8| {
        let name = format!("branch-{number}");
        post(&node, "/api/sessions", json!({"name": name, "heap": heap})).await;
        result_text(&node, &name, &format!("b[{number} << 20] += {number}")).await
    };
    let all = futures::future::join_all([1, 2, 3].map(branch)).await;
    assert_eq!(all, ["2", "3", "4"]);
    let code = "[1, 2, 3].map(it => b[it << 20]).join()";
    assert_eq!(result_text(&node, "branch-2", code).await, "'1,3,1'");
    assert_eq!(session_metric(&node, FROM_FILE).await, 2);
    let mb = session_metric(&node, "warm_bytes").await >> 20;
    assert!((16..32).contains(&mb), "{mb} MB");
}

#[tokio::test(flavor = "multi_thread")]
async fn evicted_heap_restores_from_cache_unless_corrupt() {
    // The cache is disabled on memory-backed file systems, which the default temporary directory may be.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let flags = ["--sessions-warm-max", "1", "--heap-cache-mb", "40"];
    let node = node_in(directory.path(), &flags).await;
    let restore = directory.path().canonicalize().expect("the file exists");
    let files = || {
        let all = std::fs::read_dir(format!("/proc/{}/fd", node.pid()))
            .expect("list the node's file descriptors");
        let named = all.filter_map(|it| {
            let path = it.ok()?.path();
            Some((std::fs::read_link(&path).ok()?, path))
        });
        let cached = named.filter(|(name, _)| name.starts_with(restore.join("restore")));
        cached.map(|(_, path)| path).collect::<Vec<_>>()
    };
    run(&node, "s", LARGE).await;
    wait_until("the heap to be cached", async || {
        // A session is not evicted while background work holds its lock.
        run(&node, "other", "1").await;
        session_metric(&node, "cache_bytes").await > 16 << 20
    })
    .await;
    // This run is not committed, so the session's head still matches the cached file.
    let greedy = json!({"session": "s", "memory_mb": 8, "timeout_ms": 20_000,
        "code": "b.includes(0); b.fill(2, 0, 12 << 20); for (;;);"});
    assert_eq!(node.exec(greedy).await.1["status"], "out_of_memory");
    assert_eq!(session_metric(&node, FROM_FILE).await, 1);

    run(&node, "other", "1").await;
    let [file] = &files()[..] else {
        panic!("one heap is cached: {:?}", files());
    };
    let file = std::fs::File::options()
        .write(true)
        .open(file)
        .expect("open the cached file for writing");
    file.write_all_at(&[0], 16 << 20).expect("a byte");
    file.write_all_at(&[7], (16 << 20) + 1).expect("a byte");
    assert_eq!(
        result_text(&node, "s", "b.every(it => it == 1) && ++n").await,
        "1"
    );
    assert_eq!(session_metric(&node, FROM_FILE).await, 1);
}

/// Disables state verification, as in production, because only then is the base image omitted from the cached file.
#[tokio::test(flavor = "multi_thread")]
async fn small_heap_restores_from_cache_and_commits() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let flags = ["--sessions-warm-max", "1", "--verify-states=false"];
    let node = node_in(directory.path(), &flags).await;
    run(
        &node,
        "s",
        "var n = 0, b = new Uint8Array(2 << 20).fill(1); 0",
    )
    .await;
    for _ in 0..300 {
        run(&node, "s", "b[++n << 12]++").await;
    }
    run(&node, "other", "1").await;
    let cached = async || session_metric(&node, "cache_bytes").await > 0;
    wait_until("the heap to be cached", cached).await;
    assert!(session_metric(&node, "cache_bytes").await < 8 << 20);
    let code = "[n, b.reduce((a, b) => a + b) - b.length].join()";
    assert_eq!(result_text(&node, "s", code).await, "'300,300'");
    assert_eq!(session_metric(&node, FROM_FILE).await, 1);
    node.signal(Signal::KILL);
    node.wait_for_exit().await;

    let node = node_in(directory.path(), &flags).await;
    assert_eq!(result_text(&node, "s", code).await, "'300,300'");
}

/// Sends SIGBUS, as the kernel does when it cannot read a mapped page from disk.
#[tokio::test(flavor = "multi_thread")]
async fn session_is_restored_after_sigbus() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    run(&node, "s", LARGE).await;
    wait_until("the heap to be mapped", async || maps_a_heap(&node)).await;
    let restores = session_metric(&node, "restore_seconds_count").await;
    let spins =
        node.exec(json!({"session": "s", "code": "n = 7; for (;;);", "timeout_ms": 60_000}));
    let fails = wait_until("the run to be busy", async || {
        let at_work = children(node.pid()).into_iter().find(|child| {
            let time =
                std::fs::read_to_string(format!("/proc/{}/stat", child.pid)).unwrap_or_default();
            let fields: Vec<_> = time
                .rsplit(')')
                .next()
                .unwrap_or_default()
                .split(' ')
                .collect();
            // The process is running and has used more than half a second of CPU time.
            fields.get(1) == Some(&"R") && fields[12].parse::<u64>().is_ok_and(|ticks| ticks > 50)
        });
        let pid = at_work.and_then(|it| Pid::from_raw(it.pid));
        pid.is_some_and(|pid| kill_process(pid, Signal::BUS).is_ok())
    });
    let ((_, reply), ()) = tokio::join!(spins, fails);
    assert_eq!(reply["status"], "crashed", "{reply}");
    assert_eq!(result_text(&node, "s", "b[9] + n").await, "1");
    assert_eq!(
        session_metric(&node, "restore_seconds_count").await,
        restores + 1
    );
    assert_eq!(session_metric(&node, FROM_FILE).await, 0);
}
