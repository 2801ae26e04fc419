//! Tests that an idempotency key covers a run's side effects.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::payments::{ASYNC, Payments, STREAM, response, result};
use crate::support::{program, run, wait_until};

const ALLOW: (&str, &str) = ("idempotency-repeat", "allow");
const DENY: (&str, &str) = ("idempotency-repeat", "deny");

#[track_caller]
fn assert_interrupted(problem: &Value, call: &str) {
    assert_eq!(problem["code"], "run_interrupted", "{problem}");
    assert_eq!(problem["status"], 409);
    assert!(problem["detail"].to_string().contains(call), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_of_a_lost_run_repeats_nothing_unless_allowed() {
    let mut shop = Payments::three_nodes().await;
    let heap = shop
        .exec(0, &json!({"code": "1", "session": "s"}), &[])
        .await["heap"]
        .clone();
    let cases = [
        ("stateless", json!({})),
        ("session", json!({"session": "s"})),
        ("heap", json!({"heap": heap})),
    ]
    .map(|(key, fields)| (key, shop.request(key, fields)));
    for (_, body) in &cases {
        shop.exec(0, body, &[ASYNC]).await;
    }
    shop.wait_until_held(3).await;
    shop.fleet.kill(0);
    shop.web.release();
    shop.fleet.leader().await;
    for (key, body) in &cases {
        assert_interrupted(&shop.exec(1, body, &[]).await, &shop.web.host());
        assert_interrupted(&shop.exec(2, body, &[STREAM]).await, "POST");
        assert_interrupted(&shop.exec(2, body, &[STREAM, DENY]).await, "POST");
        assert_interrupted(&shop.exec(2, body, &[ASYNC]).await, "POST");
        let tool = response(shop.send_mcp(2, body, &[])).await;
        assert!(tool.to_string().contains("run_interrupted"), "{tool}");
        let mut other = body.clone();
        other["code"] = json!("1");
        assert_eq!(
            shop.exec(1, &other, &[ALLOW]).await["code"],
            "idempotency_conflict"
        );
        assert_eq!(shop.count(key), 1);
    }
    let repeats = [
        shop.exec(1, &cases[0].1, &[ALLOW]).await,
        shop.exec(1, &cases[1].1, &[STREAM, ALLOW]).await,
        response(shop.send_mcp(1, &cases[2].1, &[ALLOW])).await["result"]["structuredContent"]
            .take(),
    ];
    for ((key, body), repeat) in cases.iter().zip(repeats) {
        assert_eq!(result(&shop.exec(2, body, &[ALLOW]).await), result(&repeat));
        assert_eq!(shop.count(key), 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_key_on_several_nodes_has_one_effect_and_one_result() {
    let shop = Payments::three_nodes().await;
    let heap = shop
        .exec(0, &json!({"code": "1", "session": "s"}), &[])
        .await["heap"]
        .clone();
    // Every copy is already running when the first one pays.
    let body = |key: &str| json!({"code": format!("{}{} Math.random()", shop.hold(), shop.pay(key)), "idempotency_key": key});
    let mut in_heap = body("heap");
    in_heap["heap"] = heap;
    let mut followed = body("mcp");
    followed["wait_ms"] = json!(50_000);
    let nodes = [0, 1, 2];
    let races = [
        (
            "plain",
            nodes.map(|node| shop.send(node, &body("plain"), &[])),
        ),
        (
            "stream",
            nodes.map(|node| shop.send(node, &body("stream"), &[STREAM])),
        ),
        (
            "async",
            nodes.map(|node| shop.send(node, &body("async"), &[ASYNC])),
        ),
        ("heap", nodes.map(|node| shop.send(node, &in_heap, &[]))),
        ("mcp", nodes.map(|node| shop.send_mcp(node, &followed, &[]))),
    ];
    shop.wait_until_held(15).await;
    shop.web.release();
    for (key, requests) in races {
        let mut results = Vec::new();
        for request in requests {
            let mut reply = response(request).await;
            if let Some(location) = reply["location"].as_str() {
                reply = shop.fleet.get(0, &format!("{location}?wait=15")).await.1;
            }
            results.push(result(
                reply.pointer("/result/structuredContent").unwrap_or(&reply),
            ));
        }
        results.dedup();
        assert_eq!(
            (results.len(), shop.count(key)),
            (1, 1),
            "{key}: {results:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_run_is_replayed_after_its_session_has_moved() {
    let shop = Payments::three_nodes().await;
    let body = shop.request("k", json!({"session": "s"}));
    let original = shop.exec(0, &body, &[ASYNC]).await;
    shop.wait_until_held(1).await;
    let cancel = format!("{}/cancel", original["location"].as_str().expect("a path"));
    shop.fleet
        .client
        .post(shop.fleet.members[0].url(&cancel))
        .send()
        .await
        .expect("a response");
    shop.fleet.admin_ok(&["drain", "n1"]).await;
    shop.web.release();
    result(
        &shop
            .exec(1, &json!({"code": "1", "session": "s"}), &[])
            .await,
    );
    let retry = shop.exec(2, &body, &[]).await;
    assert_eq!(retry["status"], "cancelled", "{retry}");
    assert_eq!(retry["execution_id"], original["execution_id"]);
    assert_eq!(shop.count("k"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn former_owner_of_a_session_sends_nothing() {
    let shop = Payments::three_nodes().await;
    let owner = shop.fleet.follower().await;
    let body = json!({"code": format!("{}{} Math.random()", shop.hold(), shop.pay("k")), "idempotency_key": "k", "session": "s"});
    let original = shop.send(owner, &body, &[]);
    shop.wait_until_held(1).await;
    shop.fleet.members[owner].signal(Signal::STOP);
    shop.web.release();
    result(&shop.exec((owner + 1) % 3, &body, &[]).await);
    shop.fleet.members[owner].signal(Signal::CONT);
    response(original).await;
    assert_eq!(shop.count("k"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_is_not_sent_without_a_marker() {
    let mut shop = Payments::three_nodes().await;
    shop.web.release();
    let leader = shop.fleet.leader().await;
    shop.fleet.kill((leader + 1) % 3);
    shop.fleet.kill((leader + 2) % 3);
    let body =
        json!({"code": format!("try {{ {} }} catch {{}}", shop.pay("k")), "idempotency_key": "k"});
    let problem = shop.exec(leader, &body, &[]).await;
    assert_eq!(problem["status"], 503, "{problem}");
    assert!(
        problem["detail"].to_string().contains("was not sent"),
        "{problem}"
    );
    assert_eq!(shop.count("k"), 0);
    // Runs without a side effect or without a key write nothing.
    result(
        &shop
            .exec(
                leader,
                &json!({"code": shop.hold(), "idempotency_key": "read"}),
                &[],
            )
            .await,
    );
    result(
        &shop
            .exec(leader, &json!({"code": shop.pay("unkeyed")}), &[])
            .await,
    );
    // The marker may be committed late, and must not block the retry.
    shop.fleet.start((leader + 1) % 3).await;
    result(&shop.exec(leader, &body, &[]).await);
    assert_eq!(shop.count("k"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evicted_result_keeps_its_key_for_every_kind_of_call() {
    let directory = tempfile::tempdir().expect("a directory");
    let config = directory.path().join("config.toml");
    let arguments = json!([
        concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/harness/mcp_servers/server.py"
        ),
        directory.path()
    ]);
    let settings = format!(
        "[tools]\ntimeout-secs = 2\n[mcp_servers.shop]\ncommand = 'python3'\nargs = {arguments}"
    );
    std::fs::write(&config, settings).expect("write the configuration");
    let mounted = tempfile::tempdir().expect("a directory");
    let mount = format!("--mount=out={}:rw", mounted.path().display());
    let shop = Payments::one_node(&[
        "--stateless",
        "--executions-max=4",
        "--queue-max=1",
        &mount,
        &format!("--config={}", config.display()),
    ])
    .await;
    let socket = format!(
        "await new Promise(end => new WebSocket('ws://{}/').onclose = end)",
        shop.web.host()
    );
    for (call, code) in [
        ("POST", format!("{} throw 1", shop.pay("k")).as_str()),
        ("WEBSOCKET", &socket),
        (
            "WRITE /mnt/out",
            "require('fs').appendFileSync('/mnt/out/log', 'x')",
        ),
        ("shop.pay", "await tools.shop.pay({invoice: '1'})"),
        ("refund", "await tools.refund({})"),
    ] {
        let body = json!({"code": code, "idempotency_key": call, "tools": [{"name": "refund"}]});
        shop.exec(0, &body, &[STREAM]).await;
        evict(&shop).await;
        assert_interrupted(&shop.exec(0, &body, &[STREAM, DENY]).await, call);
    }
    assert_eq!(shop.web.requests().len(), 2);
    assert_eq!(
        std::fs::read(mounted.path().join("log")).expect("the file"),
        b"x"
    );
}

async fn evict(shop: &Payments) {
    for _ in 0..5 {
        result(
            &shop
                .exec(
                    0,
                    &json!({"code": "1"}),
                    &[("prefer", "respond-async, wait=50")],
                )
                .await,
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_line_repeats_only_on_request() {
    let shop = Payments::one_node(&["--executions-max=4", "--queue-max=1"]).await;
    let arguments = [
        "exec",
        "--url",
        &shop.fleet.members[0].url(""),
        "--idempotency-key=k",
        &shop.pay("k"),
    ];
    assert_eq!(run(program().args(arguments)).await.code, Some(0));
    evict(&shop).await;
    let refused = run(program().args(arguments)).await;
    assert!(refused.err.contains("may have taken effect"), "{refused:?}");
    assert_eq!(shop.count("k"), 1);
    assert_eq!(
        run(program().args(arguments).arg("--allow-repeat"))
            .await
            .code,
        Some(0)
    );
    assert_eq!(shop.count("k"), 2);
    for headers in [&[("idempotency-repeat", "yes")][..], &[ALLOW, DENY]] {
        assert_eq!(
            shop.exec(0, &json!({"code": "1"}), headers).await["code"],
            "invalid_request"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marker_expires_with_its_key() {
    let mut shop =
        Payments::one_node(&["--idempotency-ttl-secs=1", "--execution-ttl-secs=1"]).await;
    shop.web.release();
    let body = shop.request("k", json!({}));
    for payments in 1..=3 {
        if payments == 3 {
            shop.fleet.kill(0);
            shop.fleet.start(0).await;
        }
        wait_until("the key to expire", async || {
            shop.exec(0, &body, &[]).await;
            shop.count("k") == payments
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marker_outlasts_a_jump_of_the_clock() {
    use crate::maintenance::clocks::set_skew;

    let mut fleet = crate::cluster::fleet::Fleet::new();
    fleet.add("n1", &[]);
    set_skew(&mut fleet, 0, 0);
    let mut shop = Payments::start(fleet).await;
    let body = json!({"code": shop.pay("k"), "idempotency_key": "k"});
    shop.exec(0, &body, &[]).await;
    shop.fleet.kill(0);
    shop.fleet.start(0).await;
    set_skew(&mut shop.fleet, 0, 200_000);
    crate::support::wait_until("the jump", async || {
        shop.fleet.members[0].log().contains("has jumped")
    })
    .await;
    assert_eq!(shop.exec(0, &body, &[]).await["code"], "run_interrupted");
    assert_eq!(shop.count("k"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_session_during_its_run_invites_no_retry() {
    let shop = Payments::one_node(&[]).await;
    // A run that has only just started may be ordered after the deletion.
    let code = format!(
        "{} await new Promise(done => setTimeout(done, 1000)); {}",
        shop.pay("k"),
        shop.hold()
    );
    let original = shop.send(
        0,
        &json!({"code": code, "session": "s", "idempotency_key": "k"}),
        &[],
    );
    shop.wait_until_held(1).await;
    let deleted = shop
        .fleet
        .client
        .delete(shop.fleet.members[0].url("/api/sessions/s"));
    assert_eq!(deleted.send().await.expect("a response").status(), 204);
    shop.web.release();
    assert_eq!(response(original).await["code"], "session_not_found");
    assert_eq!(shop.count("k"), 1);
}
