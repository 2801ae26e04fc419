//! Who gets which process, what the process can see, and when it is stopped.

use common::caller::Role;
use mcp_client::{ErrorKind, ServerState};
use serde_json::json;

use super::{STATELESS, Setup, assert_mentions, is_running, wait_for_exit};
use crate::support::wait_until;

#[tokio::test]
async fn separates_owners_and_sessions_unless_shared() {
    let setup = Setup::new();
    let config = [
        setup.table("own", &[]),
        setup.table("common", &[]) + "shared = true",
        setup.table("each", &[]) + "per = 'session'",
        setup.table("admins", &[]) + "roles = ['admin']",
        setup.table("bobs", &[]) + "owners = ['bob']",
    ];
    let client = setup.client(&config.concat());
    assert_eq!(client.status("own").state, ServerState::Stopped);
    let (ada, bob) = (client.of("ada", Some("a")), client.of("bob", Some("a")));
    let ada_elsewhere = client.of("ada", Some("b"));

    let first_calls = (0..10).map(|_| ada.ok("own.count"));
    futures::future::join_all(first_calls).await;
    assert_eq!(setup.events("own", "start").len(), 1);
    assert_eq!(ada_elsewhere.ok("own.count").await["count"], 11);
    assert_eq!(bob.ok("own.count").await["count"], 1);
    assert_eq!(ada.pid("common").await, bob.pid("common").await);
    for (client, count) in [(&ada, 1), (&ada_elsewhere, 1), (&bob, 1), (&ada, 2)] {
        assert_eq!(client.ok("each.count").await["count"], count);
    }

    for name in ["admins.echo", "bobs.echo"] {
        assert_eq!(ada.error(name).await.kind, ErrorKind::Forbidden);
    }
    assert_eq!(ada.error("none.echo").await.kind, ErrorKind::UnknownServer);
    assert!(setup.events("admins", "start").is_empty());
    let mut admin = bob.clone();
    admin.caller.role = Role::Admin;
    let allowed = [&ada, &bob, &admin].map(|it| it.servers.allowed(&it.caller).count());
    assert_eq!(allowed, [3, 4, 5]);

    let status = client.status("own");
    assert_eq!(
        (status.state, status.connections),
        (ServerState::Running, 2)
    );
    assert_eq!(status.calls, 12);
    let pid = ada.pid("own").await;
    client.servers.close().await;
    assert!(!is_running(&pid));
}

#[tokio::test]
async fn process_gets_a_bare_environment_and_its_secrets_are_redacted() {
    let setup = Setup::new();
    let secret = "a-secret-value-0123456789";
    let config = format!(
        "[secrets.KEY]\nvalue = '{secret}'\n{}env = {{ TOKEN = 'x-${{secret:KEY}}' }}\nexclude-tools = ['delete_*']",
        setup.table("s", &[])
    );
    let client = setup.client(&config);
    let process = client.ok("s.whoami").await;
    assert_eq!(process["group"], process["pid"]);
    let environment = std::fs::read(format!("/proc/{}/environ", process["pid"]));
    let environment = String::from_utf8(environment.expect("readable")).expect("text");
    assert_mentions(&environment, &format!("TOKEN=x-{secret}\0"));
    assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_some());
    assert!(!environment.contains("CARGO_MANIFEST_DIR"), "{environment}");

    assert_mentions(&process["env"]["TOKEN"], "x-mcpv8_KEY_");
    wait_until("stderr is read", async || {
        !client.status("s").stderr.is_empty()
    })
    .await;
    assert_mentions(&client.status("s").stderr[0], "environment: x-mcpv8_KEY_");

    assert!(!client.has_tool("s", "delete_item").await);
    assert!(!client.error("s.delete_item").await.was_sent());
    assert_eq!(setup.events("s", "call").len(), 1);
    client.servers.close().await;
}

#[tokio::test]
async fn credentials_in_the_settings_are_redacted() {
    let setup = Setup::new();
    let variables = setup.path("variables");
    std::fs::write(&variables, "API_TOKEN=twelve-bytes\n").expect("written");
    let settings = [
        format!("env-file = {variables:?}\nenv.TOKEN = '${{API_TOKEN}}'"),
        "env.TOKEN = 'twelve-bytes'".to_owned(),
        "env.TOKEN = '${secret:KEY}'\n[secrets.KEY]\nvalue = 'twelve-bytes'".to_owned(),
    ];
    for keys in settings {
        let client = setup.client(&(setup.table("s", &[]) + &keys));
        assert_mentions(&client.ok("s.whoami").await["env"]["TOKEN"], "mcpv8_");
        wait_until("stderr is read", async || {
            !client.status("s").stderr.is_empty()
        })
        .await;
        assert_mentions(&client.status("s").stderr[0], "environment: mcpv8_");
        client.servers.close().await;
    }
}

