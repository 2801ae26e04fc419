//! The engine that this build embeds: the worker executable and its base image, which `build.rs` produces.
//!
//! Only the top crate and tests depend on this crate, so a change to the worker does not recompile the other layers.

use process_image::base::BuiltEngine;

/// Aligns the worker in the node's executable, so that a worker process can map its code from there.
#[repr(C, align(4096))]
struct PageAligned<T>(T);

/// Returns the embedded engine.
// Inlining would copy the executable into this crate's metadata and into each caller.
#[inline(never)]
pub fn built() -> BuiltEngine {
    let mut built = include!(concat!(env!("OUT_DIR"), "/built_engine.rs"));
    // Lets tests treat a native build like a cross build.
    if std::env::var_os("MCPV8_TEST_NO_BASE_IMAGE").is_some() {
        built.base = None;
    }
    built
}
