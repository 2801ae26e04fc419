//! Nodes crash while durable programs wait, and while their HTTP requests are in flight.

use std::time::Duration;

use serde_json::json;

use super::ProgramFixture;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

const REFUND: &str = "
    const order = await (await fetch(input + '/plain/order')).json();
    await sleep('3s');
    const yes = await signal('approval', { question: `Refund ${order.total}?`, schema: { type: 'boolean' }, timeout: '7d' });
    if (yes) await fetch(input + '/keyed/lost-refund', { method: 'POST', body: order.total });
    for (const item of order.items) await fetch(`${input}/plain/${item}`, { method: 'POST' });
    'refunded'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_happens_once_despite_two_cluster_crashes() {
    let mut scene = ProgramFixture::start(Fleet::three_nodes_unstarted()).await;
    let id = scene.start_task(REFUND).await;
    scene.wait_until_parked(&id).await;
    scene.crash().await;
    assert_eq!(
        scene.wait_for_signal_request(&id, "approval").await["question"],
        "Refund 42?"
    );
    scene.signal(&id, "approval", json!(true)).await;
    wait_until("the refund", async || {
        scene.bank.times_performed("lost-refund") == 1
    })
    .await;
    scene.crash().await;
    assert_eq!(scene.result(&id).await, "refunded");
    assert_eq!(
        json!(scene.bank.performed_operations()),
        json!({"a": 1, "b": 1, "lost-refund": 1})
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_doubt_call_is_repeated_only_when_allowed() {
    let mut scene = ProgramFixture::single_node().await;
    let found = json!({"status": 200, "body": "found"});
    // Columns: method, host kind, a person's answer, the program's result, and how often the host performed the call.
    let cases = [
        ("POST", "keyed", None, "lost0", 1),
        ("PUT", "plain", None, "lost1", 2),
        ("POST", "again", None, "lost2", 2),
        ("POST", "plain", Some(json!("again")), "lost3", 2),
        ("POST", "reject", None, "outcome_unknown", 1),
        ("POST", "plain", Some(json!("failed")), "outcome_unknown", 1),
        ("POST", "forgets", Some(found.clone()), "found", 1),
        ("POST", "expired", Some(found), "found", 1),
    ];
    let mut ids = Vec::new();
    for (at, (method, kind, ..)) in cases.iter().enumerate() {
        let code = format!(
            "await fetch(input + '/{kind}/lost{at}', {{ method: '{method}' }}).then(it => it.text(), it => it.cause.code)"
        );
        ids.push(scene.start_task(&code).await);
    }
    wait_until("all requests to reach the host", async || {
        scene.bank.performed_operations().len() == cases.len()
    })
    .await;
    // The key of the host "forgets" must expire, and a restart can take less than its one second.
    tokio::time::sleep(Duration::from_secs(1)).await;
    scene.crash().await;
    for (at, (_, kind, answer, result, times)) in cases.into_iter().enumerate() {
        let (id, name) = (&ids[at], format!("lost{at}"));
        if let Some(answer) = answer {
            let question =
                scene.wait_for_signal_request(id, "outcome").await["question"].to_string();
            assert!(question.contains(&name), "{question}");
            assert_eq!(
                question.contains("status 401"),
                kind == "expired",
                "{question}"
            );
            assert_eq!(
                scene.try_signal(id, "outcome", json!("perhaps")).await.0,
                400
            );
            scene.signal(id, "outcome", answer).await;
        }
        assert_eq!(scene.result(id).await, result, "{name}");
        assert_eq!(scene.bank.times_performed(&name), times, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepts_error_replayed_for_idempotency_key() {
    let mut scene = ProgramFixture::single_node().await;
    let mut ids = Vec::new();
    for path in [
        "replays/lost500",
        "replays/lost402",
        "recovers/lost-once",
        "fails/lost-always",
    ] {
        let code = format!("(await fetch(input + '/{path}', {{ method: 'POST' }})).status");
        ids.push(scene.start_task(&code).await);
    }
    wait_until("all requests to reach the host", async || {
        scene.bank.performed_operations().len() == ids.len()
    })
    .await;
    scene.crash().await;
    for (id, status) in ids.iter().zip([500, 402, 200]) {
        assert_eq!(scene.result(id).await, status);
    }
    assert_eq!(scene.bank.repeats("lost500"), 1);
    // Without the `Idempotent-Replayed` header, a person decides after three identical errors.
    let question = scene.wait_for_signal_request(&ids[3], "outcome").await["question"].to_string();
    assert!(question.contains("status 500"), "{question}");
    assert_eq!(scene.bank.repeats("lost-always"), 3);
    assert!(
        scene
            .bank
            .performed_operations()
            .values()
            .all(|times| *times == 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_that_ends_during_a_shutdown_is_not_repeated() {
    let mut scene = ProgramFixture::single_node().await;
    // The end of the run races with the end of the shutdown's wait.
    for _ in 0..crate::support::repetitions(3, 30) {
        let code = "const end = Date.now() + 700; while (Date.now() < end); 'done'";
        let id = scene.start_task(code).await;
        wait_until("the run to start", async || {
            let has_ended = scene.get(&format!("/api/tasks/{id}")).await["status"] == "succeeded";
            has_ended || scene.get("/api/executions").await["executions"][0]["status"] == "running"
        })
        .await;
        scene.fleet.stop(0).await;
        scene.fleet.start(0).await;
        let task = scene.wait_until_finished(&id).await;
        assert!(
            task["report"]["result"] == "done" && task["attempts"] == 1,
            "{task}"
        );
    }
}
