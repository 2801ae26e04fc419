//! Tells the linker how to lay the program out.

/// `v8::internal::ScriptContextTable::Lookup`
const LOOKUP: &str = "_ZN2v88internal18ScriptContextTable6LookupENS0_12DirectHandleINS0_6StringEEEPNS0_20VariableLookupResultE";
/// `v8::internal::SemiSpaceNewSpace::Grow`
const GROW: &str = "_ZN2v88internal17SemiSpaceNewSpace4GrowEm";
/// `v8::internal::Heap::CollectGarbage`
const COLLECT: &str = "_ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    // Segments lie as far apart as a huge page is large: `program_pages.rs` moves the text into some.
    println!("cargo:rustc-link-arg-bins=-Wl,-z,max-page-size=0x200000");
    // V8 asks the worker how a name was declared: `src/isolate/names.rs`.
    println!("cargo:rustc-link-arg-bins=-Wl,--wrap={LOOKUP}");
    // And whether its young generation may grow: `src/isolate/young.rs`.
    println!("cargo:rustc-link-arg-bins=-Wl,--wrap={GROW}");
    // And which generation to collect: `src/isolate/old.rs`.
    println!("cargo:rustc-link-arg-bins=-Wl,--wrap={COLLECT}");
    // A test looks up there whose code it has found: `src/arch/tests.rs`.
    let out = std::env::var("OUT_DIR").expect("cargo sets it");
    println!("cargo:rustc-link-arg-bins=-Wl,-Map={out}/worker.map");
}
