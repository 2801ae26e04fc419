//! Tools whose names have the same JavaScript spelling.

use serde_json::json;

use super::{SERVER, Shop};
use crate::support::wait_until;
use crate::tasks::get;

/// Starts a node with these servers. Each has a name, further tools and further settings.
async fn start(settings: &str, servers: &[(&str, &[&str], &str)]) -> Shop {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let mut config = settings.to_owned();
    for (name, tools, table) in servers {
        let path = directory.path().to_str().expect("a UTF-8 path");
        let args = json!([&[SERVER, path], *tools].concat());
        config += &format!("\n[mcp_servers.{name}]\ncommand = 'python3'\nargs = {args}\n{table}");
    }
    std::fs::write(directory.path().join("config.toml"), config).expect("write the configuration");
    Shop::start_in(directory).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_spelling_never_selects_or_permits_another_tool() {
    let similar: &[&str] = &["a-b_c", "a_b-c", "x__both", "x__outer"];
    let servers = [
        ("s", similar, ""),
        ("s__x", &["both", "inner"], ""),
        ("narrow", similar, "include-tools = ['a-b_c']"),
    ];
    let shop = start("", &servers).await;
    for (name, allowed, expected) in [
        ("s.a-b_c", "*", "a-b_c"),
        ("s.a_b-c", "*", "a_b-c"),
        ("s.a_b_c", "*", "tool_not_found"),
        ("s.a-b_c", "s.a-b_c", "a-b_c"),
        ("s.a_b-c", "s.a-b_c", "tool_denied"),
        ("narrow.a_b-c", "*", "a-b_c"),
        ("mcp__s__x__inner", "*", "inner"),
        ("mcp__s__x__outer", "*", "x__outer"),
        ("mcp__s__x__both", "*", "tool_not_found"),
    ] {
        let code = format!(
            "await tools['{name}']().then((result) => result.done ?? JSON.parse(result.content[0].text).done, (error) => error.code)"
        );
        let result = shop
            .result(json!({"code": code, "allow_tools": [allowed]}))
            .await;
        assert_eq!(result, expected, "{name} with {allowed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tool_is_not_repeated_because_a_similar_one_is_safe() {
    let shop = start(
        "[tools]\nsafe = ['s.read-item']",
        &[("s", &["read-item"], "")],
    )
    .await;
    std::fs::write(shop.path("hold"), "").expect("create a file");
    let code = "await tools.s['read-item'](); await tools.s.read_item()";
    let task = shop
        .post("/api/tasks", json!({"code": code, "timeout_ms": 300_000}))
        .await;
    shop.wait_for_log("read_item", 1).await;
    let directory = shop.kill().await;
    std::fs::remove_file(directory.path().join("hold")).expect("remove a file");

    let shop = Shop::start_in(directory).await;
    let path = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    wait_until("the question about the lost call", async || {
        assert_eq!(shop.logged("read_item"), 1);
        let (_, task) = get(&shop.node.url(""), &path).await;
        task["waiting"]
            .to_string()
            .contains("tool s.read_item was sent")
    })
    .await;
}
