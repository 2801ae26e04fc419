//! The flags that V8 starts with. `worker/v8-flags.txt` lists the effective value of every flag on x86_64.

/// V8's flags. They are part of an engine's identity: changing one creates a new engine.
///
/// * V8 runs on one thread, with no background work.
/// * The seeds are constant, because every worker of an engine starts from the same pages and nothing relies on them.
/// * The page that holds the flags stays writable, because the mapping table does not cover the executable's data.
/// * Incremental marking is off, because every run would pay for a collection that spans several runs.
/// * Detection of ineffective collections is off. V8 treats a heap as full when collections free little and take most
///   of the time, which appears to be so in a session because its clock stops between runs.
/// * The heap may double between collections, within its limit. By default, a heap this small may grow by only a third.
/// * The young generation grows as far as the `young_generation` module allows.
/// * Code is optimized later than by default, because no background thread does the compiling.
/// * A running loop goes directly to Turbofan. Without a background thread, it would stay in Maglev's slower code.
/// * Code has type feedback from its first call. Without it, reading a global searches one context per earlier run.
/// * The stack size is only an upper bound for `wasm_stacks`. The main stack's limit is set separately.
/// * Collections keep WebAssembly's baseline code. Every fork of a template would otherwise compile it again.
/// * The pool of suspendable stacks is small, because a session stores every stack in it.
/// * Baseline code does not patch itself. That gains nothing in short runs, and prevents spares on aarch64.
const FLAGS: &str = "--single-threaded --hash-seed=20261 --random-seed=20261 \
    --no-freeze-flags-after-init --no-incremental-marking \
    --no-detect-ineffective-gcs-near-heap-limit --heap-growing-percent=100 \
    --max-semi-space-size=16 --invocation-count-for-maglev=3000 --invocation-count-for-turbofan=12000 \
    --no-maglev-osr --no-lazy-feedback-allocation \
    --stack-size=65536 --no-flush-liftoff-code --wasm-stack-pool-capacity-mb=4 --no-sparkplug-plus";

/// The complete V8 flags, including the extra ones that the node requested.
pub fn with(more: &str) -> String {
    let flags = [FLAGS, crate::arch::V8_BASELINE_FLAGS, more];
    let all: Vec<&str> = flags.into_iter().flat_map(str::split_whitespace).collect();
    all.join(" ")
}

/// Passes `flags` to V8, which must not be initialized yet.
///
/// # Panics
/// If V8 does not know one of them.
pub(super) fn set(flags: &str) {
    let given = std::iter::once("").chain(flags.split_whitespace());
    let unknown = v8::V8::set_flags_from_command_line(given.map(str::to_owned).collect());
    assert!(
        unknown.len() <= 1,
        "V8 has no flag {}",
        unknown[1..].join(" ")
    );
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;
    use std::process::Command;
    use std::{env, fs};

    use super::*;

    const PRINT_FLAG: &str = "--print-flag-values";

    #[test]
    fn effective_flags_match_the_committed_list() {
        // V8 prints to standard output and starts only once, so the test runs again in a process of its own.
        if env::var_os("IS_FLAGS_CHILD").is_some() {
            set(&with(PRINT_FLAG));
            crate::isolate::platform::initialize();
            return;
        }
        let child = Command::new(env::current_exe().unwrap())
            .args(["--quiet", "effective_flags_match_the_committed_list"])
            .env("IS_FLAGS_CHILD", "1")
            .output()
            .unwrap();
        assert!(child.status.success(), "{child:?}");
        let output = String::from_utf8(child.stdout).unwrap();
        let mut flags: Vec<&str> = output
            .lines()
            .filter(|line| line.starts_with("--") && *line != PRINT_FLAG)
            .collect();
        // A flag keeps its line when it is switched on or off.
        flags.sort_by_key(|flag| flag.strip_prefix("--no-").unwrap_or(&flag[2..]));
        let path = Path::new(&env::var("CARGO_MANIFEST_DIR").unwrap()).join("v8-flags.txt");
        if env::var_os("WRITE_V8_FLAGS").is_some() {
            fs::write(&path, flags.join("\n") + "\n").unwrap();
        }
        let list = fs::read_to_string(path).unwrap();
        let committed: BTreeSet<&str> = list.lines().collect();
        let effective = BTreeSet::from_iter(flags);
        assert!(effective.contains("--single-threaded"), "{output}");
        assert!(
            effective == committed,
            "V8 now has {:?} instead of {:?}. Review each change, then run this test with WRITE_V8_FLAGS=1",
            &effective - &committed,
            &committed - &effective
        );
    }
}
