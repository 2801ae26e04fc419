//! Determines the commit being built: from `BUILD_COMMIT` if set (for sources without a repository), otherwise from
//! git. This is a separate package so that a new commit does not make the node's build script rebuild the worker.

use std::process::Command;
use std::{env, fs};

const TARGETS: [&str; 2] = ["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"];

fn main() {
    // The check is here because this script has no dependencies, and so compiles on every system.
    let target = env::var("TARGET").expect("set by cargo");
    if !TARGETS.contains(&target.as_str()) {
        println!(
            "cargo::error=mcp-v8 runs only on x86_64 and aarch64 Linux with glibc, not on {target}. \
             On macOS and Windows, use Docker: see docs/install.md"
        );
    }
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-env-changed=BUILD_COMMIT");
    let told = env::var("BUILD_COMMIT").ok().filter(|it| !it.is_empty());
    if let Some(commit) = told.or_else(commit_from_git) {
        println!("cargo:rustc-env=COMMIT={commit}");
    }
}

/// Asks git for the commit, in release builds only. Otherwise every commit would recompile the node during development.
fn commit_from_git() -> Option<String> {
    // The sources may be inside an unrelated repository.
    if env::var("PROFILE").ok()? != "release"
        || git(&["rev-parse", "--show-prefix"])? != "crates/built-from/"
    {
        return None;
    }
    // The reflog grows whenever HEAD moves.
    let moves = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if fs::exists(&moves).ok()? {
        println!("cargo:rerun-if-changed={moves}");
    }
    git(&["log", "-1", "--format=%h %cs"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let ran = Command::new("git").args(arguments).output().ok()?;
    let said = String::from_utf8(ran.stdout).ok()?;
    ran.status.success().then(|| said.trim().to_owned())
}
