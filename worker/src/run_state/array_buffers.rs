//! The allocator for ArrayBuffers, which enforces the run's limit.

use core::ffi::c_void;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Tracks and limits the memory used by ArrayBuffers.
struct ArrayBuffers {
    used: AtomicUsize,
    max: AtomicUsize,
    refused: AtomicBool,
}

static ARRAY_BUFFERS: ArrayBuffers = ArrayBuffers {
    used: AtomicUsize::new(0),
    max: AtomicUsize::new(64 << 20),
    refused: AtomicBool::new(false),
};

static VTABLE: v8::RustAllocatorVtable<ArrayBuffers> = v8::RustAllocatorVtable {
    allocate: allocate_zeroed,
    allocate_uninitialized: allocate_zeroed,
    free: free_buffer,
    drop: drop_allocator,
    max_allocation_size: None,
};

/// Always zeroes the memory, even when V8 does not require it, so that bytes a script never wrote do not depend on
/// earlier contents.
unsafe extern "C" fn allocate_zeroed(buffers: &ArrayBuffers, bytes: usize) -> *mut c_void {
    let used = buffers.used.load(Ordering::Relaxed);
    let fits = used
        .checked_add(bytes)
        .is_some_and(|sum| sum <= buffers.max.load(Ordering::Relaxed));
    if !fits {
        buffers.refused.store(true, Ordering::Relaxed);
        return core::ptr::null_mut();
    }
    let memory = crate::address_space::heap::calloc(1, bytes.max(1));
    if !memory.is_null() {
        buffers.used.store(used + bytes, Ordering::Relaxed);
    }
    memory
}

unsafe extern "C" fn free_buffer(buffers: &ArrayBuffers, memory: *mut c_void, bytes: usize) {
    buffers.used.fetch_sub(bytes, Ordering::Relaxed);
    // SAFETY: V8 passes a pointer that `allocate_zeroed` returned.
    unsafe { crate::address_space::heap::free(memory) };
}

unsafe extern "C" fn drop_allocator(_buffers: *const ArrayBuffers) {}

/// The allocator to create the isolate with.
pub fn allocator() -> v8::SharedRef<v8::Allocator> {
    // SAFETY: the allocator state and the vtable are statics, so they outlive the isolate.
    unsafe { v8::new_rust_allocator(&raw const ARRAY_BUFFERS, &VTABLE) }.make_shared()
}

/// Sets the limit for a new run.
pub fn set_limit(bytes_max: usize) {
    ARRAY_BUFFERS.max.store(bytes_max, Ordering::Relaxed);
    ARRAY_BUFFERS.refused.store(false, Ordering::Relaxed);
}

/// The memory used by all ArrayBuffers, including uncollected garbage.
pub fn used_bytes() -> usize {
    ARRAY_BUFFERS.used.load(Ordering::Relaxed)
}

/// Whether an ArrayBuffer allocation has exceeded the limit during this run.
pub fn was_refused() -> bool {
    ARRAY_BUFFERS.refused.load(Ordering::Relaxed)
}

/// Runs `body` with the ArrayBuffer limit set to zero, so that allocations fail.
pub fn without_array_buffers<T>(body: impl FnOnce() -> T) -> T {
    let max = ARRAY_BUFFERS.max.swap(0, Ordering::Relaxed);
    let result = body();
    ARRAY_BUFFERS.max.store(max, Ordering::Relaxed);
    ARRAY_BUFFERS.refused.store(false, Ordering::Relaxed);
    result
}
