//! Stdio servers that fail in every way. Each failure must affect only its own call.

use mcp_client::{ErrorKind, ServerState};
use serde_json::json;

use super::{Setup, assert_mentions, wait_for_exit};
use crate::support::wait_until;

#[tokio::test]
async fn bad_replies_fail_one_call_and_keep_the_process() {
    let setup = Setup::new();
    let client = setup.client(&format!("[tools]\nresult-mb = 1{}", setup.table("s", &[])));
    let pid = client.pid("s").await;

    let (huge, neighbour) = tokio::join!(
        client.call("s.huge", json!({"mb": 4})),
        client.call("s.sleep", json!({"ms": 50})),
    );
    let bytes_max = 1 << 20;
    assert_eq!(
        huge.expect_err("too large").kind,
        ErrorKind::TooLarge { bytes_max }
    );
    assert_eq!(neighbour, Ok(json!({"ms": 50})));

    let rejected = client.error("s.reject").await;
    assert_mentions(&rejected, "rejected on purpose");
    assert!(rejected.was_sent() && !rejected.is_outcome_unknown());
    let invalid = client
        .call("s.raw", json!({"result": {"content": 5}}))
        .await;
    let invalid = invalid.expect_err("not a tool result").kind;
    assert!(
        matches!(invalid, ErrorKind::InvalidReply { .. }),
        "{invalid}"
    );

    client.ok("s.noise").await;
    let output = client.status("s").stderr.join("\n");
    assert_mentions(&output, "(stdout) a line that is not JSON");
    let garbage = client.error("s.garbage").await;
    assert_mentions(&garbage, "something other than MCP");
    assert!(garbage.is_outcome_unknown());

    assert_eq!(client.pid("s").await, pid);
    client.servers.close().await;
}

#[tokio::test]
async fn crash_fails_the_call_once_and_the_next_call_restarts_the_server() {
    let setup = Setup::new();
    let client = setup.client(&(setup.table("s", &[]) + &setup.table("other", &[])));
    let (pid, other) = (client.pid("s").await, client.pid("other").await);
    let error = client.error("s.crash").await;
    assert!(error.is_outcome_unknown(), "{error}");
    assert_mentions(&error, "exit status: 3");
    let has_failed = async || client.status("s").state == ServerState::Failed;
    wait_until("the exit is recorded", has_failed).await;
    assert_mentions(&client.status("s").stderr.join("\n"), "crashing on purpose");

    assert_ne!(client.pid("s").await, pid);
    assert_eq!(client.pid("other").await, other);
    let calls = setup.events("s", "call");
    assert_eq!(calls.iter().filter(|it| it["tool"] == "crash").count(), 1);
    client.servers.close().await;
}

#[tokio::test]
async fn unanswered_call_times_out_and_a_frozen_server_is_replaced() {
    let setup = Setup::new();
    let client = setup.client(&(setup.table("s", &[]) + "timeout-secs = 3"));
    let pid = client.pid("s").await;
    let error = client.error("s.hang").await;
    assert!(matches!(error.kind, ErrorKind::Timeout { .. }), "{error}");
    setup.wait_for_events("s", "cancel", 1).await;
    assert_eq!(client.pid("s").await, pid);

    assert!(client.error("s.freeze").await.is_outcome_unknown());
    assert_ne!(client.pid("s").await, pid);
    wait_for_exit(&pid).await;
    client.servers.close().await;
}

#[tokio::test]
async fn failed_starts_are_explained_and_retried_with_backoff() {
    let setup = Setup::new();
    let config = [
        setup.table("exits", &["--fault", "exit"]),
        setup.table("silent", &["--fault", "silent"]) + "start-timeout-secs = 1",
        setup.table("pages", &["--fault", "endless-pages"]),
        "[mcp_servers.npx]\ncommand = 'npx'\nenv = { PATH = '/nonexistent' }\n".to_owned(),
        "[mcp_servers.cwd]\ncommand = 'python3'\ncwd = '/nonexistent'\n".to_owned(),
    ];
    let client = setup.client(&config.concat());
    for (name, reason) in [
        ("exits.echo", "exit status: 1"),
        ("silent.echo", "start-timeout-secs"),
        ("pages.echo", "more than 200 pages"),
        ("npx.echo", "install Node.js"),
        ("cwd.echo", "/nonexistent is not a directory"),
    ] {
        let error = client.error(name).await;
        assert_mentions(&error, reason);
        assert!(!error.was_sent(), "{error}");
    }
    assert_mentions(&client.status("exits").stderr[0], "a setting is missing");
    wait_for_exit(&setup.events("pages", "start")[0]["pid"]).await;

    let is_backing_off = async || {
        let error = client.error("npx.echo").await;
        error.to_string().contains("the next attempt")
    };
    wait_until("calls fail without a new attempt", is_backing_off).await;
    let status = client.status("npx");
    assert_eq!(status.state, ServerState::Failed);
    assert_eq!(status.failures, status.calls - 1);
    client.servers.close().await;
}
