//! Runs many simulated power losses, several in a row on each machine, and checks the disk after each.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use super::journal::{Journal, Kind};
use super::machine::{Machine, RunOutcome, VictimRun};
use super::undo::{Loss, UndoStats};
use crate::rng::SeededRng;

/// Number of consecutive crashes on one machine before a fresh one is used.
const GENERATIONS: u64 = 5;
/// Default seed of the first machine.
const SEED: u64 = 1;

/// A component under test.
pub trait Subject {
    /// The name of the victim that runs the workload.
    const VICTIM: &'static str;
    /// Maximum number of file operations before a crash.
    const CRASH_AT_MAX: u64;
    /// The knowledge about the disk that is carried from one run to the next.
    type Known: Default;

    /// Verifies the disk after a run and a power loss. `disk` is a copy, so the check may modify it.
    ///
    /// # Errors
    /// Returns a description of the lost or corrupt data.
    fn check(known: &mut Self::Known, disk: &Path, desk: &Path) -> Result<(), String>;
}

/// Statistics over a series of runs.
#[derive(Debug, Default)]
pub struct Tally {
    /// Runs that ended in a power loss.
    pub crashes: u64,
    /// Runs that finished before the power was cut.
    pub missed: u64,
    pub undone: UndoStats,
    pub writes: usize,
    pub syncs: usize,
    pub sync_file_ranges: usize,
}

impl Tally {
    fn add(&mut self, end: RunOutcome, journal: &Journal, undone: UndoStats) {
        match end {
            RunOutcome::Crashed => self.crashes += 1,
            RunOutcome::Finished => self.missed += 1,
        }
        self.undone += undone;
        self.writes += journal.count(Kind::Write);
        self.syncs += journal.count(Kind::SyncEnd);
        self.sync_file_ranges += journal.count(Kind::SyncFileRange);
    }
}

fn variable(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number, got {text:?}")),
        Err(_) => default,
    }
}

/// Runs `percent` percent of the configured number of crashes, and asserts that none loses or corrupts data.
pub fn assert_survives<S: Subject>(percent: u64) {
    let crashes = (variable("POWER_LOSS_CRASHES", 50) * percent).div_ceil(100);
    let mut seed = variable("POWER_LOSS_SEED", SEED);
    let mut tally = Tally::default();
    while tally.crashes < crashes {
        let missed_max = crashes + 10;
        assert!(
            tally.missed < missed_max,
            "too few runs ended in a crash: {tally:?}"
        );
        let wanted = crashes - tally.crashes;
        if let Err(fault) = crash_one_machine::<S>(seed, false, wanted, &mut tally) {
            panic!(
                "{fault}\nafter {tally:?}\nTo reproduce (thread scheduling may differ): \
                 POWER_LOSS_SEED={seed} POWER_LOSS_CRASHES={} cargo test -p cluster --test it -- \
                 power_loss",
                (GENERATIONS * 100).div_ceil(percent),
            );
        }
        seed += 1;
    }
    println!("{}: {tally:?}", S::VICTIM);
    // If nothing was undone or no sync was seen, the test exercised nothing.
    assert!(tally.undone.blocks_undone > 0, "{tally:?}");
    assert!(tally.syncs > 0 && tally.writes > 0, "{tally:?}");
}

/// Asserts that with `fdatasync` ignored, at least one of `crashes_max` crashes loses or corrupts data.
pub fn assert_fails_without_fdatasync<S: Subject>(crashes_max: u64) {
    let mut seed = variable("POWER_LOSS_SEED", SEED);
    let mut tally = Tally::default();
    while tally.crashes < crashes_max {
        let wanted = crashes_max - tally.crashes;
        if let Err(fault) = crash_one_machine::<S>(seed, true, wanted, &mut tally) {
            println!("{}: after {} crashes: {fault}", S::VICTIM, tally.crashes);
            return;
        }
        seed += 1;
    }
    panic!("nothing was lost without fdatasync: {tally:?}");
}

/// Runs up to `crashes_max` crashes on one machine. A panic during a run or a check counts as a failure of the subject.
fn crash_one_machine<S: Subject>(
    seed: u64,
    ignore_fdatasync: bool,
    crashes_max: u64,
    tally: &mut Tally,
) -> Result<(), String> {
    let mut draws = SeededRng::new(seed);
    let mut machine = Machine::new();
    let mut known = S::Known::default();
    for generation in 0..GENERATIONS.min(crashes_max) {
        // Crash a quarter of the runs early, during startup, and the others at any point.
        let crash_at = match draws.below(4) {
            0 => 1 + draws.below(S::CRASH_AT_MAX / 20),
            _ => 1 + draws.below(S::CRASH_AT_MAX),
        };
        let life = VictimRun {
            victim: S::VICTIM,
            seed: draws.next(),
            crash_at,
            ignore_fdatasync,
            sync_us_max: None,
        };
        let loss = match draws.once_in(3) {
            true => Loss::Everything,
            false => Loss::Some(draws.clone()),
        };
        let result = catch_unwind(AssertUnwindSafe(|| {
            let (end, journal) = machine.run(&life);
            let undone = machine.lose_power(&journal, loss.clone());
            tally.add(end, &journal, undone);
            let copy = tempfile::tempdir().expect("create a temporary directory");
            copy_tree(&machine.disk(), copy.path());
            S::check(&mut known, copy.path(), &machine.durable_directory())
        }));
        let fault = match result {
            Ok(Ok(())) => continue,
            Ok(Err(fault)) => fault,
            Err(panic) => match panic.downcast_ref::<String>() {
                Some(text) => text.clone(),
                None => "a panic without a message".to_owned(),
            },
        };
        return Err(format!(
            "machine {seed}, generation {generation}, {life:?}, {loss:?}: {fault}"
        ));
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("list the directory") {
        let entry = entry.expect("the directory can be read");
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            fs::create_dir(&copy).expect("create the directory");
            copy_tree(&path, &copy);
        } else if path.is_file() {
            fs::copy(&path, &copy).expect("the file can be copied");
        }
    }
}
