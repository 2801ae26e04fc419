//! Tests of MCP over HTTP without an SDK: handwritten requests, older protocol versions and restricted tool sets.

use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};

use crate::support::{Node, program, run};

fn call(id: u64, tool: &str, arguments: Value) -> Value {
    let params = json!({ "name": tool, "arguments": arguments });
    json!({ "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params })
}

fn post(node: &Node, accept: &str, version: Option<&str>) -> RequestBuilder {
    let request = reqwest::Client::new().post(node.url("/mcp?replies=structured"));
    let request = request.header("accept", accept);
    match version {
        Some(version) => request.header("mcp-protocol-version", version),
        None => request,
    }
}

async fn reply(request: RequestBuilder, body: &Value) -> Response {
    request.json(body).send().await.expect("a response")
}

/// Clients that explicitly accept an event stream get one. Other clients get a single JSON message.
#[tokio::test(flavor = "multi_thread")]
async fn response_format_follows_accept_header() {
    let node = Node::start(&[]).await;
    let run = call(
        7,
        "run_js",
        json!({"code": "console.log('hi'); 1 + 2", "timeout_ms": "5000"}),
    );
    for accept in [
        "*/*",
        "application/json",
        "application/json, text/event-stream",
    ] {
        let reply = reply(post(&node, accept, Some("2025-11-25")), &run).await;
        assert_eq!(reply.status(), 200, "{accept}");
        let kind = reply.headers()["content-type"]
            .to_str()
            .expect("ASCII")
            .to_owned();
        let text = reply.text().await.expect("a complete response body");
        if accept.contains("event") {
            assert!(kind.starts_with("text/event-stream"), "{kind}");
            assert!(text.contains("notifications/message"), "{text}");
            continue;
        }
        assert_eq!(kind, "application/json", "{accept}");
        let body: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(body["id"], 7);
        assert_eq!(body["result"]["structuredContent"]["result"], 3, "{body}");
    }
    let picture = reply(post(&node, "image/png", None), &run).await;
    assert_eq!(picture.status(), 406);
}

/// Protocol version 2025-03-26 has batches, which later versions removed, and lacks resource links.
#[tokio::test(flavor = "multi_thread")]
async fn supports_older_protocol_versions() {
    let node = Node::start(&[]).await;
    let ping = json!({ "jsonrpc": "2.0", "id": "a", "method": "ping" });
    let told = json!({ "jsonrpc": "2.0", "method": "notifications/initialized" });
    let batch = json!([ping, told, call(2, "run_js", json!({"code": "6 * 7"}))]);
    let answers: Value = reply(post(&node, "*/*", None), &batch)
        .await
        .json()
        .await
        .expect("JSON");
    let answers = answers.as_array().expect("a list");
    assert_eq!(answers.len(), 2, "{answers:?}");
    assert_eq!(
        (&answers[0]["id"], &answers[1]["id"]),
        (&json!("a"), &json!(2))
    );
    assert_eq!(answers[1]["result"]["structuredContent"]["result"], 42);
    let newer = reply(post(&node, "*/*", Some("2025-06-18")), &batch).await;
    assert_eq!(newer.status(), 400);

    let long = call(1, "run_js", json!({"code": "'x'.repeat(100000)"}));
    for (version, kind) in [("2025-03-26", "text"), ("2025-06-18", "resource_link")] {
        let cut = reply(post(&node, "*/*", Some(version)), &long).await;
        let cut: Value = cut.json().await.expect("JSON");
        let content = cut["result"]["content"].as_array().expect("a list");
        assert_eq!(content[1]["type"], kind, "{version}");
        assert!(content[1].to_string().contains("exec://"), "{version}");
    }
}

/// The operator chooses which tools take up the model's context. Tools that are not listed cannot be called.
#[tokio::test(flavor = "multi_thread")]
async fn offers_only_configured_tools() {
    let node = Node::start(&["--mcp-tools", "run_js,tag_*"]).await;
    let ask = async |body: Value| -> Value {
        let reply = reply(post(&node, "*/*", None), &body).await;
        reply.json().await.expect("JSON")
    };
    let list = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/list" });
    let listed = ask(list).await;
    let tools = listed["result"]["tools"].as_array().expect("a list");
    let names: Vec<_> = tools
        .iter()
        .filter_map(|tool| tool["name"].as_str())
        .collect();
    assert_eq!(
        names,
        ["run_js", "tag_put", "tag_get", "tag_list", "tag_delete"]
    );
    let refused = ask(call(2, "session_list", json!({}))).await;
    assert_eq!(refused["error"]["code"], -32602, "{refused}");
    let read = json!({
        "jsonrpc": "2.0", "id": 3, "method": "resources/read", "params": { "uri": "schema://answers" }
    });
    let read = ask(read).await;
    let schema = read["result"]["contents"][0]["text"]
        .as_str()
        .expect("a string");
    let schema: Value = serde_json::from_str(schema).expect("JSON");
    let described = schema["properties"].as_object().expect("an object");
    assert_eq!(Vec::from_iter(described.keys()), names);

    let slip = run(program().args(["--http-port", "0", "--mcp-tools", "run_jss"])).await;
    assert_eq!(slip.code, Some(2));
    assert!(
        slip.err.contains("run_jss") && slip.err.contains("run_js,"),
        "{}",
        slip.err
    );
}
