//! Tests of sessions in a three-node cluster: any node accepts any run, and losing a node loses no data.

use std::time::{Duration, Instant};

use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::fleet::Fleet;
use crate::cluster::wire::{Link, NodeProxies};
use crate::support::{PATIENCE, wait_until};

const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";

async fn exec(fleet: &Fleet, index: usize, body: &Value) -> Option<(StatusCode, Value)> {
    let request = fleet.client.post(fleet.members[index].url("/api/exec"));
    let reply = request.json(body).timeout(PATIENCE / 2).send().await.ok()?;
    Some((reply.status(), reply.json().await.ok()?))
}

async fn run(fleet: &Fleet, index: usize, session: &str, code: &str) -> Value {
    let body = json!({"code": code, "session": session});
    let (status, reply) = exec(fleet, index, &body).await.expect("a response");
    assert_eq!(status, StatusCode::OK, "{code} on {index}: {reply}");
    reply
}

async fn owner(fleet: &Fleet, through: usize, session: &str) -> usize {
    let (_, info) = fleet
        .get(through, &format!("/api/sessions/{session}"))
        .await;
    let name = info["node"].as_str().unwrap_or_else(|| panic!("{info}"));
    let index = fleet.members.iter().position(|member| member.name == name);
    index.expect("a member")
}

