//! Calls that wait for approval: what the approver sees, what is sent, and what the code receives.

use serde_json::{Value, json};

use super::{ApprovalScene, approve, create, decision_route, parked, result, text};
use crate::support::{program, run, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_wait_for_a_decision() {
    let scene = ApprovalScene::start("webhook = 'WEB/hook'").await;
    each_pass_of_a_loop_is_decided_and_announced(&scene).await;
    other_runs_send_nothing(&scene).await;
    the_approver_sees_the_whole_request(&scene).await;
    other_work_continues_during_the_wait(&scene).await;
    abandoned_calls_close_their_approvals(&scene).await;
}

async fn each_pass_of_a_loop_is_decided_and_announced(scene: &ApprovalScene) {
    let code = "const seen = [];
        for (const body of ['first', 'second']) {
          await fetch('WEB/count');
          seen.push(await fetch('WEB/pay', { method: 'POST', body, headers: { 'x-note': 'hi' } })
            .then(it => it.status, error => [error.name, error.message, error.cause.code]));
        }
        seen";
    let task = scene.start_task(code).await;
    let command = async |arguments: &[&str]| {
        let mut command = program();
        command.env("MCP_V8_TOKEN", scene.approver.credential());
        run(command
            .args(["approvals", "--url", &scene.server.node.url("")])
            .args(arguments))
        .await
    };
    let first = parked(&scene.author, &task, 1).await.remove(0);
    let arguments = &first["arguments"];
    assert_eq!(
        [
            &first["tool"],
            &first["requested_by"],
            &arguments["method"],
            &arguments["body"],
            &arguments["headers"]["x-note"]
        ],
        ["fetch", "alice", "POST", "first", "hi"]
    );
    assert!(scene.received("/pay").is_empty());
    wait_until("the webhook", async || !scene.received("/hook").is_empty()).await;
    let event: Value = serde_json::from_str(text(&scene.received("/hook")[0])).expect("JSON");
    assert_eq!(
        (&event["approval_id"], &event["arguments"]),
        (&first["approval_id"], arguments)
    );
    let id = text(&first["approval_id"]);
    let listed = command(&[]).await;
    assert!(
        listed.out.starts_with(id) && listed.out.contains(r#""body":"first""#),
        "{listed:?}"
    );
    for invalid in [
        json!({}),
        json!({"approve": "yes"}),
        json!({"approve": false, "reason": "x".repeat(2000)}),
        json!({"approve": false, "outcome": {"status": 200}}),
    ] {
        assert_eq!(
            scene
                .approver
                .refused(&decision_route(&first), invalid)
                .await
                .0,
            400
        );
    }
    assert_eq!(
        command(&["approve", id]).await.out,
        format!("approved {id}\n")
    );

    let second = parked(&scene.author, &task, 1).await.remove(0);
    assert_eq!(second["arguments"]["body"], "second");
    approve(&scene.approver, &first).await;
    let reversed = scene
        .approver
        .refused(&decision_route(&first), json!({"approve": false}))
        .await;
    assert_eq!(reversed, (409, "task_state".to_owned()));
    let denied = command(&["deny", text(&second["approval_id"]), "--reason", "too much"]).await;
    assert_eq!(denied.code, Some(0), "{denied:?}");
    let denial = [
        "NotAllowedError",
        "an approver denied the call: too much",
        "approval_denied",
    ];
    assert_eq!(result(&scene.author, &task).await, json!([200, denial]));
    assert_eq!(scene.received("/pay"), ["first"]);
    assert_eq!(scene.received("/count").len(), 2, "no code runs twice");
    assert_eq!(command(&["approve", id]).await.code, Some(3));
    let decisions = scene.audited_decisions(8).await;
    let denial = decisions
        .iter()
        .find(|it| it["target"]["approval"] == second["approval_id"]);
    let denial = denial.expect("the denial is in the audit log");
    assert_eq!(
        [&denial["principal"], &denial["target"]["decision"]],
        ["root", "deny"]
    );
    assert_eq!(
        [&denial["target"]["belongs_to"], &denial["target"]["tool"]],
        ["alice", "fetch"]
    );
}

async fn other_runs_send_nothing(scene: &ApprovalScene) {
    let before = scene.web.requests().len();
    let code = "await Promise.all(['/pay', '//PAY/', '/%70ay', '/to?/pay'].map(path =>
        fetch('WEB' + path).catch(error => error.cause.code + error.cause.message.includes('run the code as a task'))))";
    let reply = scene.author.runs("direct", &scene.code(code)).await;
    assert_eq!(reply["result"], json!(vec!["approval_requiredtrue"; 4]));
    let code = "const socket = new WebSocket('WEB/pay'.replace('http', 'ws'));
        await new Promise(done => socket.onclose = done); 1";
    scene.author.runs("direct", &scene.code(code)).await;
    let mut arrived = scene.web.requests().split_off(before);
    arrived.retain(|it| it["path"] != "/hook");
    assert_eq!(arrived.len(), 1, "only the redirect is sent: {arrived:?}");
}

