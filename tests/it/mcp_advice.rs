//! Tests that an MCP client is told only what it can do with its tools, and how much context the README's entry takes.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::support::{Node, can_run_commands, program};

const README: &str = include_str!("../../README.md");
/// The budget for the instructions and the tools' names, descriptions and input schemas.
const ENTRY_CHARACTERS_MAX: usize = 7000;

async fn request(node: &Node, method: &str, params: Value) -> Value {
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let response = node.post_request("/mcp").json(&message).send().await;
    let mut reply: Value = response.expect("a response").json().await.expect("JSON");
    assert!(reply["result"].is_object(), "{message}: {reply}");
    reply["result"].take()
}

async fn call(node: &Node, tool: &str, arguments: Value) -> Value {
    let params = json!({"name": tool, "arguments": arguments});
    request(node, "tools/call", params).await
}

/// Returns what a client puts into every conversation, and the names of the tools.
async fn context(node: &Node) -> (String, Vec<String>) {
    let client = json!({"name": "test", "version": "1"});
    let params = json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client});
    let server = request(node, "initialize", params).await;
    let list = request(node, "tools/list", json!({})).await;
    let tools = list["tools"].as_array().expect("a list");
    let shown = |tool: &Value| json!({"name": tool["name"], "description": tool["description"], "inputSchema": tool["inputSchema"]});
    let instructions = server["instructions"].as_str().expect("instructions");
    let text = format!(
        "{instructions}{}",
        Value::from_iter(tools.iter().map(shown))
    );
    let names = tools.iter().filter_map(|tool| tool["name"].as_str());
    (text, names.map(str::to_owned).collect())
}

async fn start(arguments: &[&str]) -> Node {
    let mut command = program();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.args(["--http-port", "0"]).args(arguments);
    Node::spawn(command, 1).await
}

fn assert_names_only(text: &str, offered: &[String]) {
    for tool in mcp_v8::mcp::tool_names() {
        let is_named = tool.contains('_') && text.contains(&tool);
        assert!(!is_named || offered.contains(&tool), "{tool}: {text}");
    }
    for part in ["persist_tmp", "/api/"] {
        assert!(!text.contains(part), "{part}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readme_entry_is_short_and_shares_the_project() {
    if !can_run_commands() {
        return;
    }
    let project = tempfile::tempdir().unwrap();
    std::fs::set_permissions(project.path(), std::fs::Permissions::from_mode(0o777)).unwrap();
    let blocks = README.split("```json\n").skip(1);
    let mut blocks = blocks.filter_map(|rest| rest.split("```").next());
    let entry = blocks.find(|block| block.contains("mcpServers")).unwrap();
    let entry = entry.replace("/path/to/project", project.path().to_str().unwrap());
    let entry: Value = serde_json::from_str(&entry).unwrap();
    let arguments = entry["mcpServers"]["js"]["args"].as_array().unwrap();
    let mut arguments: Vec<_> = arguments.iter().filter_map(Value::as_str).collect();
    // This registry never responds, so the node downloads no Python.
    let registry = TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = tempfile::NamedTempFile::new().unwrap();
    let registry = format!("http://{}/", registry.local_addr().unwrap());
    let config = format!(
        "npm-registry = '{registry}'\n[python]\nwheels-url = '{registry}'\nindex = '{registry}'\n\
         [mcp_servers.shop]\ncommand = 'true'"
    );
    std::fs::write(&settings, config).unwrap();
    arguments.extend(["--config", settings.path().to_str().unwrap()]);
    let node = start(&arguments).await;

    let (text, tools) = context(&node).await;
    assert_eq!(tools, ["run_js", "tools_search", "run_python", "bash"]);
    let characters = text.chars().count();
    assert!(characters < ENTRY_CHARACTERS_MAX, "{characters}: {text}");
    assert_names_only(&text, &tools);
    assert!(text.contains("in a session, they last"), "{text}");

    let write =
        json!({"command": "echo -n shell >/mnt/project/a; echo >part3.txt", "session": "s"});
    let reply = call(&node, "bash", write).await.to_string();
    assert_eq!(reply.matches("part3.txt").count(), 1, "{reply}");
    let read = json!({"code": "require('fs').readFileSync('/mnt/project/a', 'utf8')"});
    let reply = call(&node, "run_js", read).await;
    assert_eq!(reply["content"][0]["text"], "Result:\nshell");
    let returned = json!({"command": "echo >b", "session": "s", "return_files": ["part3.txt"]});
    let reply = call(&node, "bash", returned).await.to_string();
    assert!(reply.contains("workspace://s/part3.txt"), "{reply}");
    assert!(!reply.contains("workspace://s/b"), "{reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_engines_advice_gets_a_hint_about_a_missing_tool() {
    let node = start(&["--mcp-tools", "run_js"]).await;
    for (code, has_hint) in [
        ("await signal('go')", true),
        ("throw new Error('no task_create in session_list')", false),
    ] {
        let reply = call(&node, "run_js", json!({ "code": code })).await;
        let text = reply["content"].to_string();
        assert!(text.contains("task_create"), "{text}");
        assert_eq!(text.contains("is not among your tools"), has_hint, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_names_only_offered_tools() {
    if !can_run_commands() {
        return;
    }
    let waiting = "await new Promise(done => setTimeout(done, 60000))";
    let unknown_heap = "0a".repeat(32);
    let cases = [
        (
            "run_js",
            json!({"code": waiting, "wait_ms": 0}),
            "resources/read",
        ),
        ("run_js", json!({"code": "1", "heap": unknown_heap}), "heap"),
        (
            "run_js",
            json!({"code": "1", "template": "none"}),
            "template",
        ),
        ("run_js", json!({"code": "def f():\n  pass"}), "python3"),
        (
            "run_js",
            json!({"code": "console.log('a\\n'.repeat(50000))"}),
            "/output",
        ),
        (
            "bash",
            json!({"command": "seq 9999", "separate_output": true, "output_bytes": 1024}),
            "after 1024 bytes; raise `output_bytes`",
        ),
        (
            "execution_start",
            json!({"code": waiting}),
            "resources/read",
        ),
        (
            "task_create",
            json!({"code": "1", "delay_ms": 60_000}),
            "console",
        ),
        ("session_info", json!({"session": "none"}), "none"),
        ("tag_get", json!({"name": "none"}), "none"),
    ];
    for cases in cases.chunk_by(|left, right| left.0 == right.0) {
        let structured = "--mcp-replies=structured";
        let node = start(&["--allow-commands", structured, "--mcp-tools", cases[0].0]).await;
        let (text, tools) = context(&node).await;
        assert_names_only(&text, &tools);
        for (tool, arguments, part) in cases {
            let reply = call(&node, tool, arguments.clone()).await;
            let text = reply["content"].to_string();
            assert!(text.contains(part), "{arguments}: {text}");
            assert_names_only(&text, &tools);
            let body = &reply["structuredContent"];
            let advice = json!([body["notes"], body["warnings"], body["error"]["hint"]]);
            assert_names_only(&advice.to_string(), &tools);
        }
    }
}
