//! Runs each random durable program twice: once undisturbed, and once while workers, nodes and leaders are killed. Both
//! runs must give the same result and output, and the host must perform no operation twice.
//!
//! `PROGRAM_KILLS=N` sets the number of kills, and `PROGRAM_SEED=N` selects different programs.

use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::ProgramFixture;
use crate::sessions::programs::{Program, Random};
use crate::sessions::twins::{is_comparable, number_from_env, setup_code};
use crate::support::{repetitions, wait_until};

const SNIPPETS_PER_PROGRAM: u64 = 10;
/// Number of kills attempted each time any program has taken a step.
const BURST: u64 = 12;
/// One in this many kills targets a node. Every second node kill targets the leader.
const NODE_KILL_INTERVAL: u64 = 25;

fn concurrent_programs() -> u64 {
    repetitions(4, 12) as u64
}

/// Generates a program, and returns its code and the number of signals that it waits for.
fn program(seed: u64) -> (String, usize) {
    let mut random = Random(seed);
    let kinds = Program::new(&mut random);
    let mut code = format!("{}\n{}", setup_code(seed), include_str!("twins.js"));
    for _ in 0..SNIPPETS_PER_PROGRAM {
        let piece = std::iter::repeat_with(|| kinds.code(&mut random)).find(|it| {
            is_comparable(it)
                && !it.contains("setTimeout")
                && !it.contains("setInterval")
                && !it.contains("reject")
        });
        code += &format!(
            "try {{ console.log(await (0, eval)({})) }} catch (error) {{ console.log(String(error)) }}\nconsole.log(await waits[{}]());\n",
            json!(piece),
            random.below(9)
        );
    }
    let signals = code.matches("waits[6]").count();
    (code + "deeds", signals)
}

async fn begin(scene: &ProgramFixture, seed: u64, twin: &str) -> String {
    let (code, signals) = program(seed);
    let code = format!("var TWIN = '{twin}{seed}';\n{code}");
    let id = scene.create(json!({"code": code, "language": "javascript", "timeout_ms": 60_000, "heap_mb": 256, "array_buffer_mb": 256, "memory_mb": 512})).await;
    for number in 0..signals {
        scene.signal(&id, "next", json!(number)).await;
    }
    id
}

/// Returns the total step count of the newest tasks, or `None` once all of them have finished.
async fn progress(scene: &ProgramFixture) -> Option<u64> {
    let list = scene
        .get(&format!("/api/tasks?limit={}", concurrent_programs()))
        .await;
    let tasks = list["tasks"].as_array().expect("a list");
    let goes_on = tasks.iter().any(|it| it["finished_at"].is_null());
    goes_on.then(|| tasks.iter().filter_map(|it| it["steps"].as_u64()).sum())
}

/// Kills a random worker or node. Returns false if no process was killed.
async fn kill(scene: &mut ProgramFixture, dice: &mut Random, number: u64) -> bool {
    let mut node = dice.below(3) as usize;
    if number % NODE_KILL_INTERVAL == NODE_KILL_INTERVAL / 2 {
        if (number / NODE_KILL_INTERVAL).is_multiple_of(2) {
            node = scene.fleet.leader().await;
        }
        scene.fleet.kill(node);
        scene.fleet.start(node).await;
        return true;
    }
    // Skip the oldest process, the zygote, because it is restarted only after a delay.
    let mut processes = scene.processes(node);
    processes.sort_unstable();
    let victim = processes.get(1 + dice.below(processes.len().max(1) as u64) as usize);
    victim
        .and_then(|it| Pid::from_raw(*it))
        .is_some_and(|it| kill_process(it, Signal::KILL).is_ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn program_output_is_unchanged_by_kills() {
    let mut scene = ProgramFixture::three_nodes_without_verification().await;
    let (mut first, mut kills) = (number_from_env("PROGRAM_SEED", 1), 0);
    // The default includes two kills of a node, the first of them the leader.
    let wanted = number_from_env("PROGRAM_KILLS", 40);
    while kills < wanted {
        println!("PROGRAM_SEED={first}, after {kills} kills");
        let (seeds, mut dice) = (first..first + concurrent_programs(), Random(first));
        let begin_all = |twin| join_all(seeds.clone().map(|seed| begin(&scene, seed, twin)));
        let mut calm = Vec::new();
        for id in begin_all("calm").await {
            calm.push(scene.wait_until_finished(&id).await);
        }
        let hunted = begin_all("hunted").await;
        while let Some(steps) = progress(&scene).await {
            for _ in 0..BURST.min(wanted - kills) {
                kills += u64::from(kill(&mut scene, &mut dice, kills).await);
            }
            wait_until("a step", async || progress(&scene).await != Some(steps)).await;
        }
        for ((seed, calm), id) in seeds.zip(calm).zip(hunted) {
            assert_eq!(
                scene.result(&id).await,
                calm["report"]["result"],
                "seed {seed}"
            );
            assert_eq!(
                scene.wait_until_finished(&id).await["report"]["output"],
                calm["report"]["output"],
                "seed {seed}"
            );
        }
        first += concurrent_programs();
    }
    let done = scene.bank.performed_operations();
    for (name, times) in &done {
        assert_eq!(*times, 1, "{name}");
        assert!(
            !name.starts_with("keyed") || done.contains_key(&name.replace("calm", "hunted")),
            "{name}"
        );
    }
    println!("{kills} kills, {} host operations", done.len());
}
