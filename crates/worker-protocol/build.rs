//! Stops a build early if the V8 library is unavailable. The check is in this package because cargo starts with the
//! packages that have the most dependents, and no other package of the workspace has more.

#[path = "../../worker/build/v8_archive.rs"]
mod v8_archive;

use std::path::Path;

fn main() {
    // The variables are not watched, because a rerun recompiles every dependent. Cargo always repeats a failed script,
    // and `crates/engine/build.rs` explains failures that appear later.
    println!("cargo:rerun-if-changed=build.rs");
    if let Err(message) = v8_archive::check(Path::new("../..")) {
        println!("cargo::error={message}");
    }
}
