//! Every voter holds every blob, so that any one of them recovers the cluster.

use serde_json::json;

use super::blob_fixtures::{
    assert_session_intact, blob_path, create_session, data_directory, empty_voter, expect_exit,
    files, flip_bit, offline, single_node, three_voters, wait_for_intact_copy,
    wait_for_stored_engine,
};
use super::fleet::Fleet;
use crate::support::wait_until;

async fn recover(old: &str, new: &Fleet, sources: &[&str]) -> crate::support::ProcessOutput {
    let mut arguments = vec![
        "unsafe-recover",
        old,
        data_directory(new, 0),
        "--node-id=n1",
        "--i-know-that-the-majority-is-lost",
    ];
    arguments.extend(sources.iter().flat_map(|source| ["--blobs-from", source]));
    offline(&arguments).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_voter_fetches_everything_and_recovers_alone() {
    let mut fleet = three_voters();
    fleet.configure("history.pack-after-secs = 1");
    fleet.start_all().await;
    create_session(&fleet, "first").await;
    create_session(&fleet, "second").await;
    wait_for_stored_engine(&fleet).await;
    empty_voter(&mut fleet, 2).await;
    wait_until("complete copies", async || {
        let status = fleet.status().await;
        status["problems"] == json!([]) && status["copies_complete"] == true
    })
    .await;
    (0..3).for_each(|index| fleet.kill(index));

    let mut recovered = single_node();
    let report = expect_exit(
        0,
        &recover(data_directory(&fleet, 2), &recovered, &[]).await,
    );
    assert_eq!(report["missing_blobs"], json!([]));
    recovered.start(0).await;
    assert_session_intact(&recovered, "first").await;
    assert_session_intact(&recovered, "second").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_replaces_damaged_and_deleted_copies_on_every_voter() {
    let mut fleet = three_voters();
    fleet.configure("scrub.interval-secs = 1");
    fleet.start_all().await;
    let blob = create_session(&fleet, "session").await;
    for member in &fleet.members {
        wait_for_intact_copy(&member.directory, &blob).await;
        flip_bit(&member.directory, &blob);
        wait_for_intact_copy(&member.directory, &blob).await;
    }
    std::fs::remove_file(blob_path(data_directory(&fleet, 2), &blob)).unwrap();
    wait_for_intact_copy(data_directory(&fleet, 2), &blob).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_fetches_no_extra_copies_when_short_of_space_or_told_not_to() {
    let mut fleet = three_voters();
    fleet.start_all().await;
    fleet.stop(2).await;
    let blob = create_session(&fleet, "session").await;
    let copy = blob_path(data_directory(&fleet, 2), &blob);
    let flags = fleet.members[2].flags.clone();

    // The disk is not low yet, but has less than twice the minimum.
    let free_mb = base::files::free_bytes(&fleet.members[2].directory).unwrap() >> 20;
    fleet.members[2]
        .flags
        .push(format!("--disk-free-min-mb={}", free_mb * 7 / 10));
    fleet.start(2).await;
    expect_exit(1, &fleet.admin(&["blobs", "check"]).await);
    fleet.wait_for_metric(2, "mcp_v8_blobs_missing", 1..).await;
    fleet.wait_for_metric(2, "mcp_v8_disk_level", 0..=0).await;
    assert!(!copy.exists());

    fleet.stop(2).await;
    fleet.members[2].flags.clone_from(&flags);
    fleet.configure("blobs.copies = 'majority'");
    fleet.start(2).await;
    wait_until("a clean check", async || {
        fleet.admin(&["blobs", "check"]).await.code == Some(0)
    })
    .await;
    assert!(!copy.exists());

    fleet.stop(2).await;
    fleet.members[2].flags = flags;
    fleet.start(2).await;
    wait_for_intact_copy(data_directory(&fleet, 2), &blob).await;
    fleet
        .wait_for_metric(2, "mcp_v8_blobs_missing", 0..=0)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_takes_blobs_from_directories_and_backups() {
    let mut fleet = single_node();
    fleet.start(0).await;
    let blob = create_session(&fleet, "session").await;
    let [file, repository, other, damaged] =
        ["full.mcpv8", "repository", "other", "damaged"].map(|name| fleet.path(name));
    fleet.admin_ok(&["backup", "save", &file]).await;
    fleet
        .admin_ok(&["backup", "save", "--into", &repository])
        .await;
    fleet.kill(0);
    let old = data_directory(&fleet, 0);
    for directory in [&other, &damaged] {
        let copy = blob_path(directory, &blob);
        std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
        std::fs::copy(blob_path(old, &blob), copy).unwrap();
    }
    flip_bit(old, &blob);
    flip_bit(&damaged, &blob);

    let report = expect_exit(1, &recover(old, &single_node(), &[&damaged]).await);
    assert_eq!(report["damaged_sessions"], json!(["session"]));
    assert!(
        blob_path(old, &blob).exists(),
        "the old directory was modified"
    );
    let mut recovered = single_node();
    for wrong in [
        fleet.path("absent"),
        format!("{old}.log"),
        format!("{old}/raft"),
    ] {
        let output = recover(old, &recovered, &[&wrong]).await;
        expect_exit(1, &output);
        assert!(output.err.contains(&wrong), "{output:?}");
        assert!(!recovered.members[0].directory.exists());
    }
    let incremental = files(&repository, ".mcpv8").remove(0);
    for source in [
        &other,
        &format!("{other}/blobs"),
        &repository,
        &incremental,
        &fleet.path(""),
        &file,
    ] {
        recovered = single_node();
        expect_exit(0, &recover(old, &recovered, &[&damaged, source]).await);
    }
    recovered.start(0).await;
    assert_session_intact(&recovered, "session").await;
}
