//! `allow_tools`, and the roles of a server.

use serde_json::{Value, json};

use super::Shop;
use crate::support::{program, run};
use crate::tasks::wait_for_task_end;

/// Code that returns which of three tools it may call.
const PROBE: &str = "const attempt = (call) => call.then(() => 'ok', (error) => error.code);
    (await Promise.all([tools.shop.read_item(), tools.shop.pay({ invoice: '1' }), tools.back_office.read_item()]
        .map(attempt))).join(' ').replaceAll('tool_denied', 'no')";

fn probe(mut fields: Value) -> Value {
    fields["code"] = PROBE.into();
    fields
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allow_tools_only_narrows() {
    let shop = Shop::start("", "").await;
    for session in [
        json!({"name": "hosts", "allow_net": []}),
        json!({"name": "shop", "allow_net": [], "allow_tools": ["shop"]}),
        json!({"name": "hosts-fork", "from": "hosts", "allow_tools": ["*"]}),
        json!({"name": "shop-fork", "from": "shop", "allow_tools": ["*.read-*"]}),
    ] {
        shop.post("/api/sessions", session).await;
    }
    for (fields, expected) in [
        (json!({}), "ok ok ok"),
        (json!({"allow_tools": []}), "no no no"),
        (json!({"allow_net": []}), "no no no"),
        (
            json!({"allow_net": [], "allow_tools": ["shop.read_*", "back_office"]}),
            "ok no ok",
        ),
        (
            json!({"session": "hosts", "allow_tools": ["*"]}),
            "no no no",
        ),
        (json!({"session": "shop", "allow_tools": ["*"]}), "ok ok no"),
        (json!({"session": "hosts-fork"}), "no no no"),
        (json!({"session": "shop-fork"}), "ok no no"),
    ] {
        assert_eq!(
            shop.result(probe(fields.clone())).await,
            expected,
            "{fields}"
        );
    }
    let code = "[Object.keys(tools), ALL_TOOLS, (await searchTools('pay')).length]";
    let visible = shop
        .result(json!({"session": "shop-fork", "code": code}))
        .await;
    assert_eq!(visible, json!([["shop"], ["shop.read_item"], 0]));
    let (status, problem) = shop
        .post_as("", "/api/exec", probe(json!({"allow_tools": ["a b"]})))
        .await;
    assert_eq!(
        (status, &problem["field"]),
        (400, &json!("allow_tools")),
        "{problem}"
    );

    // A task keeps the lists of its session and request after it has left its process, and so does a copy of a step.
    let code = format!("await signal('go'); {PROBE}");
    let task = json!({"session": "shop", "allow_tools": ["*.read_item"], "code": code});
    let task = shop.post("/api/tasks", task).await;
    let finish = async |task: &Value| {
        let id = task["task_id"].as_str().expect("an id");
        shop.post(&format!("/api/tasks/{id}/signals/go"), json!(1))
            .await;
        let ended = wait_for_task_end(&shop.node.url(""), task).await;
        assert_eq!(ended["report"]["result"], "ok no no", "{ended}");
    };
    finish(&task).await;
    let id = task["task_id"].as_str().expect("an id");
    finish(
        &shop
            .post(&format!("/api/tasks/{id}/steps/1/resume"), json!({}))
            .await,
    )
    .await;
    shop.post(
        "/api/sessions",
        json!({"name": "step", "from": {"task": id, "step": 1}}),
    )
    .await;
    assert_eq!(
        shop.result(probe(json!({"session": "step"}))).await,
        "ok no no"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_tasks_and_searches_have_their_callers_role() {
    let shop = Shop::start("auth = 'keys'", "roles = ['admin']").await;
    for (role, expected, matches) in [("user", "ok ok no", 1), ("admin", "ok ok ok", 2)] {
        let mut command = program();
        command
            .args(["key", "--directory-path"])
            .arg(shop.path("data"));
        let created = run(command.args(["create", &format!("{role}-key"), "--role", role])).await;
        let key = created.out.trim();
        let (_, reply) = shop.post_as(key, "/api/exec", probe(json!({}))).await;
        assert_eq!(reply["result"], expected, "{reply} {created:?}");

        let (_, task) = shop.post_as(key, "/api/tasks", probe(json!({}))).await;
        let path = format!(
            "/api/tasks/{}?wait=60",
            task["task_id"].as_str().expect("an id")
        );
        let request = reqwest::Client::new()
            .get(shop.node.url(&path))
            .bearer_auth(key);
        let ended: Value = request
            .send()
            .await
            .expect("a response")
            .json()
            .await
            .expect("JSON");
        assert_eq!(ended["report"]["result"], expected, "{ended}");

        let params = json!({"name": "tools_search", "arguments": {"query": "inventory"}});
        let search = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let (_, found) = shop.post_as(key, "/mcp?replies=structured", search).await;
        assert_eq!(
            found["result"]["structuredContent"]["total"], matches,
            "{found}"
        );
    }
}
