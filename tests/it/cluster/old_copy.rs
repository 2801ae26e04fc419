//! Restoring a stale copy of a node's data directory, as happens when a machine is rolled back to a snapshot.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::faults::copy_sparse;
use super::fleet::Fleet;
use crate::support::wait_until;

/// Stops a node, copies its data directory, restarts the node and returns the path of the copy.
async fn copy(fleet: &mut Fleet, index: usize) -> PathBuf {
    let directory = fleet.members[index].directory.clone();
    let kept = directory.with_extension("copy");
    assert!(fleet.stop(index).await.success());
    std::fs::create_dir(&kept).expect("the directory is new");
    copy_sparse(&directory, &kept);
    fleet.start(index).await;
    kept
}

fn restore_copy(fleet: &Fleet, index: usize, kept: &PathBuf) {
    let directory = &fleet.members[index].directory;
    std::fs::remove_dir_all(directory).expect("the directory can be removed");
    std::fs::rename(kept, directory).expect("the directory can be renamed");
}

async fn write(fleet: &Fleet, through: usize, name: &str) {
    wait_until("a write", async || {
        fleet.put(through, name, json!(name)).await.status() == 200
    })
    .await;
}

/// Returns the highest log index that node `by` has recorded for `node`.
fn recorded_log_index(fleet: &Fleet, by: usize, node: &str) -> u64 {
    let text = std::fs::read(fleet.members[by].directory.join("seen.json")).unwrap_or_default();
    let seen: Value = serde_json::from_slice(&text).unwrap_or_default();
    seen["nodes"][node].as_u64().unwrap_or_default()
}

async fn id_and_applied_index(fleet: &Fleet, index: usize) -> (String, u64) {
    let name = &fleet.members[index].name;
    let status = fleet.status().await;
    let nodes = status["nodes"].as_array().expect("a list");
    let node = nodes.iter().find(|it| it["name"] == name.as_str());
    let node = node.expect("the node is listed");
    let applied = node["applied_index"].as_u64().expect("a number");
    (node["node"].to_string(), applied)
}

/// The third node is down while the other two commit writes. One of those two is then rolled back to a stale copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn detects_stale_directory_copy_or_resulting_log_loss() {
    let mut fleet = Fleet::start_three_nodes().await;
    write(&fleet, 0, "before").await;
    let kept = copy(&mut fleet, 0).await;
    write(&fleet, 0, "between").await;
    let (node, applied) = id_and_applied_index(&fleet, 0).await;
    wait_until("the third node to record that index", async || {
        recorded_log_index(&fleet, 2, &node) >= applied
    })
    .await;
    fleet.kill(2);
    write(&fleet, 0, "acknowledged").await;
    fleet.kill(0);
    fleet.kill(1);
    restore_copy(&fleet, 0, &kept);

    fleet.launch(0);
    fleet.launch(2);
    assert!(!fleet.wait_for_exit(0).await.success());
    let log = fleet.members[0].log();
    assert!(log.contains("is an old copy"), "{log}");
    assert!(log.contains("members replace n1"), "{log}");
    // The command suggested in the log fixes the problem.
    fleet.start(1).await;
    fleet.ready(2).await;
    wait_until("the node's incarnation to end", async || {
        fleet.admin(&["members", "replace", "n1"]).await.code == Some(0)
    })
    .await;
    std::fs::remove_dir_all(&fleet.members[0].directory).expect("the directory can be removed");
    fleet.start(0).await;
    fleet.admin_ok(&["members", "wait", "n1"]).await;
    let (status, tag) = fleet.get(0, "/api/tags/acknowledged").await;
    assert_eq!(
        (status.as_u16(), &tag["value"]),
        (200, &json!("acknowledged"))
    );

    // A stale copy is undetectable if it is newer than the third node's last contact. A majority has then lost entries
    // that the second node still has, so the second node exits instead of continuing with a diverged state.
    fleet.kill(2);
    let kept = copy(&mut fleet, 0).await;
    for round in 0..5 {
        write(&fleet, 0, &format!("lost-{round}")).await;
    }
    fleet.kill(0);
    fleet.kill(1);
    restore_copy(&fleet, 0, &kept);
    fleet.launch(0);
    fleet.launch(2);
    fleet.ready(0).await;
    write(&fleet, 0, "after").await;
    fleet.launch(1);
    assert!(!fleet.wait_for_exit(1).await.success());
    let log = fleet.members[1].log();
    assert!(log.contains("lost entries that were acknowledged"), "{log}");
    write(&fleet, 2, "the others go on").await;
}