#[tokio::test]
async fn a_server_is_unusable_while_a_restriction_misspells_its_tool() {
    let setup = Setup::new();
    let table = setup.table("s", &[]);
    for keys in [
        "[tools]\napprove = ['s.delte_*']",
        "[tools]\napprove = ['s.delete.*']",
        "exclude-tools = ['deleteItem']",
        "exclude-tools = ['s.delete_item']",
        "exclude-tools = ['mcp__s__delete_*']",
    ] {
        let client = setup.client(&format!("{table}{keys}"));
        assert_mentions(
            &client.error("s.delete_item").await,
            "resembles \"delete_item\"",
        );
        client.servers.close().await;
    }
    assert_eq!(setup.events("s", "call").len(), 0);
    let client = setup.client(&format!("{table}[tools]\napprove = ['s.publish_*']"));
    assert!(client.has_tool("s", "delete_item").await);
    client.servers.close().await;
}

#[tokio::test]
async fn an_approval_for_a_tool_that_does_not_exist_gets_a_warning() {
    let setup = Setup::new();
    let approve = "[tools]\napprove = ['s.delete_item', 's.remove_item', '*.publish_*']";
    let client = setup.client(&(setup.table("s", &[]) + approve));
    assert!(client.has_tool("s", "delete_item").await);
    let warnings = client.servers.warnings();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert_mentions(&warnings[0], "\"s.remove_item\"");
    client.servers.close().await;
}

#[tokio::test]
async fn evicts_only_unused_connections_at_the_limit() {
    let setup = Setup::new();
    let ada = setup.client(&format!(
        "[tools]\nconnections-max = 1{}{}",
        setup.table("s", &[]),
        setup.table("t", &[])
    ));
    let bob = ada.of("bob", None);
    let pid = ada.pid("s").await;
    tokio::select! {
        result = ada.call("s.hang", json!({})) => panic!("the call ended: {result:?}"),
        () = async {
            setup.wait_for_events("s", "call", 2).await;
            assert_eq!(ada.error("t.echo").await.kind, ErrorKind::ConnectionsLimit { max: 1 });
        } => {}
    }
    // Dropping the call cancels it on the server, and frees the connection.
    setup.wait_for_events("s", "cancel", 1).await;
    assert_ne!(bob.pid("s").await, pid);
    wait_for_exit(&pid).await;
    ada.servers.close().await;
}

#[tokio::test]
async fn owner_at_the_limit_neither_blocks_nor_evicts_another() {
    let setup = Setup::new();
    let ada = setup.client(&format!(
        "[tools]\nconnections-max = 1{}{}",
        setup.table("s", &[]),
        setup.table("t", &[])
    ));
    let bob = ada.of("bob", None);
    tokio::select! {
        result = ada.call("s.hang", json!({})) => panic!("the call ended: {result:?}"),
        () = async {
            setup.wait_for_events("s", "call", 1).await;
            let pid = bob.pid("s").await;
            assert_eq!(ada.error("t.echo").await.kind, ErrorKind::ConnectionsLimit { max: 1 });
            assert_eq!(bob.pid("s").await, pid);
        } => {}
    }
    ada.servers.close().await;
}

#[tokio::test]
async fn stops_an_idle_server_and_its_children_even_if_they_ignore_sigterm() {
    let setup = Setup::new();
    let table = setup.table("s", &["--fault", "stubborn"]);
    let client = setup.client(&format!("[tools]\nidle-secs = 1{table}"));
    let pid = client.pid("s").await;
    wait_for_exit(&pid).await;
    wait_for_exit(&setup.events("s", "child")[0]["child"]).await;
    let status = client.status("s");
    assert_eq!((status.state, status.failures), (ServerState::Stopped, 0));
    client.servers.close().await;
}

#[tokio::test]
async fn follows_list_changes_and_refuses_questions_in_every_protocol_version() {
    for version in ["2024-11-05", "2025-11-25", STATELESS] {
        let setup = Setup::new();
        let client = setup.client(&setup.table("s", &["--protocol", version]));
        let arguments = json!({"text": "é\n\u{2028}", "list": [1, 2.5, null]});
        assert_eq!(
            client.call("s.echo", arguments.clone()).await,
            Ok(arguments)
        );
        assert_eq!(
            client.status("s").protocol_version.as_deref(),
            Some(version)
        );
        assert_eq!(client.error("s.ask").await.kind, ErrorKind::InputRequired);

        let renamed = client.call("s.rename", json!({"old": "count", "new": "tally"}));
        renamed.await.expect("a result");
        let tool = "count".to_owned();
        assert_eq!(
            client.error("s.count").await.kind,
            ErrorKind::UnknownTool { tool }
        );
        client.ok("s.tally").await;
        client.servers.close().await;
    }
}
