//! The key that `serde_json` reserves. The tests handle JSON as text, because their own parser reserves it too.

use std::path::Path;

use reqwest::Method;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::access::released;
use crate::support::{Node, program, reserve_port, run, wait_until};

const KEY: &str = "$serde_json::private::RawValue";
const EXPLANATION: &str = "which the server's JSON parser reserves";

async fn send(node: &Node, method: Method, path: &str, body: &str) -> (u16, String) {
    let request = node
        .client
        .request(method, node.url(path))
        .header("content-type", "application/json")
        .header("accept", "application/json");
    let response = request.body(body.to_owned()).send().await;
    let response = response.expect("a response");
    let status = response.status().as_u16();
    (status, response.text().await.expect("a body"))
}

/// Creates a task, and returns its path once it waits.
async fn waiting_task(node: &Node, request: &str) -> String {
    let (_, task) = send(node, Method::POST, "/api/tasks", request).await;
    let task: Value = serde_json::from_str(&task).expect("JSON");
    let path = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
    wait_until("the task's wait", async || {
        let (_, text) = send(node, Method::GET, &path, "").await;
        text.contains(r#""waiting""#)
    })
    .await;
    path
}

fn tool_call(name: &str, arguments: &str) -> String {
    format!(
        r#"{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{{"name":"{name}","arguments":{arguments}}}}}"#
    )
}

/// Each layer hides 120 levels of nesting in a string, where the parser's limit on depth does not count them.
fn hidden_nesting(layers: usize) -> String {
    (0..layers).fold("1".to_owned(), |inner, _| {
        let text = format!("{}{inner}{}", "[".repeat(120), "]".repeat(120));
        let text = text.replace('\\', r"\u005c").replace('"', r"\u0022");
        format!(r#"{{"{KEY}":"{text}"}}"#)
    })
}

#[tokio::test]
async fn requests_with_the_key_are_refused_and_the_node_survives() {
    let node = Node::start(&[]).await;
    let task = waiting_task(&node, r#"{"code":"await signal('go')"}"#).await;
    let signal = format!("{task}/signals/go");
    for value in [format!(r#"[{{"{KEY}":"[1,2]"}}]"#), hidden_nesting(200)] {
        let request = format!(r#"{{"code":"input","input":{value}}}"#);
        let call = tool_call("run_js", &request);
        let tag = format!(r#"{{"name":"a","value":{value}}}"#);
        for (method, path, body) in [
            (Method::POST, "/api/exec", request.clone()),
            (Method::POST, "/api/tasks", request.clone()),
            (Method::POST, signal.as_str(), value.clone()),
            (
                Method::PUT,
                "/api/tags/a",
                format!(r#"{{"value":{value}}}"#),
            ),
            (Method::POST, "/mcp", format!("[{call}]")),
            (Method::POST, "/mcp", call),
            (Method::POST, "/mcp", tool_call("tag_put", &tag)),
        ] {
            let (status, text) = send(&node, method, path, &body).await;
            assert!(text.contains(EXPLANATION), "{path}: {text}");
            assert_eq!(status, 400, "{path}: {text}");
        }
    }
    assert_eq!(node.run("1 + 2").await["result"], 3);

    let input = format!(r#"{{"{KEY}":1}}"#);
    let output = run(program().args(["exec", "input", "--input", &input])).await;
    assert!(output.err.contains(EXPLANATION), "{output:?}");
}

#[tokio::test]
async fn a_result_with_the_key_has_its_text_and_a_warning() {
    let node = Node::start(&[]).await;
    let request = json!({"session": "a", "code": format!("var kept = {{'{KEY}': '[1,2]'}}; kept")});
    let call = tool_call("run_js", &request.to_string());
    let (_, call) = send(&node, Method::POST, "/mcp?replies=structured", &call).await;
    let call: Value = serde_json::from_str(&call).expect("JSON");
    let reply = node.exec_ok(request).await;
    for reply in [&reply, &call["result"]["structuredContent"]] {
        assert_eq!(reply["status"], "completed", "{reply}");
        assert!(reply.get("result").is_none(), "{reply}");
        assert_eq!(reply["result_text"], format!("{{ '{KEY}': '[1,2]' }}"));
        assert!(reply["warnings"].to_string().contains(KEY), "{reply}");
    }
    let as_string = json!({"session": "a", "code": "JSON.stringify(kept)"});
    assert_eq!(
        node.exec_ok(as_string).await["result"],
        format!(r#"{{"{KEY}":"[1,2]"}}"#)
    );
    let later_key = format!(r#"{{"a":1,"{KEY}":2}}"#);
    let request = format!(r#"{{"code":"input","input":{later_key}}}"#);
    let (_, reply) = send(&node, Method::POST, "/api/exec", &request).await;
    assert!(reply.contains(&later_key), "{reply}");
}

#[tokio::test]
async fn a_tool_schema_with_the_key_does_not_hide_its_server() {
    const SERVER: &str = r#"
import json, sys
for line in sys.stdin:
    request = json.loads(line)
    schema = {"type": "object", "properties": {sys.argv[1]: {"type": "string"}}}
    result = {
        "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "s", "version": "1"}},
        "tools/list": {"tools": [{"name": "odd", "inputSchema": schema}]},
        "tools/call": {"content": [], "structuredContent": {sys.argv[1]: "[1]"}},
    }.get(request["method"])
    if "id" in request:
        body = {"result": result} if result else {"error": {"code": -32601, "message": "unknown"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **body}), flush=True)
"#;
    let file = tempfile::NamedTempFile::new().expect("a file");
    let server = json!({"command": "/usr/bin/python3", "args": ["-c", SERVER, KEY]});
    std::fs::write(&file, json!({"mcpServers": {"s": server}}).to_string())
        .expect("a writable file");
    let mut command = program();
    command.args(["exec", "console.log(JSON.stringify(await tools.s.odd({})))"]);
    let output = run(command.arg("--mcp-servers").arg(file.path())).await;
    assert!(
        output.out.contains(&format!(r#"{{"{KEY}":"[1]"}}"#)),
        "{output:?}"
    );
}

async fn start_in(mut command: Command, directory: &Path, cluster_address: &str) -> Node {
    command.args(["--http-port", "0", "--cluster-addr", cluster_address]);
    command.arg("--directory-path").arg(directory);
    Node::spawn(command, 1).await
}

#[tokio::test]
async fn values_that_a_release_stored_with_the_key_still_open() {
    let Some(binary) = released::binary(6) else {
        return;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let address = format!("127.0.0.1:{}", reserve_port());
    let mut command = Command::new(binary);
    command.env_clear().kill_on_drop(true);
    let old = start_in(command, directory.path(), &address).await;
    let value = format!(r#"{{"{KEY}":7}}"#);
    let request = format!(r#"{{"session":"a","code":"var kept = input; 1","input":{value}}}"#);
    let result = format!(r#"{{"session":"b","code":"input","input":{value}}}"#);
    let tag = format!(r#"{{"value":{value}}}"#);
    for (method, path, body) in [
        (Method::POST, "/api/exec", request),
        (Method::POST, "/api/exec", result),
        (Method::PUT, "/api/tags/a", tag),
    ] {
        let (status, text) = send(&old, method, path, &body).await;
        assert!(status < 300, "{path}: {text}");
    }
    let mut tasks = Vec::new();
    // A long request is stored in a blob instead of the task's record.
    for padding in [0, 20_000] {
        let padding = " ".repeat(padding);
        let schema = format!("{{enum: [1, {{'{KEY}': '2'}}]}}");
        let code = format!("await signal('go', {{schema: {schema}}}) + input['{KEY}']{padding}");
        let request = format!(r#"{{"code":"{code}","input":{value}}}"#);
        tasks.push(waiting_task(&old, &request).await);
    }
    let call = json!({"code": format!("await tools.c({{a: {value}}})"), "tools": [{"name": "c"}]});
    let calling_task = waiting_task(&old, &call.to_string()).await;
    old.signal(Signal::TERM);
    old.wait_for_exit().await;

    let node = start_in(program(), directory.path(), &address).await;
    let migration = run(program().args(["session", "migrate", "a", "--url", &node.url("")])).await;
    assert_eq!(migration.code, Some(0), "{migration:?}");
    let keys = json!({"session": "a", "code": "Object.keys(kept)"});
    assert_eq!(node.exec_ok(keys).await["result"], json!([KEY]));
    let replaced = value.replace('$', "\u{FFFD}");
    for path in ["/api/sessions/b/log", "/api/tags/a", "/api/tags"] {
        let text = node.get_json(path).await.to_string();
        assert!(text.contains(&replaced), "{path}: {text}");
    }
    let claim = r#"{"claim":"abcdefghijkl","wait_ms":20000}"#;
    let path = format!("{calling_task}/calls/claim");
    let (_, calls) = send(&node, Method::POST, &path, claim).await;
    let calls: Value = serde_json::from_str(&calls).expect("JSON");
    assert_eq!(calls["calls"][0]["arguments"]["a"].to_string(), replaced);
    for task in tasks {
        send(&node, Method::POST, &format!("{task}/signals/go"), "1").await;
        wait_until("the task's result", async || {
            let (_, text) = send(&node, Method::GET, &task, "").await;
            text.contains(r#""result":8"#)
        })
        .await;
    }
}
