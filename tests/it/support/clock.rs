//! Gives a node a wrong clock.

use std::path::Path;
use std::process::Command;

use super::shared_file;

/// Builds an `LD_PRELOAD` library that sets a node's clock ahead by `SKEW_S` seconds, and returns its path.
pub fn skewed_clock() -> String {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/tasks/skewed_clock.c");
    let library = shared_file("skewed_clock.so", &source, |library| {
        let built = Command::new("cc")
            .args(["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o"])
            .args([library, &source])
            .status();
        assert!(built.expect("a C compiler").success());
    });
    library.display().to_string()
}
