//! Runs the cluster crate on simulated machines, deterministically and under faults. DESIGN.md explains how.
//!
//! * `batch` runs each seed in a process of its own; `seed` is that process.
//! * `plan` derives sizes and a mix of faults from the seed; `scenario` runs its phases.
//! * `world` advances the time of the `node`s and of the `network`; `process` is the program that a node runs.
//! * `faults` and `operator` disturb the cluster; `workload` uses it and checks the results, and `replicas` compares
//!   the nodes.
//! * `trace` records what happens; `rare_paths` lists what a batch must reach.

mod batch;
mod faults;
mod network;
mod node;
mod operator;
mod plan;
mod process;
mod rare_paths;
mod replicas;
mod scenario;
mod seed;
mod starvation;
mod trace;
mod workload;
mod world;

use std::error::Error;
use std::process::ExitCode;

use self::batch::Batch;

const USAGE: &str = "\
Usage: simulation/run [--seeds FIRST..LAST] [--jobs N] [--twice] [--keep-going]
       simulation/run --replay SEED

  --seeds FIRST..LAST  Run these seeds, both included. Default: 1..500 and those in kept-seeds.txt
  --jobs N             Run N seeds at a time. Default: one for each processor
  --twice              Run each seed twice, and fail if the two traces differ
  --keep-going         Continue after a failure
  --replay SEED        Run one seed, and print its trace";

fn main() -> ExitCode {
    match run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}\n\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether all seeds passed.
fn run() -> Result<bool, Box<dyn Error>> {
    let mut arguments = pico_args::Arguments::from_env();
    if arguments.contains("--help") {
        println!("{USAGE}");
        return Ok(true);
    }
    let child = arguments.opt_value_from_str(batch::CHILD_FLAG)?;
    let replay = arguments.opt_value_from_str("--replay")?;
    let seeds = arguments.opt_value_from_fn("--seeds", parse_range)?;
    let jobs = arguments.opt_value_from_str("--jobs")?;
    let batch = Batch {
        seeds: seeds.unwrap_or_else(batch::default_seeds),
        jobs: jobs.map_or_else(std::thread::available_parallelism, Ok)?,
        runs_twice: arguments.contains("--twice"),
        keeps_going: arguments.contains("--keep-going"),
    };
    if let Some(unknown) = arguments.finish().first() {
        return Err(format!("unexpected argument {}", unknown.display()).into());
    }
    if let Some(seed) = child {
        println!("{}", serde_json::to_string(&seed::run(seed, false)?)?);
        return Ok(true);
    }
    if let Some(seed) = replay {
        let report = seed::run(seed, true)?;
        match &report.violation {
            Some(violation) => eprintln!("seed {seed} failed: {violation}"),
            None => eprintln!("seed {seed} passed"),
        }
        eprintln!("trace digest: {:08x}", report.digest);
        return Ok(report.violation.is_none());
    }
    Ok(batch.run())
}

fn parse_range(text: &str) -> Result<Vec<u64>, String> {
    const SEEDS_MAX: u64 = 10_000_000;
    let bounds = text.split_once("..");
    match bounds.map(|(first, last)| (first.parse::<u64>(), last.parse::<u64>())) {
        Some((Ok(first), Ok(last))) if first <= last && last - first < SEEDS_MAX => {
            Ok((first..=last).collect())
        }
        _ => Err(format!("expected 1 to {SEEDS_MAX} seeds, such as 1..1000")),
    }
}
