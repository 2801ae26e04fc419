//! The functions that the linker redirects to the worker's wrappers.
//!
//! Each wrapper is alone in a section named `.wrap.NAME`. The linker discards a wrapper that nothing calls, so
//! `crates/engine/build.rs` can tell from the executable's sections whether every redirection is in effect.

/// `v8::internal::ScriptContextTable::Lookup`
const LOOKUP: &str = "_ZN2v88internal18ScriptContextTable6LookupENS0_12DirectHandleINS0_6StringEEEPNS0_20VariableLookupResultE";
/// `v8::internal::Context::Lookup`
const RESOLVE: &str = "_ZN2v88internal7Context6LookupENS0_6HandleIS1_EENS2_INS0_6StringEEENS0_18ContextLookupFlagsEPiPNS0_18PropertyAttributesEPNS0_18InitializationFlagEPNS0_12VariableModeEPb";
/// `v8::internal::Runtime_StoreGlobalNoHoleCheckForReplLetOrConst`
const INITIALIZE: &str =
    "_ZN2v88internal47Runtime_StoreGlobalNoHoleCheckForReplLetOrConstEiPmPNS0_7IsolateE";
/// `v8::internal::Runtime_DisposeDisposableStack`
const DISPOSE: &str = "_ZN2v88internal30Runtime_DisposeDisposableStackEiPmPNS0_7IsolateE";
/// `v8::internal::SemiSpaceNewSpace::Grow`
const GROW: &str = "_ZN2v88internal17SemiSpaceNewSpace4GrowEm";
/// `v8::internal::Heap::CollectGarbage`
const COLLECT: &str = "_ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE";
/// `v8::internal::MemoryAllocator::ReleasePooledChunksImmediately`
const RELEASE_POOL: &str = "_ZN2v88internal15MemoryAllocator30ReleasePooledChunksImmediatelyEv";
/// `v8::internal::Isolate::use_optimizer`
const USE_OPTIMIZER: &str = "_ZN2v88internal7Isolate13use_optimizerEv";
/// `v8::internal::wasm::StackPool::GetOrAllocate`
const TAKE_STACK: &str = "_ZN2v88internal4wasm9StackPool13GetOrAllocateEv";
/// `v8::internal::wasm::StackPool::ReleaseFinishedStacks`
const RELEASE_STACKS: &str = "_ZN2v88internal4wasm9StackPool21ReleaseFinishedStacksEv";
/// `v8::internal::wasm::TierUpNowForTesting`
const TIER_UP: &str = "_ZN2v88internal4wasm19TierUpNowForTestingEPNS0_7IsolateENS0_6TaggedINS0_23WasmTrustedInstanceDataEEEi";

/// Returns the name of each wrapper and the symbol that it replaces.
pub fn of(architecture: &str) -> Vec<(&'static str, &'static str)> {
    let mut wraps = vec![
        // The lookup of how a name was declared: see `src/isolate/names.rs`.
        ("lookup", LOOKUP),
        // The lookup of a name inside a `with` statement: see `src/isolate/shadowing/visibility.rs`.
        ("resolve", RESOLVE),
        // The initialization of a top-level `let` or `const`: see `src/isolate/names.rs`.
        ("initialize", INITIALIZE),
        // The disposal at the end of a block with `using`: see `src/prelude/host/origin.rs`.
        ("dispose", DISPOSE),
        // Growth of the young generation: see `src/isolate/young_generation.rs`.
        ("grow", GROW),
        // The choice of which generation to collect: see `src/isolate/old_generation.rs`.
        ("collect", COLLECT),
        // The release of free heap pages: see `src/isolate/garbage/v8_heap.rs`.
        ("release_pool", RELEASE_POOL),
        // The periodic decision whether to optimize a function: see `src/prelude/host/vm/timeout.rs`.
        ("use_optimizer", USE_OPTIMIZER),
        // The pool of WebAssembly stacks: see `src/isolate/wasm_stacks.rs`.
        ("take_stack", TAKE_STACK),
        ("release_stacks", RELEASE_STACKS),
        // The optimization of a WebAssembly function: see `src/isolate/wasm_tiering.rs`.
        ("tier_up", TIER_UP),
    ];
    if architecture == "aarch64" {
        // See `src/arch/aarch64/baseline.rs`.
        wraps.push(("memset", "memset"));
    }
    wraps
}
