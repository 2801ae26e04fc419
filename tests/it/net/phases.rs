//! Tests that a response says where its run spent its time.

use serde_json::{Value, json};

use super::payments::{ASYNC, Payments, response};
use crate::support::wait_until;

fn ms(reply: &Value, phase: &str) -> f64 {
    reply["phases"][format!("{phase}_ms")]
        .as_f64()
        .unwrap_or_else(|| panic!("no {phase} in {reply}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_attributes_time_to_phases() {
    let shop = Payments::one_node(&[]).await;
    let first = shop.send(0, &shop.request("k", json!({"session": "s"})), &[]);
    shop.wait_until_held(1).await;
    let second = shop
        .exec(0, &json!({"code": "1", "session": "s"}), &[ASYNC])
        .await;
    let location = second["location"].as_str().expect("a path");
    wait_until("the second run to wait for the lock", async || {
        ms(&shop.fleet.get(0, location).await.1, "session_lock") > 100.0
    })
    .await;
    shop.web.release();
    let first = response(first).await;
    assert!(ms(&first, "run") > 100.0, "{first}");
    for phase in ["routing", "restore", "marker", "commit"] {
        assert!(ms(&first, phase) > 0.0, "{phase}: {first}");
    }
    let stateless = shop
        .exec(0, &json!({"code": "1", "idempotency_key": "k"}), &[])
        .await;
    for phase in ["routing", "session_lock", "restore", "marker", "commit"] {
        assert!(ms(&stateless, phase) <= 0.0, "{phase}: {stateless}");
    }
}
