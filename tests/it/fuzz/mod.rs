//! Runs each fuzz target on its seeds and on mutations of them, without a fuzzer. `FUZZ_SEED` selects the mutations.

mod regressions;

use mcp_v8_fuzz::targets::{
    git_refs, host_calls, imports, logins, packs, token_deltas, worker_frames,
};
use mcp_v8_fuzz::{Mutator, Target};

use crate::support::repetitions;

fn run_mutations(target: &Target, usual_count: usize) {
    let seed: u64 = std::env::var("FUZZ_SEED").map_or(1, |text| text.parse().expect("a number"));
    println!("FUZZ_SEED={seed}");
    let seeds = (target.seeds)();
    for input in &seeds {
        assert!(
            target.run(input),
            "a seed is invalid: {}",
            input.escape_ascii()
        );
    }
    let mut mutator = Mutator::new(seed);
    let count = repetitions(usual_count, 100 * usual_count);
    let mut accepted = 0;
    for mut input in seeds.into_iter().cycle().take(count) {
        for _ in 0..=mutator.below(3) {
            mutator.mutate(&mut input);
        }
        match std::panic::catch_unwind(|| target.run(&input)) {
            Ok(is_accepted) => accepted += usize::from(is_accepted),
            Err(_) => panic!("the input was {}", input.escape_ascii()),
        }
    }
    assert!(
        (count / 20..count).contains(&accepted),
        "the mutations should reach both outcomes, but {accepted} of {count} were accepted"
    );
}

#[test]
fn worker_frames_survive_mutations() {
    run_mutations(&worker_frames::TARGET, 2000);
}

#[test]
fn host_calls_survive_mutations() {
    run_mutations(&host_calls::TARGET, 600);
}

#[test]
fn imports_survive_mutations() {
    run_mutations(&imports::TARGET, 1500);
}

#[test]
fn packs_survive_mutations() {
    run_mutations(&packs::TARGET, 1500);
}

#[test]
fn git_refs_survive_mutations() {
    run_mutations(&git_refs::TARGET, 2000);
}

#[test]
fn logins_survive_mutations() {
    run_mutations(&logins::TARGET, 1500);
}

#[test]
fn token_deltas_survive_mutations() {
    run_mutations(&token_deltas::TARGET, 1500);
}
