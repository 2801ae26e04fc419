//! The single-threaded V8 platform. Its foreground tasks run when the event loop pumps them.

// The V8 version that the crate's bindings describe. `crates/engine/build.rs` compares it with the linked library's.
core::arch::global_asm!(
    ".pushsection .v8_crate_version",
    r#".ascii "{}.{}.{}.{}""#,
    ".popsection",
    const v8::MAJOR_VERSION,
    const v8::MINOR_VERSION,
    const v8::BUILD_NUMBER,
    const v8::PATCH_LEVEL,
);

/// Starts V8 on the single-threaded platform.
pub fn initialize() -> v8::SharedRef<v8::Platform> {
    let platform = v8::new_single_threaded_default_platform(false).make_shared();
    v8::V8::initialize_platform(platform.clone());
    v8::V8::initialize();
    platform
}

/// Runs the tasks that are due. Returns whether there were any.
pub fn pump(platform: &v8::SharedRef<v8::Platform>, isolate: &v8::Isolate) -> bool {
    let mut any = false;
    while v8::Platform::pump_message_loop(platform, isolate, false) {
        any = true;
    }
    any
}
