//! Prepares this process for one seed, and runs it.

use std::io;
use std::time::Duration;

use rand::SeedableRng as _;

use crate::plan::Plan;
use crate::scenario;
use crate::trace::{self, Report};
use crate::world::World;

/// A seed takes less than a second. One that takes this long has deadlocked, or loops without waiting.
const REAL_TIME_MAX: Duration = Duration::from_secs(300);

/// Runs a seed. A process can do this only once.
pub fn run(seed: u64, prints_trace: bool) -> io::Result<Report> {
    let in_memory = tempfile::tempdir_in("/dev/shm");
    let directory = in_memory.or_else(|_| tempfile::tempdir())?;
    // Relative paths keep the directory's random name out of the trace.
    std::env::set_current_dir(directory.path())?;
    start_watchdog();

    mad_turmoil::rand::set_rng(rand::rngs::StdRng::seed_from_u64(seed));
    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    trace::begin(prints_trace);
    let mut rng = fastrand::Rng::with_seed(seed);
    let plan = Plan::choose(&mut rng);
    trace::note(format_args!("{plan:?}"));
    let mut world = World::new(plan, rng);
    // The trace has the reason if the scenario stops early.
    let _ = scenario::run(&mut world, seed);
    let report = trace::finish();
    // The nodes' destructors would need a current machine, and the process is about to exit.
    std::mem::forget(world);
    Ok(report)
}

fn start_watchdog() {
    std::thread::spawn(|| {
        std::thread::sleep(REAL_TIME_MAX);
        eprintln!("the seed has not finished after {REAL_TIME_MAX:?} of real time");
        std::process::exit(1);
    });
}
