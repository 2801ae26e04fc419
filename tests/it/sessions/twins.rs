//! Differential tests that run random programs in twin sessions. One twin stays in its process. The other is moved
//! constantly: by eviction, between nodes, by `kill -9`, through a bucket, and by export and import under a new name.
//! Both twins must return the same response for every run.
//!
//! `SESSION_TWINS=N` sets the number of programs, and `SESSION_TWINS_SEED=N` selects different programs.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::cluster::exec_with_retries;
use super::programs::{OPENING, Program, Random};
use crate::cluster::fleet::Fleet;
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::{Node, PATIENCE, assert_within};

const RUNS: u64 = 12;
/// On average, the moving twin is exported and imported once in this many runs.
const FILE_EVERY: u64 = 12;
const AT_ONCE: usize = 4;
/// Number of programs per batch. A node is killed in the middle of each batch and restarted after it.
const KILL_EVERY: u64 = 25;

/// Returns whether `code` avoids the clock, real randomness and garbage collection timing, which differ between twins.
pub fn is_comparable(code: &str) -> bool {
    let differs = ["Date.now", "performance.now", "crypto.", "deref", "S.dead"];
    !differs.iter().any(|word| code.contains(word))
}

pub fn number_from_env(name: &str, default: u64) -> u64 {
    let given = std::env::var(name).ok();
    given.map_or(default, |text| text.parse().expect("a number"))
}

/// Returns the setup code that both twins run first.
pub fn setup_code(seed: u64) -> String {
    format!(
        "var drawn = {}; Math.random = () => (drawn = (drawn * 48271) % 2147483647) / 2147483647;\n{OPENING}",
        seed % 1_000_000 + 1
    )
}

/// Returns the deterministic fields of a response.
fn comparable_fields(reply: &Value) -> Value {
    let error = reply
        .get("error")
        .map(|error| json!([error["name"], error["message"]]));
    json!([
        reply["status"],
        reply["result_text"],
        reply["output"],
        error
    ])
}

/// Runs one random program in both twins. Returns the seed and the final name of the moving twin.
async fn program(seed: u64, stays: &Node, fleet: &Fleet, runs: &AtomicUsize) -> (u64, String) {
    let mut random = Random(seed);
    let kinds = Program::new(&mut random);
    let stayed_in = format!("twin-{seed}");
    let mut moved_in = stayed_in.clone();
    for number in 1..=RUNS {
        let code = match number {
            1 => setup_code(seed),
            _ => loop {
                let code = kinds.code(&mut random);
                if is_comparable(&code) {
                    break code;
                }
            },
        };
        if random.below(FILE_EVERY) == 0 && number > 1 {
            let to = format!("twin-{seed}-{number}");
            move_as_a_file(fleet, random.below(3) as usize, &moved_in, &to).await;
            moved_in = to;
        }
        let body = |session: &str| {
            json!({
                "code": code, "session": session, "idempotency_key": number.to_string(),
                "language": "javascript", "timeout_ms": 60_000, "heap_mb": 256, "array_buffer_mb": 256,
                "memory_mb": 512,
            })
        };
        let (_, stayed) = stays.exec(body(&stayed_in)).await;
        let node = random.below(3) as usize;
        let moved = exec_with_retries(fleet, node, &body(&moved_in)).await;
        assert_eq!(
            comparable_fields(&stayed),
            comparable_fields(&moved),
            "seed {seed}, run {number}: {code}"
        );
        assert_eq!(
            stayed.get("parent").is_some(),
            moved.get("parent").is_some(),
            "seed {seed}, run {number}: only one twin committed: {stayed} {moved}"
        );
        runs.fetch_add(1, Ordering::Relaxed);
    }
    (seed, moved_in)
}

/// Exports a session through one node and imports it through another. Retries with other nodes if one is down.
async fn move_as_a_file(fleet: &Fleet, first: usize, from: &str, to: &str) {
    let url =
        |node: usize, path: &str| fleet.members[node % 3].url(&format!("/api/sessions/{path}"));
    let begun = Instant::now();
    for through in first.. {
        assert!(
            begun.elapsed() < PATIENCE,
            "timed out moving {from} to {to}"
        );
        let Some(file) = export(fleet, url(through, &format!("{from}/export"))).await else {
            continue;
        };
        let imported = fleet.client.post(url(through + 1, &format!("{to}/import")));
        let Ok(imported) = imported.body(file).send().await else {
            continue;
        };
        let status = imported.status();
        if status.is_success() {
            return;
        }
        let text = imported.text().await.unwrap_or_default();
        // An earlier import may have succeeded on a node that was killed before it could respond.
        if status == StatusCode::CONFLICT && through > first {
            return;
        }
        assert!(status.is_server_error(), "{to}: {status} {text}");
    }
}

