//! Runs and sessions move from a loaded node to a compatible peer, and only then.

use futures::future::join_all;
use reqwest::{RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::fleet::Fleet;
use crate::support::wait_until;

/// The node that the test loads, its compatible peer, and a node with other network rules.
const BUSY: usize = 0;
const PEER: usize = 1;
const DIFFERENT: usize = 2;
const COUNT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";
const WAIT: &str = "await new Promise(resolve => setTimeout(resolve, 250000))";

/// Configures three nodes with one slot and two queue positions each. A waiting run keeps its slot.
fn small_nodes() -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.runs_max = 1;
    let server = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/harness/mcp_servers/upstream.py"
    );
    let settings = format!(
        "queue-max = 2\nruns-waiting-max = 0\nverify-states = false\n\
         [placement]\nimbalance-secs = 1\n\
         [mcp_servers.cart]\ncommand = 'python3'\nargs = ['{server}']\nper = 'session'"
    );
    let file = fleet.members[BUSY].directory.with_extension("toml");
    std::fs::write(&file, settings).expect("the directory is writable");
    fleet
        .environment
        .push(("MCP_V8_CONFIG", file.display().to_string()));
    fleet
        .environment
        .push(("PATH", std::env::var("PATH").expect("PATH is set")));
    fleet
}

async fn start() -> Fleet {
    let mut fleet = small_nodes();
    fleet.members[DIFFERENT]
        .environment
        .push(("MCP_V8_ALLOW_NET", "a.example".to_owned()));
    fleet.start_all().await;
    wait_for_metric(&fleet, BUSY, "placement_peers 1").await;
    fleet
}

async fn wait_for_metric(fleet: &Fleet, node: usize, sample: &str) {
    let expected = format!("mcp_v8_{sample}");
    wait_until(&expected, async || {
        let response = fleet
            .client
            .get(fleet.members[node].url("/metrics"))
            .send()
            .await;
        let text = response.expect("a response").text().await.expect("text");
        text.lines().any(|line| line == expected)
    })
    .await;
}

async fn send(request: RequestBuilder, expected: StatusCode) -> Value {
    let response = request.send().await.expect("a response");
    let status = response.status();
    let body: Value = response.json().await.expect("JSON");
    assert_eq!(status, expected, "{body}");
    body
}

fn exec(fleet: &Fleet, node: usize, body: &Value) -> RequestBuilder {
    fleet
        .client
        .post(fleet.members[node].url("/api/exec"))
        .json(body)
}

async fn run(fleet: &Fleet, node: usize, body: &Value) -> Value {
    send(exec(fleet, node, body), StatusCode::OK).await
}

async fn submit(fleet: &Fleet, node: usize, body: &Value) -> Value {
    send(
        exec(fleet, node, body).header("prefer", "respond-async"),
        StatusCode::ACCEPTED,
    )
    .await
}

async fn occupy(fleet: &Fleet, node: usize) -> Value {
    submit(fleet, node, &json!({"code": WAIT, "timeout_ms": 300_000})).await
}

fn id_of(execution: &Value) -> &str {
    execution["execution_id"].as_str().expect("an execution id")
}

fn node_of(execution: &Value) -> u64 {
    id_of(execution)
        .parse::<runs::run::ExecutionId>()
        .expect("a valid id")
        .node
}

async fn cancel(fleet: &Fleet, execution: &Value) {
    let url = fleet.members[BUSY].url(&format!("/api/executions/{}/cancel", id_of(execution)));
    send(fleet.client.post(url), StatusCode::OK).await;
}

