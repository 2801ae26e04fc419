//! An approval rule turns every run_js call into a task. Calls that it does not match must keep their guarantees.

use serde_json::{Value, json};

use super::payments::{Payments, response, result};
use crate::cluster::fleet::Fleet;

const UNRELATED_RULE: &str =
    "[net.refunds]\nhosts = ['127.0.0.1:1']\npaths = ['/refunds']\napprove = true\n";

async fn node_with_rule() -> Payments {
    let mut fleet = Fleet::new();
    fleet.runs_max = 4;
    fleet.add("n1", &[]);
    fleet.configure(UNRELATED_RULE);
    let shop = Payments::start(fleet).await;
    shop.web.release();
    shop
}

#[track_caller]
fn tool_result(reply: &Value) -> Value {
    assert_eq!(reply["result"]["isError"], false, "{reply}");
    result(&reply["result"]["structuredContent"])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_with_side_effects_lose_no_update() {
    let shop = node_with_rule().await;
    let call =
        json!({"session": "s", "code": shop.pay("k") + "globalThis.n = (globalThis.n ?? 0) + 1"});
    let mut counts = Vec::new();
    for sent in [(); 5].map(|()| shop.send_mcp(0, &call, &[])) {
        counts.extend(tool_result(&response(sent).await).as_u64());
    }
    counts.sort_unstable();
    assert_eq!(counts, [1, 2, 3, 4, 5]);
    assert_eq!(
        result(
            &shop
                .exec(0, &json!({"session": "s", "code": "n"}), &[])
                .await
        ),
        5
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_repeats_nothing_after_the_rules_have_changed() {
    let mut shop = node_with_rule().await;
    for (key, next_rules) in [("task", ""), ("run", UNRELATED_RULE)] {
        let in_session = shop.request(key, json!({"session": "s"}));
        let stateless_key = format!("stateless-{key}");
        let stateless = shop.request(&stateless_key, json!({}));
        let first = tool_result(&response(shop.send_mcp(0, &in_session, &[])).await);
        tool_result(&response(shop.send_mcp(0, &stateless, &[])).await);

        shop.fleet.kill(0);
        std::fs::write(shop.fleet.path("config.toml"), next_rules).expect("write the file");
        shop.fleet.start(0).await;
        assert_eq!(
            tool_result(&response(shop.send_mcp(0, &in_session, &[])).await),
            first
        );
        let retried = response(shop.send_mcp(0, &stateless, &[])).await;
        // Only a task stores the result of a stateless call durably.
        assert_eq!(
            retried.to_string().contains("run_interrupted"),
            key == "run",
            "{retried}"
        );
        assert_eq!([shop.count(key), shop.count(&stateless_key)], [1, 1]);
    }
}
