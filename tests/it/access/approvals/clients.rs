//! run_js where approval rules exist, and `approve-in-client`.

use serde_json::{Value, json};

use super::{
    ApprovalScene, accepted, approve, create, decision_route, mcp, parked, result, tasks_extension,
    text,
};

fn run_js(arguments: Value) -> Value {
    json!({"name": "run_js", "arguments": arguments})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_js_starts_as_a_task_with_its_files() {
    let scene = ApprovalScene::start("approve-in-client = true").await;
    let author = &scene.author;
    let copy = "console.log('copying'); require('fs').copyFileSync('in', 'out'); 7";
    let quick = json!({"code": copy, "files": {"in": "x"}, "return_files": ["out"]});
    let reply = mcp(author, "tools/call", run_js(quick), json!({})).await;
    let reply = &reply["structuredContent"];
    assert_eq!(
        json!([reply["result"], reply["files"], reply["output"]]),
        json!([7, {"out": "x"}, "copying\n"])
    );
    let conflict = json!({"code": "1", "files": {"a": "x", "a/b": "y"}});
    assert_eq!(
        mcp(author, "tools/call", run_js(conflict), json!({})).await["isError"],
        true
    );

    let code = scene.code(
        "const fs = require('fs'); fs.appendFileSync('in', '!');
        var paid = (await fetch('WEB/pay', { method: 'POST', body: fs.readFileSync('in') })).status;
        fs.copyFileSync('in', 'out'); paid",
    );
    let arguments =
        json!({"code": code, "session": "s", "files": {"in": "x"}, "return_files": ["out"]});
    let reply = mcp(author, "tools/call", run_js(arguments), json!({})).await;
    let task = text(&reply["structuredContent"]["task_id"]);
    let approval = parked(author, task, 1).await.remove(0);
    let shown = text(&reply["content"][0]["text"]);
    assert!(
        shown.contains(task) && shown.contains(text(&approval["approval_id"])),
        "{shown}"
    );
    // The setting covers forms in MCP clients only.
    assert_eq!(
        author
            .refused(&decision_route(&approval), json!({"approve": true}))
            .await
            .0,
        403
    );
    let meanwhile = json!({"code": "var meanwhile = 1", "session": "s"});
    assert_eq!(author.refused("POST /api/exec", meanwhile).await.0, 409);
    approve(&scene.approver, &approval).await;
    assert_eq!(result(author, task).await, 200);
    let ended = author.get(&format!("/api/tasks/{task}")).await;
    assert_eq!(ended["report"]["files"], json!({"out": "x!"}));
    assert_eq!(author.runs("s", "paid").await["result"], 200);

    forms_decide(&scene).await;
}

async fn forms_decide(scene: &ApprovalScene) {
    let author = &scene.author;
    let code = scene.code("await fetch('WEB/pay/form').then(it => it.status, error => error.name)");
    let task = create(author, json!({"code": code})).await;
    let approval = parked(author, &task, 1).await.remove(0);
    let shown = mcp(
        author,
        "tasks/get",
        json!({"taskId": task}),
        tasks_extension(),
    )
    .await;
    let form = &shown["inputRequests"][text(&approval["approval_id"])];
    assert!(
        text(&form["params"]["message"]).contains("/pay/form"),
        "{shown}"
    );
    let update = json!({"taskId": task, "inputResponses": accepted(&approval)});
    mcp(author, "tasks/update", update, tasks_extension()).await;
    assert_eq!(result(author, &task).await, 200);

    let elicitation = || json!({"elicitation": {"form": {}}});
    let mut call = run_js(json!({"code": code}));
    let asked = mcp(author, "tools/call", call.clone(), elicitation()).await;
    let forms = asked["inputRequests"].as_object().expect("a form");
    let id = forms.keys().next().expect("a form");
    call["requestState"] = asked["requestState"].clone();
    call["inputResponses"] = json!({id: {"action": "decline"}});
    let reply = mcp(author, "tools/call", call, elicitation()).await;
    assert_eq!(
        reply["structuredContent"]["result"], "NotAllowedError",
        "{reply}"
    );
    assert_eq!(scene.received("/pay/form").len(), 1);
    let last = scene.audited_decisions(4).await.pop().expect("a decision");
    assert_eq!(
        [
            &last["protocol"],
            &last["principal"],
            &last["target"]["decision"]
        ],
        ["mcp", "alice", "deny"]
    );
    assert_eq!(last["target"]["tool"], "fetch");
}
