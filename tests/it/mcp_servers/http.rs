//! Servers that are reached by streamable HTTP.

use std::fs;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use egress::TaskLease;
use mcp_client::ErrorKind;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::{STATELESS, Setup, UPSTREAM, assert_mentions};
use crate::support::wait_until;

/// Starts a server that logs as `s`, and returns it with its URL.
async fn serve(setup: &Setup, options: &[&str]) -> (Child, String) {
    let mut command = Command::new("python3");
    command.args([UPSTREAM, "--http", "--log"]);
    command.arg(setup.path("s")).args(options);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.kill_on_drop(true).spawn().expect("python3 starts");
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    let url = lines.next_line().await.expect("text").expect("a URL");
    (child, url)
}

#[tokio::test]
async fn calls_and_faults_in_both_protocols_and_both_reply_formats() {
    for (version, is_streamed) in [
        ("2025-06-18", false),
        ("2025-06-18", true),
        (STATELESS, false),
        (STATELESS, true),
    ] {
        println!("protocol {version}, streamed: {is_streamed}");
        let setup = Setup::new();
        let options = ["--protocol", version, "--sse"];
        let (_server, url) = serve(&setup, &options[..2 + usize::from(is_streamed)]).await;
        let client = setup.client(&format!(
            "[tools]\nresult-mb = 1\n[mcp_servers.s]\nurl = '{url}'"
        ));
        assert_eq!(
            client.call("s.echo", json!({"a": 1})).await,
            Ok(json!({"a": 1}))
        );
        assert_eq!(
            client.status("s").protocol_version.as_deref(),
            Some(version)
        );

        let huge = client.call("s.huge", json!({"mb": 2})).await;
        let bytes_max = 1 << 20;
        assert_eq!(
            huge.expect_err("too large").kind,
            ErrorKind::TooLarge { bytes_max }
        );
        assert_mentions(&client.error("s.reject").await, "rejected on purpose");
        if !is_streamed {
            assert_mentions(&client.error("s.garbage").await, "JSON-RPC message");
        }
        if is_streamed || version == STATELESS {
            assert_eq!(client.error("s.ask").await.kind, ErrorKind::InputRequired);
        }

        // The stateless protocol cancels a request by closing its connection.
        let cancellation = if version == STATELESS {
            "disconnect"
        } else {
            "cancel"
        };
        client.ok("s.echo").await;
        let calls = setup.events("s", "call").len();
        let cancellations = setup.events("s", cancellation).len();
        tokio::select! {
            result = client.call("s.hang", json!({})) => panic!("the call ended: {result:?}"),
            () = setup.wait_for_events("s", "call", calls + 1) => {}
        }
        setup
            .wait_for_events("s", cancellation, cancellations + 1)
            .await;

        let crash = client.error("s.crash").await;
        assert!(crash.is_outcome_unknown(), "{crash}");
        assert_eq!(setup.events("s", "call").len(), calls + 2);
        let refused = client.error("s.echo").await;
        assert!(!refused.was_sent(), "{refused}");
        client.servers.close().await;
    }
}

#[tokio::test]
async fn sends_the_current_secret_and_explains_wrong_settings() {
    let setup = Setup::new();
    let token = "a-token-value-0123456789";
    let (_server, url) = serve(&setup, &["--token", token]).await;
    let file = setup.path("token");
    fs::write(&file, "an-outdated-token-0123456789").expect("written");
    let client = setup.client(&format!(
        "[secrets.TOKEN]\nfrom-file = {file:?}\n\
         [mcp_servers.s]\nurl = '{url}/'\nheaders = {{ Authorization = 'Bearer ${{secret:TOKEN}}' }}\n\
         [mcp_servers.sse]\nurl = '{url}/sse?key=hidden'"
    ));
    assert_mentions(&client.error("s.echo").await, "check the credentials");
    let wrong_path = client.error("sse.echo").await.to_string();
    assert_mentions(&wrong_path, "streamable HTTP endpoint");
    assert!(!wrong_path.contains("hidden"), "{wrong_path}");

    fs::write(&file, token).expect("written");
    let is_accepted = async || client.call("s.echo", json!({})).await.is_ok();
    wait_until("the new token is used", is_accepted).await;
    let ada = client.ok("s.whoami").await["headers"].take();
    assert_mentions(&ada["authorization"], "Bearer mcpv8_TOKEN_");
    let bob = client.of("bob", None).ok("s.whoami").await["headers"].take();
    assert_ne!(ada["mcp-session-id"], bob["mcp-session-id"]);
    client.servers.close().await;
}

#[tokio::test]
async fn neither_transport_writes_a_call_without_the_lease() {
    let setup = Setup::new();
    let (_server, url) = serve(&setup, &[]).await;
    let client = setup.client(&format!(
        "[mcp_servers.s]\nurl = '{url}'{}",
        setup.table("stdio", &[])
    ));
    for tool in ["s.count", "stdio.count"] {
        let checks = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&checks);
        let renewed = usize::MAX / 2;
        let mut lapsed = client.clone();
        lapsed.lease = TaskLease::new(move || counter.fetch_add(1, Ordering::SeqCst) >= renewed);
        let other_caller = async {
            wait_until("the call waits", async || checks.load(Ordering::SeqCst) > 3).await;
            assert_eq!(client.ok(tool).await["count"], 1);
        };
        tokio::select! {
            result = lapsed.call(tool, json!({})) => panic!("the call ended: {result:?}"),
            () = other_caller => {}
        }
        // The renewal releases a waiting call, but not the abandoned one.
        checks.store(renewed - 4, Ordering::SeqCst);
        assert_eq!(lapsed.ok(tool).await["count"], 2);
        assert_eq!(client.ok(tool).await["count"], 3);
    }
    client.servers.close().await;
}
