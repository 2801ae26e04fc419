//! Partial partitions: connections that fail in one direction, or between some nodes only.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stored_data::blobs::{Pack, PackEncoding};

use super::fleet::Fleet;
use super::wire::{Block, Link, NodeProxies};
use crate::support::{PATIENCE, wait_until};

pub(super) const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";

pub(super) async fn fleet_with(flags: &str) -> Fleet {
    let mut fleet = Fleet::three_proxied_nodes_unstarted().await;
    for member in &mut fleet.members {
        member.flags.extend(flags.split(' ').map(str::to_owned));
    }
    // The tests decide which nodes have a blob.
    fleet.configure("blobs.copies = 'majority'");
    fleet.start_all().await;
    fleet
}

/// Three nodes whose leases outlast the test, so that no recovery is due to an expired lease.
async fn fleet() -> Fleet {
    fleet_with("--node-lease-secs 300").await
}

/// Three nodes that keep their leader on a loaded machine.
async fn steady_fleet() -> Fleet {
    fleet_with("--node-lease-secs 300 --election-ms-min 1000 --election-ms-max 4000").await
}

pub(super) fn wires(fleet: &Fleet) -> &NodeProxies {
    fleet.wires.as_ref().expect("the fleet has wires")
}

pub(super) fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

async fn exec(fleet: &Fleet, node: usize, body: Value) -> (u16, Value) {
    let request = fleet.client.post(fleet.members[node].url("/api/exec"));
    let reply = request.json(&body).timeout(PATIENCE).send().await;
    let reply = reply.expect("the node replies");
    (reply.status().as_u16(), reply.json().await.expect("JSON"))
}

/// Runs `code` in the session `s`, retrying under one idempotency key, and returns its result.
pub(super) async fn run(fleet: &Fleet, node: usize, key: &str, code: &str) -> Value {
    let body = json!({"code": code, "session": "s", "idempotency_key": key});
    let mut result = Value::Null;
    wait_until("a run to succeed", async || {
        let (status, reply) = exec(fleet, node, body.clone()).await;
        assert!([200, 503, 504].contains(&status), "{reply}");
        result = reply["result"].clone();
        status == 200
    })
    .await;
    result
}

pub(super) async fn text(fleet: &Fleet, node: usize, path: &str) -> (u16, String) {
    let reply = fleet.client.get(fleet.members[node].url(path)).send().await;
    let reply = reply.expect("the node replies");
    (reply.status().as_u16(), reply.text().await.expect("text"))
}

/// Waits until `/readyz` reports the node as isolated, and `admin status` names the connection that fails.
async fn await_alarms(fleet: &Fleet, isolated: usize, (from, to): (usize, usize)) {
    wait_until("/readyz to fail", async || {
        text(fleet, isolated, "/readyz").await == (503, "isolated\n".to_owned())
    })
    .await;
    let problem = format!("{} cannot connect to", fleet.members[from].name);
    wait_until("admin status to fail", async || {
        let status = fleet.admin(&["status"]).await;
        let line = status.out.lines().find(|line| line.contains(&problem));
        status.code == Some(1) && line.is_some_and(|line| line.contains(&fleet.members[to].name))
    })
    .await;
}

