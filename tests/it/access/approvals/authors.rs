//! The author of the code cannot approve its calls or make the node repeat them.

use serde_json::{Value, json};

use super::{
    ApprovalScene, accepted, approve, create, decision_route, mcp, parked, result, tasks_extension,
    text,
};
use crate::support::wait_until;

/// Tries every way in which the author can talk to a task, and checks that the approval is still open afterwards.
async fn author_tries_to_answer(scene: &ApprovalScene, approval: &Value) {
    let (author, task, id) = (
        &scene.author,
        text(&approval["task_id"]),
        text(&approval["approval_id"]),
    );
    let decided = author
        .refused(&decision_route(approval), json!({"approve": true}))
        .await;
    assert_eq!(decided, (403, "forbidden".to_owned()));
    let question = id.replace('a', "q");
    for (name, value) in [
        ("approval", json!({"approve": true})),
        (id, json!(true)),
        ("outcome", json!("again")),
    ] {
        let signal = format!("POST /api/tasks/{task}/signals/{name}");
        let aimed = author
            .refused(&format!("{signal}?question={question}"), value.clone())
            .await;
        assert_eq!(aimed.0, 409);
        // These are accepted as ordinary signals, for which nothing waits.
        author.succeeds(&signal, value.clone()).await;
        let arguments = json!({"task_id": task, "name": name, "value": value});
        let sent = mcp(
            author,
            "tools/call",
            json!({"name": "task_signal", "arguments": arguments}),
            json!({}),
        )
        .await;
        assert_eq!(sent["isError"], false, "{sent}");
    }
    let shown = mcp(
        author,
        "tasks/get",
        json!({"taskId": task}),
        tasks_extension(),
    )
    .await;
    assert!(
        shown["status"] == "working" && text(&shown["statusMessage"]).contains(id),
        "{shown}"
    );
    for person in [author, &scene.approver] {
        let update = json!({"taskId": task, "inputResponses": accepted(approval)});
        let updated = mcp(person, "tasks/update", update, tasks_extension()).await;
        assert_eq!(updated["data"]["code"], "forbidden", "{updated}");
    }
    assert_eq!(parked(author, task, 1).await[0]["approval_id"], id);
}

/// Forks and resumes every step of a task. Each copy must ask for its own approval.
async fn author_resumes_every_step(scene: &ApprovalScene, task: &str) {
    let author = &scene.author;
    let steps = author.get(&format!("/api/tasks/{task}")).await["steps"].as_u64();
    for step in 1..=steps.expect("the task has steps") {
        let name = format!("{task}-{step}");
        let fork = json!({"name": name, "from": {"task": task, "step": step}});
        author.succeeds("POST /api/sessions", fork).await;
        for path in [
            format!("sessions/{name}"),
            format!("tasks/{task}/steps/{step}"),
        ] {
            let copy = author
                .succeeds(&format!("POST /api/{path}/resume"), Value::Null)
                .await;
            let approvals = parked(author, text(&copy["task_id"]), 1).await;
            assert_eq!(approvals[0]["kind"], "call");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_another_approver_permits_each_sending() {
    let scene = ApprovalScene::start("approvers = ['role:admin', 'carol']").await;
    let (bob, carol) = (
        scene.server.person("bob", &[]).await,
        scene.server.person("carol", &[]).await,
    );
    let task = scene
        .start_task("(await fetch('WEB/pay', { method: 'POST', body: 'once' })).status")
        .await;
    let approval = parked(&scene.author, &task, 1).await.remove(0);
    assert_eq!(approval["can_decide"], false);
    author_tries_to_answer(&scene, &approval).await;
    assert_eq!(bob.get("/api/approvals").await["approvals"], json!([]));
    assert_eq!(
        bob.refused(&decision_route(&approval), json!({"approve": true}))
            .await
            .0,
        404
    );
    assert_eq!(
        carol.get("/api/approvals").await["approvals"][0]["can_decide"],
        true
    );
    assert!(scene.received("/pay").is_empty());
    approve(&carol, &approval).await;
    assert_eq!(result(&scene.author, &task).await, 200);
    author_resumes_every_step(&scene, &task).await;
    assert_eq!(scene.received("/pay"), ["once"]);

    // Being an approver does not help with one's own task.
    let own = create(
        &scene.approver,
        json!({"code": scene.code("await fetch('WEB/pay')")}),
    )
    .await;
    let own = parked(&scene.approver, &own, 1).await.remove(0);
    assert_eq!(
        scene
            .approver
            .refused(&decision_route(&own), json!({"approve": true}))
            .await
            .0,
        403
    );

    // A rule says that these calls are safe and may be sent again, and so does their method.
    let code = "await fetch('WEB/held', { method: 'PUT' }).then(it => it.status == 202 ? it.json() : it.status, error => error.cause.code)";
    let mut tasks = Vec::new();
    for _ in 0..4 {
        let task = scene.start_task(code).await;
        approve(&carol, &parked(&scene.author, &task, 1).await[0]).await;
        tasks.push(task);
    }
    wait_until("the calls to arrive", async || scene.web.held() == 4).await;
    let scene = scene.crash().await;
    scene.web.release();
    let mut doubts = Vec::new();
    for task in &tasks {
        doubts.extend(parked(&scene.author, task, 1).await);
    }
    assert!(
        doubts.iter().all(|it| it["kind"] == "outcome"),
        "{doubts:?}"
    );
    author_tries_to_answer(&scene, &doubts[0]).await;
    author_resumes_every_step(&scene, &tasks[0]).await;
    assert_eq!(scene.web.held(), 4);
    let malformed = json!({"approve": false, "outcome": "again"});
    assert_eq!(
        scene
            .approver
            .refused(&decision_route(&doubts[0]), malformed)
            .await
            .0,
        400
    );
    let decisions = [
        (json!({"approve": true}), json!(200)),
        (json!({"approve": false}), json!("outcome_unknown")),
        (
            json!({"approve": false, "outcome": {"status": 201}}),
            json!(201),
        ),
    ];
    for (doubt, (decision, expected)) in doubts.iter().zip(decisions) {
        scene
            .approver
            .succeeds(&decision_route(doubt), decision)
            .await;
        assert_eq!(
            result(&scene.author, text(&doubt["task_id"])).await,
            expected
        );
    }
    let large = r#"{"approve": false, "outcome": {"status": 202, "body": [18446744073709551617, "\ud800"]}}"#;
    let request = scene.approver.request(&decision_route(&doubts[3]));
    let request = request
        .header("content-type", "application/json")
        .body(large);
    assert_eq!(request.send().await.unwrap().status(), 200);
    assert_eq!(
        result(&scene.author, &tasks[3]).await,
        json!(["18446744073709551617", "\u{fffd}"])
    );
    assert_eq!(scene.web.held(), 5, "only the approved repeat is sent");
}