/// Retries a request on each node in turn until it succeeds, like a client behind a load balancer.
pub async fn exec_with_retries(fleet: &Fleet, first: usize, body: &Value) -> Value {
    let begun = Instant::now();
    let mut at = first;
    loop {
        match exec(fleet, at, body).await {
            Some((StatusCode::OK, reply)) => return reply,
            Some((status, problem)) => assert!(
                status.is_server_error() || status.as_u16() == 429,
                "{status} {problem}"
            ),
            None => {}
        }
        assert!(
            begun.elapsed() < PATIENCE,
            "the request never succeeded: {body}"
        );
        at = (at + 1) % fleet.members.len();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_any_session() {
    let fleet = Fleet::start_three_nodes().await;
    for number in 1..=12 {
        let reply = run(&fleet, number % 3, "s", INCREMENT).await;
        assert_eq!(reply["result"], number);
    }
    let logs = [0, 1, 2].map(|index| fleet.get(index, "/api/sessions/s/log"));
    let logs = futures::future::join_all(logs).await;
    assert!(logs.iter().all(|log| *log == logs[0]), "{logs:?}");
    let told = [0, 1, 2].map(|index| fleet.get(index, "/api/sessions/s"));
    for (_, info) in futures::future::join_all(told).await {
        assert_eq!(info["warm"], true, "{info}");
    }
    // A run from a heap executes on the node that receives the request.
    let heap = logs[0].1["commits"][3]["heap"].clone();
    for index in 0..3 {
        let body = json!({"code": INCREMENT, "heap": heap});
        let (_, branch) = exec(&fleet, index, &body).await.expect("a response");
        assert_eq!(branch["result"], 10, "{branch}");
    }
    // An execution on the session's owner can be queried through any node.
    let other = (owner(&fleet, 0, "s").await + 1) % 3;
    let request = fleet.client.post(fleet.members[other].url("/api/exec"));
    let request = request.header("prefer", "respond-async");
    let body = json!({"code": "console.log('there'); n", "session": "s"});
    let accepted = request.json(&body).send().await.expect("a response");
    assert_eq!(accepted.status(), StatusCode::ACCEPTED);
    let accepted: Value = accepted.json().await.expect("JSON");
    let location = accepted["location"].as_str().expect("a path");
    let (_, ended) = fleet
        .get((other + 1) % 3, &format!("{location}?wait=20"))
        .await;
    assert_eq!(
        (&ended["result"], &ended["output"]),
        (&json!(12), &json!("there\n"))
    );
    // A large delta is replicated to a majority before the response is sent.
    let code = "var big = Array.from({length: 50_000}, (_, i) => ({i})); big.length";
    assert_eq!(run(&fleet, other, "s", code).await["result"], 50_000);
    fleet.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_before_readiness_is_retryable() {
    let mut fleet = Fleet::three_nodes_unstarted();
    for index in 0..3 {
        fleet.launch(index);
    }
    let body = json!({"code": INCREMENT, "session": "early", "idempotency_key": "first"});
    let reply = exec_with_retries(&fleet, 0, &body).await;
    assert_eq!(reply["result"], 1, "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_clients_lose_no_updates() {
    let fleet = Fleet::start_three_nodes().await;
    const EACH: usize = 40;
    let client = async |index: usize| {
        let mut seen = Vec::new();
        for _ in 0..EACH {
            let reply = run(&fleet, index, "shared", INCREMENT).await;
            seen.push(reply["result"].as_u64().expect("a number"));
        }
        seen
    };
    let (one, two) = tokio::join!(client(0), client(1));
    for seen in [&one, &two] {
        assert!(
            seen.is_sorted(),
            "one client's runs keep their order: {seen:?}"
        );
    }
    let mut all = [one, two].concat();
    all.sort_unstable();
    assert_eq!(all, (1..=2 * EACH as u64).collect::<Vec<_>>());
}

/// The fault that `count_during_fault` injects partway through its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    OwnerKilled,
    LeaderKilled,
    LeaderFrozen,
    /// The leader stays alive but is partitioned from the other nodes.
    LeaderCutOff,
    AllKilled,
}

/// Returns the number of runs per fault test. `SESSION_COUNT` overrides the default.
fn runs() -> usize {
    std::env::var("SESSION_COUNT").map_or(45, |text| text.parse().expect("a number"))
}

/// Increments a session counter while a fault is injected. The client retries each request with its idempotency key.
async fn count_during_fault(fault: Fault) {
    let count = runs();
    let mut fleet = match fault {
        Fault::LeaderCutOff => Fleet::start_three_proxied_nodes().await,
        _ => Fleet::start_three_nodes().await,
    };
    let mut longest = Duration::ZERO;
    let mut down = None;
    for number in 1..=count {
        if number == count / 3 {
            let hit = match fault {
                Fault::OwnerKilled => owner(&fleet, 0, "counter").await,
                _ => fleet.leader().await,
            };
            match fault {
                Fault::OwnerKilled | Fault::LeaderKilled => fleet.kill(hit),
                Fault::LeaderFrozen => fleet.members[hit].signal(Signal::STOP),
                Fault::LeaderCutOff => wires(&fleet).set(hit, Link::Cut),
                Fault::AllKilled => {
                    for index in 0..3 {
                        fleet.kill(index);
                    }
                    for index in 0..3 {
                        fleet.launch(index);
                    }
                }
            }
            down = (fault != Fault::AllKilled).then_some(hit);
        }
        if let Some(hit) = down.take_if(|_| number == 2 * count / 3) {
            match fault {
                Fault::LeaderFrozen => fleet.members[hit].signal(Signal::CONT),
                Fault::LeaderCutOff => wires(&fleet).heal(),
                _ => fleet.start(hit).await,
            }
        }
        let body = json!({
            "code": INCREMENT, "session": "counter", "idempotency_key": format!("k{number}"),
        });
        // Like a load balancer, skip the node that is down.
        let first = (number + usize::from(Some(number % 3) == down)) % 3;
        let begun = Instant::now();
        let reply = exec_with_retries(&fleet, first, &body).await;
        longest = longest.max(begun.elapsed());
        assert_eq!(reply["result"], number, "{reply}");
    }
    println!("{fault:?}: {count} runs, the longest took {longest:?}");
    for index in 0..3 {
        fleet.ready(index).await;
        let (_, info) = fleet.get(index, "/api/sessions/counter").await;
        assert_eq!(info["commits"], count, "{info}");
    }
    fleet.assert_same_state().await;
}

/// Returns the index of the last log entry that a node has applied.
async fn applied(fleet: &Fleet, index: usize) -> u64 {
    let status = fleet.status().await;
    let mut nodes = status["nodes"].as_array().expect("a list").iter();
    let node = nodes.find(|it| it["name"] == fleet.members[index].name.as_str());
    let applied = node.and_then(|it| it["applied_index"].as_u64());
    applied.unwrap_or_else(|| panic!("{status}"))
}

fn wires(fleet: &Fleet) -> &NodeProxies {
    fleet.wires.as_ref().expect("the fleet has network proxies")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counter_survives_owner_kill() {
    count_during_fault(Fault::OwnerKilled).await;
}

/// A dead owner's fresh claim must not block takeover. Otherwise claims would be rejected every 50 ms for 2 s, and each
/// attempt would add a log entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_owner_claim_does_not_block_takeover() {
    let mut fleet = Fleet::start_three_nodes().await;
    let leader = fleet.leader().await;
    let owner = (leader + 1) % 3;
    // Do the one-time setup for a cluster's first session before counting log entries.
    run(&fleet, leader, "first", INCREMENT).await;
    let before = applied(&fleet, leader).await;
    run(&fleet, owner, "s", INCREMENT).await;
    fleet.kill(owner);
    let body = json!({"code": INCREMENT, "session": "s", "idempotency_key": "second"});
    assert_eq!(exec_with_retries(&fleet, leader, &body).await["result"], 2);
    let entries = applied(&fleet, leader).await - before;
    assert!(entries < 16, "{entries} entries");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counter_survives_leader_kill() {
    count_during_fault(Fault::LeaderKilled).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counter_survives_leader_freeze() {
    count_during_fault(Fault::LeaderFrozen).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counter_survives_leader_partition() {
    count_during_fault(Fault::LeaderCutOff).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counter_survives_killing_all_nodes() {
    count_during_fault(Fault::AllKilled).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_survives_full_cluster_crash() {
    let mut fleet = Fleet::start_three_nodes().await;
    for number in 1..=10 {
        assert_eq!(
            run(&fleet, number % 3, "s", INCREMENT).await["result"],
            number
        );
    }
    let code = "var big = Array.from({length: 50_000}, (_, i) => ({i})); big.length";
    run(&fleet, 0, "s", code).await;
    for index in 0..3 {
        fleet.kill(index);
    }
    fleet.start_all().await;
    assert_eq!(
        run(&fleet, 1, "s", "[n, big.length]").await["result"],
        json!([10, 50_000])
    );
}

/// A node that lost its blobs fetches them from a peer. A removed node hands its blobs over to the remaining nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_blob_is_fetched_from_peer() {
    let mut fleet = Fleet::start_three_nodes().await;
    let code = "var big = Array.from({length: 50_000}, (_, i) => ({i})); big.length";
    run(&fleet, 0, "s", code).await;
    let hit = owner(&fleet, 0, "s").await;
    fleet.kill(hit);
    let blobs = fleet.members[hit].directory.join("blobs");
    std::fs::remove_dir_all(blobs).expect("the removal succeeds");
    fleet.start(hit).await;
    wait_until("the restarted node to run the session", async || {
        run(&fleet, hit, "s", "big.length").await["result"] == 50_000
    })
    .await;
    let log = fleet.get(hit, "/api/sessions/s/log").await.1;
    let heap = log["commits"]
        .as_array()
        .expect("a list")
        .last()
        .expect("a commit")["heap"]
        .clone();
    let body = json!({"code": "big[49_999].i", "heap": heap});
    let (_, branch) = exec(&fleet, hit, &body).await.expect("a response");
    assert_eq!(branch["result"], 49_999, "{branch}");
    // Remove two nodes back to back. `admin blobs` exits with code 1 if a blob is then under-replicated.
    for gone in [hit, (hit + 1) % 3] {
        let name = fleet.members[gone].name.clone();
        fleet.admin_ok(&["members", "remove", &name]).await;
        fleet.admin_ok(&["blobs"]).await;
    }
    let body = json!({"code": "big.length", "session": "s"});
    let reply = exec_with_retries(&fleet, (hit + 2) % 3, &body).await;
    assert_eq!(reply["result"], 50_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_loss_blocks_only_session_runs() {
    const PLACES: usize = 8;
    let mut fleet = Fleet::start_three_nodes().await;
    let alone = fleet.follower().await;
    for number in 0..PLACES {
        run(&fleet, alone, &format!("s{number}"), INCREMENT).await;
    }
    for other in (0..3).filter(|index| *index != alone) {
        fleet.kill(other);
    }
    let submit = async |session: String| {
        let body = json!({"code": "console.log('ran'); n += 1", "session": session});
        let request = fleet.client.post(fleet.members[alone].url("/api/exec"));
        let request = request.header("prefer", "respond-async").json(&body);
        let accepted = request.send().await.expect("a response").json::<Value>();
        let accepted = accepted.await.expect("JSON");
        accepted["location"].as_str().expect("a path").to_owned()
    };
    let mut open = Vec::new();
    for number in 0..PLACES {
        open.push(submit(format!("s{number}")).await);
    }
    let next = submit("s0".to_owned()).await;
    for path in &open {
        wait_until("the code to have run", async || {
            let (_, output) = fleet.get(alone, &format!("{path}/output")).await;
            output["data"] == "ran\n"
        })
        .await;
    }
    let (_, reply) = exec(&fleet, alone, &json!({"code": "1 + 1"}))
        .await
        .expect("a response");
    assert_eq!(reply["result"], 2, "{reply}");
    for path in &open {
        let (_, execution) = fleet.get(alone, path).await;
        assert_eq!(execution["status"], "running", "{execution}");
    }
    // A run queued behind one of the blocked runs fails with `no_leader`.
    let (_, refused) = fleet.get(alone, &format!("{next}?wait=20")).await;
    assert_eq!(refused["error"]["code"], "no_leader", "{refused}");
}
