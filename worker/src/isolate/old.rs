//! When V8 collects all of its heap in a run.
//!
//! It sets itself a bound for the old generation. But where that is passed by objects which come from the young one, all
//! that it does is begin to mark step by step, and here it may not: garbage would grow until the run's memory is over its
//! limit. So the next collection of the young generation is one of all, once the heap is a good part of that memory.

use core::ffi::{c_int, c_void};

use super::young;

/// The old generation may have so many times what a half of the young one may, whatever V8's bound: a quarter of the
/// run's memory. A heap that only grows would be collected in vain each time that it has doubled.
const UNCOLLECTED_HALVES: usize = 8;

/// Of `AllocationSpace`.
const NEW_SPACE: c_int = 1;
const OLD_SPACE: c_int = 2;

unsafe extern "C" {
    /// `Heap::CollectGarbage` itself: `build.rs` has the linker name it so.
    #[link_name = "__real__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE"]
    fn real_collect(
        heap: *mut c_void,
        space: c_int,
        reason: c_int,
        flags: c_int,
        checks_limit: bool,
        checks_effect: bool,
    );

    /// `Heap::AllocationLimitOvershotByFixedMargin`
    #[link_name = "_ZNK2v88internal4Heap36AllocationLimitOvershotByFixedMarginEm"]
    fn is_over_bound(heap: *const c_void, by_bytes: usize) -> bool;

    /// `Heap::OldGenerationSizeOfObjects`
    #[link_name = "_ZNK2v88internal4Heap26OldGenerationSizeOfObjectsEv"]
    fn old_bytes(heap: *const c_void) -> usize;
}

/// Stands between V8 and its collectors.
#[unsafe(export_name = "__wrap__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE")]
unsafe extern "C" fn collect(
    heap: *mut c_void,
    space: c_int,
    reason: c_int,
    flags: c_int,
    checks_limit: bool,
    checks_effect: bool,
) {
    // SAFETY: the caller's own arguments. V8 itself takes the one collector for the other where it sees fit.
    unsafe {
        let is_due = space == NEW_SPACE
            && is_over_bound(heap, 0)
            && old_bytes(heap) >= UNCOLLECTED_HALVES * young::bytes_max();
        let space = if is_due { OLD_SPACE } else { space };
        real_collect(heap, space, reason, flags, checks_limit, checks_effect);
    }
}
