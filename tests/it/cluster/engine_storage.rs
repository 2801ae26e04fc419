//! An engine is stored some seconds after its first session. No routine operation in that time strands the session.

use serde_json::{Value, json};

use super::blob_fixtures::{expect_exit, files, single_node};
use super::fleet::Fleet;
use crate::access::released;
use crate::sessions::exec_with_retries;

async fn increment(fleet: &Fleet, index: usize, session: &str) -> Value {
    let body = json!({"code": "globalThis.n = (globalThis.n ?? 0) + 1", "session": session});
    exec_with_retries(fleet, index, &body).await["result"].clone()
}

async fn node_with_first_session() -> Fleet {
    let mut fleet = single_node();
    fleet.start(0).await;
    increment(&fleet, 0, "first").await;
    fleet
}

async fn stored_engines(fleet: &Fleet) -> usize {
    fleet
        .admin_ok(&["engines", "--json"])
        .await
        .matches("\"kept\": true")
        .count()
}

/// A low disk keeps the node from storing its engine.
async fn start_on_low_disk(fleet: &mut Fleet) {
    let free_mb =
        base::files::free_bytes(&fleet.members[0].directory).expect("the free space") >> 20;
    fleet.add_flags(&["--disk-free-min-mb", &(2 * free_mb).to_string()]);
    fleet.start(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_has_the_engine_or_is_partial() {
    let mut fleet = node_with_first_session().await;
    fleet.kill(0);
    start_on_low_disk(&mut fleet).await;
    let directory = fleet.path("backups");
    let save = ["--json", "backup", "save", "--into", &directory];
    let report = expect_exit(1, &fleet.admin(&save).await);
    assert_eq!(report["affected_sessions"], json!(["first"]), "{report}");
    assert_eq!(files(&directory, ".partial.mcpv8").len(), 1);

    fleet.kill(0);
    fleet.members[0].flags.clear();
    fleet.start(0).await;
    let report = expect_exit(0, &fleet.admin(&save).await);
    assert!(report["blob_bytes"].as_u64() > Some(10 << 20), "{report}");
    assert_eq!(stored_engines(&fleet).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_node_stores_its_engine() {
    let mut fleet = node_with_first_session().await;
    assert!(fleet.stop(0).await.success());
    start_on_low_disk(&mut fleet).await;
    assert_eq!(stored_engines(&fleet).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_waits_for_the_engine() {
    let fleet = node_with_first_session().await;
    fleet.admin_ok(&["drain", "n1"]).await;
    assert_eq!(stored_engines(&fleet).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_sessions_move_between_versions() {
    let Some(released) = released::binary(7) else {
        return;
    };
    let mut fleet = single_node();
    fleet.members[0].program = released;
    fleet.start(0).await;
    let endpoint = fleet.members[0].endpoint();
    fleet.add("n2", &["--join", &endpoint]);
    fleet.start(1).await;
    fleet.admin_ok(&["members", "wait", "n2"]).await;

    increment(&fleet, 1, "new").await;
    assert_eq!(stored_engines(&fleet).await, 1);
    increment(&fleet, 0, "old").await;
    fleet.admin_ok(&["drain", "--no-wait", "n1"]).await;
    crate::support::wait_until("the drain", async || !fleet.is_ready(0).await).await;
    let read = json!({"code": "n", "session": "old"});
    assert_eq!(exec_with_retries(&fleet, 1, &read).await["result"], 1);
}
