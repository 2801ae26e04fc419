//! Tests of sessions through the MCP tools.

use reqwest::{Client, RequestBuilder, Response};
use serde_json::{Value, json};

use super::result_text;
use crate::support::Node;

/// Calls a tool and returns its result. `header` is the `X-MCP-Session-Id` value, the client's default session.
pub async fn call(node: &Node, tool: &str, arguments: Value, header: Option<&str>) -> Value {
    let body = json!({
        "jsonrpc": "2.0",
        "id": 7,
        "method": "tools/call",
        "params": { "name": tool, "arguments": arguments, "_meta": {
            "io.modelcontextprotocol/protocolVersion": "2026-07-28",
            "io.modelcontextprotocol/clientCapabilities": {},
        } },
    });
    let mut request = post(node)
        .header("mcp-protocol-version", "2026-07-28")
        .header("mcp-method", "tools/call")
        .header("mcp-name", tool)
        .body(body.to_string());
    if let Some(session) = header {
        request = request.header("x-mcp-session-id", session.as_bytes());
    }
    result(request.send().await.expect("a response")).await
}

pub(super) fn post(node: &Node) -> RequestBuilder {
    let request = Client::new().post(node.url("/mcp?replies=structured"));
    request
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
}

pub(super) async fn result(response: Response) -> Value {
    let text = response.text().await.expect("a complete response body");
    let json = text
        .lines()
        .find_map(|line| line.strip_prefix("data: {").map(|rest| format!("{{{rest}")));
    let reply: Value = serde_json::from_str(&json.unwrap_or(text)).expect("JSON");
    reply["result"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn session_tools_cover_lifecycle() {
    let node = Node::start(&[]).await;
    let run = async |code: &str| {
        call(
            &node,
            "run_js",
            json!({"code": code, "session": "agent"}),
            None,
        )
        .await
    };
    let first = run("let n = 1; n").await;
    assert_eq!(first["structuredContent"]["result"], 1, "{first}");
    assert_eq!(run("++n").await["structuredContent"]["result"], 2);
    assert_eq!(run("++n").await["structuredContent"]["result"], 3);

    let listed = call(&node, "session_list", json!({}), None).await;
    assert_eq!(
        listed["structuredContent"]["sessions"][0]["commits"], 3,
        "{listed}"
    );
    let log = call(
        &node,
        "session_log",
        json!({"session": "agent", "limit": 2}),
        None,
    )
    .await;
    assert_eq!(
        log["structuredContent"]["commits"][0]["code"], "++n",
        "{log}"
    );
    assert!(log["structuredContent"]["next_cursor"].is_string());

    let fork = json!({"session": "agent", "name": "other", "commit": 1});
    let forked = call(&node, "session_fork", fork.clone(), None).await;
    assert_eq!(forked["structuredContent"]["commits"], 1, "{forked}");
    let again = call(&node, "session_fork", fork, None).await;
    assert_eq!(again["isError"], true, "{again}");
    assert_eq!(result_text(&node, "other", "n").await, "1");
    let reset = call(
        &node,
        "session_reset",
        json!({"session": "agent", "commit": 2}),
        None,
    )
    .await;
    assert_eq!(reset["structuredContent"]["commits"], 2, "{reset}");
    assert_eq!(result_text(&node, "agent", "n").await, "2");
    let nowhere = call(&node, "session_reset", json!({"session": "agent"}), None).await;
    assert_eq!(nowhere["isError"], true);
    let info = call(&node, "session_info", json!({"session": "agent"}), None).await;
    assert_eq!(info["structuredContent"]["commits"], 3, "{info}");
    let bytes = info["structuredContent"]["restore_bytes"].as_u64();
    assert!(bytes.is_some_and(|bytes| bytes > 0), "{info}");
    let taken = json!({"session": "other", "name": "agent"});
    let taken = call(&node, "session_rename", taken, None).await;
    assert_eq!(taken["isError"], true, "{taken}");
    let free = json!({"session": "other", "name": "third"});
    let renamed = call(&node, "session_rename", free, None).await;
    assert_eq!(renamed["structuredContent"]["name"], "third", "{renamed}");
    call(&node, "session_delete", json!({"session": "third"}), None).await;
    let gone = call(&node, "session_log", json!({"session": "other"}), None).await;
    let text = gone["content"][0]["text"].as_str().expect("a string");
    assert!(text.starts_with("session_not_found"), "{text}");

    // Running from a heap does not change the session.
    let heap = first["structuredContent"]["heap"].clone();
    let branch = call(
        &node,
        "run_js",
        json!({"code": "n + 100", "heap": heap}),
        None,
    )
    .await;
    assert_eq!(branch["structuredContent"]["result"], 101, "{branch}");
}

#[tokio::test(flavor = "multi_thread")]
async fn header_selects_default_session() {
    let node = Node::start(&[]).await;
    let run = async |arguments: Value| {
        let result = call(&node, "run_js", arguments, Some("des Clients Läufe")).await;
        result["structuredContent"]["result"].clone()
    };
    assert_eq!(run(json!({"code": "let n = 1; n"})).await, 1);
    assert_eq!(run(json!({"code": "++n"})).await, 2);
    // A `session` argument overrides the header.
    assert_eq!(
        run(json!({"code": "typeof n", "session": "another"})).await,
        "undefined"
    );
    assert_eq!(result_text(&node, "des Clients Läufe", "n").await, "2");
    let log = call(&node, "session_log", json!({}), Some("des Clients Läufe")).await;
    assert_eq!(log["structuredContent"]["commits"][0]["code"], "n", "{log}");
    let listed = call(&node, "session_list", json!({}), Some("des Clients Läufe")).await;
    assert_eq!(
        listed["structuredContent"]["sessions"]
            .as_array()
            .map(Vec::len),
        Some(2)
    );
}

/// The `Mcp-Session-Id` from `initialize` identifies only the connection. It does not make runs stateful.
#[tokio::test(flavor = "multi_thread")]
async fn header_selects_session_in_older_protocol() {
    let node = Node::start(&[]).await;
    let initialize = json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {
        "protocolVersion": "2025-11-25",
        "capabilities": {},
        "clientInfo": {"name": "test", "version": "1"},
    }});
    let initialized = post(&node).body(initialize.to_string()).send().await;
    let connection = initialized.expect("a response").headers()["mcp-session-id"].clone();
    let run = async |code: &str, header: Option<&str>| {
        let body = json!({"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {
            "name": "run_js",
            "arguments": {"code": code},
        }});
        let mut request = post(&node)
            .header("mcp-protocol-version", "2025-11-25")
            .header("mcp-session-id", &connection);
        if let Some(session) = header {
            request = request.header("x-mcp-session-id", session.as_bytes());
        }
        let sent = request.body(body.to_string()).send().await;
        result(sent.expect("a response")).await["structuredContent"]["result"].clone()
    };
    assert_eq!(run("globalThis.n = 1", None).await, 1);
    assert_eq!(run("typeof n", None).await, "undefined");
    assert_eq!(run("globalThis.n = 1", Some("mine")).await, 1);
    assert_eq!(run("++n", Some("mine")).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn stateless_node_has_no_session_tools() {
    let node = Node::start(&["--stateless"]).await;
    let run = call(&node, "run_js", json!({"code": "1"}), None).await;
    assert_eq!(run["structuredContent"]["result"], 1);
    let list = call(&node, "session_list", json!({}), None).await;
    assert!(list.is_null(), "{list}");
}

#[tokio::test]
async fn returns_images_and_serves_files_as_resources() {
    let node = Node::start(&[]).await;
    let run = async |code: &str| {
        call(
            &node,
            "run_js",
            json!({"code": code, "session": "a/b"}),
            None,
        )
        .await
    };
    let png = "iVBORw0KGgo=";
    run(&format!("const fs = require('fs'); fs.writeFileSync('c d.png', '{png}', 'base64'); fs.writeFileSync('e.txt', 'text'); fs.writeFileSync('f.csv', 'nom;état', 'latin1')")).await;
    for code in [
        "fs.readFileSync('c d.png')",
        "new Blob([fs.readFileSync('c d.png')])",
    ] {
        let shown = json!({"type": "image", "data": png, "mimeType": "image/png"});
        assert_eq!(run(code).await["content"][1], shown, "{code}");
    }
    assert_eq!(
        run("fs.readFileSync('e.txt')").await["content"][1],
        Value::Null
    );

    let read = async |path: &str| {
        let params = json!({"uri": format!("workspace://a%2Fb/{path}")});
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": params});
        let reply = post(&node).body(body.to_string()).send().await;
        result(reply.expect("a response")).await["contents"].clone()
    };
    assert_eq!(read("c%20d.png").await[0]["blob"], png);
    assert_eq!(read("e.txt").await[0]["text"], "text");
    let legacy = read("f.csv").await;
    assert_eq!(legacy[0]["blob"], "bm9tO+l0YXQ=");
    let shown = "[The file is not UTF-8. It was read as windows-1252, which is a guess.]\nnom;état";
    assert_eq!(legacy[1]["text"], shown);
    assert!(read("").await[0]["text"].to_string().contains("e.txt"));
    assert_eq!(read("missing").await, Value::Null);
}
