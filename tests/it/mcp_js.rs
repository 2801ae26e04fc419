//! The flags and request values of mcp-js.

use serde_json::{Value, json};

use crate::sessions::mcp_replies::request;
use crate::support::{Node, program, run};

#[tokio::test]
async fn common_flags_and_request_values_are_accepted() {
    let directory = tempfile::tempdir().expect("a directory");
    let description = directory.path().join("description");
    std::fs::write(&description, "Runs code.").expect("the file is written");
    let mut command = program();
    command
        .args(["--http-port=0", "--instructions=@@all"])
        .arg(format!("--run-js-description=@{}", description.display()));
    let node = Node::spawn(command, 1).await;
    let tools = request(&node, "tools/list", json!({})).await;
    assert_eq!(tools["tools"][0]["description"], "Runs code.");
    let client = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "t", "version": "1"}});
    assert_eq!(
        request(&node, "initialize", client).await["instructions"],
        "@all"
    );

    let (_, execution) = node.exec(json!({"code": "console.log(1)"})).await;
    let id = execution["execution_id"].as_str().expect("an execution");
    let page = node
        .get(&format!("/api/executions/{id}/output?line_offset=0"))
        .await;
    assert_eq!(page.json::<Value>().await.expect("JSON")["data"], "1\n");

    let served = node.get("/api/openapi.json").await.text().await;
    let printed = run(program().arg("--print-openapi")).await;
    assert!(printed.out.trim_end() == served.expect("a body"));
}

#[tokio::test]
async fn other_flags_name_their_equivalent() {
    for (arguments, advice) in [
        ("--cluster-port 4000", "--cluster-addr"),
        ("serve --allow-external-modules", "--allow-packages"),
        ("--mcp-server=a=stdio:b", "--mcp-servers FILE"),
        ("--instructions @missing", "cannot read missing"),
    ] {
        let output = run(program().args(arguments.split(' '))).await;
        assert!(output.err.contains(advice), "{arguments}: {}", output.err);
    }
}
