//! Power-loss tests of the state. It may roll back, because replaying the log restores it, but never past the position
//! that it reported as durable, and only to a state that a prefix of the log produces.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use super::machine::VictimContext;
use super::trial::{Subject, assert_fails_without_fdatasync, assert_survives};
use crate::rng::SeededRng;
use crate::state::generator::LogGenerator;
use crate::state::harness::StateHarness;

pub const VICTIM: &str = "state";
const BATCHES: u64 = 60;

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .build()
        .expect("build the runtime")
}

/// Returns the machine's log generator. The seed is saved, so that all runs on one machine use the same log.
fn log_generator(desk: &Path, seed: u64) -> io::Result<LogGenerator> {
    let path = desk.join("author");
    if !path.exists() {
        fs::write(&path, seed.to_string())?;
    }
    let seed = fs::read_to_string(&path)?;
    Ok(LogGenerator {
        seed: seed.parse().map_err(io::Error::other)?,
    })
}

/// Applies batches of random sizes, and records the durable position after each.
pub fn run_victim(inside: &VictimContext) -> io::Result<()> {
    runtime().block_on(work(inside))
}

async fn work(inside: &VictimContext) -> io::Result<()> {
    let author = log_generator(&inside.desk, inside.seed)?;
    let mut draws = SeededRng::new(inside.seed);
    let mut stage = StateHarness::open(&inside.disk).map_err(io::Error::other)?;
    let mut story = File::options()
        .create(true)
        .append(true)
        .open(inside.desk.join("story"))?;
    let mut told = 0;
    for batch in 0..BATCHES {
        let next = stage.next();
        if batch > 0 && draws.once_in(25) {
            // Simulate installing a snapshot from a leader that is ahead.
            let leader = tempfile::tempdir_in(&inside.desk)?;
            let mut ahead = StateHarness::open(leader.path()).map_err(io::Error::other)?;
            ahead
                .apply(author.entries(0..next + 1 + draws.below(100)))
                .await;
            let snapshot = ahead.snapshot().await;
            stage.install(&snapshot).await;
        } else if draws.once_in(15) {
            let reader = stage.reader.clone();
            let entries = author.entries(next..next + 1 + draws.below(30));
            let (compacted, ()) = tokio::join!(reader.compact(|| false), stage.apply(entries));
            compacted.map_err(io::Error::other)?;
        } else {
            stage
                .apply(author.entries(next..next + 1 + draws.below(30)))
                .await;
        }
        if draws.once_in(3) {
            stage.reader.flush().await.map_err(io::Error::other)?;
        }
        let durable = stage.next_synced();
        if durable > told {
            told = durable;
            story.write_all(format!("{durable}\n").as_bytes())?;
        }
    }
    Ok(())
}

struct State;

impl Subject for State {
    const VICTIM: &'static str = VICTIM;
    const CRASH_AT_MAX: u64 = 400;
    type Known = ();

    fn check((): &mut (), disk: &Path, desk: &Path) -> Result<(), String> {
        let story = super::progress::recover(&desk.join("story"));
        let durable: u64 = story
            .lines()
            .last()
            .map_or(0, |line| line.parse().unwrap_or(0));
        if !desk.join("author").exists() {
            // The power was cut before the workload started.
            return Ok(());
        }
        let author = log_generator(desk, 0).map_err(|error| error.to_string())?;
        runtime().block_on(async {
            let mut found = StateHarness::open(disk)?;
            let next = found.next();
            if next < durable {
                return Err(format!(
                    "{durable} entries were reported durable, but only {next} survived"
                ));
            }
            let reference = tempfile::tempdir().map_err(|error| error.to_string())?;
            let mut right = StateHarness::open(reference.path())?;
            right.apply(author.entries(0..next)).await;
            if found.hash() != right.hash() {
                return Err(format!(
                    "the state hash after {next} entries differs from the reference"
                ));
            }
            let scanned = found.reader.scan_hash().await;
            let (_, scanned) = scanned.map_err(|error| format!("{error:?}"))?;
            if scanned != right.hash() {
                return Err(format!(
                    "the rows after {next} entries differ from the reference"
                ));
            }
            crate::state::history::check(&found.reader).await;
            // The recovered state must keep working.
            found.apply(author.entries(next..next + 20)).await;
            right.apply(author.entries(next..next + 20)).await;
            found
                .reader
                .flush()
                .await
                .map_err(|error| format!("{error:?}"))?;
            match found.hash() == right.hash() {
                true => Ok(()),
                false => Err(format!("the state diverges within 20 entries after {next}")),
            }
        })
    }
}

#[test]
fn synced_state_survives() {
    assert_survives::<State>(60);
}

#[test]
fn detects_state_without_fdatasync() {
    assert_fails_without_fdatasync::<State>(30);
}
