//! Triggers full garbage collections during a run.
//!
//! V8 sets itself a limit for the old generation. When promoted objects exceed that limit, V8 only starts incremental
//! marking, which is disabled here, so garbage would accumulate until the run exceeded its memory limit. This module
//! turns the next young-generation collection into a full one once the heap is a sizeable part of the run's memory.

use core::ffi::{c_int, c_void};
use std::cell::Cell;

use super::young_generation;

/// Regardless of V8's limit, the old generation may grow to this many times the semi-space size, which is a quarter of
/// the run's memory. Otherwise a heap that only grows would be collected to no effect each time it doubled.
const UNCOLLECTED_SEMI_SPACES: usize = 8;

/// V8's limit is a multiple of the live heap, including the built-ins, so it always allows about this much garbage.
const V8_GARBAGE_BYTES_MIN: usize = 12 << 20;

thread_local! {
    /// The old generation's size that makes the next collection a full one, even below V8's limit.
    static OLD_BYTES_MAX: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Values of V8's `AllocationSpace`.
const NEW_SPACE: c_int = 1;
const OLD_SPACE: c_int = 2;

unsafe extern "C" {
    /// The original `Heap::CollectGarbage`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE"]
    fn real_collect(
        heap: *mut c_void,
        space: c_int,
        reason: c_int,
        flags: c_int,
        checks_limit: bool,
        checks_effect: bool,
    );

    safe static WORKER_HEAP_QUERIES: HeapQueries;
}

/// V8's functions that report on the heap. One that this V8 library lacks is `None`.
#[repr(C)]
struct HeapQueries {
    /// `Heap::AllocationLimitOvershotByFixedMargin`
    is_over_bound: Option<unsafe extern "C" fn(heap: *const c_void, by_bytes: usize) -> bool>,
    /// `Heap::OldGenerationSizeOfObjects`
    old_bytes: Option<unsafe extern "C" fn(heap: *const c_void) -> usize>,
}

// This hook only tunes V8, so a missing function must not fail the link. Stable Rust has no weak references.
core::arch::global_asm!(
    ".pushsection .data.rel.ro.heap_queries, \"aw\"",
    ".balign 8",
    ".globl WORKER_HEAP_QUERIES",
    "WORKER_HEAP_QUERIES:",
    ".weak _ZNK2v88internal4Heap36AllocationLimitOvershotByFixedMarginEm",
    ".quad _ZNK2v88internal4Heap36AllocationLimitOvershotByFixedMarginEm",
    ".weak _ZNK2v88internal4Heap26OldGenerationSizeOfObjectsEv",
    ".quad _ZNK2v88internal4Heap26OldGenerationSizeOfObjectsEv",
    ".popsection",
);

/// Forgets the threshold of the previous run, whose memory limit may have been different.
pub fn begin() {
    OLD_BYTES_MAX.set(None);
}

/// Wraps `Heap::CollectGarbage`, and upgrades a young-generation collection to a full one when that is due.
#[unsafe(export_name = "__wrap__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE")]
#[unsafe(link_section = ".wrap.collect")]
unsafe extern "C" fn collect(
    heap: *mut c_void,
    space: c_int,
    reason: c_int,
    flags: c_int,
    checks_limit: bool,
    checks_effect: bool,
) {
    // SAFETY: only `space` differs from the caller's arguments, and V8 itself makes the same substitution when needed.
    unsafe {
        let bytes_min = UNCOLLECTED_SEMI_SPACES * young_generation::bytes_max();
        let HeapQueries {
            is_over_bound,
            old_bytes,
        } = WORKER_HEAP_QUERIES;
        let has_reached = |bytes| old_bytes.is_some_and(|query| query(heap) >= bytes);
        let is_over_limit = is_over_bound.is_some_and(|query| query(heap, 0))
            || OLD_BYTES_MAX.get().is_some_and(has_reached);
        let is_due = space == NEW_SPACE && is_over_limit && has_reached(bytes_min);
        let space = if is_due { OLD_SPACE } else { space };
        real_collect(heap, space, reason, flags, checks_limit, checks_effect);
        // A run with little memory cannot afford the garbage that V8 allows.
        if is_due && (1..V8_GARBAGE_BYTES_MIN).contains(&bytes_min) {
            OLD_BYTES_MAX.set(old_bytes.map(|query| query(heap) + bytes_min));
        }
    }
}
