//! No run silently keeps the changes of a waiting task out of its session.

use serde_json::{Value, json};

use super::payments::{Payments, response, result};
use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

const RULE: &str = "[net.refunds]\nhosts = ['127.0.0.1:2']\napprove = true\n";
const REFUND: &str =
    "await fetch('http://127.0.0.1:2/', {method: 'POST'}).catch(() => {}); paid.push(17)";

async fn start(mut fleet: Fleet) -> (Payments, Person) {
    fleet.runs_max = 2;
    fleet.configure(RULE);
    let shop = Payments::start(fleet).await;
    let client = Person::at(shop.fleet.members[0].url(""));
    result(&shop.exec(0, &request("const paid = []"), &[]).await);
    (shop, client)
}

fn request(code: &str) -> Value {
    json!({"session": "s", "code": code})
}

/// Starts a call that waits for an approval, and returns its task's id.
async fn start_refund(shop: &Payments, client: &Person) -> String {
    let reply = response(shop.send_mcp(0, &request(REFUND), &[])).await;
    assert!(
        reply["result"]["content"].to_string().contains("fork"),
        "{reply}"
    );
    client.get("/api/approvals").await["approvals"][0]["task_id"]
        .as_str()
        .expect("an approval")
        .to_owned()
}

/// Denies the call, so that the task ends without sending it.
async fn finish_refund(client: &Person, task: &str) -> Value {
    let list = client.get("/api/approvals").await;
    let id = list["approvals"][0]["approval_id"]
        .as_str()
        .expect("an approval");
    let path = format!("/api/tasks/{task}");
    client
        .succeeds(
            &format!("POST {path}/approvals/{id}"),
            json!({"approve": false}),
        )
        .await;
    wait_until("the task", async || {
        client.get(&path).await["status"] == "succeeded"
    })
    .await;
    client.get(&path).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_hold_their_session_and_overtaking_warns() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--while-waiting=overtake"]);
    let (shop, client) = start(fleet).await;
    let calls = [
        "sleep(1200)",
        "new Promise(resolve => setTimeout(resolve, 1200))",
    ]
    .map(|timer| {
        shop.send_mcp(
            0,
            &request(&format!("{} await {timer}; paid.push(1)", shop.pay("k"))),
            &[],
        )
    });
    wait_until("a payment", async || shop.count("k") > 0).await;
    result(&shop.exec(0, &request("paid.push(1)"), &[]).await);
    for call in calls {
        response(call).await;
    }

    let task = start_refund(&shop, &client).await;
    let overtaking = shop.exec(0, &request("paid"), &[]).await;
    assert_eq!(result(&overtaking), json!([1, 1, 1]));
    assert!(
        overtaking["warnings"].to_string().contains(&task),
        "{overtaking}"
    );
    assert!(client.get("/api/approvals").await["approvals"][0]["warning"].is_string());
    assert_eq!(
        finish_refund(&client, &task).await["session_moved_on"],
        true
    );

    let task = start_refund(&shop, &client).await;
    let overtaking = response(shop.send_mcp(0, &request("paid"), &[])).await;
    assert!(
        overtaking
            .to_string()
            .contains(&format!("overtook task {task}")),
        "{overtaking}"
    );

    start_refund(&shop, &client).await;
    start_refund(&shop, &client).await;
    let approvals = client.get("/api/approvals").await.to_string();
    assert_eq!(
        approvals.matches("another task is waiting").count(),
        2,
        "{approvals}"
    );
    let upload = shop
        .fleet
        .client
        .put(shop.fleet.members[0].url("/api/sessions/s/files/a"))
        .body("1");
    let upload = upload.send().await.expect("a response");
    assert!(upload.headers().contains_key("x-mcp-warning"), "{upload:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_protects_a_waiting_task_on_every_node() {
    let (mut shop, client) = start(Fleet::three_nodes_unstarted()).await;
    let earlier = json!({"session": "s", "code": "paid.push(1)", "idempotency_key": "earlier"});
    let later = json!({"session": "s", "code": shop.pay("k") + "paid", "idempotency_key": "later"});
    result(&shop.exec(0, &earlier, &[]).await);
    let task = start_refund(&shop, &client).await;
    shop.fleet.stop(0).await;
    shop.fleet.start(0).await;

    assert_eq!(
        result(&shop.exec(1, &earlier, &[]).await),
        1,
        "a retry still gets its response"
    );
    for node in 0..3 {
        let refused = shop.exec(node, &later, &[]).await;
        assert!(
            refused["code"] == "session_waiting" && refused.to_string().contains(&task),
            "{refused}"
        );
    }
    let refused = response(shop.send_mcp(2, &request("paid"), &[])).await;
    assert!(
        refused["result"]["isError"] == true && refused.to_string().contains("task_cancel"),
        "{refused}"
    );
    assert_eq!(
        client
            .refused("PUT /api/sessions/s/files/a.json", json!(1))
            .await,
        (409, "session_waiting".to_owned())
    );
    assert_eq!(shop.count("k"), 0);
    client
        .succeeds("POST /api/sessions", json!({"name": "copy", "from": "s"}))
        .await;
    assert_eq!(
        result(
            &shop
                .exec(2, &json!({"session": "copy", "code": "paid"}), &[])
                .await
        ),
        json!([1])
    );

    finish_refund(&client, &task).await;
    assert_eq!(result(&shop.exec(2, &later, &[]).await), json!([1, 17]));
    let task = start_refund(&shop, &client).await;
    let delayed = client
        .succeeds(
            "POST /api/tasks",
            json!({"session": "s", "code": "1", "delay_ms": 1000}),
        )
        .await;
    let first_due = delayed["run_at"].clone();
    let delayed = format!("/api/tasks/{}", delayed["task_id"].as_str().expect("an id"));
    wait_until("a postponement", async || {
        client.get(&delayed).await["run_at"] != first_due
    })
    .await;
    client
        .succeeds(&format!("POST /api/tasks/{task}/cancel"), json!({}))
        .await;
    wait_until("the delayed task", async || {
        client.get(&delayed).await["status"] == "succeeded"
    })
    .await;
    assert_eq!(result(&shop.exec(1, &request("paid.length"), &[]).await), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_overtakes_a_waiting_task_by_default() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    let (shop, client) = start(fleet).await;
    let other = client.runs("other", "1").await;
    let task = start_refund(&shop, &client).await;
    for (what, body) in [
        ("POST /api/exec", request("paid.length")),
        ("POST /api/tasks", request("paid.length")),
        ("PUT /api/sessions/s/files/a.json", json!(1)),
        ("DELETE /api/sessions/s/files/a.json", Value::Null),
        ("POST /api/sessions/s/reset", json!({"commit": 0})),
        ("POST /api/sessions/s/reset", json!({"heap": other["heap"]})),
    ] {
        let refusal = client.refused(what, body).await;
        assert_eq!(refusal, (409, "session_waiting".to_owned()), "{what}");
    }
    client
        .succeeds("POST /api/sessions/s/rename", json!({"name": "renamed"}))
        .await;
    finish_refund(&client, &task).await;
    assert_eq!(client.runs("renamed", "paid").await["result"], json!([17]));
    client
        .succeeds("POST /api/sessions/renamed/reset", json!({"commit": 0}))
        .await;
}
