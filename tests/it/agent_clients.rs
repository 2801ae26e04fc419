//! Agents as their clients see them: the workspace tools, the command line and MCP.

use std::path::Path;

use reqwest::Client;
use serde_json::{Value, json};

use crate::support::stand_in::StandIn;
use crate::support::{Node, ProcessOutput, program, run};

async fn start_node(models: &StandIn, projects: &Path) -> Node {
    let mut command = program();
    command.args(["--http-port", "0"]).envs(models.env());
    command.env("PROJECTS_PATH", projects);
    Node::spawn(command, 1).await
}

async fn agent(node: &Node, arguments: &[&str], code: i32) -> ProcessOutput {
    let url = node.url("");
    let output = run(program().args(["agent", "--url", &url]).args(arguments)).await;
    assert_eq!(output.code, Some(code), "{arguments:?}: {output:?}");
    output
}

async fn mcp(node: &Node, method: &str, params: Value) -> Value {
    let request = Client::new()
        .post(node.url("/mcp?replies=structured"))
        .header("accept", "application/json, text/event-stream")
        .json(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}));
    let response = request.send().await.expect("the node responds");
    let body = response.text().await.expect("a text body");
    let event = body.lines().rev().find_map(|it| it.strip_prefix("data: "));
    serde_json::from_str(event.unwrap_or(&body)).expect("a JSON-RPC response")
}

async fn call_tool(node: &Node, name: &str, arguments: Value) -> Value {
    let params = json!({"name": name, "arguments": arguments});
    mcp(node, "tools/call", params).await["result"].take()
}

fn write_call(path: &str, content: &str) -> Value {
    json!({"calls": [{"name": "write", "input": {"file_path": path, "content": content}}]})
}

/// Each row of `agent_tools.json` is a tool, its arguments, and the exact result, a `part` of it or part of an `error`.
/// The second row moves the current directory and redefines globals, which must not affect the file tools.
#[tokio::test]
async fn workspace_tools_give_the_expected_results() {
    let rows: Vec<(String, Value, Value)> =
        serde_json::from_str(include_str!("agent_tools.json")).expect("JSON");
    let calls: Value = rows
        .iter()
        .map(|(name, input, _)| json!({"name": name, "input": input}))
        .collect();
    let models = StandIn::start(json!({"use the tools": [{"calls": calls}]})).await;
    let projects = tempfile::tempdir().expect("a directory");
    let node = start_node(&models, projects.path()).await;

    let ended = agent(&node, &["run", "--json", "use the tools"], 0).await;
    let ended: Value = serde_json::from_str(&ended.out).expect("JSON");
    let id = ended["agent_id"].as_str().expect("an id");
    let log = agent(&node, &["log", "--json", id], 0).await.out;
    let events = log
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let results: Vec<_> = events
        .filter(|event| event["type"] == "tool_result")
        .collect();
    assert_eq!(results.len(), rows.len());
    for ((name, input, expected), result) in rows.iter().zip(results) {
        let text = result["text"].as_str().expect("a text");
        let part = expected["part"].as_str().or(expected["error"].as_str());
        let is_expected = part.map_or(expected == text, |part| text.contains(part));
        let is_error = expected["error"].is_string();
        assert!(
            is_expected && result["is_error"] == is_error,
            "{name} {input}: {text}"
        );
    }
    let diff = agent(&node, &["diff", id], 0).await.out;
    assert!(diff.contains("+const a = 1;") && !diff.contains("needle"));
}

