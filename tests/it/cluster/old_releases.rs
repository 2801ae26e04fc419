//! Nodes of this release beside the real binaries of releases before the previous one, which it cannot work with.

use std::path::Path;

use serde_json::{Value, json};

use super::blob_fixtures::single_node;
use super::fleet::Fleet;
use crate::access::released;
use crate::sessions::exec_with_retries;
use crate::support::wait_until;

const REMEDY: &str =
    "Stop all nodes, including compute nodes, and then start them with the new binary";

async fn increment(fleet: &Fleet, index: usize) -> Value {
    let body = json!({"code": "globalThis.n = (globalThis.n ?? 0) + 1", "session": "counter"});
    exec_with_retries(fleet, index, &body).await["result"].clone()
}

/// Starts three nodes of an old release, and sets the counter to 1.
async fn start_old_cluster(binary: &Path) -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        binary.clone_into(&mut member.program);
    }
    fleet.start_all().await;
    assert_eq!(increment(&fleet, 1).await, 1);
    fleet
}

fn launch_upgraded(fleet: &mut Fleet, index: usize) {
    fleet.members[index].program = env!("CARGO_BIN_EXE_mcp-v8").into();
    fleet.launch(index);
}

async fn wait_for_log(fleet: &Fleet, index: usize, text: &str) {
    wait_until(text, async || fleet.members[index].log().contains(text)).await;
}

/// Expects a launched node to exit with the remedy, and to name the old node `peer`.
async fn expect_refusal(fleet: &mut Fleet, index: usize, peer: &str) {
    assert!(!fleet.wait_for_exit(index).await.success());
    let log = fleet.members[index].log();
    let line = log.lines().rfind(|line| line.contains(REMEDY));
    assert!(line.is_some_and(|line| line.contains(peer)), "{log}");
}

/// Starts the first node with its old binary again, and checks that all three work.
async fn go_back(fleet: &mut Fleet, binary: &Path) {
    binary.clone_into(&mut fleet.members[0].program);
    fleet.start(0).await;
    for index in 0..3 {
        fleet.ready(index).await;
        assert_eq!(increment(fleet, index).await, index + 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgraded_node_beside_old_members_exits_and_can_go_back() {
    for release in 1..=6 {
        let Some(binary) = released::binary(release) else {
            return;
        };
        println!("release 0.{release}.0");
        let mut fleet = start_old_cluster(&binary).await;
        fleet.stop(0).await;
        launch_upgraded(&mut fleet, 0);
        expect_refusal(&mut fleet, 0, "n2, n3").await;
        go_back(&mut fleet, &binary).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgraded_node_exits_when_an_old_majority_returns() {
    let Some(binary) = released::binary(5) else {
        return;
    };
    let mut fleet = start_old_cluster(&binary).await;
    for index in 0..3 {
        fleet.kill(index);
    }
    launch_upgraded(&mut fleet, 0);
    wait_for_log(&fleet, 0, "to report their versions").await;
    fleet.launch(1);
    expect_refusal(&mut fleet, 0, "n2").await;
    fleet.launch(2);
    go_back(&mut fleet, &binary).await;
}

/// Returns the status and error code of a request that needs the newest level.
async fn use_new_feature(fleet: &Fleet) -> (u16, Value) {
    let url = fleet.members[0].url("/api/tags/note/chown");
    let body = json!({"owner": "open-webui:admin/ann"});
    let reply = fleet.client.post(url).json(&body).send().await;
    let reply = reply.expect("the node responds");
    let status = reply.status().as_u16();
    let body: Value = reply.json().await.expect("JSON");
    (status, body["code"].clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgraded_majority_continues_without_an_old_member() {
    let Some(binary) = released::binary(5) else {
        return;
    };
    let mut fleet = start_old_cluster(&binary).await;
    assert!(fleet.put(0, "note", json!(1)).await.status().is_success());
    for index in 0..3 {
        fleet.stop(index).await;
    }
    launch_upgraded(&mut fleet, 0);
    launch_upgraded(&mut fleet, 1);
    for index in 0..2 {
        fleet.ready(index).await;
    }
    assert_eq!(increment(&fleet, 0).await, 2);
    assert_eq!(use_new_feature(&fleet).await, (503, json!("older_member")));

    fleet.launch(2);
    assert!(!fleet.wait_for_exit(2).await.success());
    assert!(fleet.members[2].log().contains("newer version"));
    assert_eq!(increment(&fleet, 1).await, 3);

    launch_upgraded(&mut fleet, 2);
    fleet.ready(2).await;
    wait_until("the new feature", async || {
        use_new_feature(&fleet).await.0 == 200
    })
    .await;
    fleet.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_compute_node_keeps_the_only_voter_from_upgrading() {
    let Some(binary) = released::binary(6) else {
        return;
    };
    let mut fleet = single_node();
    let endpoint = fleet.members[0].endpoint();
    fleet.add("c1", &["--compute", "--join", &endpoint]);
    for member in &mut fleet.members {
        member.program.clone_from(&binary);
    }
    fleet.start_all().await;
    assert_eq!(increment(&fleet, 0).await, 1);
    fleet.stop(0).await;
    launch_upgraded(&mut fleet, 0);
    expect_refusal(&mut fleet, 0, "c1").await;
    assert!(!fleet.has_exited(1));

    fleet.kill(1);
    for index in 0..2 {
        launch_upgraded(&mut fleet, index);
    }
    fleet.ready(1).await;
    assert_eq!(increment(&fleet, 1).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_and_new_nodes_do_not_join_each_other() {
    for release in [1, 6] {
        let Some(binary) = released::binary(release) else {
            return;
        };
        for is_joiner_old in [false, true] {
            let mut fleet = single_node();
            let endpoint = fleet.members[0].endpoint();
            let joiner = fleet.add("n2", &["--join", &endpoint]);
            let old = usize::from(is_joiner_old);
            fleet.members[old].program.clone_from(&binary);
            fleet.start(0).await;
            fleet.launch(joiner);
            if is_joiner_old {
                wait_for_log(&fleet, joiner, "too old to join").await;
                fleet.kill(joiner);
            } else {
                expect_refusal(&mut fleet, joiner, "n1").await;
            }
            assert_eq!(increment(&fleet, 0).await, 1);
            let members = fleet.admin_ok(&["members"]).await;
            assert!(!members.contains("n2"), "{members}");
        }
    }
}
