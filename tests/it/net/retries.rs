//! Tests of keyed runs together with resets, deletions, cancellations, stalls and a bucket.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::payments::{ASYNC, Payments, response, result};
use crate::cluster::fleet::Fleet;
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::wait_until;

async fn post(shop: &Payments, node: usize, path: &str, body: Value) -> Value {
    let request = shop.fleet.client.post(shop.fleet.members[node].url(path));
    let response = request.json(&body).send().await.expect("a response");
    assert!(response.status().is_success(), "{response:?}");
    response.json().await.expect("JSON")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_outlasts_the_heap_of_its_run() {
    let mut shop = Payments::one_node(&[]).await;
    shop.web.release();
    let body = shop.request("k", json!({"session": "s"}));
    let heap = shop.exec(0, &body, &[]).await["heap"].take();
    let replay = shop.request("k", json!({"session": "s", "replies_of": heap}));
    assert_eq!(
        shop.exec(0, &replay, &[]).await["code"],
        "idempotency_conflict"
    );
    post(&shop, 0, "/api/sessions/s/reset", json!({"commit": 0})).await;
    shop.fleet.kill(0);
    shop.fleet.start(0).await;
    shop.fleet.admin_ok(&["reclaim"]).await;
    assert_eq!(shop.exec(0, &body, &[]).await["code"], "run_interrupted");
    assert_eq!(shop.count("k"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_run_is_not_repeated_and_reports_its_calls() {
    let shop = Payments::one_node(&[]).await;
    let sent = shop.send(
        0,
        &json!({"code": shop.pay("k") + &shop.hold(), "session": "s"}),
        &[],
    );
    shop.wait_until_held(1).await;
    post(&shop, 0, "/api/sessions/s/reset", json!({"commit": 0})).await;
    shop.web.release();
    let problem = response(sent).await;
    assert_eq!(problem["code"], "outcome_unknown", "{problem}");
    assert_eq!(shop.count("k"), 1);
    let (_, page) = shop.fleet.get(0, "/api/executions").await;
    let id = page["executions"][0]["execution_id"]
        .as_str()
        .expect("an id");
    assert!(problem["detail"].to_string().contains(id), "{problem}");
    let (_, execution) = shop.fleet.get(0, &format!("/api/executions/{id}")).await;
    assert_eq!(execution["calls"][0]["method"], "POST", "{execution}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancellation_reaches_the_run_that_has_the_key() {
    let shop = Payments::three_nodes().await;
    let code =
        shop.hold() + &shop.pay("k") + "await new Promise(done => setTimeout(done, 110_000))";
    let body = json!({"code": code, "idempotency_key": "k"});
    let mut paths = Vec::new();
    for node in 0..2 {
        let accepted = shop.exec(node, &body, &[ASYNC]).await;
        paths.push(accepted["location"].as_str().expect("a path").to_owned());
    }
    shop.wait_until_held(2).await;
    shop.web.release();
    let mut winner = Value::Null;
    wait_until("one run to supersede the other", async || {
        winner = shop.fleet.get(2, &paths[0]).await.1["execution_id"].take();
        winner.is_string() && winner == shop.fleet.get(2, &paths[1]).await.1["execution_id"]
    })
    .await;
    let winner = winner.as_str().expect("an id");
    let superseded = paths
        .iter()
        .find(|path| !path.ends_with(winner))
        .expect("the other run");
    post(&shop, 2, &format!("{superseded}/cancel"), json!({})).await;
    let (_, execution) = shop
        .fleet
        .get(2, &format!("/api/executions/{winner}?wait=15"))
        .await;
    assert_eq!(execution["status"], "cancelled", "{execution}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_survive_a_recovery_from_the_bucket() {
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    let mut fleet = Fleet::new();
    fleet.runs_max = 2;
    fleet.environment.extend(server.environment());
    // Without periodic uploads, only a write that waits for the bucket gets there.
    fleet.add(
        "n1",
        &[
            "--s3-bucket",
            BUCKET,
            "--s3-claim-secs=1",
            "--s3-durability=commit",
            "--s3-archive-ms=3600000",
        ],
    );
    let mut shop = Payments::start(fleet).await;
    let committed = json!({"code": shop.pay("committed") + "Math.random()", "session": "s", "idempotency_key": "committed"});
    let first = result(&shop.exec(0, &committed, &[]).await);
    let lost = [
        shop.request("stateless", json!({})),
        shop.request("session", json!({"session": "s"})),
    ];
    for body in &lost {
        shop.exec(0, body, &[ASYNC]).await;
    }
    shop.wait_until_held(2).await;
    shop.fleet.kill(0);
    shop.web.release();
    std::fs::remove_dir_all(&shop.fleet.members[0].directory).expect("empty the disk");
    shop.fleet.start(0).await;
    assert_eq!(result(&shop.exec(0, &committed, &[]).await), first);
    for body in &lost {
        assert_eq!(shop.exec(0, body, &[]).await["code"], "run_interrupted");
    }
    assert_eq!(
        ["committed", "stateless", "session"].map(|key| shop.count(key)),
        [1; 3]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_in_a_later_session_of_the_name_repeats_nothing() {
    let shop = Payments::one_node(&[]).await;
    let delete = async || {
        let request = shop
            .fleet
            .client
            .delete(shop.fleet.members[0].url("/api/sessions/s"));
        assert_eq!(request.send().await.expect("a response").status(), 204);
    };
    // The session is renamed before the first payment, so both runs have started when one of them commits its marker.
    let body =
        json!({"code": shop.hold() + &shop.pay("k"), "session": "s", "idempotency_key": "k"});
    let original = shop.send(0, &body, &[]);
    shop.wait_until_held(1).await;
    post(&shop, 0, "/api/sessions/s/rename", json!({"name": "t"})).await;
    let retry = shop.send(0, &body, &[]);
    shop.wait_until_held(2).await;
    shop.web.release();
    response(original).await;
    response(retry).await;
    assert_eq!(shop.count("k"), 1);

    delete().await;
    assert_eq!(shop.exec(0, &body, &[]).await["code"], "run_interrupted");
    assert_eq!(shop.count("k"), 1);
    result(
        &shop
            .exec(0, &body, &[("idempotency-repeat", "allow")])
            .await,
    );
    result(&shop.exec(0, &body, &[]).await);
    assert_eq!(shop.count("k"), 2);

    // Neither a request with the new session's id nor a different request is a retry.
    delete().await;
    let mut addressed = body.clone();
    addressed["session_id"] =
        post(&shop, 0, "/api/sessions", json!({"name": "s"})).await["session_id"].take();
    result(&shop.exec(0, &addressed, &[]).await);
    delete().await;
    result(
        &shop
            .exec(0, &shop.request("k", json!({"session": "s"})), &[])
            .await,
    );
    assert_eq!(shop.count("k"), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stall_within_the_election_timeout_discards_no_run() {
    const CLAIM_PROTECTION: Duration = Duration::from_secs(2);
    const STALL: Duration = Duration::from_secs(1);
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&["--election-ms-min", "3000", "--election-ms-max", "4500"]);
    let shop = Payments::start(fleet).await;
    let owner = shop.fleet.follower().await;
    let body = shop.request("k", json!({"session": "s"}));
    let original = shop.send(owner, &body, &[]);
    shop.wait_until_held(1).await;
    tokio::time::sleep(CLAIM_PROTECTION).await;

    shop.fleet.members[owner].signal(Signal::STOP);
    let retry = shop.send((owner + 1) % 3, &body, &[]);
    tokio::time::sleep(STALL).await;
    shop.fleet.members[owner].signal(Signal::CONT);
    shop.web.release();
    assert_eq!(
        result(&response(original).await),
        result(&response(retry).await)
    );
    assert_eq!(shop.count("k"), 1);
}
