//! Triggers full garbage collections during a run.
//!
//! V8 sets itself a limit for the old generation. When promoted objects exceed that limit, V8 only starts incremental
//! marking, which is disabled here, so garbage would accumulate until the run exceeded its memory limit. This module
//! turns the next young-generation collection into a full one once the heap is a sizeable part of the run's memory.

use core::ffi::c_int;
use std::cell::Cell;

use super::garbage::v8_heap::{
    ALLOCATION_FAILURE, LOW_MEMORY_NOTIFICATION, NEW_SPACE, OLD_SPACE, TASK, V8Heap, real_collect,
};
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

/// Forgets the threshold of the previous run, whose memory limit may have been different.
pub fn begin() {
    OLD_BYTES_MAX.set(None);
}

/// Wraps `Heap::CollectGarbage`. Skips a scavenge that is not needed yet, or upgrades it to a full collection.
#[unsafe(export_name = "__wrap__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE")]
#[unsafe(link_section = ".wrap.collect")]
unsafe extern "C" fn collect(
    heap: V8Heap,
    space: c_int,
    reason: c_int,
    flags: c_int,
    checks_limit: bool,
    checks_effect: bool,
) {
    heap.register();
    // V8 schedules its task when the young generation is nearly full, which was probably before it grew.
    if space == NEW_SPACE
        && (reason == TASK
            || (reason == ALLOCATION_FAILURE && young_generation::grow_when_full(heap)))
    {
        return;
    }
    let bytes_min = UNCOLLECTED_SEMI_SPACES * young_generation::bytes_max();
    let has_reached = |bytes| heap.old_bytes().is_some_and(|old| old >= bytes);
    let is_over_limit = heap.is_over_limit() || OLD_BYTES_MAX.get().is_some_and(has_reached);
    let is_due = space == NEW_SPACE && is_over_limit && has_reached(bytes_min);
    let space = if is_due { OLD_SPACE } else { space };
    // SAFETY: only `space` differs from the caller's arguments, and V8 itself makes the same substitution when needed.
    unsafe { real_collect(heap, space, reason, flags, checks_limit, checks_effect) };
    if space == NEW_SPACE {
        // SAFETY: a collection has just ended.
        unsafe { young_generation::reuse_empty_pages(heap) };
    } else if reason == LOW_MEMORY_NOTIFICATION {
        // This is the warm-up's collection. Every fork of the base image would otherwise sweep the same pages.
        // SAFETY: a collection has just ended.
        unsafe { heap.finish_sweeping() };
    }
    // A run with little memory cannot afford the garbage that V8 allows.
    if is_due && (1..V8_GARBAGE_BYTES_MIN).contains(&bytes_min) {
        OLD_BYTES_MAX.set(heap.old_bytes().map(|old| old + bytes_min));
    }
}
