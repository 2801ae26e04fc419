//! MCP servers in the life of a node: startup errors, `admin servers`, metrics and shutdown.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{Setup, UPSTREAM, assert_mentions, is_running, wait_for_exit};
use crate::support::{Node, ProcessOutput, program, run};

/// Writes a file in the form that Claude uses, and returns the program with `subcommand` and that file.
fn with_servers(setup: &Setup, subcommand: &str, servers: &Value) -> Command {
    let file = setup.path("mcp.json");
    fs::write(&file, json!({"mcpServers": servers}).to_string()).expect("written");
    let mut command = program();
    command.env("PATH", std::env::var_os("PATH").expect("PATH is set"));
    command.args([subcommand, "--mcp-servers"]).arg(file);
    command
}

fn entry(setup: &Setup, name: &str, fault: &str) -> Value {
    json!({"command": "python3", "args": [UPSTREAM, "--log", setup.path(name), "--fault", fault]})
}

async fn admin_servers(setup: &Setup, arguments: &[&str]) -> ProcessOutput {
    let mut command = program();
    command.args(["admin", "servers", "--directory-path"]);
    run(command.arg(setup.path("data")).args(arguments)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_shows_servers_and_none_outlives_the_node() {
    for signal in [Signal::KILL, Signal::TERM] {
        let setup = Setup::new();
        let servers =
            json!({"bad": entry(&setup, "bad", "exit"), "good": entry(&setup, "good", "stubborn")});
        let mut command = with_servers(&setup, "serve", &servers);
        command.args(["--http-port", "0", "--directory-path"]);
        command.arg(setup.path("data"));
        let node = Node::spawn(command, 1).await;
        assert!(setup.events("good", "start").is_empty());

        let started = admin_servers(&setup, &["--start"]).await;
        assert_eq!(started.code, Some(1), "{started:?}");
        assert_mentions(&started.out, "\n  cannot start: a setting is missing");
        let listed = admin_servers(&setup, &["--output", "json"]).await;
        assert_eq!(listed.code, Some(0), "{listed:?}");
        let report: Value = serde_json::from_str(&listed.out).expect("JSON");
        assert_eq!(report["servers"][0]["state"], "failed");
        assert_eq!(report["servers"][1]["state"], "running");
        assert_eq!(report["servers"][1]["tools"], 19);
        let metrics = node.get("/metrics").await.text().await.expect("text");
        assert_mentions(&metrics, "mcp_v8_mcp_server_connections{server=\"good\"} 1");
        assert_mentions(
            &metrics,
            "mcp_v8_mcp_server_failures_total{server=\"bad\"} 1",
        );

        let processes = &setup.events("good", "child")[0];
        assert!(is_running(&processes["pid"]) && is_running(&processes["child"]));
        node.signal(signal);
        node.wait_for_exit().await;
        wait_for_exit(&processes["pid"]).await;
        wait_for_exit(&processes["child"]).await;
    }
}

#[tokio::test]
async fn invalid_settings_prevent_startup() {
    let setup = Setup::new();
    let unset = setup
        .write_config("[mcp_servers.github]\ncommand = 'server'\nenv.TOKEN = '${GITHUB_TOKEN}'");
    let refused = run(program().arg("--config").arg(unset)).await;
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert_mentions(&refused.err, "GITHUB_TOKEN is not set");

    let mut public = with_servers(&setup, "serve", &json!({"s": {"command": "server"}}));
    let refused = run(public.args(["--http-port", "0", "--bind-host", "0.0.0.0"])).await;
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert_mentions(&refused.err, "--allow-anonymous");
}