fn count(session: &str) -> Value {
    json!({"session": session, "code": COUNT})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn load_moves_to_a_compatible_peer() {
    let mut fleet = start().await;
    let busy = node_of(&run(&fleet, BUSY, &json!({"code": "1"})).await);
    let peer = node_of(&run(&fleet, PEER, &json!({"code": "1"})).await);

    // Without load, sessions stay on the node that receives them.
    let committed = json!({"session": "spilled", "code": COUNT, "idempotency_key": "a"});
    let timed_out =
        json!({"session": "timed-out", "code": WAIT, "timeout_ms": 50, "idempotency_key": "b"});
    let cart = json!({"session": "cart", "code": "(await tools.cart.count()).count"});
    for body in [&committed, &timed_out, &cart, &count("warm")] {
        assert_eq!(node_of(&run(&fleet, BUSY, body).await), busy, "{body}");
    }

    // Without a free slot, a new session leaves at once, and a warm one only after runs have queued for a while.
    let mut blockers = vec![occupy(&fleet, BUSY).await];
    let new = run(&fleet, BUSY, &count("new")).await;
    assert_eq!(node_of(&new), peer);
    let queued = submit(&fleet, BUSY, &count("warm")).await;
    assert_eq!(node_of(&queued), busy);
    cancel(&fleet, &queued).await;
    wait_for_metric(&fleet, BUSY, "run_queued_executions 0").await;
    blockers.push(occupy(&fleet, BUSY).await);
    wait_until("the warm session to move", async || {
        wait_for_metric(&fleet, BUSY, "run_queued_executions 1").await;
        let execution = submit(&fleet, BUSY, &count("warm")).await;
        let has_moved = node_of(&execution) == peer;
        if !has_moved {
            cancel(&fleet, &execution).await;
        }
        has_moved
    })
    .await;
    assert_eq!(run(&fleet, BUSY, &count("warm")).await["result"], 3);
    wait_for_metric(
        &fleet,
        BUSY,
        "placement_handovers_total{reason=\"imbalance\"} 1",
    )
    .await;

    // A full queue hands over every kind of run, whichever node received it.
    blockers.push(occupy(&fleet, BUSY).await);
    let spilled = run(&fleet, DIFFERENT, &count("spilled")).await;
    assert_eq!((node_of(&spilled), &spilled["result"]), (peer, &json!(2)));
    assert_eq!(run(&fleet, BUSY, &committed).await["result"], 1);
    let branch = run(&fleet, BUSY, &json!({"heap": new["heap"], "code": COUNT})).await;
    assert_eq!((node_of(&branch), &branch["result"]), (peer, &json!(2)));
    let keyed = json!({"code": "Math.random()", "idempotency_key": "c"});
    let first = run(&fleet, BUSY, &keyed).await;
    assert_eq!(node_of(&first), peer);

    // A live server or an uncommitted key pins its session.
    for body in [&cart, &count("timed-out")] {
        send(exec(&fleet, BUSY, body), StatusCode::TOO_MANY_REQUESTS).await;
    }
    assert_eq!(run(&fleet, BUSY, &timed_out).await["status"], "timed_out");

    // The idle node with other rules gets nothing.
    for _ in 0..3 {
        blockers.push(occupy(&fleet, PEER).await);
    }
    for body in [&json!({"code": "1"}), &count("rejected")] {
        send(exec(&fleet, BUSY, body), StatusCode::TOO_MANY_REQUESTS).await;
    }

    // A key follows its run after the load has gone, and runs again after its node has, since it left no marker.
    for blocker in &blockers {
        cancel(&fleet, blocker).await;
    }
    assert_eq!(run(&fleet, BUSY, &cart).await["result"], 2);
    assert_eq!(id_of(&run(&fleet, BUSY, &keyed).await), id_of(&first));
    let conflict = json!({"code": "2", "idempotency_key": "c"});
    send(
        exec(&fleet, BUSY, &conflict),
        StatusCode::UNPROCESSABLE_ENTITY,
    )
    .await;
    fleet.kill(PEER);
    wait_until("the key to run again", async || {
        let status = exec(&fleet, BUSY, &keyed)
            .send()
            .await
            .expect("a response")
            .status();
        assert!(!status.is_client_error(), "{status}");
        status == StatusCode::OK
    })
    .await;
    assert_ne!(node_of(&run(&fleet, BUSY, &keyed).await), peer);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn burst_of_new_sessions_is_admitted_while_peers_have_room() {
    let mut fleet = small_nodes();
    fleet.start_all().await;
    for node in 0..3 {
        run(&fleet, node, &count(&format!("first-{node}"))).await;
    }
    wait_for_metric(&fleet, BUSY, "placement_peers 2").await;
    let waiting_run =
        |number| json!({"session": format!("new-{number}"), "code": WAIT, "timeout_ms": 300_000});

    let burst: Vec<Value> = (0..6).map(waiting_run).collect();
    join_all(burst.iter().map(|body| submit(&fleet, BUSY, body))).await;
    for number in 6..9 {
        submit(&fleet, BUSY, &waiting_run(number)).await;
    }
    send(
        exec(&fleet, BUSY, &waiting_run(9)),
        StatusCode::TOO_MANY_REQUESTS,
    )
    .await;
}
