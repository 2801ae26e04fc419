//! Tests of the worker process lifecycle: crashes, zygote replacement, reaping and shutdown.

use std::process::Stdio;
use std::time::{Duration, Instant};

use futures::future::join_all;
use rustix::process::Signal;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::timeout;

use crate::support::{
    Node, PATIENCE, ZYGOTES, assert_within, children, process, program, signal, wait_until,
};

/// Returns the process id of the only active run: the child that is using CPU time. Zygotes, which are also busy while
/// starting, are excluded because they lead their process group.
async fn busy_child(server: &Node) -> i32 {
    let mut busy = None;
    wait_until("a busy process", async || {
        busy = children(server.pid())
            .into_iter()
            .filter(|child| child.pid != child.group)
            .find(|child| child.state == 'R' && child.user_ticks >= 5);
        busy.is_some()
    })
    .await;
    busy.expect("set by the preceding wait").pid
}

/// Killing a run's process fails only that execution.
#[tokio::test(flavor = "multi_thread")]
async fn killed_run_does_not_affect_others() {
    let server = Node::start(&[]).await;
    for deadly in [Signal::KILL, Signal::SEGV, Signal::ABORT] {
        let other = server
            .submit(json!({"code": "await new Promise(r => setTimeout(r, 1500)); 'other'"}))
            .await;
        let id = server.submit_loop().await;
        signal(busy_child(&server).await, deadly);
        let got = server.wait(&id).await;
        assert_eq!(got["status"], "crashed", "{deadly:?}: {got}");
        assert_eq!(got["error"]["code"], "worker_crashed", "{got}");
        assert_eq!(got["output"], "on\n");
        assert_eq!(server.wait(&other).await["result"], "other", "{deadly:?}");
        assert_eq!(server.run("1 + 2").await["result"], 3);
    }
}

/// A zygote that dies under load is replaced, and no request fails.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_zygote_is_replaced() {
    let server = Node::start(&["--runs-ready", "2"]).await;
    let first = server.zygote_pid().await;
    let load = join_all((0..6).map(async |_| {
        for _ in 0..60 {
            assert_eq!(server.run("1 + 2").await["result"], 3);
        }
    }));
    let killer = async {
        let mut last = 0;
        for deadly in [Signal::KILL, Signal::SEGV, Signal::ABORT] {
            let pid = server.zygote_pid().await;
            signal(pid, deadly);
            wait_until("another zygote", async || {
                last = server.zygote_pid().await;
                last != pid
            })
            .await;
        }
        last
    };
    let (_, last) = tokio::join!(load, killer);
    assert_ne!(first, last);
    assert!(server.execution_stats().await["zygote_starts"].as_u64() >= Some(4));
    assert_eq!(server.run("1 + 2").await["result"], 3);
}

/// A crash triggers a zygote restart. Restarts are rate-limited, because starting a zygote costs more than a run.
#[tokio::test(flavor = "multi_thread")]
async fn zygote_restarts_are_rate_limited() {
    let server = Node::start(&["--runs-ready", "2"]).await;
    let first = server.zygote_pid().await;
    let start = Instant::now();
    for _ in 0..6 {
        let id = server.submit_loop().await;
        signal(busy_child(&server).await, Signal::KILL);
        assert_eq!(server.wait(&id).await["status"], "crashed");
    }
    wait_until("another zygote", async || {
        server.zygote_pid().await != first
    })
    .await;
    let starts = server.execution_stats().await["zygote_starts"].as_u64();
    let seconds = start.elapsed().as_secs();
    assert!(starts <= Some(2 + seconds), "{starts:?} in {seconds} s");
    assert_eq!(server.run("1 + 2").await["result"], 3);
}

