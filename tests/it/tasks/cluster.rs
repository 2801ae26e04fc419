//! Tasks on three nodes that are killed, frozen and isolated. Every task finishes and commits exactly once.

use std::time::Duration;

use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::fleet::Fleet;
use crate::cluster::wire::Link;
use crate::sessions::Random;
use crate::support::{assert_within, wait_until};

/// Number of tasks per round. Half of them run in sessions.
const TASKS: u64 = 24;
const SESSIONS: u64 = 4;
/// Timeout for all tasks of a round to finish: several leases plus the runs themselves.
const ROUND_MAX: Duration = Duration::from_secs(150);

fn env(name: &str, default: u64) -> u64 {
    let given = std::env::var(name).ok();
    given.map_or(default, |text| text.parse().expect("a number"))
}

/// Creates a task through any node that responds. The idempotency key in `body` makes retries safe.
async fn create(fleet: &Fleet, first: usize, body: &Value) -> String {
    let (mut at, mut id) = (first, None);
    wait_until("the task to be created", async || {
        at = (at + 1) % 3;
        let url = fleet.members[at].url("/api/tasks");
        let request = fleet.client.post(url).json(body);
        let Ok(reply) = request.timeout(Duration::from_secs(5)).send().await else {
            return false;
        };
        let status = reply.status();
        if status != StatusCode::CREATED && status != StatusCode::OK {
            assert!(status.is_server_error() || status == 429, "{status}");
            return false;
        }
        let Ok(task) = reply.json::<Value>().await else {
            return false;
        };
        id = task["task_id"].as_str().map(str::to_owned);
        true
    })
    .await;
    id.expect("the task was created")
}

async fn task(fleet: &Fleet, at: usize, id: &str) -> Option<Value> {
    let url = fleet.members[at].url(&format!("/api/tasks/{id}"));
    let request = fleet.client.get(url).timeout(Duration::from_secs(3));
    let reply = request.send().await.ok()?;
    let whole = reply.status() == StatusCode::OK;
    reply.json().await.ok().filter(|_| whole)
}

/// A fault injected into a node during a round.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Freeze,
    CutOff,
}

async fn round(fleet: &mut Fleet, dice: &mut Random, round: u64) {
    let mut ids = Vec::new();
    for number in 0..TASKS {
        let mut body = json!({
            "code": "const until = Date.now() + input.ms; while (Date.now() < until); \
                     globalThis.n = (globalThis.n ?? 0) + 1; input.number",
            "input": {"ms": dice.below(600), "number": number},
            "timeout_ms": 10_000,
            "idempotency_key": format!("{round}-{number}"),
        });
        if number % 2 == 0 {
            let session = number / 2 % SESSIONS;
            body["session"] = json!(format!("r{round}-{session}"));
        }
        ids.push(create(fleet, dice.below(3) as usize, &body).await);
    }
    for _ in 0..2 {
        let (victim, fault) = (
            dice.below(3) as usize,
            [Fault::Kill, Fault::Freeze, Fault::CutOff][dice.below(3) as usize],
        );
        println!("round {round}: {fault:?} {}", fleet.members[victim].name);
        match fault {
            Fault::Kill => fleet.kill(victim),
            Fault::Freeze => fleet.members[victim].signal(Signal::STOP),
            Fault::CutOff => fleet
                .wires
                .as_ref()
                .expect("the fleet has proxies")
                .set(victim, Link::Cut),
        }
        // Half of the time, wait until the victim's tasks are reassigned, which takes a lease. Otherwise heal at once.
        let other = (victim + 1) % 3;
        let name = fleet.members[victim].name.clone();
        if dice.below(2) == 0 {
            wait_until("no task to be running on the victim", async || {
                let mut running = 0;
                for id in &ids {
                    let Some(task) = task(fleet, other, id).await else {
                        return false;
                    };
                    running += u32::from(task["status"] == "running" && task["node"] == *name);
                }
                running == 0
            })
            .await;
        }
        match fault {
            Fault::Kill => fleet.start(victim).await,
            Fault::Freeze => fleet.members[victim].signal(Signal::CONT),
            Fault::CutOff => fleet.wires.as_ref().expect("the fleet has proxies").heal(),
        }
        fleet.ready(victim).await;
    }
    let mut left = ids.clone();
    let mut ended = Vec::new();
    assert_within("all tasks to end", ROUND_MAX, async || {
        let mut still = Vec::new();
        for id in left.drain(..) {
            match task(fleet, 0, &id).await {
                Some(task) if task["finished_at"].is_string() => ended.push(task),
                _ => still.push(id),
            }
        }
        left = still;
        left.is_empty()
    })
    .await;
    for task in &ended {
        assert_eq!(task["status"], "succeeded", "{task}");
        let number = ids.iter().position(|id| task["task_id"] == **id);
        assert_eq!(
            task["report"]["result"],
            number.expect("the task belongs to this round"),
            "{task}"
        );
    }
    let lost: u64 = ended
        .iter()
        .map(|task| task["attempts"].as_u64().unwrap_or(0) - 1)
        .sum();
    // Each task in a session took effect exactly once, however many attempts it needed.
    let mut counted = 0;
    for session in 0..SESSIONS {
        let body = json!({"code": "n", "session": format!("r{round}-{session}")});
        let reply = crate::sessions::exec_with_retries(fleet, 0, &body).await;
        counted += reply["result"].as_u64().expect("a number");
    }
    assert_eq!(counted, TASKS / 2, "tasks in sessions count once");
    println!("round {round}: {lost} attempts were lost");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_task_finishes_and_commits_once_despite_node_faults() {
    let (seed, rounds) = (env("TASKS_SEED", 7), env("TASKS_ROUNDS", 1));
    println!("TASKS_SEED={seed} TASKS_ROUNDS={rounds}");
    let mut dice = Random(seed);
    let mut fleet = Fleet::three_proxied_nodes_unstarted().await;
    // The third node's clock is ahead, whichever node leads.
    crate::maintenance::clocks::set_skew(&mut fleet, 2, 10);
    fleet.start_all().await;
    let problem = crate::maintenance::wait_for_problem(&fleet, "clock_offset").await;
    assert!(problem.contains("n3"), "{problem}");
    for number in 0..rounds {
        round(&mut fleet, &mut dice, number).await;
    }
    fleet.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_node_releases_its_tasks_immediately() {
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member
            .flags
            .extend(["--drain-timeout-secs".to_owned(), "1".to_owned()]);
    }
    fleet.start_all().await;
    // The code never ends, so it is still running however late the node is stopped.
    let body = json!({"code": "while (true);", "timeout_ms": 200_000});
    let id = create(&fleet, 0, &body).await;
    let mut at = None;
    wait_until("a node to run the task", async || {
        let task = task(&fleet, 0, &id).await.unwrap_or_default();
        let name = task["node"].as_str().unwrap_or_default().to_owned();
        at = fleet.members.iter().position(|member| member.name == name);
        task["status"] == "running"
    })
    .await;
    let victim = at.expect("a node runs the task");
    let other = (victim + 1) % 3;
    assert_eq!(fleet.stop(victim).await.code(), Some(0));
    let mut last = Value::Null;
    wait_until("the task to run elsewhere", async || {
        last = task(&fleet, other, &id).await.unwrap_or_default();
        last["status"] == "running" && last["node"] != fleet.members[victim].name
    })
    .await;
    assert_eq!(
        last["failures"], 0,
        "a node shutdown must not count as a task failure: {last}"
    );
}
