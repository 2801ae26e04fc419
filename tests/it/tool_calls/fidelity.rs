//! Arguments and results pass through every transport unchanged. `TOOLS_SEED` and `TOOLS_ROUNDS` control the round trips.

use std::process::Stdio;

use common::util::clock::now_ms;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::Shop;
use crate::support::wait_until;
use crate::tasks::{get, wait_for_task_end};

const SERVER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/mcp_servers/verbatim.py"
);

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_survives_tools_and_approvals() {
    let mut command = Command::new("python3");
    command.args([SERVER, "--http"]).stdout(Stdio::piped());
    let mut server = command.kill_on_drop(true).spawn().expect("python3 starts");
    let mut lines = BufReader::new(server.stdout.take().expect("piped")).lines();
    let origin = lines.next_line().await.expect("text").expect("an origin");
    let settings = format!(
        "[tools]\napprove = ['json.guarded']\n[mcp_servers]
        stdio = {{ command = 'python3', args = ['{SERVER}'] }}
        logging = {{ command = 'python3', args = ['{SERVER}'] }}
        malformed = {{ command = 'python3', args = ['{SERVER}', '--malformed'] }}
        json = {{ url = '{origin}/json?key=credential&to=recipient' }}
        sse = {{ url = '{origin}/sse' }}"
    );
    let shop = Shop::start(&settings, "").await;
    let seed = setting("TOOLS_SEED", now_ms());
    println!("TOOLS_SEED={seed}");
    let input = json!({"seed": seed, "rounds": setting("TOOLS_ROUNDS", 40)});
    let failures = shop
        .result(json!({"code": include_str!("fidelity.js"), "input": input, "timeout_ms": 300_000}))
        .await;
    assert!(failures == json!([]), "{failures:#}");

    let code = "await tools.json.guarded({ ids: [2n ** 63n - 1n, 2n ** 64n + 1n] }, { raw: true })";
    let task = shop.post("/api/tasks", json!({"code": code})).await;
    let url = shop.node.url("");
    let first_approval = async || get(&url, "/api/approvals").await.1["approvals"][0].clone();
    wait_until("an approval", async || first_approval().await.is_object()).await;
    let approval = first_approval().await;
    assert_eq!(
        approval["arguments"],
        json!({"ids": [i64::MAX, "18446744073709551617"]})
    );
    let [task_id, approval_id] =
        ["task_id", "approval_id"].map(|name| approval[name].as_str().expect("an id"));
    shop.post(
        &format!("/api/tasks/{task_id}/approvals/{approval_id}"),
        json!({"approve": true}),
    )
    .await;
    let ended = wait_for_task_end(&url, &task).await;
    assert_eq!(
        ended["report"]["result"], r#"{"ids":[9223372036854775807,18446744073709551617]}"#,
        "{ended}"
    );
}
