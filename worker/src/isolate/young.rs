//! How large V8's young generation may become.
//!
//! A large one halves the time of code whose objects live for a moment. But all that a run leaves in it is part of its
//! delta, and only a collection of the whole heap makes it small again. So it grows once the run has spent about as much
//! on its young objects as such a collection takes, and then the collection is due.

use core::ffi::c_void;
use std::cell::Cell;

/// Of each of its two halves, without any of this.
const SMALL_BYTES: usize = 1792 << 10;

#[derive(Clone, Copy)]
struct Terms {
    bytes_max: usize,
    /// What the whole heap had after its last collection.
    heap_bytes: usize,
}

thread_local! {
    static TERMS: Cell<Terms> = const { Cell::new(Terms { bytes_max: 0, heap_bytes: 0 }) };
    /// What has outlived a collection of the young generation in this run, roughly.
    static SURVIVED_BYTES: Cell<usize> = const { Cell::new(0) };
    static IS_LARGE: Cell<bool> = const { Cell::new(false) };
}

unsafe extern "C" {
    /// `SemiSpaceNewSpace::Grow` itself: `build.rs` has the linker name it so.
    #[link_name = "__real__ZN2v88internal17SemiSpaceNewSpace4GrowEm"]
    fn real_grow(space: *mut c_void, bytes: usize);
}

/// V8 asks for twice the size whenever as much has survived as there is room.
#[unsafe(export_name = "__wrap__ZN2v88internal17SemiSpaceNewSpace4GrowEm")]
unsafe extern "C" fn grow(space: *mut c_void, bytes: usize) {
    let is_small = bytes / 2 < SMALL_BYTES;
    let bytes = if is_small {
        bytes.min(SMALL_BYTES)
    } else {
        bytes
    };
    if !is_small {
        let (terms, survived) = (TERMS.get(), SURVIVED_BYTES.get() + bytes / 2);
        SURVIVED_BYTES.set(survived);
        if bytes > terms.bytes_max || survived < terms.heap_bytes / 2 {
            return;
        }
        IS_LARGE.set(true);
    }
    // SAFETY: the caller's own space, and more than it has: a whole number of pages, within what the caller asks for.
    unsafe { real_grow(space, bytes) };
}

/// A run begins in a heap of `heap_bytes`, and may have halves of `bytes_max`.
pub fn begin(bytes_max: usize, heap_bytes: usize) {
    TERMS.set(Terms {
        bytes_max,
        heap_bytes,
    });
    SURVIVED_BYTES.set(0);
}

/// What each half may have in this run.
pub fn bytes_max() -> usize {
    TERMS.get().bytes_max
}

/// Whether it has become large since this was asked last.
pub fn take_large() -> bool {
    IS_LARGE.take()
}
