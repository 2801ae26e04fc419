//! The cluster-wide pause of tasks and schedules, and the hold on those of a restored state.

use super::*;
use crate::support::s3_server::{BUCKET, S3Server};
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

/// The unfinished work of a cluster that is about to be lost.
struct Unfinished {
    program: Value,
    schedule: Value,
}

fn path_of(task: &Value) -> String {
    format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"))
}

impl Unfinished {
    async fn create(fleet: &Fleet) -> Self {
        let code = json!({"code": "await signal('go'); 'refunded'", "session": "refund"});
        let program = post(fleet, 0, "/api/tasks", code).await;
        wait_until("the program to wait", async || {
            fleet.get(0, &path_of(&program)).await.1["waiting"]["parked"] == true
        })
        .await;
        let every_second = json!({"code": "1", "cron": "* * * * * *"});
        let schedule = post(fleet, 0, "/api/tasks", every_second).await;
        Self { program, schedule }
    }

    /// Asserts that this work waits for the operator on a restored node, and that new work does not.
    async fn assert_held_until_resumed(&self, fleet: &Fleet, index: usize) {
        let message = wait_for_problem(fleet, "tasks_paused").await;
        assert!(message.contains("before the restore"), "{message}");
        let url = fleet.members[index].url("");
        let run = reqwest::Client::new().post(format!("{url}/api/exec"));
        let run = run.json(&json!({"code": "1", "session": "refund"})).send();
        let refusal = run.await.expect("a response").text().await.expect("a body");
        assert!(refusal.contains("admin tasks resume"), "{refusal}");
        let fired = fired_times(fleet, index, &self.schedule).await;
        let signal = format!("{}/signals/go", path_of(&self.program));
        post(fleet, index, &signal, json!(1)).await;

        // These become due after the held program and schedule, so they queue behind them.
        let new = json!({"code": "await sleep('1500ms'); 1"});
        let new = post(fleet, index, "/api/tasks", new).await;
        let every_second = json!({"code": "1", "cron": "* * * * * *"});
        let new_schedule = post(fleet, index, "/api/tasks", every_second).await;
        assert_eq!(wait_for_task_end(&url, &new).await["status"], "succeeded");
        wait_until("the new schedule to fire", async || {
            !fired_times(fleet, index, &new_schedule).await.is_empty()
        })
        .await;
        let cancel = format!("{}/cancel", path_of(&new_schedule));
        post(fleet, index, &cancel, json!({})).await;
        let (_, held) = fleet.get(index, &path_of(&self.program)).await;
        assert_eq!(held["status"], "running", "{held}");
        assert!(held.to_string().contains("admin tasks resume"), "{held}");
        assert_eq!(fired_times(fleet, index, &self.schedule).await, fired);

        fleet.admin_ok(&["tasks", "resume"]).await;
        let ended = wait_for_task_end(&url, &self.program).await;
        assert_eq!(ended["report"]["result"], "refunded", "{ended}");
        wait_until("the schedule to fire", async || {
            fired_times(fleet, index, &self.schedule).await != fired
        })
        .await;
        let problems = &fleet.status().await["problem_details"];
        assert_eq!(message_of(problems, "tasks_paused"), None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_tasks_wait_for_an_operator() {
    let mut fleet = single_node();
    fleet.start_all().await;
    let unfinished = Unfinished::create(&fleet).await;
    let survivor = fleet.members[0].directory.display().to_string();
    let backup = format!("{survivor}.backup");
    fleet.admin_ok(&["backup", "save", &backup]).await;
    fleet.kill(0);
    let confirmation = "--i-know-that-the-majority-is-lost";
    for arguments in [
        ["backup", "restore", backup.as_str()],
        ["unsafe-recover", confirmation, survivor.as_str()],
    ] {
        let index = fleet.add("new", &[]);
        let mut command = crate::support::program();
        command.arg("admin").args(arguments);
        command.arg(&fleet.members[index].directory);
        let ended = crate::support::run(command.args(["--node-id", "new"])).await;
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert!(ended.err.contains("admin tasks resume"), "{ended:?}");
        fleet.start(index).await;
        unfinished.assert_held_until_resumed(&fleet, index).await;
        fleet.kill(index);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_from_the_bucket_holds_tasks_unless_the_stop_was_clean() {
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    let mut fleet = single_node();
    fleet.environment.extend(server.environment());
    fleet.add_flags(&["--s3-bucket", BUCKET, "--s3-claim-secs", "1"]);
    fleet.start_all().await;
    let unfinished = Unfinished::create(&fleet).await;
    let directory = fleet.members[0].directory.clone();

    assert!(fleet.stop(0).await.success());
    std::fs::remove_dir_all(&directory).expect("the removal succeeds");
    fleet.start(0).await;
    let fired = fired_times(&fleet, 0, &unfinished.schedule).await;
    wait_until("the schedule to fire", async || {
        fired_times(&fleet, 0, &unfinished.schedule).await != fired
    })
    .await;
    // The reply to this write shows that the new cluster has an archive.
    assert_eq!(fleet.put(0, "tag", json!(1)).await.status(), 200);

    fleet.kill(0);
    std::fs::remove_dir_all(&directory).expect("the removal succeeds");
    fleet.start(0).await;
    unfinished.assert_held_until_resumed(&fleet, 0).await;
}
