//! `${privateDirectory}` and `concurrency`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use common::config::{Config, Machine, Settings};
use rustix::process::Signal;
use serde_json::json;

use super::{Client, Setup, assert_mentions};
use crate::support::{Node, program, wait_until};

const PRIVATE: &str = "cwd = '${privateDirectory}'\nenv.DATA = '${privateDirectory}'\n";

async fn directory(client: &Client, server: &str) -> PathBuf {
    let process = client.ok(&format!("{server}.whoami")).await;
    let cwd = std::fs::read_link(format!("/proc/{}/cwd", process["pid"])).expect("a process");
    assert_eq!(process["env"]["DATA"], json!(cwd));
    cwd
}

#[tokio::test]
async fn each_owner_and_session_has_a_directory_until_its_erasure() {
    let setup = Setup::new();
    let client = setup.client(&format!(
        "{}{PRIVATE}{}{PRIVATE}per = 'session'",
        setup.table("a", &[]),
        setup.table("b", &[])
    ));
    client.servers.store_directories_in(setup.path("servers"));
    let mut paths = Vec::new();
    for (owner, session, server) in [
        ("ada", "1", "a"),
        ("ada", "1", "b"),
        ("ada", "2", "b"),
        ("bob", "1", "a"),
    ] {
        paths.push(directory(&client.of(owner, Some(session)), server).await);
    }
    assert_eq!(BTreeSet::from_iter(&paths).len(), 4);
    client.error("a.crash").await;
    assert_eq!(directory(&client, "a").await, paths[0]);
    client
        .servers
        .erase(&|owner, _| *owner == client.caller.owner)
        .await
        .expect("erased");
    assert_eq!(
        Vec::from_iter(paths.iter().map(|path| path.exists())),
        [false, false, false, true]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_survives_a_crash_but_not_its_session_or_run() {
    let setup = Setup::new();
    let config = setup.write_config(&format!(
        "{}{PRIVATE}per = 'session'",
        setup.table("a", &[])
    ));
    let start = async || {
        let mut command = program();
        command.env("PATH", std::env::var_os("PATH").expect("PATH is set"));
        command
            .args(["--http-port", "0", "--config"])
            .arg(&config)
            .arg("--directory-path")
            .arg(setup.path("data"));
        Node::spawn(command, 1).await
    };
    let directory = async |node: &Node, session: Option<&str>| {
        let reply = node
            .exec_ok(json!({"code": "(await tools.a.whoami()).env.DATA", "session": session}))
            .await;
        PathBuf::from(reply["result"].as_str().expect("a path"))
    };
    let node = start().await;
    let kept = directory(&node, Some("kept")).await;
    std::fs::write(kept.join("cookies"), "").expect("written");
    let unused = [
        directory(&node, Some("deleted")).await,
        directory(&node, None).await,
    ];
    node.client
        .delete(node.url("/api/sessions/deleted"))
        .send()
        .await
        .expect("a response");
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = start().await;
    wait_until("the sweep", async || {
        unused.iter().all(|path| !path.exists())
    })
    .await;
    assert!(
        directory(&node, Some("kept"))
            .await
            .join("cookies")
            .exists()
    );
}

#[test]
fn the_variable_is_refused_where_it_would_not_be_private() {
    let setup = Setup::new();
    for entry in [
        "command = 'x'\nargs = ['${privateDirectory}']\nshared = true",
        "command = '${privateDirectory}/x'",
        "command = 'x'\ncwd = '${privateDirectory}/sub'",
        "url = 'https://a.example/${privateDirectory}'",
    ] {
        let settings =
            Settings::from_file(&setup.write_config(&format!("[mcp_servers.a]\n{entry}")))
                .expect("valid TOML");
        assert_mentions(
            &Config::new(settings, &Machine::read()).expect_err(entry),
            "works only in `args`",
        );
    }
}

#[tokio::test]
async fn calls_beyond_the_concurrency_wait_unsent() {
    let setup = Setup::new();
    let client = setup.client(&format!("{}concurrency = 1", setup.table("a", &[])));
    client.ok("a.echo").await;
    let (crashed, waiting) = tokio::join!(biased; client.error("a.crash"), client.error("a.count"));
    assert!(
        crashed.is_outcome_unknown() && !waiting.was_sent(),
        "{crashed}; {waiting}"
    );
    let counts = futures::future::join_all((0..10).map(|_| client.ok("a.count"))).await;
    assert_eq!(
        counts
            .iter()
            .filter_map(|reply| reply["count"].as_u64())
            .sum::<u64>(),
        55
    );
}