/// The old zygote serves until its replacement is warm. Under load, a zygote always exists, every result is correct,
/// and all retired processes are reaped.
#[tokio::test(flavor = "multi_thread")]
async fn zygote_restarts_leave_no_gap_or_zombie() {
    let server = Node::start(&["--runs-ready", "4"]).await;
    let renewed = std::sync::atomic::AtomicBool::new(false);
    let over = || renewed.load(std::sync::atomic::Ordering::Relaxed);
    let load = join_all((0..8).map(async |_| {
        while !over() {
            assert_eq!(server.run("1 + 2").await["result"], 3);
        }
    }));
    let watch = assert_within("three renewals", 3 * PATIENCE, async || {
        let figures = server.execution_stats().await;
        assert!(figures["zygote_pid"].is_i64(), "no zygote: {figures}");
        over()
    });
    let crashes = async {
        for round in 2..=4 {
            let id = server.submit_loop().await;
            let busy = busy_child(&server).await;
            signal(busy, Signal::SEGV);
            assert_eq!(server.wait(&id).await["status"], "crashed");
            wait_until("another zygote", async || {
                server.execution_stats().await["zygote_starts"].as_u64() >= Some(round)
            })
            .await;
        }
        renewed.store(true, std::sync::atomic::Ordering::Relaxed);
    };
    tokio::join!(load, watch, crashes);
    let (processes, _) = server.wait_until_idle().await;
    assert_eq!(processes, ZYGOTES + 4);
}

/// Pre-forked processes that died while idle are not given requests.
#[tokio::test(flavor = "multi_thread")]
async fn killed_forks_are_not_used() {
    let server = Node::start(&["--runs-ready", "4"]).await;
    for _ in 0..5 {
        server.wait_until_idle().await;
        let zygote = server.zygote_pid().await;
        let waiting = children(server.pid());
        for child in waiting.iter().filter(|child| child.pid != zygote) {
            signal(child.pid, Signal::KILL);
        }
        assert_eq!(waiting.len(), ZYGOTES + 4);
        // The kernel takes a moment to terminate the processes.
        wait_until("the forks to die", async || {
            let dead = |pid| process(pid).is_none_or(|now| now.state == 'Z');
            waiting
                .iter()
                .all(|child| child.pid == zygote || dead(child.pid))
        })
        .await;
        let got = server.run("1 + 2").await;
        assert_eq!(got["result"], 3, "{got}");
    }
}

/// No worker outlives a node that is killed without cleanup, including the zygote, idle forks and runs that never
/// yield.
#[tokio::test(flavor = "multi_thread")]
async fn everything_dies_with_the_node() {
    let server = Node::start(&["--runs-ready", "4"]).await;
    server.submit_loop().await;
    server.submit_loop().await;
    let all = children(server.pid());
    assert!(all.len() >= 3, "{all:?}");
    server.signal(Signal::KILL);
    server.wait_for_exit().await;
    let start = Instant::now();
    assert_within("all workers to end", Duration::from_secs(5), async || {
        // A zombie counts as dead. Its new parent is responsible for reaping it.
        all.iter().all(|worker| {
            process(worker.pid)
                .is_none_or(|now| now.start_ticks != worker.start_ticks || now.state == 'Z')
        })
    })
    .await;
    println!("all workers ended {:?} after the node", start.elapsed());
}

#[tokio::test]
async fn sighup_during_startup_causes_a_reload() {
    let temporary = tempfile::tempdir().expect("a directory for temporary files");
    let mut node = program()
        .args(["--http-port", "0"])
        .env("TMPDIR", temporary.path())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn the process");
    let pid = node.id().and_then(|id| i32::try_from(id).ok());
    let mut log = BufReader::new(node.stderr.take().expect("the stream is piped")).lines();
    let mut wait_for_line = async |text: &str| loop {
        let line = timeout(PATIENCE, log.next_line()).await.expect(text);
        let line = line.expect("UTF-8 output").expect("the node is running");
        if line.contains(text) {
            break;
        }
    };
    wait_for_line("data in").await;
    signal(pid.expect("a process id"), Signal::HUP);
    wait_for_line("reloaded the secrets").await;
}

/// On SIGTERM the node reports not ready, finishes active runs and exits with code 0.
#[tokio::test(flavor = "multi_thread")]
async fn sigterm_drains_active_runs() {
    let server = Node::start(&[]).await;
    let body =
        json!({"code": "console.log('on'); await new Promise(r => setTimeout(r, 2500)); 'whole'"});
    let request = server.post_request("/api/exec").json(&body).send();
    let request = tokio::spawn(request);
    wait_until("the run", async || {
        server.get_json("/api/executions?status=running").await["executions"][0].is_object()
    })
    .await;
    // Open a connection now for the readiness checks, because a stopping server accepts no new ones.
    let ready = server
        .get_request("/readyz")
        .send()
        .await
        .expect("a response");
    assert_eq!(ready.status(), 200);
    server.signal(Signal::TERM);
    wait_until("the node to be not ready", async || {
        let answer = server.get_request("/readyz").send().await;
        answer.is_ok_and(|answer| answer.status() == 503)
    })
    .await;
    let response = request.await.expect("no panic").expect("a response");
    assert_eq!(response.status(), 200);
    let got: serde_json::Value = response.json().await.expect("JSON");
    assert_eq!(got["result"], "whole", "{got}");
    assert_eq!(server.wait_for_exit().await.0, Some(0));
}

