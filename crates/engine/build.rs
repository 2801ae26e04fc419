//! Builds the worker, which unlike the node is a static, fixed-address executable that links V8. The node embeds it, so
//! one command builds everything and only the worker links V8. This script also captures the base image from a running
//! worker. Every worker of the node starts from that image. If this machine cannot run the worker, as in a cross
//! build, the node captures the image when it first starts.

#[path = "../../worker/build/v8_archive.rs"]
mod v8_archive;
#[path = "../../worker/build/wraps.rs"]
mod wraps;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use process_image::hooks::{self, Purpose};
use process_image::{base, machine, program};

/// The wrappers that only tune garbage collection or compilation. The worker is correct without them.
const TUNING_WRAPS: [&str; 4] = ["grow", "collect", "release_pool", "tier_up"];

const TUNING_CONSEQUENCE: &str = "Runs may be slower or use more memory";

fn main() {
    let package = PathBuf::from(env::var("CARGO_MANIFEST_DIR").expect("set by cargo"));
    let root = package.ancestors().nth(2).expect("the workspace's root");
    for input in [
        ".cargo/config.toml",
        "worker/src",
        "worker/build.rs",
        "worker/build",
        "worker/Cargo.toml",
        "worker/rustflags",
        "crates/worker-protocol/src",
        "crates/worker-protocol/Cargo.toml",
        "crates/process-image/src",
        "crates/process-image/Cargo.toml",
        "Cargo.toml",
        "Cargo.lock",
    ] {
        println!("cargo:rerun-if-changed={}", root.join(input).display());
    }
    for name in [
        "RUSTY_V8_MIRROR",
        "RUSTY_V8_ARCHIVE",
        "MCP_V8_CRATE_ARCHIVES",
    ] {
        println!("cargo:rerun-if-env-changed={name}");
    }
    let target = env::var("TARGET").expect("set by cargo");
    let target_dir = target_dir().join("worker");
    let mut cargo = Command::new(env::var("CARGO").expect("set by cargo"));
    cargo
        .current_dir(root)
        .args([
            "build",
            "--locked",
            "--package",
            "worker",
            "--profile",
            "worker",
        ])
        .args(["--target", &target, "--target-dir"])
        .arg(&target_dir)
        // The flags apply only to the worker. With an explicit `--target`, build scripts and procedural macros keep the
        // default flags.
        .env("CARGO_ENCODED_RUSTFLAGS", worker_flags(root))
        .env_remove("RUSTFLAGS");
    // Keep the node's features and `cfg` values out of the worker's build. A linter's settings may pass through, so
    // that it checks the worker too.
    for (name, _) in env::vars() {
        if name.starts_with("CARGO_FEATURE_") || name.starts_with("CARGO_CFG_") {
            cargo.env_remove(name);
        }
    }
    cargo.env_remove("RUSTDOCFLAGS");
    // V8's build script watches these, so they would make this build and that of the worker's tests invalidate each other.
    cargo.env_remove("HOST").env_remove("OUT_DIR");
    let status = cargo.status().expect("cargo starts");
    if !status.success()
        && let Err(message) = v8_archive::check(root)
    {
        println!("cargo::error={message}");
    }
    assert!(status.success(), "failed to build the worker");

    let built = target_dir.join(&target).join("worker").join("worker");
    // Use a copy, because the worker's own tests overwrite that executable with one that does not match the base image.
    let out = PathBuf::from(env::var("OUT_DIR").expect("set by cargo"));
    let worker = out.join("worker");
    fs::copy(&built, &worker).expect("a worker was built");
    let bytes = fs::read(&worker).expect("just written");
    check_v8_version(&bytes);
    check_linking(&bytes);
    let program_sha256 = base::program_sha256(&bytes);
    let is_native = env::var("HOST").is_ok_and(|host| host == target);
    let base = match is_native && machine::check().is_ok() {
        true => format!("Some({})", make_base_image(&worker, program_sha256, &out)),
        false => "None".to_owned(),
    };
    let packed = write_packed(&worker);
    let expression = format!(
        "BuiltEngine {{ program: &const {{ &PageAligned(*include_bytes!({worker:?})) }}.0, \
         packed_program: include_bytes!({packed:?}), \
         program_sha256: {program_sha256:?}, base: {base} }}"
    );
    fs::write(out.join("built_engine.rs"), expression).expect("a writable OUT_DIR");
}

/// Compresses a file into the form in which nodes store it, and returns the new file's path.
fn write_packed(path: &Path) -> PathBuf {
    let packed = base::pack(&fs::read(path).expect("just written")).expect("enough memory");
    let path = path.with_extension("zst");
    fs::write(&path, packed).expect("a writable OUT_DIR");
    path
}

