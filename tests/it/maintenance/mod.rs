//! An operator's routine, and the problems that the cluster reports before they cost data.

pub mod clocks;
mod commands;
mod problems;
mod scale;
mod scrub;
mod secrets;
mod task_pause;
mod usage;

use serde_json::{Value, json};

use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

/// Waits until `admin status` reports a problem, and returns its message.
pub async fn wait_for_problem(fleet: &Fleet, code: &str) -> String {
    let mut message = None;
    wait_until(code, async || {
        message = message_of(&fleet.status().await["problem_details"], code);
        message.is_some()
    })
    .await;
    message.expect("the problem was found")
}

fn message_of(problems: &Value, code: &str) -> Option<String> {
    let problem = problems
        .as_array()?
        .iter()
        .find(|problem| problem["code"] == code)?;
    Some(problem["message"].as_str()?.to_owned())
}

async fn wait_until_healthy(fleet: &Fleet) {
    wait_until("no problem", async || {
        fleet.status().await["problems"] == json!([])
    })
    .await;
}

/// Waits until a series, named without the prefix `mcp_v8_`, satisfies a condition.
pub async fn wait_for_metric(
    fleet: &Fleet,
    index: usize,
    series: &str,
    holds: impl Fn(f64) -> bool,
) {
    let prefix = format!("mcp_v8_{series} ");
    wait_until(series, async || {
        let reply = fleet
            .client
            .get(fleet.members[index].url("/metrics"))
            .send()
            .await;
        let text = reply.expect("a response").text().await.expect("text");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.is_some_and(|value| holds(value.parse().expect("a number")))
    })
    .await;
}

/// Sends a POST request that must succeed.
async fn post(fleet: &Fleet, index: usize, path: &str, body: Value) -> Value {
    let request = fleet
        .client
        .post(fleet.members[index].url(path))
        .json(&body);
    let reply = request.send().await.expect("a response");
    let status = reply.status();
    let body = reply.json().await.expect("JSON");
    assert!(status.is_success(), "{path}: {body}");
    body
}

fn single_node() -> Fleet {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet
}

/// The due times of a schedule's tasks, in Unix milliseconds.
async fn fired_times(fleet: &Fleet, index: usize, schedule: &Value) -> Vec<u64> {
    let id = schedule["task_id"].as_str().expect("an id");
    let (_, page) = fleet
        .get(index, &format!("/api/tasks?limit=1000&parent={id}"))
        .await;
    let tasks = page["tasks"].as_array().into_iter().flatten();
    tasks
        .filter_map(|task| task["task_id"].as_str()?.split_once('.')?.1.parse().ok())
        .collect()
}

/// Runs `mcp-v8 key`, which must succeed.
pub async fn key_command(fleet: &Fleet, arguments: &[&str]) -> Value {
    let mut command = crate::support::program();
    command.arg("key").args(arguments);
    command.args(["--json", "--endpoints", &fleet.members[0].endpoint()]);
    let ended = crate::support::run(&mut command).await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    serde_json::from_str(&ended.out).expect("JSON")
}
