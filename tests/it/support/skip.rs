//! Skipping a test whose prerequisite is missing on a developer's machine.
//!
//! The tests of other crates include this file by path. `scripts/test` collects the `SKIPPED` lines for its summary.

use std::io::Write as _;

/// Reports the current test as skipped. The caller then returns early.
///
/// # Panics
/// If the variable `CI` is set: there every test has to run.
pub fn skip(reason: &str) {
    assert!(
        std::env::var_os("CI").is_none(),
        "this test must run in CI, but {reason}"
    );
    let thread = std::thread::current();
    let line = format!(
        "\nSKIPPED {}: {reason}\n",
        thread.name().unwrap_or("a test")
    );
    // The test harness captures `eprintln!`, but not direct writes.
    let written = std::io::stderr().write_all(line.as_bytes());
    written.expect("standard error is open");
}
