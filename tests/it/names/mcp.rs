//! Names in MCP messages, over HTTP and stdio.

use std::process::Stdio;

use reqwest::Method;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;

use super::{assert_no_sessions, send};
use crate::support::{Node, PATIENCE, program};

fn message(method: &str, params: &str) -> String {
    format!(r#"{{"jsonrpc":"2.0","id":7,"method":"{method}","params":{params}}}"#)
}

fn tool_call(name: &str, arguments: &str) -> String {
    message(
        "tools/call",
        &format!(r#"{{"name":"{name}","arguments":{arguments}}}"#),
    )
}

#[tokio::test]
async fn names_that_would_become_equal_are_refused() {
    let node = Node::start(&[]).await;
    for (request, reason) in [
        (
            tool_call("run_js", r#"{"code":"1","session":"\udcfc"}"#),
            "surrogate",
        ),
        (
            tool_call("run_js", r#"{"code":"1","files":{"\udcfc":""}}"#),
            "surrogate",
        ),
        (
            tool_call("run_js", r#"{"code":"1","input":{"\udcfc":1,"\udcf6":2}}"#),
            "surrogate",
        ),
        (
            tool_call("run_js", r#"{"code":"1","files":{"a":"1","./a":"2"}}"#),
            "two different files",
        ),
        (
            tool_call("tag_put", r#"{"name":"\udcfc","value":1}"#),
            "surrogate",
        ),
        (
            message("resources/read", r#"{"uri":"workspace://s/\udcfc"}"#),
            "surrogate",
        ),
        (
            message("resources/read", r#"{"uri":"workspace://s/M%FCller"}"#),
            "percent-encoded UTF-8",
        ),
    ] {
        let (_, reply) = send(
            &node,
            Method::POST,
            "/mcp",
            "application/json",
            request.clone(),
        )
        .await;
        assert!(
            reply["id"] == 7 && reply.to_string().contains(reason),
            "{request}: {reply}"
        );
    }
    assert_no_sessions(&node).await;
}

#[tokio::test]
async fn stdio_refuses_a_name_with_a_lone_surrogate() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = program();
    command.arg("--directory-path").arg(directory.path());
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("spawn the process");
    let request = tool_call("run_js", r#"{"code":"1","session":"\udcfc"}"#) + "\n";
    let mut input = child.stdin.take().expect("a pipe");
    input
        .write_all(request.as_bytes())
        .await
        .expect("the write succeeds");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let line = timeout(PATIENCE, lines.next_line())
        .await
        .expect("a reply in time");
    let reply: Value =
        serde_json::from_str(&line.expect("a line").expect("a reply")).expect("JSON");
    assert!(
        reply["id"] == 7 && reply["error"].to_string().contains("surrogate"),
        "{reply}"
    );
}
