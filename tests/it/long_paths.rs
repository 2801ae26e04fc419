//! Data and temporary directories whose paths do not fit in the address of a Unix socket.

use std::process::Stdio;

use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;

use crate::support::{Node, PATIENCE, can_run_commands, program, run};

fn long_directory(root: &TempDir) -> String {
    let name = "long".repeat(50);
    let path = format!("{}/{name}/{name}/{name}", root.path().display());
    std::fs::create_dir_all(&path).expect("create the directory");
    path
}

#[tokio::test]
async fn a_long_data_directory_serves_sessions_admin_commands_and_stdio_clients() {
    let root = tempfile::tempdir().unwrap();
    let flag = format!("--directory-path={}", long_directory(&root));
    let node = Node::start(&[flag.as_str()]).await;
    let (_, reply) = node.exec(json!({"code": "1", "session": "s"})).await;
    assert_eq!(reply["status"], "completed", "{reply}");

    let members = run(program().args(["admin", flag.as_str(), "members"])).await;
    assert_eq!(members.code, Some(0), "{members:?}");

    // The node holds the directory, so this process can respond only by relaying through the node's socket.
    let mut relay = program()
        .arg(&flag)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let request = json!({
        "jsonrpc": "2.0",
        "id": 1,
        "method": "initialize",
        "params": {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}},
    });
    let mut input = relay.stdin.take().unwrap();
    input
        .write_all(format!("{request}\n").as_bytes())
        .await
        .unwrap();
    let mut output = BufReader::new(relay.stdout.take().unwrap());
    let mut response = String::new();
    timeout(PATIENCE, output.read_line(&mut response))
        .await
        .expect("the relay responds")
        .unwrap();
    assert!(response.contains("serverInfo"), "{response}");
}

#[tokio::test]
async fn a_temporary_node_starts_in_a_long_directory() {
    let root = tempfile::tempdir().unwrap();
    let output = run(program().arg("repl").env("TMPDIR", long_directory(&root))).await;
    assert_eq!(output.code, Some(0), "{output:?}");
}

#[tokio::test]
async fn shell_commands_are_verified_in_a_long_directory() {
    if !can_run_commands() {
        return;
    }
    let root = tempfile::tempdir().unwrap();
    let mut command = program();
    command.args(["sandbox", "--allow-commands"]);
    let output = run(command.env("TMPDIR", long_directory(&root))).await;
    assert_eq!(output.code, Some(0), "{output:?}");
}
