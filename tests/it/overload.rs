//! Refusals by the expected wait, the waits that are not refused, and callers that leave.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::cluster::fleet::Fleet;
use crate::support::{Node, problem, wait_until};

/// One slot, which a run keeps while it waits.
const ONE_SLOT: [&str; 2] = ["--runs-max=1", "--runs-waiting-max=0"];
const COUNT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";

fn sleep(ms: u64) -> String {
    format!("await new Promise(resolve => setTimeout(resolve, {ms}))")
}

fn endless_run() -> Value {
    json!({"code": sleep(250_000), "timeout_ms": 300_000})
}

fn exec(node: &Node, body: Value) -> RequestBuilder {
    node.post_request("/api/exec").json(&body)
}

fn run_js(node: &Node, arguments: Value) -> RequestBuilder {
    let params = json!({"name": "run_js", "arguments": arguments});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    let request = node.post_request("/mcp").json(&call);
    request.header("accept", "application/json")
}

async fn send(request: RequestBuilder) -> Response {
    request.send().await.expect("a response")
}

/// Sends a request and reads its response. Aborting the task closes the connection.
fn in_background(request: RequestBuilder) -> JoinHandle<(u16, String)> {
    tokio::spawn(async move {
        let response = send(request).await;
        let status = response.status().as_u16();
        (status, response.text().await.expect("a whole response"))
    })
}

async fn wait_for_queue(node: &Node, length: u64) {
    wait_until("the length of the queue", async || {
        node.execution_stats().await["queued"] == length
    })
    .await;
}

