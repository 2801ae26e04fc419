//! The list of problems, as each interface reports it.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_interfaces_report_the_same_problem_while_health_checks_pass() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&["--voters", "3"]);
    fleet.start_all().await;
    wait_for_metric(&fleet, 0, "cluster_failures_tolerated", |count| {
        count == 1.0
    })
    .await;
    fleet.kill(2);
    let message = Some(wait_for_problem(&fleet, "voter_down").await);
    fleet.leader().await;
    fleet.ready(0).await;
    let (status, health) = fleet.get(0, "/health?verbose").await;
    assert_eq!(status, 200);
    assert_eq!(message_of(&health["problems"], "voter_down"), message);
    let (_, cluster) = fleet.get(0, "/api/cluster").await;
    assert_eq!(
        message_of(&cluster["problem_details"], "voter_down"),
        message
    );
    assert_eq!(cluster["copies_complete"], false);
    wait_for_metric(
        &fleet,
        0,
        r#"cluster_problems{code="voter_down"}"#,
        |count| count == 1.0,
    )
    .await;
    wait_for_metric(&fleet, 0, "cluster_failures_tolerated", |count| {
        count == 0.0
    })
    .await;

    fleet.admin_ok(&["members", "remove", "n3"]).await;
    assert!(
        wait_for_problem(&fleet, "too_few_voters")
            .await
            .contains("2 of the 3")
    );
    wait_for_metric(&fleet, 0, "cluster_voters_target", |count| count == 3.0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_majority_is_reported_and_forms_no_second_cluster() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&["--voters", "3"]);
    fleet.start_all().await;
    wait_until_healthy(&fleet).await;
    for index in [0, 1] {
        fleet.kill(index);
    }
    for index in [0, 1] {
        std::fs::remove_dir_all(&fleet.members[index].directory).expect("empty the disk");
        fleet.launch(index);
    }
    wait_until("the true causes only", async || {
        let status = fleet.status().await;
        let problems = status["problem_details"].as_array().into_iter().flatten();
        problems
            .map(|problem| &problem["code"])
            .eq(["no_quorum", "voter_emptied", "voter_emptied"]
                .map(Value::from)
                .iter())
    })
    .await;
    fleet.kill(2);
    fleet.kill(0);
    fleet.launch(0);
    wait_until(
        "the first peer to wait for the earlier cluster",
        async || {
            fleet.status().await["problems"]
                .to_string()
                .contains("a member of the earlier cluster")
        },
    )
    .await;
    assert!(!fleet.is_ready(0).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_admins_see_the_details() {
    let mut fleet = single_node();
    fleet.add_flags(&["--auth", "keys"]);
    fleet.start_all().await;
    fleet.admin_ok(&["drain", "--no-wait", "n1"]).await;
    for role in ["admin", "user"] {
        let key = key_command(&fleet, &["create", role, "--role", role, "--owner", "team"]).await;
        let request = fleet.client.get(fleet.members[0].url("/health?verbose"));
        let reply = request
            .bearer_auth(key["key"].as_str().expect("a key"))
            .send()
            .await;
        let health: Value = reply.expect("a response").json().await.expect("JSON");
        let message = message_of(&health["problems"], "drained").expect("the problem");
        assert_eq!(message.contains("n1"), role == "admin", "{health}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_overdue_until_one_succeeds() {
    let mut fleet = single_node();
    let directory = fleet.path("backups");
    std::fs::write(&directory, "not a directory").expect("write a file");
    fleet.add_flags(&["--backup-dir", &directory, "--backup-secs", "1"]);
    fleet.start_all().await;
    wait_for_problem(&fleet, "backup_overdue").await;
    assert!(fleet.is_ready(0).await);
    std::fs::remove_file(&directory).expect("delete the file");
    wait_until_healthy(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_backup_is_pending_until_it_is_written() {
    let mut fleet = single_node();
    let directory = fleet.path("backups");
    let other_writer =
        stored_data::backup::Repository::open(directory.as_ref()).expect("lock the directory");
    fleet.add_flags(&["--backup-dir", &directory, "--backup-incremental"]);
    fleet.start_all().await;
    wait_for_problem(&fleet, "backup_pending").await;
    drop(other_writer);
    wait_until_healthy(&fleet).await;
    assert!(
        fleet.members[0]
            .log()
            .contains("scheduled backup completed")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_an_ignored_store_and_the_trend_of_the_disk() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet.environment.extend([
        ("STATE_TYPE", "postgres".to_owned()),
        ("SESSION_TYPE", "memory".to_owned()),
    ]);
    fleet.start_all().await;
    let status = fleet.admin(&["status"]).await;
    assert!(
        status.code == Some(1)
            && status.out.contains("STATE_TYPE=postgres,")
            && status.out.contains("--peers"),
        "{status:?}"
    );
    assert!(
        fleet.members[0]
            .log()
            .contains("ignoring STATE_TYPE=postgres")
    );
    crate::support::wait_until("the forecast", async || {
        let (_, cluster) = fleet.get(0, "/api/cluster").await;
        cluster["nodes"][0]["status"]["disk_forecast"]["largest_parts"][0]["bytes"].as_u64()
            > Some(0)
    })
    .await;
    assert!(fleet.admin(&["status"]).await.out.contains("disk of n1: "));
}