#[tokio::test]
async fn command_line_runs_forks_and_applies() {
    let question = json!({"calls": [{"name": "ask_user", "input": {"question": "Which colour?"}}]});
    let models = StandIn::start(json!({
        "first": [write_call("a.txt", "new\n"), question, {"text": "Painted \u{1b}[2J{result}"}],
        "instead": [write_call("b.txt", "other\n")],
        "broken": [{"faults": ["bad_request"]}],
        "endless": [{"text": "never", "hold": true}],
    }))
    .await;
    let projects = tempfile::tempdir().expect("a directory");
    let file = projects.path().join("shop/a.txt");
    std::fs::create_dir(projects.path().join("shop")).expect("a directory");
    std::fs::write(&file, "old\n").expect("a file");
    let node = start_node(&models, projects.path()).await;

    let asked = agent(&node, &["run", "--project", "shop", "first"], 1).await;
    assert!(asked.out.contains("-old\n+new\n"), "{asked:?}");
    assert!(
        asked.err.contains("[1] write a.txt") && asked.err.contains("Which colour?"),
        "{asked:?}"
    );
    let list = agent(&node, &["list", "--status", "waiting"], 0).await.out;
    let id = list.split(' ').next().expect("an id");
    let answered = agent(&node, &["send", id, "green"], 0).await.err;
    assert!(
        answered.contains("[3] Painted \u{FFFD}[2J") && answered.contains("agent apply"),
        "{answered}"
    );
    assert!(agent(&node, &["report", id], 0).await.out.contains("a.txt"));

    let fork = agent(&node, &["fork", id, "--turn", "0", "instead"], 0).await;
    assert!(
        fork.out.contains("+other") && !fork.out.contains("a.txt"),
        "{fork:?}"
    );
    assert!(
        agent(&node, &["apply", id], 0)
            .await
            .out
            .starts_with("Changed 1 file in shop")
    );
    assert_eq!(std::fs::read_to_string(&file).expect("the file"), "new\n");
    agent(&node, &["delete", id], 0).await;
    assert!(
        agent(&node, &["show", id], 3)
            .await
            .err
            .contains("agent_not_found")
    );

    assert!(
        agent(&node, &["run", "broken"], 1)
            .await
            .err
            .contains("status 400")
    );
    assert!(
        agent(&node, &["run", "--model", "llama", "x"], 3)
            .await
            .err
            .contains("chat/")
    );
    let cancel = async {
        models.control("/held?wait=1", json!({})).await;
        let list = agent(&node, &["list", "--status", "running"], 0).await.out;
        agent(
            &node,
            &["cancel", list.split(' ').next().expect("an id")],
            0,
        )
        .await
    };
    tokio::join!(agent(&node, &["run", "endless"], 130), cancel);
}

#[tokio::test]
async fn mcp_offers_agents_only_with_a_model() {
    let models = StandIn::start(json!({
        "first": [write_call("a.txt", "new\n"), {"text": "Written."}],
        "endless": [{"text": "never", "hold": true}],
    }))
    .await;
    let projects = tempfile::tempdir().expect("a directory");
    let (node, plain) = tokio::join!(start_node(&models, projects.path()), Node::start(&[]));
    for (method, word) in [
        ("tools/list", "agent_start"),
        ("resources/templates/list", "agent://"),
    ] {
        assert!(
            mcp(&node, method, json!({}))
                .await
                .to_string()
                .contains(word)
        );
        assert!(
            !mcp(&plain, method, json!({}))
                .await
                .to_string()
                .contains(word)
        );
    }

    let started = call_tool(
        &node,
        "agent_start",
        json!({"prompt": "first", "wait_ms": 60_000}),
    )
    .await;
    assert_eq!(
        started["structuredContent"]["answer"], "Written.",
        "{started}"
    );
    let id = started["structuredContent"]["agent_id"]
        .as_str()
        .expect("an id");
    for (part, expected) in [
        ("", "idle"),
        ("/log?cursor=1", "Written."),
        ("/report", "a.txt"),
        ("/diff", "+new"),
    ] {
        let read = mcp(
            &node,
            "resources/read",
            json!({"uri": format!("agent://{id}{part}")}),
        )
        .await;
        let text = read["result"]["contents"][0]["text"].as_str();
        assert!(text.is_some_and(|text| text.contains(expected)), "{read}");
    }
    let unknown = mcp(
        &node,
        "resources/read",
        json!({"uri": format!("agent://{id}/log?cursor=x")}),
    )
    .await;
    assert!(unknown["error"].is_object(), "{unknown}");
    let uri = format!("agent://{id}/log?after=1");
    let removed = mcp(&node, "resources/read", json!({"uri": uri})).await;
    assert!(
        removed["error"].to_string().contains("`cursor`"),
        "{removed}"
    );

    call_tool(
        &node,
        "agent_send",
        json!({"agent_id": id, "text": "endless"}),
    )
    .await;
    models.control("/held?wait=1", json!({})).await;
    let running = call_tool(&node, "agent_list", json!({"status": "running"})).await;
    assert_eq!(running["structuredContent"]["agents"][0]["agent_id"], id);
    call_tool(&node, "agent_cancel", json!({"agent_id": id})).await;
    let stopped = call_tool(
        &node,
        "agent_get",
        json!({"agent_id": id, "wait_ms": 60_000}),
    )
    .await;
    assert_eq!(stopped["structuredContent"]["status"], "cancelled");
    let refused = call_tool(
        &node,
        "agent_start",
        json!({"prompt": "x", "budget": {"steps": 1}}),
    )
    .await;
    assert_eq!(refused["isError"], true, "{refused}");
}
