//! The run limits that are enforced inside V8: heap, stack and ArrayBuffers.

use core::ffi::{c_char, c_void};
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::ffi::CStr;

use worker_protocol::{FatalKind, Limits};

use crate::address_space::layout::{STACK_BYTES, STACK_START};
use crate::run_state::{array_buffers, exit_fatally};

/// The isolate's initial heap limit, which each run's limit replaces. It is higher than runs request, because V8
/// applies a lower limit immediately but a higher one only after reaching the old limit, with ever more collections.
/// It stays below 2 GiB, at which V8 would map its builtins from the executable file.
const HEAP_BYTES_INITIAL: usize = 2000 << 20;

/// Added to every heap limit for the preloaded Node.js modules, so that code that fitted a limit in release 0.2.0,
/// whose base image was this much smaller, still fits.
const BUILT_INS_BYTES: usize = 4 << 20;

/// The young generation is sized as for a heap of this size. Everything a run leaves there becomes part of its delta.
const YOUNG_AS_FOR_BYTES: usize = 64 << 20;

/// The stack limit while the prelude loads.
pub const STACK_BYTES_INITIAL: usize = 900 << 10;

/// Native stack reserved beyond the JavaScript stack limit, for V8's runtime functions, parsers and our own callbacks.
const STACK_RESERVE_BYTES: usize = 2 << 20;

/// The current run's heap limit, read by the near-heap-limit callback.
static HEAP_BYTES_MAX: AtomicUsize = AtomicUsize::new(HEAP_BYTES_INITIAL);

unsafe extern "C" {
    /// `v8::Isolate::SetStackLimit(uintptr_t)`, which the Rust bindings do not expose.
    #[link_name = "_ZN2v87Isolate13SetStackLimitEm"]
    fn set_stack_limit(isolate: *mut c_void, limit: usize);
}

/// The parameters for creating the isolate.
pub fn create_params() -> v8::CreateParams {
    v8::CreateParams::default()
        .heap_limits(0, YOUNG_AS_FOR_BYTES)
        .set_max_old_generation_size_in_bytes(HEAP_BYTES_INITIAL)
        .array_buffer_allocator(array_buffers::allocator())
        // A worker has only one thread, so `Atomics.wait` would block forever.
        .allow_atomics_wait(false)
}

/// The limits for internal runs that have none of their own, such as the warm-up.
pub fn defaults() -> Limits {
    Limits {
        heap_bytes: 256 << 20,
        array_buffer_bytes: 64 << 20,
        stack_bytes: 1 << 20,
        result_bytes: 1 << 20,
        timeout_ms: 30_000,
        young_bytes: 8 << 20,
        memory_bytes: 0,
    }
}

/// Whether an earlier run in this process or one of its ancestors has set a heap limit.
static HAS_HEAP_LIMIT: AtomicBool = AtomicBool::new(false);
/// The current stack limit.
static STACK_BYTES_MAX: AtomicUsize = AtomicUsize::new(0);

/// Applies a run's limits.
pub fn apply(isolate: &mut v8::Isolate, limits: &Limits) {
    array_buffers::set_limit(limits.array_buffer_bytes as usize);
    // Unchanged limits are not set again, because that would needlessly dirty six pages.
    limit_heap(
        isolate,
        (limits.heap_bytes as usize).max(1 << 20) + BUILT_INS_BYTES,
    );
    limit_stack(isolate, limits.stack_bytes as usize);
}

/// Limits the main stack.
pub fn limit_stack(isolate: &mut v8::Isolate, stack_bytes: usize) {
    let stack_bytes = stack_bytes.min(STACK_BYTES - STACK_RESERVE_BYTES);
    if STACK_BYTES_MAX.swap(stack_bytes, Ordering::Relaxed) == stack_bytes {
        return;
    }
    // SAFETY: the limit lies inside the stack that this thread runs on.
    unsafe {
        // The raw isolate pointer is the C++ method's `this`.
        let this: *mut c_void = core::mem::transmute(isolate.as_raw_isolate_ptr());
        set_stack_limit(this, STACK_START + STACK_BYTES - stack_bytes);
    }
}

fn limit_heap(isolate: &mut v8::Isolate, heap_bytes: usize) {
    let bytes_before = HEAP_BYTES_MAX.swap(heap_bytes, Ordering::Relaxed);
    // Removing the callback is V8's only way to set a heap limit, and a callback can be registered only once.
    let before = HAS_HEAP_LIMIT.swap(true, Ordering::Relaxed);
    if !before {
        isolate.add_near_heap_limit_callback(on_near_heap_limit, core::ptr::null_mut());
    }
    let changes = if before {
        heap_bytes != bytes_before
    } else {
        heap_bytes < HEAP_BYTES_INITIAL
    };
    if changes {
        isolate.remove_near_heap_limit_callback(on_near_heap_limit, heap_bytes);
        isolate.add_near_heap_limit_callback(on_near_heap_limit, core::ptr::null_mut());
    }
}

/// Called when V8 nears its heap limit. Raises the limit if this run allows more, and otherwise exits the process
/// immediately, because V8 would only continue until it aborts.
unsafe extern "C" fn on_near_heap_limit(
    _data: *mut c_void,
    current: usize,
    _initial: usize,
) -> usize {
    let max = HEAP_BYTES_MAX.load(Ordering::Relaxed);
    if current < max {
        return max;
    }
    // V8 also calls this before its last attempt to allocate an ArrayBuffer. If the heap is full too, `on_oom` follows.
    if array_buffers::was_refused() {
        return current;
    }
    exit_fatally(
        FatalKind::HeapLimit,
        format!("the JavaScript heap reached its limit of {max} bytes"),
    )
}

/// V8's out-of-memory handler.
pub unsafe extern "C" fn on_oom(location: *const c_char, details: &v8::OomDetails) {
    let text = |pointer: *const c_char| {
        if pointer.is_null() {
            return std::borrow::Cow::Borrowed("");
        }
        // SAFETY: V8 passes static, NUL-terminated strings.
        unsafe { CStr::from_ptr(pointer) }.to_string_lossy()
    };
    let kind = if details.is_heap_oom {
        FatalKind::HeapLimit
    } else {
        FatalKind::OutOfMemory
    };
    let mut message = format!("{} {}", text(location), text(details.detail))
        .trim()
        .to_owned();
    if crate::address_space::mappings::ran_out_of_entries() {
        message.push_str(": too many memory mappings");
    }
    exit_fatally(kind, message);
}

/// V8's fatal error handler.
pub fn on_fatal(file: &str, line: i32, message: &str) {
    exit_fatally(FatalKind::Internal, format!("{message} ({file}:{line})"));
}
