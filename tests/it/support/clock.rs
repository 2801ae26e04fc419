//! Gives a node a wrong clock.

use std::sync::LazyLock;

/// Builds an `LD_PRELOAD` library that sets a node's clock ahead by `SKEW_S` seconds, and returns its path.
pub fn skewed_clock() -> String {
    // Built once, because another test's nodes may be loading it.
    static LIBRARY: LazyLock<&str> = LazyLock::new(|| {
        let library = concat!(env!("CARGO_TARGET_TMPDIR"), "/skewed_clock.so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/tasks/skewed_clock.c");
        let built = std::process::Command::new("cc")
            .args([
                "-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o", library, source,
            ])
            .status();
        assert!(built.expect("a C compiler").success());
        library
    });
    (*LIBRARY).to_owned()
}
