//! A lost blob is reported, and costs only the sessions that need it.

use serde_json::json;

use super::blob_fixtures::{
    assert_session_intact, blob_path, create_session, data_directory, empty_voter, expect_exit,
    flip_bit, offline, single_node, three_voters, wait_for_intact_copy, wait_for_stored_engine,
};
use super::fleet::Fleet;
use crate::maintenance::wait_for_problem;
use crate::support::wait_until;

async fn delete_and_reclaim(fleet: &Fleet, session: &str) {
    let url = fleet.members[0].url(&format!("/api/sessions/{session}"));
    assert_eq!(
        fleet
            .client
            .delete(url)
            .send()
            .await
            .expect("a response")
            .status(),
        204
    );
    fleet.admin_ok(&["reclaim"]).await;
}

/// Starts three voters, and returns a blob that only the third has. That voter is down.
async fn strand_blob(fleet: &mut Fleet) -> String {
    fleet.start_all().await;
    let blob = create_session(fleet, "victim").await;
    for member in &fleet.members {
        wait_for_intact_copy(&member.directory, &blob).await;
    }
    fleet.kill(2);
    for index in 0..2 {
        std::fs::remove_file(blob_path(data_directory(fleet, index), &blob))
            .expect("the blob exists");
    }
    wait_until("the voter to be down", async || {
        fleet.admin(&["members"]).await.out.contains("down")
    })
    .await;
    let report = expect_exit(1, &fleet.admin(&["--json", "blobs", "check"]).await);
    assert_eq!(report["unreachable_blobs"], json!([blob]), "{report}");
    assert_eq!(report["lost_blobs"], json!([]), "{report}");
    blob
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_blob_blocks_neither_backups_nor_the_replacement_of_a_voter() {
    let mut fleet = three_voters();
    fleet.start_all().await;
    let blob = create_session(&fleet, "victim").await;
    create_session(&fleet, "bystander").await;
    for member in &fleet.members {
        wait_for_intact_copy(&member.directory, &blob).await;
    }
    for member in &fleet.members {
        flip_bit(&member.directory, &blob);
    }
    let report = expect_exit(1, &fleet.admin(&["--json", "blobs", "check"]).await);
    assert_eq!(report["lost_blobs"], json!([blob]), "{report}");
    assert_eq!(report["affected_sessions"], json!(["victim"]));
    fleet.wait_for_metric(1, "mcp_v8_blobs_lost", 1..=1).await;

    let file = fleet.path("partial");
    let report = expect_exit(1, &fleet.admin(&["--json", "backup", "save", &file]).await);
    assert_eq!(report["affected_sessions"], json!(["victim"]));
    assert_eq!(report["missing_blobs"], json!([blob]));
    assert_eq!(
        expect_exit(1, &offline(&["backup", "verify", &file]).await)["partial"],
        true
    );
    let mut restored = single_node();
    let restore = [
        "backup",
        "restore",
        &file,
        data_directory(&restored, 0),
        "--node-id=n1",
        "--allow-partial",
    ];
    let refusal = offline(&restore[..5]).await;
    expect_exit(1, &refusal);
    assert!(
        refusal.err.contains("--allow-partial") && refusal.err.contains("victim"),
        "{refusal:?}"
    );
    assert!(!restored.members[0].directory.exists());
    expect_exit(0, &offline(&restore).await);
    restored.start(0).await;
    assert_session_intact(&restored, "bystander").await;
    restored
        .wait_for_metric(0, "mcp_v8_blobs_lost", 1..=1)
        .await;
    drop(restored);

    // The node that received the upload is a recorded holder.
    empty_voter(&mut fleet, 0).await;
    delete_and_reclaim(&fleet, "victim").await;
    fleet.wait_for_metric(1, "mcp_v8_blobs_lost", 0..=0).await;
    fleet
        .admin_ok(&["backup", "save", &fleet.path("complete")])
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blob_on_a_silent_member_is_lost_only_while_declared() {
    let mut fleet = three_voters();
    let blob = strand_blob(&mut fleet).await;
    fleet.wait_for_metric(0, "mcp_v8_blobs_scarce", 1..).await;
    wait_for_problem(&fleet, "blobs_scarce").await;
    let file = fleet.path("backup");
    let failure = fleet.admin(&["backup", "save", &file]).await;
    expect_exit(1, &failure);
    assert!(
        failure.err.contains("n3") && failure.err.contains("declare-lost"),
        "{failure:?}"
    );

    let intact = create_session(&fleet, "bystander").await;
    for (id, code) in [(intact.as_str(), 1), (&"0".repeat(64), 1), ("nonsense", 2)] {
        expect_exit(code, &fleet.admin(&["blobs", "declare-lost", id]).await);
    }
    let report = expect_exit(
        0,
        &fleet
            .admin(&["--json", "blobs", "declare-lost", "--unreachable"])
            .await,
    );
    assert_eq!(report["declared"], json!([blob]));
    fleet.wait_for_metric(1, "mcp_v8_blobs_lost", 1..=1).await;
    wait_for_problem(&fleet, "blobs_lost").await;
    let report = expect_exit(1, &fleet.admin(&["--json", "backup", "save", &file]).await);
    assert_eq!(report["affected_sessions"], json!(["victim"]));

    fleet.start(2).await;
    wait_for_intact_copy(data_directory(&fleet, 1), &blob).await;
    fleet.wait_for_metric(1, "mcp_v8_blobs_lost", 0..=0).await;
    fleet.wait_for_metric(0, "mcp_v8_blobs_scarce", 0..=0).await;
    assert_session_intact(&fleet, "victim").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_possible_holder_is_removed_only_if_its_disk_is_lost() {
    let mut fleet = three_voters();
    strand_blob(&mut fleet).await;
    expect_exit(
        124,
        &fleet
            .admin(&["members", "remove", "n3", "--timeout-secs=6"])
            .await,
    );
    fleet.admin_ok(&["members", "replace", "n3"]).await;
    fleet.wait_for_metric(0, "mcp_v8_blobs_lost", 1..=1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_stores_its_lost_engine_again() {
    let mut fleet = single_node();
    fleet.start(0).await;
    create_session(&fleet, "victim").await;
    wait_for_stored_engine(&fleet).await;
    fleet.kill(0);
    std::fs::remove_dir_all(fleet.members[0].directory.join("blobs")).unwrap();
    fleet.start(0).await;
    delete_and_reclaim(&fleet, "victim").await;
    wait_until("all blobs", async || {
        fleet.admin(&["blobs"]).await.code == Some(0)
    })
    .await;
    let report = expect_exit(
        0,
        &fleet
            .admin(&["--json", "backup", "save", &fleet.path("backup")])
            .await,
    );
    assert_eq!(report["blobs"], 2, "{report}");
}