async fn cancel(node: &Node, id: &str) {
    send(node.post_request(&format!("/api/executions/{id}/cancel"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_queue_refuses_on_every_route_and_recovers() {
    let node = Node::start(&ONE_SLOT).await;
    let blocker = node.submit(endless_run()).await;
    let small = || json!({"code": "1"});
    let crowd: Vec<_> = (0..30)
        .map(|_| in_background(exec(&node, small())))
        .collect();
    wait_for_queue(&node, 30).await;
    wait_until("a refusal", async || {
        let probe = exec(&node, small()).timeout(Duration::from_millis(500));
        probe.send().await.is_ok()
    })
    .await;

    let large = json!({"code": "1", "input": "x".repeat(1 << 20)});
    for request in [
        exec(&node, small()),
        exec(&node, small()).header("accept", "text/event-stream"),
        exec(&node, json!({"code": "1", "session": "new"})),
        exec(&node, large.clone()),
    ] {
        let response = send(request).await;
        assert!(response.headers().contains_key("retry-after"));
        let (status, body) = problem(response).await;
        assert_eq!((status, &body["code"]), (429, &json!("queue_full")));
    }
    let text = send(run_js(&node, small())).await.text().await;
    let text = text.expect("a whole response");
    assert!(text.contains("overloaded") && text.contains("Try again"));
    assert_eq!(send(run_js(&node, large)).await.status(), 429);
    assert_eq!(node.get("/api/sessions/new").await.status(), 404);
    let metrics = node.get("/metrics").await.text().await.expect("text");
    let counted = r#"mcp_v8_overload_refusals_total{queue="runs"} "#;
    assert!(metrics.contains(counted) && !metrics.contains(&format!("{counted}0")));

    // Nobody waits for an asynchronous run.
    let submitted = node.submit(small()).await;
    cancel(&node, &blocker).await;
    for answer in join_all(crowd).await {
        let (status, text) = answer.expect("an answer");
        assert!(matches!(status, 200 | 429), "{text}");
    }
    assert_eq!(node.wait(&submitted).await["status"], "completed");
    assert_eq!(node.run("2").await["result"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_wait_their_turn_in_a_busy_session() {
    let node = Node::start(&["--runs-max=2", "--verify-states=false"]).await;
    node.submit(json!({"code": sleep(10_000), "session": "busy"}))
        .await;
    let mut runs = Vec::new();
    // The arrivals last for longer than a burst may.
    let mut arrivals = tokio::time::interval(Duration::from_millis(200));
    for _ in 0..50 {
        arrivals.tick().await;
        let body = json!({"code": COUNT, "session": "busy"});
        runs.push(in_background(exec(&node, body)));
    }
    for answer in join_all(runs).await {
        let (status, text) = answer.expect("an answer");
        assert_eq!(status, 200, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn burst_of_runs_and_writes_is_served() {
    let node = Node::start(&["--runs-max=2"]).await;
    let tag = json!({"value": "x".repeat(60_000)});
    let requests = (0..40).flat_map(|index| {
        let url = node.url(&format!("/api/tags/t{index}"));
        [
            exec(&node, json!({"code": "1"})),
            node.client.put(url).json(&tag),
        ]
    });
    for response in join_all(requests.map(send)).await {
        assert!(response.status().is_success(), "{response:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_run_leaves_with_its_caller_unless_it_has_a_key() {
    let node = Node::start(&ONE_SLOT).await;
    let blocker = node.submit(endless_run()).await;
    let body = || json!({"code": COUNT, "session": "s"});
    for request in [
        exec(&node, body()),
        exec(&node, body()).header("accept", "text/event-stream"),
        run_js(&node, body()),
    ] {
        let caller = in_background(request);
        wait_for_queue(&node, 1).await;
        caller.abort();
        wait_for_queue(&node, 0).await;
    }
    let keyed = in_background(exec(&node, body()).header("idempotency-key", "k"));
    wait_for_queue(&node, 1).await;
    keyed.abort();
    assert!(keyed.await.is_err());
    cancel(&node, &blocker).await;
    assert_eq!(node.exec_ok(body()).await["result"], 2);
}

/// Before protocol version 2026-07-28, a disconnect is no cancellation.
#[tokio::test(flavor = "multi_thread")]
async fn started_mcp_call_outlives_its_caller() {
    let node = Node::start(&[]).await;
    let code = format!("{}; {COUNT}", sleep(1000));
    let caller = in_background(run_js(&node, json!({"code": code, "session": "s"})));
    wait_until("the run to start", async || {
        let list = node.get_json("/api/executions").await;
        let status = list["executions"][0]["status"].as_str();
        status.is_some_and(|status| status != "queued")
    })
    .await;
    caller.abort();
    let next = node.exec_ok(json!({"code": COUNT, "session": "s"})).await;
    assert_eq!(next["result"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarded_run_leaves_with_its_caller() {
    let fleet = Fleet::start_three_nodes().await;
    let exec_on = |index: usize, mut body: Value| {
        body["session"] = "s".into();
        let url = fleet.members[index].url("/api/exec");
        fleet.client.post(url).json(&body)
    };
    send(exec_on(0, endless_run()).header("prefer", "respond-async")).await;
    let caller = in_background(exec_on(1, json!({"code": COUNT})));
    let wait_for = async |status: &str| {
        wait_until(status, async || {
            let (_, list) = fleet.get(0, "/api/executions").await;
            list["executions"][0]["status"] == status && list["executions"][1].is_object()
        })
        .await;
    };
    wait_for("queued").await;
    caller.abort();
    wait_for("cancelled").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_requests_do_not_hold_their_turn_to_be_parsed_while_they_wait() {
    let node = Node::start(&ONE_SLOT).await;
    node.submit(endless_run()).await;
    let large = || json!({"code": "1", "input": "x".repeat(100_000)});
    let turns = std::thread::available_parallelism()
        .map_or(2, usize::from)
        .max(2);
    let requests = (0..=turns).flat_map(|_| [exec(&node, large()), run_js(&node, large())]);
    let callers: Vec<_> = requests.map(in_background).collect();
    wait_for_queue(&node, callers.len() as u64).await;
    callers.iter().for_each(JoinHandle::abort);
}
