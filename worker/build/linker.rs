//! The worker's linker arguments.

use std::env;
use std::path::PathBuf;
use std::process::Command;

/// Returns the arguments for the C compiler that drives the linker.
pub fn arguments(out: &str) -> Vec<String> {
    let architecture = env::var("CARGO_CFG_TARGET_ARCH").expect("set by cargo");
    let mut arguments = vec![
        // GNU ld does not wrap calls within one object file, and puts relocated constants and variables in one segment.
        "-fuse-ld=lld".to_owned(),
        // Align segments to the huge page size, because `program_pages.rs` moves the text into huge pages.
        "-Wl,-z,max-page-size=0x200000".to_owned(),
        // See `src/arch/x86_64/launcher.rs` and `src/arch/aarch64/baseline.rs`.
        "-Wl,--entry=worker_entry".to_owned(),
        // For `src/arch/linker_map.rs`.
        format!("-Wl,-Map={out}/worker.map"),
    ];
    arguments.extend(bundled_lld().map(|it| format!("-B{}", it.display())));
    let wraps = crate::wraps::of(&architecture).into_iter();
    arguments.extend(wraps.map(|(_, symbol)| format!("-Wl,--wrap={symbol}")));
    arguments
}

/// Returns the directory of the Rust toolchain's `ld.lld`. A distribution's toolchain may rely on the system's instead.
fn bundled_lld() -> Option<PathBuf> {
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    let sysroot = String::from_utf8(rustc.arg("--print=sysroot").output().ok()?.stdout).ok()?;
    let host = env::var("HOST").ok()?;
    let directory = PathBuf::from_iter([sysroot.trim_end(), "lib/rustlib", &host, "bin/gcc-ld"]);
    directory.join("ld.lld").exists().then_some(directory)
}