/// Returns the exported file, or `None` if the node is down or fails during the export.
async fn export(fleet: &Fleet, url: String) -> Option<Bytes> {
    let exported = fleet.client.get(url).send().await.ok()?;
    let status = exported.status();
    let file = exported.bytes().await.ok()?;
    assert!(
        status.is_success() || status.is_server_error(),
        "{status} {}",
        String::from_utf8_lossy(&file)
    );
    status.is_success().then_some(file)
}

/// Runs a batch of programs concurrently, and kills node `hit` halfway through their runs.
async fn programs(
    seeds: Range<u64>,
    stays: &Node,
    fleet: &Fleet,
    runs: &AtomicUsize,
    hit: usize,
) -> Vec<(u64, String)> {
    let half = runs.load(Ordering::Relaxed) + ((seeds.end - seeds.start) * RUNS / 2) as usize;
    let killed = async {
        let is_due = async || runs.load(Ordering::Relaxed) >= half;
        assert_within("half of the runs", Duration::MAX, is_due).await;
        fleet.members[hit].signal(Signal::KILL);
    };
    let ended = futures::stream::iter(seeds)
        .map(|seed| program(seed, stays, fleet, runs))
        .buffer_unordered(AT_ONCE)
        .collect::<Vec<_>>();
    tokio::join!(ended, killed).0
}

/// Runs `count` programs in both twins. With a bucket, a killed node also loses its local blobs.
async fn assert_twins_match(count: u64, first_seed: u64, bucket: Option<&S3Server>) {
    println!("first seed {first_seed}, {count} programs of {RUNS} runs");
    let stays = Node::start(&[]).await;
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        // Allow only one warm session, so that nearly every run needs a restore.
        let flags = ["--sessions-warm-max", "1"].map(str::to_owned);
        member.flags.extend(flags);
        if bucket.is_some() {
            member
                .flags
                .extend(["--s3-bucket", BUCKET].map(str::to_owned));
        }
    }
    fleet.environment = bucket.map_or_else(Vec::new, |server| server.environment().to_vec());
    fleet.start_all().await;
    let runs = AtomicUsize::new(0);
    let (mut done, mut kills) = (0, 0);
    while done < count {
        let some = KILL_EVERY.min(count - done);
        let seeds = first_seed + done..first_seed + done + some;
        let hit = kills % 3;
        let names = programs(seeds, &stays, &fleet, &runs, hit).await;
        done += some;
        fleet.kill(hit);
        if bucket.is_some() {
            let blobs = fleet.members[hit].directory.join("blobs");
            std::fs::remove_dir_all(blobs).expect("remove the blobs directory");
        }
        fleet.start(hit).await;
        kills += 1;
        // The batch's sessions still work after the restart.
        for (seed, moved_in) in names {
            let body = |session: String| json!({"code": "S.n", "session": session});
            let (_, stayed) = stays.exec(body(format!("twin-{seed}"))).await;
            let moved = exec_with_retries(&fleet, hit, &body(moved_in)).await;
            assert_eq!(
                comparable_fields(&stayed),
                comparable_fields(&moved),
                "seed {seed} after a kill"
            );
        }
    }
    println!(
        "first seed {first_seed}: {done} programs, {} runs in each twin, 0 differences, {kills} nodes killed",
        runs.load(Ordering::Relaxed)
    );
    fleet.assert_same_state().await;
}

/// Returns the total program count and the first seed. A quarter of the programs use a bucket, the rest local disks.
fn count_and_seed() -> (u64, u64) {
    let count = number_from_env("SESSION_TWINS", 12);
    (count, number_from_env("SESSION_TWINS_SEED", 1) * 1_000_000)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twins_match_across_nodes() {
    let (count, seed) = count_and_seed();
    assert_twins_match(count - count / 4, seed, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twins_match_with_bucket() {
    let (count, seed) = count_and_seed();
    let objects = tempfile::tempdir().expect("a directory");
    let server = S3Server::start(objects.path()).await;
    assert_twins_match(count / 4, seed + count - count / 4, Some(&server)).await;
}
