//! A name that has been removed fails with its replacement.

use serde_json::{Value, json};

use crate::sessions::mcp_replies::request;
use crate::support::{Node, program, run};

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

#[tokio::test]
async fn fields_of_a_run_name_their_replacement() {
    let node = Node::start(&[]).await;
    for (name, value, replacement) in [
        ("heap_memory_max_mb", json!(16), "`heap_mb`"),
        ("execution_timeout_secs", json!(2), "`timeout_ms`"),
        ("tags", Value::Null, "/api/tags"),
    ] {
        let body = json!({"code": "1", name: value});
        let (status, problem) = node.exec_rejected(body.clone()).await;
        assert_eq!((status, &problem["field"]), (400, &json!(name)));
        assert_advice(&problem.to_string(), name, replacement);
        assert_advice(&tool_error(&node, "run_js", body).await, name, replacement);
    }
}

#[tokio::test]
async fn settings_stop_the_node_as_flags_variables_and_keys() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("config.toml");
    for (key, replacement) in [
        ("heap-store", "--stateless"),
        ("heap-dir", "--directory-path"),
        ("heap-memory-max", "--heap-mb"),
        ("execution-timeout", "--timeout-secs"),
        ("max-concurrent-executions", "--runs-max"),
    ] {
        let flag = format!("--{key}");
        let variable = format!("MCP_V8_{}", key.to_uppercase().replace('-', "_"));
        std::fs::write(&file, format!("{key} = 1")).expect("the file is written");
        for (name, output) in [
            (&flag, run(program().arg(&flag).arg("1")).await),
            (&variable, run(program().env(&variable, "1")).await),
        ] {
            assert_eq!(output.code, Some(2), "{name}: {}", output.err);
            assert_advice(&output.err, name, replacement);
        }
        let output = run(program().arg("--config").arg(&file)).await;
        assert_eq!(output.code, Some(2), "{key}: {}", output.err);
        assert_advice(&output.err, key, &replacement.replace("--", "`"));
    }
}

#[tokio::test]
async fn only_the_flag_prints_the_openapi_document() {
    let variable = "MCP_V8_PRINT_OPENAPI";
    let output = run(program().env(variable, "true")).await;
    assert_eq!((output.code, output.out.as_str()), (Some(2), ""));
    assert_advice(&output.err, variable, "--print-openapi");
}
