//! A burst of one kind of task holds up no other kind, and tasks that wait for a busy node hide no others.

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::{create, get, wait_for_task_end};
use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

const WAIT: &str = "await signal('go'); Date.now()";

fn path_of(task: &Value) -> String {
    format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"))
}

async fn wait_for_task(url: &str, task: &Value, holds: impl Fn(&Value) -> bool) {
    wait_until("a task's state", async || {
        holds(&get(url, &path_of(task)).await.1)
    })
    .await;
}

fn is_suspended(task: &Value) -> bool {
    task["waiting"]["parked"] == true
}

async fn suspended_programs(url: &str, count: usize) -> Vec<Value> {
    let mut programs = Vec::new();
    for _ in 0..count {
        programs.push(create(url, &json!({"code": WAIT}), StatusCode::CREATED).await);
    }
    for program in &programs {
        wait_for_task(url, program, is_suspended).await;
    }
    programs
}

async fn signal(url: &str, program: &Value) {
    let request = format!("POST {}/signals/go", path_of(program));
    Person::at(url.to_owned())
        .succeeds(&request, json!({}))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn programs_delayed_tasks_and_new_tasks_take_turns() {
    const EACH: usize = 4;
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--tasks-running-max=1", "--verify-states=false"]);
    fleet.start(0).await;
    let url = fleet.members[0].url("");
    let programs = suspended_programs(&url, EACH).await;
    fleet.admin_ok(&["tasks", "pause"]).await;
    let mut tasks = Vec::new();
    for program in programs {
        signal(&url, &program).await;
        tasks.push(("program", program));
    }
    for (kind, delay_ms) in [("delayed", 50), ("new", 0)] {
        for _ in 0..EACH {
            let body = json!({"code": "Date.now()", "delay_ms": delay_ms});
            tasks.push((kind, create(&url, &body, StatusCode::CREATED).await));
        }
    }
    fleet.admin_ok(&["tasks", "resume"]).await;

    let mut order = Vec::new();
    for (kind, task) in tasks {
        let ended = wait_for_task_end(&url, &task).await;
        order.push((ended["finished_at"].to_string(), kind));
    }
    order.sort();
    for kind in ["program", "delayed", "new"] {
        let early = order[..6].iter().filter(|(_, found)| *found == kind);
        assert!((1..EACH).contains(&early.count()), "{order:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn programs_that_wait_for_a_busy_node_hide_no_others() {
    let mut fleet = Fleet::new();
    // The tasks that are created on n1 prefer its server. No code calls it, so it never starts.
    fleet.add("n1", &[]);
    fleet.configure("[mcp_servers.rare]\ncommand = \"true\"\n");
    let first = fleet.members[0].endpoint();
    fleet.add("n2", &["--join", &first, "--learner"]);
    fleet.add_flags(&["--tasks-running-max=1", "--verify-states=false"]);
    fleet.start_all().await;
    let [picky_url, url] = [0, 1].map(|index| fleet.members[index].url(""));
    let picky = suspended_programs(&picky_url, 8).await;
    let other = suspended_programs(&url, 1).await.remove(0);
    let endless = json!({"code": "for (;;) {}", "timeout_ms": 300_000});
    let blocker = create(&picky_url, &endless, StatusCode::CREATED).await;
    wait_for_task(&url, &blocker, |task| task["status"] == "running").await;
    for program in picky.iter().chain([&other]) {
        signal(&url, program).await;
    }
    assert_eq!(wait_for_task_end(&url, &other).await["status"], "succeeded");
    assert_eq!(get(&url, &path_of(&blocker)).await.1["status"], "running");
    assert!(is_suspended(&get(&url, &path_of(&picky[0])).await.1));
}