pub(super) async fn heal(fleet: &Fleet) {
    wires(fleet).heal();
    wait_until("a healthy cluster", async || {
        fleet.admin(&["status"]).await.code == Some(0)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_accepts_no_connections_hands_over() {
    let fleet = fleet().await;
    for block in [Block::Drop, Block::Reset] {
        let leader = fleet.leader().await;
        let started = Instant::now();
        for follower in others(leader) {
            wires(&fleet).block(follower, leader, block);
        }
        for follower in others(leader) {
            wait_until("a write through a follower", async || {
                fleet.put(follower, "tag", json!(1)).await.status() == 200
            })
            .await;
        }
        println!("{block:?}: writes resumed after {:?}", started.elapsed());
        await_alarms(&fleet, leader, (others(leader)[0], leader)).await;
        assert_ne!(fleet.leader().await, leader);
        heal(&fleet).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_connect_out_releases_its_sessions() {
    let fleet = fleet().await;
    let owner = fleet.follower().await;
    assert_eq!(run(&fleet, owner, "first", INCREMENT).await, 1);
    let started = Instant::now();
    for other in others(owner) {
        wires(&fleet).block(owner, other, Block::Reset);
    }
    assert_eq!(run(&fleet, others(owner)[0], "second", INCREMENT).await, 2);
    println!("the session resumed after {:?}", started.elapsed());
    await_alarms(&fleet, owner, (owner, others(owner)[0])).await;
    let (status, refused) = exec(&fleet, owner, json!({"code": INCREMENT, "session": "s"})).await;
    assert_eq!((status, &refused["code"]), (503, &json!("no_leader")));
    heal(&fleet).await;
    assert_eq!(run(&fleet, owner, "third", INCREMENT).await, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_reach_the_leader_runs_sessions_through_a_peer() {
    let fleet = fleet().await;
    let leader = fleet.leader().await;
    let [node, _] = others(leader);
    assert_eq!(run(&fleet, node, "first", INCREMENT).await, 1);
    wires(&fleet).block(node, leader, Block::Drop);
    await_alarms(&fleet, node, (node, leader)).await;
    assert_eq!(run(&fleet, node, "second", INCREMENT).await, 2);
    let log = fleet.members[leader].log();
    assert!(!log.contains("transferring the leadership"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_keyed_run_whose_connection_breaks_is_never_refused() {
    let fleet = fleet().await;
    let owner = fleet.leader().await;
    let [through, _] = others(owner);
    assert_eq!(run(&fleet, owner, "first", INCREMENT).await, 1);
    let code = format!("await new Promise(done => setTimeout(done, 3000)); {INCREMENT}");
    let body = json!({"code": code, "session": "s", "idempotency_key": "slow"});
    let cut = async {
        wait_until("the run to start", async || {
            let (_, list) = fleet.get(owner, "/api/executions?status=running").await;
            list["executions"]
                .as_array()
                .is_some_and(|it| !it.is_empty())
        })
        .await;
        for other in others(through) {
            wires(&fleet).block(through, other, Block::Reset);
        }
    };
    let ((status, reply), ()) = tokio::join!(exec(&fleet, through, body), cut);
    assert_eq!((status, &reply["code"]), (504, &json!("outcome_unknown")));
    assert_eq!(run(&fleet, owner, "slow", &code).await, 2);
    assert_eq!(run(&fleet, owner, "last", "n").await, 2, "it ran once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_does_not_wait_for_a_step_that_it_cannot_commit() {
    let mut fleet = fleet_with("--node-lease-secs 8").await;
    let leader = fleet.leader().await;
    let [owner, successor] = others(leader);
    assert_eq!(run(&fleet, owner, "first", INCREMENT).await, 1);
    // The step would otherwise wait for this.
    wait_until("the engine to be stored", async || {
        let engines = fleet.admin(&["-o", "json", "engines"]).await;
        let engines: Value = serde_json::from_str(&engines.out).unwrap_or_default();
        engines["engines"][0]["kept"] == true
    })
    .await;
    let code = "const end = Date.now() + 2000; while (Date.now() < end); await sleep('1d')";
    let task = fleet.client.post(fleet.members[owner].url("/api/tasks"));
    let task = task.json(&json!({"code": code, "session": "s"})).send();
    assert!(task.await.expect("the node replies").status().is_success());
    wait_until("the task to start", async || {
        let (_, list) = fleet.get(owner, "/api/executions?status=running").await;
        list["executions"][0].is_object()
    })
    .await;
    wires(&fleet).set(owner, Link::Cut);
    // A cut link would deliver the successor's heartbeats late.
    wires(&fleet).block(successor, owner, Block::Reset);
    wait_until("the node to lose its leader", async || {
        fleet.members[owner]
            .log()
            .contains("no leader: this node sees")
    })
    .await;
    // The node never learns of the new leader, which would refuse its step.
    fleet
        .admin_ok(&["transfer-leader", &fleet.members[successor].name])
        .await;
    fleet
        .admin_ok(&["members", "remove", &fleet.members[owner].name, "--force"])
        .await;
    wires(&fleet).heal();
    fleet.wait_for_exit(owner).await;
    let log = fleet.members[owner].log();
    assert!(log.contains("stopped cancelled=0"), "{log}");
}

/// A node's blob files, relative to its directory. The large blobs of the engine, which are stored in the background,
/// are left out.
fn blob_files(fleet: &Fleet, node: usize) -> BTreeSet<PathBuf> {
    let blobs = std::fs::read_dir(fleet.members[node].directory.join("blobs"));
    let shards = blobs.expect("the directory exists").flatten();
    let mut files = BTreeSet::new();
    for shard in shards.filter(|it| it.file_name().len() == 2) {
        for blob in std::fs::read_dir(shard.path()).expect("a shard").flatten() {
            if blob.metadata().is_ok_and(|it| it.len() < 2 << 20) {
                files.insert(
                    ["blobs".into(), shard.file_name(), blob.file_name()]
                        .iter()
                        .collect(),
                );
            }
        }
    }
    files
}

fn remove_blobs(fleet: &Fleet, node: usize, files: &BTreeSet<PathBuf>) {
    assert!(!files.is_empty(), "the test stored no blob");
    for file in files {
        std::fs::remove_file(fleet.members[node].directory.join(file)).expect("a blob");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_blob_is_relayed_or_retryable_and_never_damaged() {
    let mut fleet = steady_fleet().await;
    let leader = fleet.leader().await;
    let [holder, reader] = others(leader);
    // The blob gets the holders `holder` and `leader`, and then remains on `holder` alone.
    wires(&fleet).block(holder, reader, Block::Reset);
    let code = "var big = Array.from({length: 50_000}, (_, i) => ({i})); big.length";
    assert_eq!(run(&fleet, holder, "first", code).await, 50_000);
    let (_, session) = fleet.get(reader, "/api/sessions/s").await;
    remove_blobs(&fleet, leader, &blob_files(&fleet, leader));
    let branch = json!({"code": "big.length", "heap": session["heap"]});

    fleet.kill(holder);
    let (status, reply) = exec(&fleet, reader, branch.clone()).await;
    assert_eq!((status, &reply["code"]), (503, &json!("unavailable")));

    wires(&fleet).block(reader, holder, Block::Drop);
    fleet.start(holder).await;
    let started = Instant::now();
    wait_until("the leader to relay the blob", async || {
        let (status, reply) = exec(&fleet, reader, branch.clone()).await;
        assert!([200, 503].contains(&status), "{reply}");
        reply["result"] == 50_000
    })
    .await;
    println!("the relayed restore took {:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_cannot_reach_its_files_is_not_committed() {
    let mut fleet = steady_fleet().await;
    let leader = fleet.leader().await;
    let [holder, reader] = others(leader);
    // `reader` owns the session and has it in memory, but has never read the uploaded pack.
    assert_eq!(run(&fleet, reader, "first", INCREMENT).await, 1);
    let url = fleet.members[holder].url("/api/sessions/s/files/data.bin");
    let contents = vec![7; 1 << 20];
    let id = Pack::new(&contents, PackEncoding::Compressed)
        .id()
        .to_string();
    let packs_of = |node| {
        let mut files = blob_files(&fleet, node);
        files.retain(|path| path.ends_with(&id));
        files
    };
    // The third copy is best effort: its transfer is abandoned after about ten seconds on an overloaded machine.
    let mut uploaded_at: Option<Instant> = None;
    wait_until("every node to store the pack", async || {
        if uploaded_at.is_none_or(|at| at.elapsed() > Duration::from_secs(15)) {
            let uploaded = fleet.client.put(&url).body(contents.clone()).send().await;
            assert!(uploaded.expect("the node replies").status().is_success());
            uploaded_at = Some(Instant::now());
        }
        (0..3).all(|node| !packs_of(node).is_empty())
    })
    .await;
    let stored = packs_of(holder);
    for node in [reader, leader] {
        remove_blobs(&fleet, node, &stored);
    }
    fleet.kill(holder);
    let code = "n++; (await import('node:fs')).readFileSync('data.bin').length";
    let (status, reply) = exec(&fleet, reader, json!({"code": code, "session": "s"})).await;
    assert_eq!(
        (status, &reply["code"]),
        (503, &json!("unavailable")),
        "{reply}"
    );
    fleet.start(holder).await;
    assert_eq!(run(&fleet, reader, "second", code).await, 1 << 20);
    assert_eq!(run(&fleet, reader, "third", "n").await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_lease_has_expired_does_not_claim_to_be_starting() {
    let fleet = fleet_with("--node-lease-secs 4").await;
    // Not the first node, from which `admin status` gets the member list.
    let node = if fleet.leader().await == 2 { 1 } else { 2 };
    assert_eq!(run(&fleet, node, "first", INCREMENT).await, 1);
    // Either peer may become the leader.
    for peer in others(node) {
        wires(&fleet).block(node, peer, Block::Reset);
    }
    wait_until("the lease to expire", async || {
        let status = fleet.status().await;
        let mut members = status["members"].as_array().into_iter().flatten();
        members.any(|it| it["name"] == fleet.members[node].name && it["alive"] == false)
    })
    .await;
    wires(&fleet).heal();
    wait_until("the node to claim a session", async || {
        let (status, reply) = exec(&fleet, node, json!({"code": "1", "session": "new"})).await;
        assert_ne!(reply["code"], "not_member", "{reply}");
        status == 200
    })
    .await;
}