/// Every process that exits is reaped.
#[tokio::test(flavor = "multi_thread")]
async fn no_zombies() {
    let server = Node::start(&["--runs-ready", "4"]).await;
    for _ in 0..30 {
        join_all((0..10).map(|_| server.run("1 + 2"))).await;
    }
    let (processes, _) = server.wait_until_idle().await;
    assert_eq!(processes, ZYGOTES + 4);
    let zombies = children(server.pid())
        .into_iter()
        .filter(|child| child.state == 'Z')
        .count();
    assert_eq!(zombies, 0);
}

/// Forks for stateless runs map the base image, and their writes never reach it.
#[tokio::test(flavor = "multi_thread")]
async fn runs_do_not_modify_mapped_base_image() {
    let server = Node::start(&["--runs-ready", "2"]).await;
    server.wait_until_idle().await;
    let zygote = server.zygote_pid().await;
    for child in children(server.pid()) {
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", child.pid));
        let is_mapped = maps.expect("readable").contains("mcp-v8-base-image");
        assert_eq!(is_mapped, child.pid != zygote, "{child:?}");
    }
    let code = "const was = typeof Math.mark; Math.mark = 1;
        for (let i = 0; i < 40; i++) new ArrayBuffer(4 << 20); was + require('path').sep";
    for _ in 0..5 {
        assert_eq!(server.run(code).await["result"], "undefined/");
    }
}

/// After large runs, forks come from the zygote that does not map the base image. They have the same sandbox.
#[tokio::test(flavor = "multi_thread")]
async fn forks_adapt_to_the_size_of_runs() {
    let server = Node::start(&["--runs-ready", "2"]).await;
    let zygote = server.zygote_pid().await;
    let mut sandboxes = Vec::new();
    for (length, unmapped_forks) in [(20_000, 2), (1, 0)] {
        let code = format!("Array.from({{ length: {length} }}, (_, id) => ({{ id }})).length");
        for _ in 0..4 {
            assert_eq!(server.run(&code).await["result"], length);
            server.wait_until_idle().await;
        }
        let mut unmapped = 0;
        let mut sandbox = Vec::new();
        for child in children(server.pid())
            .iter()
            .filter(|child| child.pid != zygote)
        {
            let read = |name| {
                std::fs::read_to_string(format!("/proc/{}/{name}", child.pid)).expect("readable")
            };
            unmapped += usize::from(!read("maps").contains("mcp-v8-base-image"));
            let text = read("status") + &read("limits");
            let is_relevant = |line: &&str| {
                ["Seccomp", "THP_enabled", "Max processes"]
                    .iter()
                    .any(|name| line.starts_with(name))
            };
            sandbox.push(text.lines().filter(is_relevant).collect::<String>());
        }
        assert_eq!(unmapped, unmapped_forks, "after {length} objects");
        sandbox.sort();
        sandboxes.push(sandbox);
    }
    assert_eq!(sandboxes[0], sandboxes[1]);
}

/// Returns the process's mappings in the address range that images capture.
fn region(pid: i32) -> Vec<String> {
    const REGION: std::ops::Range<u64> = 0x1000_0000_0000..0x1800_0000_0000;
    let maps = std::fs::read_to_string(format!("/proc/{pid}/maps")).expect("readable");
    maps.lines()
        .filter(|line| {
            let start = line.split('-').next().unwrap_or_default();
            u64::from_str_radix(start, 16).is_ok_and(|start| REGION.contains(&start))
        })
        .map(|line| {
            line.split_whitespace()
                .take(3)
                .collect::<Vec<_>>()
                .join(" ")
        })
        .collect()
}

/// Two zygotes started the same way have identical mappings: addresses, sizes and protections.
#[tokio::test(flavor = "multi_thread")]
async fn two_starts_have_the_same_mappings() {
    let (one, other) = (Node::start(&[]).await, Node::start(&[]).await);
    let (one, other) = (
        region(one.zygote_pid().await),
        region(other.zygote_pid().await),
    );
    assert!(one.len() > 10, "{one:?}");
    assert_eq!(one, other);
}
