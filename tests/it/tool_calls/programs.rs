//! Tool calls in durable programs.

use serde_json::json;

use super::Shop;
use crate::support::wait_until;
use crate::tasks::{get, wait_for_task_end};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_repeats_only_safe_calls() {
    let shop = Shop::start("[tools]\nsafe = 'hints'\napprove = ['shop.delete_*']", "").await;
    // Neither spelling avoids the rule, and an approver is not asked about an invalid call.
    let code = "await Promise.all([tools.shop.delete_item({ item_id: '1' }), tools.mcp__shop__delete_item({ item_id: '1' }),
        tools.shop['delete-item']({ item_id: '1' }), tools.shop.delete_item({})].map((it) => it.catch((e) => e.code)))";
    let required = "approval_required";
    assert_eq!(
        shop.result(json!({"code": code})).await,
        json!([required, required, required, "invalid_arguments"])
    );
    assert_eq!(shop.logged("delete"), 0);

    std::fs::write(shop.path("hold"), "").expect("create a file");
    let create = async |code: &str| {
        let task = json!({"code": code, "timeout_ms": 300_000});
        shop.post("/api/tasks", task).await
    };
    let payer = create("[await tools.shop.get_sum({ first: 1, second: 2 }), await tools.shop.pay({ invoice: '7' })]").await;
    shop.wait_for_log("pay", 1).await;
    let reader = create("await tools.shop.read_item()").await;
    shop.wait_for_log("read_item", 1).await;
    let directory = shop.kill().await;
    std::fs::remove_file(directory.path().join("hold")).expect("remove a file");

    let shop = Shop::start_in(directory).await;
    let url = shop.node.url("");
    let ended = wait_for_task_end(&url, &reader).await;
    assert_eq!(
        ended["report"]["result"],
        json!({"done": "read_item"}),
        "{ended}"
    );
    let path = format!("/api/tasks/{}", payer["task_id"].as_str().expect("an id"));
    wait_until("the question about the lost call", async || {
        get(&url, &path).await.1["waiting"]
            .to_string()
            .contains("tool shop.pay was sent")
    })
    .await;
    shop.post(
        &format!("{path}/signals/outcome"),
        json!({"status": 200, "body": {"paid": true}}),
    )
    .await;
    let ended = wait_for_task_end(&url, &payer).await;
    assert_eq!(
        ended["report"]["result"],
        json!([3, {"paid": true}]),
        "{ended}"
    );
    assert_eq!(
        ["read_item", "get-sum", "pay"].map(|name| shop.logged(name)),
        [2, 1, 1]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_retry_of_a_lost_call_is_not_sent() {
    let shop = Shop::start("[tools]\nsafe = ['shop.read_item']", "").await;
    std::fs::write(shop.path("hold"), "").expect("create a file");
    // The first call starts the server, so that the others are sent before their timeouts.
    let twice = |tool: &str, arguments: &str| {
        json!({"code": format!(
            "await tools.shop.get_sum({{ first: 1, second: 2 }});
             const call = () => tools.shop.{tool}({arguments}, {{ signal: AbortSignal.timeout(2000) }})
               .catch((error) => error.cause?.code ?? error.name);
             [await call(), await call()]"
        )})
    };
    let late = "TimeoutError";
    for (tool, arguments, outcomes, calls) in [
        ("pay", "{ invoice: '7' }", [late, "outcome_unknown"], 1),
        ("read_item", "{}", [late, late], 2),
    ] {
        assert_eq!(shop.result(twice(tool, arguments)).await, json!(outcomes));
        assert_eq!(shop.logged(tool), calls);
    }
    let invalid = twice("reply", "{ result: { content: [], isError: 'yes' } }");
    assert_eq!(shop.result(invalid).await[1], "outcome_unknown");
    assert_eq!(shop.logged("reply"), 1);

    let task = shop
        .post("/api/tasks", twice("pay", "{ invoice: '7' }"))
        .await;
    let path = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    wait_until("the question about the repeat", async || {
        let (_, task) = get(&shop.node.url(""), &path).await;
        task["waiting"]
            .to_string()
            .contains("tool shop.pay was sent")
    })
    .await;
    assert_eq!(shop.logged("pay"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_timeline_shows_no_call_before_its_approval() {
    let shop = Shop::start("[tools]\napprove = ['shop.delete_*']", "").await;
    let code = "await tools.shop.delete_item({ item_id: '1' })";
    let task = shop.post("/api/tasks", json!({"code": code})).await;
    let id = task["task_id"].as_str().expect("an id");
    let path = format!("/api/tasks/{id}/timeline");
    let mut summaries = Vec::new();
    wait_until("the approval", async || {
        let (_, page) = get(&shop.node.url(""), &path).await;
        let events = page["events"].as_array().expect("events");
        summaries = Vec::from_iter(events.iter().map(|event| event["summary"].clone()));
        summaries.contains(&json!("Waiting for approval"))
    })
    .await;
    assert_eq!(
        summaries,
        [
            "argument check for shop.delete_item, done",
            "Waiting for approval",
            "tool shop.delete_item, not sent yet"
        ]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumed_task_keeps_the_server_of_its_session() {
    let server = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/harness/mcp_servers/upstream.py"
    );
    let settings =
        format!("[mcp_servers.cart]\ncommand = 'python3'\nargs = ['{server}']\nper = 'session'");
    let shop = Shop::start(&settings, "").await;
    let count = "(await tools.cart.count()).count";
    assert_eq!(shop.result(json!({"session": "s", "code": count})).await, 1);
    let code = format!("{count}; await sleep('3s'); {count}");
    let task = shop
        .post("/api/tasks", json!({"session": "s", "code": code}))
        .await;
    let ended = wait_for_task_end(&shop.node.url(""), &task).await;
    assert_eq!(ended["report"]["result"], 3, "{ended}");
    assert_eq!(
        shop.result(json!({"session": "other", "code": count}))
            .await,
        1
    );
}
