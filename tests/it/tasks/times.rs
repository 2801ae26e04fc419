//! Delayed tasks and recurring schedules.

use reqwest::{Client, StatusCode};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{create, get, wait_for_task_end};
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;
use crate::support::web_server::WebServer;

const CREATED: StatusCode = StatusCode::CREATED;

/// Returns the tasks that a schedule has created, newest first, each with its due time in Unix milliseconds.
async fn scheduled_runs(url: &str, schedule: &str) -> Vec<(u64, Value)> {
    let (_, page) = get(url, &format!("/api/tasks?limit=1000&parent={schedule}")).await;
    let tasks = page["tasks"].as_array().unwrap_or_else(|| panic!("{page}"));
    let time = |task: &Value| {
        let id = task["task_id"].as_str().expect("an id");
        let (_, time) = id
            .split_once('.')
            .expect("the id of a scheduled run contains its due time");
        time.parse().expect("a number")
    };
    tasks
        .iter()
        .map(|task| (time(task), task.clone()))
        .collect()
}

async fn cancel(url: &str, id: &str) {
    let cancel = Client::new().post(format!("{url}/api/tasks/{id}/cancel"));
    let reply = cancel.send().await.expect("the node responds");
    assert_eq!(reply.status(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_task_survives_node_crash() {
    let mut fleet = Fleet::new();
    fleet.add("alone", &[]);
    fleet.start(0).await;
    let url = fleet.members[0].url("");
    let body = json!({"code": "'done'", "delay_ms": 1500, "session": "s"});
    let task = create(&url, &body, CREATED).await;
    assert_eq!(task["status"], "queued");
    fleet.kill(0);
    fleet.start(0).await;
    let task = wait_for_task_end(&url, &task).await;
    assert_eq!(
        (&task["status"], &task["report"]["result"]),
        (&json!("succeeded"), &json!("done"))
    );
    assert!(
        task["started_at"].as_str() >= task["run_at"].as_str(),
        "{task}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_fires_once_per_due_time_across_leader_changes() {
    let mut fleet = Fleet::start_three_nodes().await;
    let url = fleet.members[0].url("");
    // Each run increments a counter in a session, so a duplicate run would be visible.
    let body = json!({
        "code": "globalThis.n = (globalThis.n ?? 0) + 1",
        "session": "count",
        "cron": "* * * * * *",
        "labels": {"every": "second"},
    });
    let schedule = create(&url, &body, CREATED).await;
    let id = schedule["task_id"].as_str().expect("an id").to_owned();
    assert_eq!(schedule["status"], "scheduled");
    // Ask the first node that is ready.
    let count = async |fleet: &Fleet| {
        for member in 0..3 {
            if fleet.is_ready(member).await {
                return scheduled_runs(&fleet.members[member].url(""), &id)
                    .await
                    .len();
            }
        }
        0
    };
    wait_until("three scheduled runs", async || count(&fleet).await >= 3).await;
    // Kill the leader; the new leader continues the schedule.
    let leader = fleet.leader().await;
    fleet.kill(leader);
    let next = fleet.leader().await;
    fleet.ready(next).await;
    let before = count(&fleet).await;
    wait_until("two more scheduled runs", async || {
        count(&fleet).await >= before + 2
    })
    .await;
    fleet.start(leader).await;
    // Kill and restart all nodes. The due times missed in between produce a single task.
    for index in 0..3 {
        fleet.members[index].signal(Signal::KILL);
    }
    for index in 0..3 {
        fleet.wait_for_exit(index).await;
    }
    fleet.start_all().await;
    let before = count(&fleet).await;
    wait_until("two more scheduled runs", async || {
        count(&fleet).await >= before + 2
    })
    .await;
    let url = fleet.members[0].url("");
    cancel(&url, &id).await;
    let tasks = scheduled_runs(&url, &id).await;
    for (_, task) in &tasks {
        let task = wait_for_task_end(&url, task).await;
        assert_eq!(task["status"], "succeeded", "{task}");
        assert_eq!(task["labels"]["every"], "second");
    }
    let (_, told) = get(&url, &format!("/api/tasks/{id}")).await;
    let runs = told["runs"]
        .as_array()
        .expect("the schedule lists its latest runs");
    assert!(runs.len() > 2 && runs[0]["run_at"].as_str() > runs[1]["run_at"].as_str());
    assert_eq!(runs[0]["task_id"], tasks[0].1["task_id"], "{told}");
    assert_eq!(runs[0]["status"], "succeeded", "{told}");
    let mut times: Vec<u64> = tasks.iter().map(|(time, _)| *time).collect();
    times.sort_unstable();
    times.dedup();
    assert_eq!(times.len(), tasks.len(), "a due time fired twice");
    assert!(times.iter().all(|time| time % 1000 == 0), "{times:?}");
    let (_, session) = get(&url, "/api/sessions/count").await;
    assert_eq!(session["commits"], tasks.len(), "{session}");
    let after = scheduled_runs(&url, &id).await.len();
    assert_eq!(
        after,
        tasks.len(),
        "a cancelled schedule must create no more tasks"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_tasks_keep_their_order_across_a_restart() {
    let web = WebServer::start().await;
    let mut fleet = Fleet::new();
    let allow_net = format!("--allow-net={}", web.host());
    fleet.add("alone", &["--drain-timeout-secs=0", &allow_net]);
    fleet.start(0).await;
    let url = fleet.members[0].url("");
    let code = "await fetch(input); var order = ['interrupted']";
    let first =
        json!({"code": code, "input": web.url("/held"), "session": "s", "timeout_ms": 200_000});
    create(&url, &first, CREATED).await;
    wait_until("the first task to start", async || web.held() == 1).await;
    let delayed = json!({"code": "order.push('delayed')", "session": "s", "delay_ms": 100});
    create(&url, &delayed, CREATED).await;
    // Once this task has run, the previous one is due.
    let timer = json!({"code": "1", "delay_ms": 100});
    wait_for_task_end(&url, &create(&url, &timer, CREATED).await).await;
    let last = create(&url, &json!({"code": "order", "session": "s"}), CREATED).await;

    fleet.stop(0).await;
    web.release();
    fleet.start(0).await;
    let last = wait_for_task_end(&url, &last).await;
    assert_eq!(
        last["report"]["result"],
        json!(["interrupted", "delayed"]),
        "{last}"
    );
}
