//! Controls the size of V8's young generation.
//!
//! Most of what a script allocates is live while it runs and dead when it ends. A scavenge during the run copies those
//! objects, or promotes them to where only a full collection frees them. The young generation therefore grows before its
//! first scavenge, and a session's process empties it after the run.

use core::ffi::c_void;
use std::cell::Cell;

use super::garbage::v8_heap::V8Heap;

/// The size to which each semi-space may grow in any run.
const SMALL_BYTES: usize = 1792 << 10;
/// The size to which a semi-space grows without a scavenge, if the run's memory allows it.
const EAGER_BYTES: usize = 4 << 20;
/// The size of V8's heap pages.
const V8_PAGE_BYTES: usize = 256 << 10;

thread_local! {
    static BYTES_MAX: Cell<usize> = const { Cell::new(0) };
    /// The size that `expand_to` is asking for, in place of V8's choice.
    static REQUESTED_BYTES: Cell<Option<usize>> = const { Cell::new(None) };
    static HAS_FILLED: Cell<bool> = const { Cell::new(false) };
}

unsafe extern "C" {
    /// The original `SemiSpaceNewSpace::Grow`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal17SemiSpaceNewSpace4GrowEm"]
    fn real_grow(space: *mut c_void, bytes: usize);
}

/// Wraps `SemiSpaceNewSpace::Grow`, which V8 calls to double the size whenever a semi-space's worth has survived.
#[unsafe(export_name = "__wrap__ZN2v88internal17SemiSpaceNewSpace4GrowEm")]
#[unsafe(link_section = ".wrap.grow")]
unsafe extern "C" fn grow(space: *mut c_void, doubled_bytes: usize) {
    let current_bytes = V8Heap::current().and_then(V8Heap::semi_space_bytes);
    let bytes = REQUESTED_BYTES
        .get()
        .unwrap_or(doubled_bytes)
        .min(capacity_bytes_max());
    if current_bytes.map_or(bytes == doubled_bytes, |current| bytes > current) {
        // SAFETY: `space` is the caller's. `bytes` is a whole number of pages, above the current size and within V8's
        // maximum.
        unsafe { real_grow(space, bytes) };
    }
}

fn capacity_bytes_max() -> usize {
    BYTES_MAX.get().max(SMALL_BYTES) / V8_PAGE_BYTES * V8_PAGE_BYTES
}

/// Raises the semi-spaces' capacity to `bytes` as far as the run allows, and returns whether it has changed.
fn expand_to(heap: V8Heap, bytes: usize) -> bool {
    let before = heap.semi_space_bytes();
    if before.is_some_and(|before| before < bytes) {
        REQUESTED_BYTES.set(Some(bytes));
        heap.expand_young();
        REQUESTED_BYTES.set(None);
    }
    heap.semi_space_bytes() != before
}

/// Starts a run with semi-spaces of at most `bytes_max`.
pub fn begin(bytes_max: usize) {
    BYTES_MAX.set(bytes_max);
    HAS_FILLED.set(false);
}

/// The maximum semi-space size for this run.
pub fn bytes_max() -> usize {
    BYTES_MAX.get()
}

/// Grows a full young generation if it is still small. Returns whether that has made a scavenge unnecessary.
pub fn grow_when_full(heap: V8Heap) -> bool {
    HAS_FILLED.set(true);
    expand_to(heap, EAGER_BYTES)
}

/// Lets the run allocate in the pages that a scavenge has just emptied. V8 would fault in a second semi-space.
///
/// # Safety
/// A collection must be allowed, and none may be in progress.
pub unsafe fn reuse_empty_pages(heap: V8Heap) {
    if let Some(bytes) = heap.semi_space_bytes() {
        // SAFETY: the caller guarantees the requirement.
        unsafe { heap.shrink_young() };
        expand_to(heap, bytes);
    }
}

/// Whether the young generation has been full in this run.
pub fn has_filled() -> bool {
    HAS_FILLED.get()
}

/// Scavenges between two runs, and unmaps all pages of the young generation that contain no survivors.
pub fn collect_and_release(_isolate: &mut v8::Isolate) {
    let Some(heap) = V8Heap::current() else {
        return;
    };
    // SAFETY: the caller has the isolate and could allocate, so a collection is allowed and none is in progress.
    unsafe {
        // The survivors must move to fresh pages, because the rest of a reused page is garbage.
        heap.shrink_young();
        heap.release_page_pool();
        heap.scavenge();
        heap.shrink_young();
        heap.release_page_pool();
    }
}
