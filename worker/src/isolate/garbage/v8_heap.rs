//! Calls methods of `v8::internal::Heap` that V8's API does not expose.
//!
//! They only tune garbage collection, so the worker must link and work with a V8 library that lacks some of them.

use core::ffi::{c_int, c_void};
use core::ptr::NonNull;
use std::cell::Cell;

/// Values of V8's `AllocationSpace`.
pub const NEW_SPACE: c_int = 1;
pub const OLD_SPACE: c_int = 2;

/// Values of V8's `GarbageCollectionReason`.
pub const ALLOCATION_FAILURE: c_int = 1;
pub const TASK: c_int = 12;
pub const LOW_MEMORY_NOTIFICATION: c_int = 14;

/// `CompleteSweepingReason::kMajorGC`, which V8 uses only in traces.
const MAJOR_GC: c_int = 5;

/// Declares `METHODS`, a table in which a method that V8 lacks is `None`. Stable Rust has no weak references.
macro_rules! weak_methods {
    ($($name:ident($($argument:ty),*) -> $result:ty = $symbol:literal;)*) => {
        #[repr(C)]
        struct Methods {
            $($name: Option<unsafe extern "C" fn(V8Heap $(, $argument)*) -> $result>,)*
        }

        unsafe extern "C" {
            #[link_name = "WORKER_HEAP_METHODS"]
            safe static METHODS: Methods;
        }

        core::arch::global_asm!(
            ".pushsection .data.rel.ro.heap_methods, \"aw\"",
            ".balign 8",
            ".globl WORKER_HEAP_METHODS",
            "WORKER_HEAP_METHODS:",
            $(concat!(".weak ", $symbol), concat!(".quad ", $symbol),)*
            ".popsection",
        );
    };
}

weak_methods! {
    is_over_limit(usize) -> bool = "_ZNK2v88internal4Heap36AllocationLimitOvershotByFixedMarginEm";
    old_bytes() -> usize = "_ZNK2v88internal4Heap26OldGenerationSizeOfObjectsEv";
    semi_space_bytes() -> usize = "_ZNK2v88internal4Heap22NewSpaceTargetCapacityEv";
    expand_young() -> () = "_ZN2v88internal4Heap18ExpandNewSpaceSizeEv";
    shrink_young() -> () = "_ZN2v88internal4Heap18ReduceNewSpaceSizeEv";
    finish_sweeping(c_int) -> () = "_ZN2v88internal4Heap20CompleteSweepingFullENS0_22CompleteSweepingReasonE";
}

// `build.rs` has the linker provide the originals of wrapped functions under these names.
unsafe extern "C" {
    /// `Heap::CollectGarbage`
    #[link_name = "__real__ZN2v88internal4Heap14CollectGarbageENS0_15AllocationSpaceENS0_23GarbageCollectionReasonENS_15GCCallbackFlagsENS_4base11StrongAliasINS0_24PerformHeapLimitCheckTagEbEENS6_INS0_37PerformIneffectiveMarkCompactCheckTagEbEE"]
    pub fn real_collect(
        heap: V8Heap,
        space: c_int,
        reason: c_int,
        flags: c_int,
        checks_limit: bool,
        checks_effect: bool,
    );

    /// `MemoryAllocator::ReleasePooledChunksImmediately`
    #[link_name = "__real__ZN2v88internal15MemoryAllocator30ReleasePooledChunksImmediatelyEv"]
    fn real_release_pool(allocator: NonNull<c_void>);
}

type CollectFunction = unsafe extern "C" fn(V8Heap, c_int, c_int, c_int, bool, bool);
type ReleaseFunction = unsafe extern "C" fn(NonNull<c_void>);

// The wrappers fill these in during the warm-up's collections. They also store the original functions, so that only a
// wrapper refers to one: the linker discards the wrapper of a function that V8 lacks.
thread_local! {
    static HEAP: Cell<Option<(V8Heap, CollectFunction)>> = const { Cell::new(None) };
    static ALLOCATOR: Cell<Option<(NonNull<c_void>, ReleaseFunction)>> = const { Cell::new(None) };
}

/// Wraps `MemoryAllocator::ReleasePooledChunksImmediately`, only to learn the allocator's address.
#[unsafe(export_name = "__wrap__ZN2v88internal15MemoryAllocator30ReleasePooledChunksImmediatelyEv")]
#[unsafe(link_section = ".wrap.release_pool")]
unsafe extern "C" fn release_pool(allocator: NonNull<c_void>) {
    ALLOCATOR.set(Some((allocator, real_release_pool)));
    // SAFETY: the argument is the caller's.
    unsafe { real_release_pool(allocator) };
}

/// The heap of the worker's only isolate, which lives as long as the process.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct V8Heap(NonNull<c_void>);

impl V8Heap {
    /// Returns the heap, or `None` if `Heap::CollectGarbage` is not wrapped.
    pub fn current() -> Option<Self> {
        HEAP.get().map(|(heap, _)| heap)
    }

    /// Makes this the [current](Self::current) heap.
    pub fn register(self) {
        HEAP.set(Some((self, real_collect)));
    }

    /// Whether the old generation exceeds the limit that V8 has set itself.
    pub fn is_over_limit(self) -> bool {
        // SAFETY: the method only reads counters.
        METHODS
            .is_over_limit
            .is_some_and(|method| unsafe { method(self, 0) })
    }

    /// The size of the objects in the old generation.
    pub fn old_bytes(self) -> Option<usize> {
        // SAFETY: the method only reads counters.
        METHODS.old_bytes.map(|method| unsafe { method(self) })
    }

    /// The capacity of each semi-space. V8 maps its pages on demand.
    pub fn semi_space_bytes(self) -> Option<usize> {
        // SAFETY: the method only reads a field.
        METHODS
            .semi_space_bytes
            .map(|method| unsafe { method(self) })
    }

    /// Asks V8 to double the capacity of the semi-spaces, and of the space for large young objects.
    pub fn expand_young(self) {
        if let Some(method) = METHODS.expand_young {
            // SAFETY: the method only raises two limits, and no other thread reads them.
            unsafe { method(self) };
        }
    }

    /// Lowers the semi-spaces' capacity to twice their contents, and moves the pages beyond it and those of the empty
    /// semi-space to the page pool.
    ///
    /// # Safety
    /// A collection must be allowed, and none may be in progress.
    pub unsafe fn shrink_young(self) {
        if let Some(method) = METHODS.shrink_young {
            // SAFETY: between collections, these pages contain no objects.
            unsafe { method(self) };
        }
    }

    /// Sweeps the pages that the last full collection has left for later allocations to sweep.
    ///
    /// # Safety
    /// A collection must be allowed, and none may be in progress.
    pub unsafe fn finish_sweeping(self) {
        if let Some(method) = METHODS.finish_sweeping {
            // SAFETY: V8 makes the same call before each full collection.
            unsafe { method(self, MAJOR_GC) };
        }
    }

    /// Collects the young generation.
    ///
    /// # Safety
    /// A collection must be allowed, and none may be in progress.
    pub unsafe fn scavenge(self) {
        if let Some((_, collect)) = HEAP.get() {
            // SAFETY: V8's own scavenge task makes the same call.
            unsafe { collect(self, NEW_SPACE, TASK, 0, true, true) };
        }
    }

    /// Unmaps the free pages that V8 keeps for reuse.
    pub fn release_page_pool(self) {
        if let Some((allocator, release)) = ALLOCATOR.get() {
            // SAFETY: the allocator lives as long as the heap, and nothing refers to a pooled page.
            unsafe { release(allocator) };
        }
    }
}