/// Fails the build if the linked V8 library is not the crate's version. A library's file name has no version, and an
/// outdated one may link. The check reads the executable, so it also covers cross builds.
fn check_v8_version(worker: &[u8]) {
    let text = |name| String::from_utf8_lossy(program::section(worker, name).unwrap_or_default());
    let crate_version = text(".v8_crate_version");
    // V8 omits a patch level of 0.
    let expected = crate_version.strip_suffix(".0").unwrap_or(&crate_version);
    let constants = text(".rodata");
    let linked = constants
        .split_once("-rusty\0")
        .and_then(|(before, _)| before.rsplit('\0').next())
        .unwrap_or("unknown");
    assert!(
        linked == expected,
        "the V8 library has version {linked}, but the `v8` crate needs {expected}. Replace or remove the library in \
         RUSTY_V8_ARCHIVE or RUSTY_V8_MIRROR (by default ../shared/v8)"
    );
}

/// Fails the build if a required wrapper is not in effect. Such a worker would start, and then misbehave.
fn check_linking(worker: &[u8]) {
    let architecture = env::var("CARGO_CFG_TARGET_ARCH").expect("set by cargo");
    for (name, symbol) in wraps::of(&architecture) {
        if program::section(worker, &format!(".wrap.{name}")).is_some() {
            continue;
        }
        let message = format!(
            "--wrap={symbol} is not in effect: either the linker is not lld, or this build of V8 inlines or lacks the function"
        );
        assert!(TUNING_WRAPS.contains(&name), "{message}");
        println!("cargo::warning={message}. {TUNING_CONSEQUENCE}");
    }
    // Another linker may have redirected only some of the calls.
    let tools = program::section(worker, ".comment").unwrap_or_default();
    assert!(
        String::from_utf8_lossy(tools).contains("LLD"),
        "the worker must be linked with lld: remove the setting that selects another linker"
    );
}

/// Reads the worker's compiler flags, one per line. They make it static and fixed-address, and select code that runs on
/// every CPU instead of choosing it at run time.
fn worker_flags(root: &Path) -> String {
    let flags = fs::read_to_string(root.join("worker/rustflags")).expect("the worker's flags");
    flags.lines().collect::<Vec<_>>().join("\x1f")
}

/// Writes the base image, and returns a Rust expression that describes it.
fn make_base_image(worker: &Path, program_sha256: [u8; 32], out: &Path) -> String {
    let empty = |path: &Path| {
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(true);
        options.open(path).expect("a writable OUT_DIR")
    };
    let (image, scratch) = (out.join("base.image"), out.join("scratch"));
    let file = empty(&image);
    let (ready, _) = base::make(worker, "", file)
        .unwrap_or_else(|error| panic!("failed to create the base image: {error:?}"));
    let bytes = |path: &Path| fs::read(path).expect("just written");
    let id = base::engine_id_from_hash(program_sha256, &bytes(&image), &ready.v8_flags);
    let failed_hooks = |purpose| {
        hooks::check(worker, &bytes(&image), purpose, empty(&scratch))
            .expect("the base image loads")
    };
    for failure in failed_hooks(Purpose::Correctness) {
        println!("cargo::error={failure}. See \"V8 hooks\" in worker/DESIGN.md");
    }
    for failure in failed_hooks(Purpose::Tuning) {
        println!("cargo::warning={failure}. {TUNING_CONSEQUENCE}");
    }
    let packed = write_packed(&image);
    let touched = process_image::touched::pages(worker, &bytes(&image), empty(&scratch));
    let touched: Vec<u64> = touched.expect("the base image runs code").pages().collect();
    fs::remove_file(scratch).expect("a writable OUT_DIR");
    format!(
        "process_image::base::BuiltBase {{ base_image: include_bytes!({image:?}), \
         packed_base_image: include_bytes!({packed:?}), \
         v8_version: {:?}, v8_flags: {:?}, cpu_baseline: {:?}, constants_used: &{:?}, \
         pages_touched: &{touched:?}, id: process_image::EngineId({:?}) }}",
        ready.v8_version, ready.v8_flags, ready.cpu_baseline, ready.constants_used, id.0
    )
}

/// Returns the node's target directory, given that `OUT_DIR` is `<target>/<profile>/build/<package>/out`.
fn target_dir() -> PathBuf {
    let out = PathBuf::from(env::var("OUT_DIR").expect("set by cargo"));
    let build = out
        .ancestors()
        .find(|path| path.ends_with("build"))
        .expect("cargo's layout");
    build
        .parent()
        .and_then(Path::parent)
        .expect("cargo's layout")
        .to_path_buf()
}
