//! Tests that a node which leaves service first finishes the runs that it has accepted.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;

use super::payments::{ASYNC, Payments, STREAM, response, result};
use crate::support::wait_until;

/// Longer than the 2 s for which a claim protects a session, and for which a stopping node keeps connections open.
const OBSERVATION: Duration = Duration::from_secs(3);

async fn wait_until_leaving(shop: &Payments, node: usize) {
    wait_until("the node to leave service", async || {
        !shop.fleet.is_ready(node).await
    })
    .await;
}

/// Calls `leave` while `owner` has a running and a queued run in one session, and sends more through nodes 1 and 2.
async fn assert_no_run_fails(shop: &Payments, owner: usize, leave: impl Future) {
    let idle = json!({"code": "1", "session": "idle"});
    result(&shop.exec(owner, &idle, &[]).await);
    let body = shop.request("k", json!({"session": "s"}));
    let original = shop.send(owner, &body, &[]);
    shop.wait_until_held(1).await;
    shop.exec(
        owner,
        &json!({"code": "globalThis.copy = paid", "session": "s"}),
        &[ASYNC],
    )
    .await;
    let callers = async {
        wait_until_leaving(shop, owner).await;
        let later = json!({"code": format!("{} copy", shop.pay("later")), "session": "s"});
        let requests = [
            shop.send(owner, &body, &[]),
            shop.send(1, &body, &[]),
            shop.send(2, &body, &[STREAM]),
            shop.send(1, &later, &[]),
            shop.send(2, &later, &[STREAM]),
        ];
        result(&shop.exec(1, &idle, &[]).await);
        tokio::time::sleep(OBSERVATION).await;
        assert_eq!(shop.count("later"), 0);
        shop.web.release();
        let paid = result(&response(original).await);
        for request in requests {
            assert_eq!(result(&response(request).await), paid);
        }
    };
    tokio::join!(leave, callers);
    assert_eq!((shop.count("k"), shop.count("later")), (1, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drained_node_finishes_its_runs() {
    let shop = Payments::three_nodes().await;
    assert_no_run_fails(&shop, 0, shop.fleet.admin_ok(&["drain", "n1"])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_node_finishes_its_runs() {
    let shop = Payments::three_nodes().await;
    assert_no_run_fails(&shop, 0, async {
        shop.fleet.members[0].signal(Signal::TERM)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_finishes_its_runs() {
    let shop = Payments::three_nodes().await;
    assert_no_run_fails(&shop, 0, shop.fleet.admin_ok(&["members", "remove", "n1"])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn departing_compute_node_finishes_its_runs() {
    let mut shop = Payments::three_nodes().await;
    let voter = shop.fleet.members[0].endpoint();
    let node = shop.fleet.add("c1", &["--compute=true", "--join", &voter]);
    shop.fleet.start(node).await;
    assert_no_run_fails(&shop, node, async {
        shop.fleet.members[node].signal(Signal::TERM)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_node_delivers_the_runs_that_it_forwarded() {
    let mut shop = Payments::three_nodes().await;
    let mut requests = Vec::new();
    for (session, headers) in [("plain", &[][..]), ("streamed", &[STREAM])] {
        for node in [0, 1] {
            result(
                &shop
                    .exec(node, &json!({"code": "1", "session": session}), &[])
                    .await,
            );
        }
        requests.push(shop.send(
            1,
            &json!({"code": shop.hold(), "session": session}),
            headers,
        ));
    }
    shop.wait_until_held(2).await;
    shop.fleet.members[1].signal(Signal::TERM);
    wait_until_leaving(&shop, 1).await;
    assert_eq!(
        shop.exec(1, &json!({"code": "1", "session": "plain"}), &[])
            .await["code"],
        "draining"
    );
    tokio::time::sleep(OBSERVATION).await;
    shop.web.release();
    for request in requests {
        result(&response(request).await);
    }
    assert!(shop.fleet.wait_for_exit(1).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_run_continues_when_the_draining_node_dies() {
    let mut shop = Payments::three_nodes().await;
    shop.exec(0, &shop.request("k", json!({"session": "s"})), &[ASYNC])
        .await;
    shop.wait_until_held(1).await;
    shop.fleet.admin_ok(&["drain", "n1", "--no-wait"]).await;
    wait_until_leaving(&shop, 0).await;
    let later = shop.send(
        1,
        &json!({"code": "typeof paid", "session": "s", "idempotency_key": "later"}),
        &[],
    );
    tokio::time::sleep(OBSERVATION).await;
    assert!(!later.is_finished());
    shop.fleet.kill(0);
    assert_eq!(result(&response(later).await), "undefined");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drained_node_finishes_the_run_of_a_renamed_session() {
    let shop = Payments::three_nodes().await;
    let original = shop.send(0, &shop.request("k", json!({"session": "old"})), &[]);
    shop.wait_until_held(1).await;
    let url = shop.fleet.members[1].url("/api/sessions/old/rename");
    let renamed = shop.fleet.client.post(url).json(&json!({"name": "new"}));
    assert_eq!(renamed.send().await.expect("a response").status(), 200);
    shop.fleet.admin_ok(&["drain", "--no-wait", "n1"]).await;
    wait_until_leaving(&shop, 0).await;
    let later = shop.send(1, &json!({"code": "paid", "session": "new"}), &[]);
    tokio::time::sleep(OBSERVATION).await;
    shop.web.release();
    assert_eq!(
        result(&response(original).await),
        result(&response(later).await)
    );
}
