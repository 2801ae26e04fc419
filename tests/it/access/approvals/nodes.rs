//! Approvals across the loss of all nodes, and on nodes with different MCP servers.

use std::path::Path;

use serde_json::{Value, json};

use super::super::member_of;
use super::{approve, create, decision_route, json_lines, parked, result};
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

pub(super) fn configure(fleet: &mut Fleet, index: usize, config: &str) {
    let member = &mut fleet.members[index];
    let file = member.directory.with_extension("toml");
    std::fs::write(&file, config).expect("write the configuration");
    member.flags.retain(|it| !it.starts_with("--config="));
    member.flags.push(format!("--config={}", file.display()));
}

/// The ids that the test server was asked to delete.
fn deleted(log: &Path) -> Vec<Value> {
    let calls = json_lines(log)
        .into_iter()
        .filter(|it| it["tool"] == "delete_item");
    calls.map(|mut it| it["arguments"]["id"].take()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn approved_calls_arrive_once_after_all_nodes_are_killed() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("calls.jsonl");
    let script =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/harness/mcp_servers/upstream.py");
    let rules = "auth = 'keys'\n[tools]\napprove = ['shop.delete_*']\nsafe = ['shop.*']\n";
    let with_server = format!(
        "{rules}[mcp_servers.shop]\ncommand = 'python3'\nargs = [{script:?}, '--log', {log:?}]\n"
    );
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet
        .environment
        .push(("PATH", std::env::var("PATH").unwrap()));
    for (index, config) in [rules, &with_server, rules].into_iter().enumerate() {
        configure(&mut fleet, index, config);
    }
    fleet.start_all().await;
    let author = member_of(&fleet, &["alice"])
        .await
        .moved_to(fleet.members[1].url(""));
    let approver = member_of(&fleet, &["root", "--role", "admin"]).await;
    let code = "const prefix = Math.random(); console.log('started');
        const results = await Promise.all(['a', 'b', 'c'].map(name =>
          tools.shop.delete_item({ id: prefix + name }).then(it => it.deleted, error => `${error.name}: ${error.message}`)));
        results";
    let task = create(&author, json!({"code": code})).await;
    let path = format!("/api/tasks/{task}");
    let mut approvals = parked(&author, &task, 3).await;
    // Concurrent calls ask for approval in any order.
    approvals.sort_by_key(|it| it["arguments"]["id"].to_string());
    assert!(approvals.iter().all(|it| it["tool"] == "shop.delete_item"));
    assert_eq!(author.get(&path).await["node"], fleet.members[1].name);

    (0..3).for_each(|index| fleet.kill(index));
    fleet.launch(0);
    fleet.start(2).await;
    fleet.ready(0).await;
    let author = author.moved_to(fleet.members[2].url(""));
    approve(&approver, &approvals[0]).await;
    let denial = json!({"approve": false, "reason": "still needed"});
    approver
        .succeeds(&decision_route(&approvals[1]), denial)
        .await;
    approve(&approver, &approvals[2]).await;
    wait_until("the task to report the missing server", async || {
        let hindrance = author.get(&path).await["waiting"]["hindrance"].to_string();
        hindrance.contains("mcp:shop")
    })
    .await;
    assert!(deleted(&log).is_empty());

    // The task continues on a node on which it has never run.
    configure(&mut fleet, 0, &with_server);
    fleet.kill(0);
    fleet.start(0).await;
    let ids: Vec<_> = approvals
        .iter()
        .map(|it| it["arguments"]["id"].clone())
        .collect();
    wait_until("the task to end", async || {
        author.ask(&format!("GET {path}"), Value::Null).await.1["finished_at"].is_string()
    })
    .await;
    let denied = "NotAllowedError: an approver denied the call: still needed";
    assert_eq!(
        result(&author, &task).await,
        json!([ids[0], denied, ids[2]])
    );
    let mut arrived = deleted(&log);
    arrived.sort_by_key(Value::to_string);
    assert_eq!(arrived, [ids[0].clone(), ids[2].clone()]);
    assert_eq!(author.get(&path).await["report"]["output"], "started\n");
}
