//! Controls the growth of V8's young generation.
//!
//! A large young generation halves the run time of code with short-lived objects. However, everything that a run leaves
//! there becomes part of its delta, and only a full collection shrinks it again. It may therefore grow only once the
//! run has spent about as much time on young objects as a full collection takes. Growing makes a full collection due.

use core::ffi::c_void;
use std::cell::Cell;

/// The size to which each semi-space may always grow.
const SMALL_BYTES: usize = 1792 << 10;

#[derive(Clone, Copy)]
struct GrowthLimits {
    bytes_max: usize,
    /// The size of the whole heap after its last collection.
    heap_bytes: usize,
}

thread_local! {
    static TERMS: Cell<GrowthLimits> = const { Cell::new(GrowthLimits { bytes_max: 0, heap_bytes: 0 }) };
    /// An estimate of the bytes that have survived young-generation collections in this run.
    static SURVIVED_BYTES: Cell<usize> = const { Cell::new(0) };
    static IS_LARGE: Cell<bool> = const { Cell::new(false) };
}

unsafe extern "C" {
    /// The original `SemiSpaceNewSpace::Grow`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal17SemiSpaceNewSpace4GrowEm"]
    fn real_grow(space: *mut c_void, bytes: usize);
}

/// Wraps `SemiSpaceNewSpace::Grow`, which V8 calls to double the size whenever a semi-space's worth has survived.
#[unsafe(export_name = "__wrap__ZN2v88internal17SemiSpaceNewSpace4GrowEm")]
#[unsafe(link_section = ".wrap.grow")]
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
    // SAFETY: `space` is the caller's. `bytes` is a whole number of pages, above the current size and at most the
    // requested size.
    unsafe { real_grow(space, bytes) };
}

/// Starts a run in a heap of `heap_bytes`, with semi-spaces of at most `bytes_max`.
pub fn begin(bytes_max: usize, heap_bytes: usize) {
    TERMS.set(GrowthLimits {
        bytes_max,
        heap_bytes,
    });
    SURVIVED_BYTES.set(0);
}

/// The maximum semi-space size for this run.
pub fn bytes_max() -> usize {
    TERMS.get().bytes_max
}

/// Whether the young generation has grown beyond its small size since the last call.
pub fn take_large() -> bool {
    IS_LARGE.take()
}
