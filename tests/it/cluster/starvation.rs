//! Busy nodes keep their leader, answer health checks, and are not mistaken for a slow network.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::fleet::Fleet;
use super::partitions::{INCREMENT, others, run};
use crate::support::wait_until;

async fn fleet() -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.has_production_timing = true;
    fleet.start_all().await;
    wait_until("a healthy cluster", async || {
        fleet.admin(&["status"]).await.code == Some(0)
    })
    .await;
    fleet
}

/// The highest term of any node, which every election raises.
async fn term(fleet: &Fleet) -> u64 {
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().expect("a list of nodes");
    let terms = nodes.iter().filter_map(|node| node["term"].as_u64());
    terms.max().expect("a node answers")
}

/// Lets the nodes run for only a moment between stalls, as a CPU quota does, until `work` has finished.
async fn throttle(fleet: &Fleet, nodes: &[usize], stall: Duration, work: impl Future<Output = ()>) {
    let signal = |signal| {
        nodes
            .iter()
            .for_each(|node| fleet.members[*node].signal(signal))
    };
    let stalls = async {
        loop {
            signal(Signal::STOP);
            tokio::time::sleep(stall).await;
            signal(Signal::CONT);
            tokio::time::sleep(Duration::from_millis(80)).await;
        }
    };
    tokio::select! {
        () = work => signal(Signal::CONT),
        () = stalls => {}
    }
}

async fn await_overload(fleet: &Fleet, node: usize) {
    let problem = format!("{} is overloaded", fleet.members[node].name);
    wait_until(&problem, async || {
        let status = fleet.admin(&["status"]).await;
        assert!(!status.out.contains("round trip"), "{}", status.out);
        status.out.contains(&problem) && status.out.contains("more CPU")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_mcp_call_delays_neither_heartbeats_nor_health_checks() {
    let fleet = fleet().await;
    let before = term(&fleet).await;
    let leader = &fleet.members[fleet.leader().await];
    let rows: Vec<Value> = (0..220_000)
        .map(|id| json!({"id": id, "name": "a row of data", "ok": true}))
        .collect();
    let arguments = json!({"code": "input.length", "input": rows});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "run_js", "arguments": arguments}});
    let request = (fleet.client.post(leader.url("/mcp")))
        .header("accept", "application/json, text/event-stream")
        .json(&call);
    let answered = async { request.send().await.unwrap().text().await.unwrap() };
    let checks = async {
        loop {
            let started = Instant::now();
            let check = fleet.client.get(leader.url("/readyz")).send().await;
            assert_eq!(check.unwrap().status(), 200);
            // HAProxy's `timeout check`.
            assert!(started.elapsed() < Duration::from_secs(3));
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        reply = answered => assert!(reply.contains("220000"), "{reply:.500}"),
        () = checks => {}
    }
    assert_eq!(term(&fleet).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_starved_leader_is_reported_as_overloaded() {
    let fleet = fleet().await;
    let leader = fleet.leader().await;
    let work = async {
        await_overload(&fleet, leader).await;
        assert_eq!(run(&fleet, others(leader)[0], "key", INCREMENT).await, 1);
    };
    throttle(&fleet, &[leader], Duration::from_millis(400), work).await;
    let log = fleet.members[leader].log();
    assert!(!log.contains("the links of this node"), "{log}");
    wait_until("a healthy cluster", async || {
        fleet.admin(&["status"]).await.code == Some(0)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_stall_together_keep_their_leader() {
    let fleet = fleet().await;
    let before = term(&fleet).await;
    let work = async {
        for node in 0..3 {
            await_overload(&fleet, node).await;
        }
    };
    // Longer than the longest election timeout.
    throttle(&fleet, &[0, 1, 2], Duration::from_millis(1300), work).await;
    assert_eq!(run(&fleet, 0, "key", INCREMENT).await, 1);
    assert_eq!(term(&fleet).await, before);
}
