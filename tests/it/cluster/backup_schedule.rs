//! Scheduled backups survive restarts, restores, changes of leader, wrong clocks and lost blobs.

use super::blob_fixtures::{
    blob_path, create_session, data_directory, expect_exit, files, flip_bit, offline, single_node,
    three_voters, wait_for_intact_copy,
};
use super::fleet::Fleet;
use crate::support::wait_until;

const MODES: [&str; 2] = ["--backup-incremental=false", "--backup-incremental=true"];

fn completed_backups(fleet: &Fleet) -> usize {
    let logs = fleet.members.iter().map(|member| member.log());
    logs.map(|log| log.matches("scheduled backup completed").count())
        .sum()
}

async fn wait_for_backups(fleet: &Fleet, total: usize) {
    wait_until(&format!("{total} backups"), async || {
        completed_backups(fleet) >= total
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_retains_its_backups_and_spares_the_old_ones() {
    for mode in MODES {
        let mut old = single_node();
        let directory = old.path("backups");
        let flags = [
            "--backup-dir",
            &directory,
            "--backup-secs=1",
            "--backup-count=2",
            mode,
        ];
        old.add_flags(&flags);
        old.start(0).await;
        let early = old.path("early");
        old.admin_ok(&["backup", "save", &early]).await;
        for number in 0..40 {
            old.put(0, "tag", number.into()).await;
        }
        create_session(&old, "later").await;
        wait_for_backups(&old, completed_backups(&old) + 2).await;
        old.kill(0);
        let old_files = files(&directory, ".mcpv8");
        let abandoned = format!("{directory}/backup-00000000000000000007.unfinished");
        std::fs::write(&abandoned, "mcpv8bak").unwrap();

        let mut new = single_node();
        new.add_flags(&flags);
        let restored = expect_exit(
            0,
            &offline(&[
                "backup",
                "restore",
                &early,
                data_directory(&new, 0),
                "--node-id=n1",
            ])
            .await,
        );
        new.start(0).await;
        wait_for_backups(&new, 4).await;
        new.stop(0).await;
        let all_files = files(&directory, ".mcpv8");
        let new_files = all_files
            .strip_prefix(&old_files[..])
            .expect("the old backups remain");
        // The node may have stopped between writing and pruning.
        assert!((2..=3).contains(&new_files.len()), "{all_files:?}");
        for file in &all_files {
            let report = expect_exit(0, &offline(&["backup", "verify", file]).await);
            assert_eq!(
                report["cluster_id"] == restored["cluster_id"],
                new_files.contains(file)
            );
        }
        assert!(!files(&directory, ".unfinished").contains(&abandoned));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_takes_a_backup_only_if_the_last_is_overdue_or_misdated() {
    let mut fleet = single_node();
    let directory = fleet.path("backups");
    fleet.add_flags(&["--backup-dir", &directory, "--backup-count=1"]);
    let library = crate::support::clock::skewed_clock();
    for (hours, backups, age_hours) in [(0, 1, 0), (13, 1, 13), (26, 2, 0), (1, 3, 0)] {
        fleet.members[0].environment = vec![
            ("LD_PRELOAD", library.clone()),
            ("SKEW_S", (hours * 3600).to_string()),
        ];
        fleet.start(0).await;
        wait_for_backups(&fleet, backups).await;
        let age_secs = age_hours * 3600;
        fleet
            .wait_for_metric(0, "mcp_v8_backup_age_seconds", age_secs + 2..age_secs + 600)
            .await;
        fleet
            .wait_for_metric(0, "mcp_v8_backup_interval_seconds", 86_400..=86_400)
            .await;
        fleet.stop(0).await;
        assert_eq!(completed_backups(&fleet), backups);
        let retained = files(&directory, ".mcpv8");
        assert_eq!(retained.len(), 1);
        let log = fleet.members[0].log();
        let latest = log
            .lines()
            .rfind(|line| line.contains("scheduled backup completed"));
        assert!(latest.unwrap().contains(&retained[0]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_retries_a_failed_backup() {
    let mut fleet = three_voters();
    let directory = fleet.path("backups");
    std::fs::write(&directory, "not a directory").unwrap();
    fleet.add_flags(&["--backup-dir", &directory]);
    fleet.start_all().await;
    let leader = fleet.leader().await;
    fleet
        .wait_for_metric(leader, "mcp_v8_backup_failures_total", 1..)
        .await;
    fleet
        .wait_for_metric((leader + 1) % 3, "mcp_v8_backup_age_seconds", 2..)
        .await;
    fleet
        .wait_for_metric(
            leader,
            r#"mcp_v8_cluster_problems{code="backup_failed"}"#,
            1..,
        )
        .await;
    fleet.kill(leader);
    std::fs::remove_file(&directory).unwrap();
    wait_for_backups(&fleet, 1).await;
    expect_exit(
        0,
        &offline(&["backup", "verify", &files(&directory, ".mcpv8")[0]]).await,
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_backups_never_displace_the_last_complete_one() {
    for mode in MODES {
        let mut fleet = single_node();
        let directory = fleet.path("backups");
        fleet.add_flags(&["--backup-dir", &directory, "--backup-count=1", mode]);
        fleet.start(0).await;
        wait_for_backups(&fleet, 1).await;
        let complete = files(&directory, ".mcpv8").remove(0);
        let blob = create_session(&fleet, "victim").await;
        fleet.kill(0);
        let copy = blob_path(data_directory(&fleet, 0), &blob);
        std::fs::rename(&copy, fleet.path("blob")).unwrap();
        fleet.add_flags(&["--backup-secs=1"]);
        fleet.start(0).await;
        fleet
            .wait_for_metric(0, "mcp_v8_backup_failures_total", 3..)
            .await;
        fleet
            .wait_for_metric(0, "mcp_v8_backup_age_seconds", 3..)
            .await;
        assert!((1..=2).contains(&files(&directory, ".partial.mcpv8").len()));
        assert!(files(&directory, ".unfinished").len() <= 1);
        expect_exit(0, &offline(&["backup", "verify", &complete]).await);

        std::fs::rename(fleet.path("blob"), copy).unwrap();
        wait_for_backups(&fleet, 2).await;
        assert!(files(&directory, ".partial.mcpv8").is_empty());
        assert!(!files(&directory, ".mcpv8").contains(&complete));
        fleet.wait_for_metric(0, "mcp_v8_blobs_lost", 0..=0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incremental_backup_replaces_a_damaged_shared_blob() {
    let mut fleet = single_node();
    let directory = fleet.path("backups");
    fleet.add_flags(&[
        "--backup-dir",
        &directory,
        "--backup-secs=1",
        "--backup-incremental",
    ]);
    fleet.start(0).await;
    let blob = create_session(&fleet, "session").await;
    wait_for_intact_copy(&directory, &blob).await;
    flip_bit(&directory, &blob);
    wait_for_intact_copy(&directory, &blob).await;
}
