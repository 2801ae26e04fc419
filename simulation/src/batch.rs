//! Runs many seeds, and summarizes their reports.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use crate::rare_paths::RarePath;
use crate::trace::Report;

/// Makes the program run one seed and print its report as JSON.
pub const CHILD_FLAG: &str = "--report";
/// A batch of at least this size must reach every rare path.
const COVERAGE_SEEDS_MIN: u64 = 500;
/// The unit of the CPU times in `/proc`.
const TICKS_PER_SEC: f64 = 100.0;

/// The seeds that once found a bug, followed by a fixed range.
pub fn default_seeds() -> Vec<u64> {
    let lines = include_str!("../kept-seeds.txt").lines();
    let kept = lines.filter(|line| !line.starts_with('#'));
    let kept = kept.filter_map(|line| line.split_whitespace().next());
    let kept = kept.map(|seed| seed.parse().expect("a line starts with a seed"));
    let kept = kept.filter(|seed| *seed > COVERAGE_SEEDS_MIN);
    kept.chain(1..=COVERAGE_SEEDS_MIN).collect()
}

/// A set of seeds, and how to run them.
pub struct Batch {
    pub seeds: Vec<u64>,
    pub jobs: NonZeroUsize,
    pub runs_twice: bool,
    pub keeps_going: bool,
}

impl Batch {
    /// Runs the seeds, prints failures and a summary, and returns whether all passed.
    pub fn run(&self) -> bool {
        let next = AtomicUsize::new(0);
        let (sender, reports) = mpsc::sync_channel(0);
        // `cargo run` replaces itself with this process, which thereby inherits the CPU time of the build.
        let build_cpu_secs = children_cpu_secs();
        let mut summary = Summary::default();
        std::thread::scope(|scope| {
            for _ in 0..self.jobs.get() {
                let sender = sender.clone();
                let next = &next;
                scope.spawn(move || {
                    while let Some(&seed) = self.seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let report = self.run_seed(seed);
                        if report.violation.is_some() && !self.keeps_going {
                            next.store(self.seeds.len(), Ordering::Relaxed);
                        }
                        sender
                            .send((seed, report))
                            .expect("the receiver outlives the jobs");
                    }
                });
            }
            drop(sender);
            for (seed, report) in reports {
                summary.add(seed, report);
            }
        });
        summary.print(children_cpu_secs() - build_cpu_secs);
        summary.failures == 0 && summary.has_coverage()
    }

    fn run_seed(&self, seed: u64) -> Report {
        let mut report = run_child(seed);
        if self.runs_twice && run_child(seed) != report {
            report.violation = Some("determinism: two runs have different traces".to_owned());
        }
        report
    }
}

/// A new process resets all global state, such as the keys of hash maps.
fn run_child(seed: u64) -> Report {
    let mut command = Command::new("/proc/self/exe");
    let output = command.args([CHILD_FLAG, &seed.to_string()]).output();
    let report = output
        .map_err(|error| error.to_string())
        .and_then(|output| {
            let errors = String::from_utf8_lossy(&output.stderr);
            serde_json::from_slice(&output.stdout)
                .map_err(|_| format!("{}: {errors}", output.status))
        });
    report.unwrap_or_else(|error| Report {
        violation: Some(format!("no report: {error}")),
        ..Report::default()
    })
}

#[derive(Default)]
struct Summary {
    seeds: u64,
    failures: u64,
    simulated_ms: u64,
    faults: BTreeMap<String, u64>,
    operations: BTreeMap<String, u64>,
    /// The number of seeds that reached each path.
    paths: BTreeMap<RarePath, u64>,
}

impl Summary {
    fn add(&mut self, seed: u64, report: Report) {
        if let Some(violation) = report.violation {
            println!("seed {seed} failed: {violation}\n  replay: simulation/run --replay {seed}");
            self.failures += 1;
        }
        self.seeds += 1;
        self.simulated_ms += report.simulated_ms;
        for (name, count) in report.faults {
            *self.faults.entry(name).or_default() += count;
        }
        for (name, count) in report.operations {
            *self.operations.entry(name).or_default() += count;
        }
        for path in report.paths {
            *self.paths.entry(path).or_default() += 1;
        }
    }

    fn print(&self, cpu_secs: f64) {
        for (title, counts) in [("Faults", &self.faults), ("Operations", &self.operations)] {
            println!("\n{title}: {}", counts.values().sum::<u64>());
            for (name, count) in counts {
                println!("{count:>10}  {name}");
            }
        }
        println!("\nSeeds that reached each rare path:");
        for path in RarePath::ALL {
            println!("{:>10}  {path:?}", self.paths.get(path).unwrap_or(&0));
        }
        println!(
            "\n{} seeds, {} failed, {} s of simulated time, {cpu_secs:.1} s of CPU time",
            self.seeds,
            self.failures,
            self.simulated_ms / 1000,
        );
    }

    fn has_coverage(&self) -> bool {
        let missed = RarePath::ALL
            .iter()
            .filter(|path| !self.paths.contains_key(path));
        let missed: Vec<_> = missed.collect();
        if self.seeds < COVERAGE_SEEDS_MIN || missed.is_empty() {
            return true;
        }
        println!(
            "No seed reached {missed:?}: adjust the faults, or src/rare_paths.rs if the code has changed."
        );
        false
    }
}

/// The user and system time of the finished child processes.
fn children_cpu_secs() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let times = fields.split_whitespace().skip(13).take(2);
    let ticks: f64 = times.map(|ticks| ticks.parse().unwrap_or(f64::NAN)).sum();
    ticks / TICKS_PER_SEC
}
