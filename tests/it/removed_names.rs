//! A name that has been removed fails with its replacement.

use serde_json::{Value, json};

use crate::sessions::mcp_replies::request;
use crate::support::Node;

#[track_caller]
fn assert_advice(message: &str, name: &str, replacement: &str) {
    let advice = message.split_once(&format!("`{name}` is no longer supported; "));
    assert!(
        advice.is_some_and(|(_, advice)| advice.contains(replacement)),
        "{name}: {message}"
    );
}

async fn tool_error(node: &Node, tool: &str, arguments: Value) -> String {
    let call = json!({"name": tool, "arguments": arguments});
    let reply = request(node, "tools/call", call).await;
    assert_eq!(reply["isError"], true, "{reply}");
    reply["content"].to_string()
}

#[tokio::test]
async fn paging_parameters_name_the_cursor() {
    let node = Node::start(&[]).await;
    let id = "0".repeat(32);
    for (path, name) in [
        ("/api/sessions".to_owned(), "after"),
        ("/api/tags".to_owned(), "after"),
        ("/api/owners".to_owned(), "after"),
        ("/api/approvals".to_owned(), "after"),
        (format!("/api/agents/{id}/log"), "after"),
        (format!("/api/tasks/{id}/steps"), "before"),
    ] {
        let response = node.get(&format!("{path}?{name}=1")).await;
        assert_eq!(response.status(), 400, "{path}");
        let problem: Value = response.json().await.expect("JSON");
        assert_eq!(problem["field"], name);
        assert_advice(&problem.to_string(), name, "`cursor`");
    }
    for tool in ["session_list", "tag_list"] {
        let error = tool_error(&node, tool, json!({"after": "a"})).await;
        assert_advice(&error, "after", "`cursor`");
    }
}