async fn the_approver_sees_the_whole_request(scene: &ApprovalScene) {
    let code = "const body = new Blob(['x'.repeat(100_000), 'end']).stream();
        const replies = await Promise.all([
          fetch('WEB/pay/stream', { method: 'PUT', body, duplex: 'half' }),
          fetch('WEB/pay/bytes', { method: 'POST', body: new Uint8Array([255]) }),
        ]);
        replies.map(it => it.status)";
    let task = scene.start_task(code).await;
    let mut approvals = parked(&scene.author, &task, 2).await;
    approvals.sort_by_key(|it| it["arguments"]["method"].to_string());
    let body = format!("{}end", "x".repeat(100_000));
    assert_eq!(approvals[0]["arguments"]["body_base64"], "/w==");
    assert!(approvals[1]["arguments"]["body"] == body);
    let page = scene.approver.get("/api/approvals?limit=1").await;
    let next = scene
        .approver
        .get(&format!(
            "/api/approvals?cursor={}",
            text(&page["next_cursor"])
        ))
        .await;
    assert_ne!(
        page["approvals"][0]["approval_id"],
        next["approvals"][0]["approval_id"]
    );
    for approval in &approvals {
        approve(&scene.approver, approval).await;
    }
    assert_eq!(result(&scene.author, &task).await, json!([200, 200]));
    assert!(scene.received("/pay/stream") == [body]);
}

async fn other_work_continues_during_the_wait(scene: &ApprovalScene) {
    let code = "const paid = fetch('WEB/pay/late');
        await fetch('WEB/other'); await sleep(50);
        const note = await signal('note');
        await fetch('WEB/noted', { method: 'POST', body: note });
        (await paid).status";
    let task = scene.start_task(code).await;
    let signal = format!("POST /api/tasks/{task}/signals/note");
    scene.author.succeeds(&signal, json!("hello")).await;
    wait_until("the call after the signal", async || {
        scene.received("/noted") == ["hello"]
    })
    .await;
    approve(&scene.approver, &parked(&scene.author, &task, 1).await[0]).await;
    assert_eq!(result(&scene.author, &task).await, 200);
}

async fn abandoned_calls_close_their_approvals(scene: &ApprovalScene) {
    let code = "const controller = new AbortController();
        signal('abort').then(() => controller.abort());
        await fetch('WEB/pay/aborted', { signal: controller.signal }).catch(() => {});
        await signal('never')";
    let aborted = scene.start_task(code).await;
    let code = scene.code("await fetch('WEB/pay/cancelled')");
    let cancelled = create(&scene.author, json!({"code": code})).await;
    let mut approvals = parked(&scene.author, &aborted, 1).await;
    approvals.extend(parked(&scene.author, &cancelled, 1).await);
    for action in [
        format!("{aborted}/signals/abort"),
        format!("{cancelled}/cancel"),
    ] {
        scene
            .author
            .succeeds(&format!("POST /api/tasks/{action}"), Value::Null)
            .await;
    }
    wait_until("the approvals to close", async || {
        scene.approver.get("/api/approvals").await["approvals"] == json!([])
    })
    .await;
    for approval in &approvals {
        let late = scene
            .approver
            .refused(&decision_route(approval), json!({"approve": true}))
            .await;
        assert_eq!(late.0, 409);
    }
    assert!(
        scene.received("/pay/aborted").is_empty() && scene.received("/pay/cancelled").is_empty()
    );
}
