//! The cluster-wide pause of tasks and schedules.

use super::*;
use crate::tasks::wait_for_task_end;

/// Asserts that nothing starts until the operator ends the pause.
async fn assert_paused_until_resumed(fleet: &Fleet, index: usize, schedule: &Value) {
    wait_for_problem(fleet, "tasks_paused").await;
    let task = post(fleet, index, "/api/tasks", json!({"code": "1"})).await;
    let fired = fired_times(fleet, index, schedule).await;
    let path = format!(
        "/api/tasks/{}?wait=2",
        task["task_id"].as_str().expect("an id")
    );
    assert_eq!(fleet.get(index, &path).await.1["status"], "queued");
    assert_eq!(fired_times(fleet, index, schedule).await, fired);
    assert_eq!(
        post(fleet, index, "/api/exec", json!({"code": "2"})).await["result"],
        2
    );

    fleet.admin_ok(&["tasks", "resume"]).await;
    let url = fleet.members[index].url("");
    assert_eq!(wait_for_task_end(&url, &task).await["status"], "succeeded");
    wait_until("the schedule to fire", async || {
        fired_times(fleet, index, schedule).await != fired
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_survives_a_restart() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let schedule = post(
        &fleet,
        0,
        "/api/tasks",
        json!({"code": "1", "cron": "* * * * * *"}),
    )
    .await;
    fleet.admin_ok(&["tasks", "pause"]).await;
    fleet.kill(0);
    fleet.start(0).await;
    assert_paused_until_resumed(&fleet, 0, &schedule).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_or_recovered_cluster_can_start_paused() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let schedule = post(
        &fleet,
        0,
        "/api/tasks",
        json!({"code": "1", "cron": "* * * * * *"}),
    )
    .await;
    let survivor = fleet.members[0].directory.display().to_string();
    let backup = format!("{survivor}.backup");
    fleet.admin_ok(&["backup", "save", &backup]).await;
    fleet.kill(0);
    for arguments in [
        &["backup", "restore", &backup][..],
        &[
            "unsafe-recover",
            "--i-know-that-the-majority-is-lost",
            &survivor,
        ],
    ] {
        let index = fleet.add("new", &[]);
        let mut command = crate::support::program();
        command
            .arg("admin")
            .args(arguments)
            .arg(&fleet.members[index].directory);
        let ended = crate::support::run(command.args(["--node-id", "new", "--pause-tasks"])).await;
        assert_eq!(ended.code, Some(0), "{ended:?}");
        fleet.start(index).await;
        assert_paused_until_resumed(&fleet, index, &schedule).await;
        fleet.kill(index);
    }
}
