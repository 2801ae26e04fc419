//! Tool calls in ordinary runs and sessions.

use serde_json::{Value, json};

use super::Shop;
use crate::support::{Node, program, run};

async fn mcp(shop: &Shop, method: &str, params: Value) -> Value {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    shop.post("/mcp?replies=structured", message).await["result"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_calls_and_searches_tools() {
    let shop = Shop::start("[tools]\nrun-calls-max = 150", "").await;
    assert_eq!(
        shop.result(json!({"code": include_str!("values.js")}))
            .await,
        "passed"
    );
    assert_eq!(shop.logged("pay"), 0, "an invalid call was sent");

    let code = "await tools.shop.read_item();\nawait tools.shop.pay({})";
    let reply = shop.post("/api/exec", json!({"code": code})).await;
    assert_eq!(reply["error"]["line"], 2, "{reply}");
    let calls = &reply["calls"];
    assert_eq!(
        (&calls[0]["method"], &calls[0]["host"]),
        (&json!("tools/call"), &json!("shop.read_item"))
    );
    assert_eq!(
        (&calls[0]["status"], &calls[1]["error"]),
        (&json!(200), &json!("invalid_arguments"))
    );

    let code = "let made = 0; try { for (;; made++) await tools.shop.read_item() } catch (e) { [made, e.code] }";
    assert_eq!(
        shop.result(json!({"code": code})).await,
        json!([150, "calls_limit"])
    );

    let request = reqwest::Client::new()
        .post(shop.node.url("/api/exec"))
        .header("Prefer", "respond-async");
    let started = request
        .json(&json!({"code": "await tools.shop.hang()"}))
        .send()
        .await;
    let started: Value = started.expect("a response").json().await.expect("JSON");
    shop.wait_for_log("hang", 1).await;
    let id = started["execution_id"].as_str().expect("an id");
    shop.post(&format!("/api/executions/{id}/cancel"), json!({}))
        .await;
    shop.wait_for_log("cancelled", 1).await;

    let listed = mcp(&shop, "tools/list", json!({})).await;
    let description = listed["tools"][0]["description"]
        .as_str()
        .expect("a description");
    assert!(
        description.contains("MCP servers back-office, shop."),
        "{description}"
    );
    assert!(!listed.to_string().contains("read_item"));
    let search = json!({"name": "tools_search", "arguments": {"query": "inventory"}});
    let found = mcp(&shop, "tools/call", search).await;
    let text = found["content"][0]["text"].as_str().expect("text");
    assert!(
        text.contains("tools.shop.read_item(args?: { item_id?: string })"),
        "{text}"
    );

    let search = json!({"name": "tools_search", "arguments": {"query": "shop", "limit": 1}});
    let found = mcp(&shop, "tools/call", search).await;
    let text = found["content"][0]["text"].as_str().expect("text");
    assert!(text.contains(" more match: "), "{text}");
    for name in ["shop.read_item", "shop.pay", "shop.hang"] {
        assert!(text.contains(name), "{name}: {text}");
    }

    // An older engine lacks the globals in the same way.
    let reply = shop
        .post(
            "/api/exec",
            json!({"code": "delete globalThis.tools; tools"}),
        )
        .await;
    assert!(
        reply["error"]["hint"]
            .to_string()
            .contains("session migrate"),
        "{reply}"
    );

    // A migration answers calls and lists from what the original run recorded.
    let code = "const paid = await tools.shop.pay({ invoice: '1' }), names = ALL_TOOLS; [paid, names.length]";
    shop.result(json!({"session": "s", "code": code})).await;
    let code = "const { id } = await tools.shop.reply({ result: { structuredContent: { id: 2n ** 64n + 1n } } })";
    shop.result(json!({"session": "s", "code": code})).await;
    let url = shop.node.url("");
    let migrated = run(program().args([
        "session", "--json", "--url", &url, "migrate", "s", "--force",
    ]))
    .await;
    let report: Value = serde_json::from_str(&migrated.out).unwrap_or_default();
    assert_eq!(
        (&report["migrated"], &report["differences"]),
        (&json!(true), &json!([])),
        "{migrated:?}"
    );
    assert_eq!(shop.logged("pay"), 1);
    assert_eq!(
        shop.result(json!({"session": "s", "code": "id"})).await,
        "18446744073709551617"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn globals_exist_only_with_servers_and_yield_to_variables() {
    let shop = Shop::start("", "").await;
    let in_session = |session: &str, code: &str| json!({"session": session, "code": code});
    shop.result(in_session("plain", "const add = tools.shop.get_sum"))
        .await;
    assert_eq!(
        shop.result(in_session("plain", "await add({ first: 1, second: 1 })"))
            .await,
        2
    );
    let declarations = "const tools = 1; var searchTools = 2; function ALL_TOOLS() { return 3 }";
    shop.result(in_session("own", declarations)).await;
    let read = "[tools, searchTools, ALL_TOOLS(), typeof globalThis.tools]";
    assert_eq!(
        shop.result(in_session("own", read)).await,
        json!([1, 2, 3, "object"])
    );

    // The same sessions on a node without servers.
    let directory = shop.kill().await;
    let path = directory.path().join("data");
    let node = Node::start(&["--directory-path", path.to_str().expect("UTF-8")]).await;
    assert_eq!(
        node.exec(in_session("own", read)).await.1["result"],
        json!([1, 2, 3, "undefined"])
    );
    let (_, reply) = node.exec(in_session("plain", "tools")).await;
    assert!(
        reply["error"]["hint"].to_string().contains("--mcp-servers"),
        "{reply}"
    );
    let (_, reply) = node
        .exec(in_session("plain", "await add({}).catch(e => e.code)"))
        .await;
    assert_eq!(reply["result"], "not_configured", "{reply}");
    node.exec(in_session("earlier", "var tools = ['hammer']"))
        .await;
    node.signal(rustix::process::Signal::KILL);
    node.wait_for_exit().await;

    let shop = Shop::start_in(directory).await;
    let code = "[tools, typeof searchTools]";
    assert_eq!(
        shop.result(in_session("earlier", code)).await,
        json!([["hammer"], "function"])
    );
}

#[tokio::test]
async fn the_hint_says_that_the_only_server_was_skipped() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(
        file.path(),
        r#"{"mcpServers": {"shop": {"url": "no URL"}}}"#,
    )
    .unwrap();
    let node = Node::start(&["--mcp-servers", file.path().to_str().expect("UTF-8")]).await;
    let (_, reply) = node.exec(json!({"code": "tools.shop"})).await;
    let hint = reply["error"]["hint"].to_string();
    assert!(hint.contains("has skipped"), "{reply}");
}
