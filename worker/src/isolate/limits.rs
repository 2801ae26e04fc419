//! A run's bounds that V8 itself must keep.

use core::ffi::{c_char, c_void};
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::ffi::CStr;

use worker_protocol::{Fatal, FatalKind, Limits, from_worker};

use super::State;
use crate::address_space::layout::{STACK_BYTES, STACK_START};
use crate::channel;

/// The heap that an isolate is made with; a run's own limit replaces it. It is more than runs ask for: V8 takes a
/// smaller limit at once, but a larger one only when it has reached this one, by ever more collections.
/// From 2 GiB on V8 would map its builtins from the program's file.
const HEAP_BYTES_INITIAL: usize = 2000 << 20;

/// The young generation begins as that of a heap of this size: all that a run leaves in it is part of its delta.
const YOUNG_AS_FOR_BYTES: usize = 64 << 20;

/// The native stack that is left below the limit of JavaScript's: for V8's runtime functions,
/// parsers and our own callbacks.
const STACK_RESERVE_BYTES: usize = 2 << 20;

/// The limit of the run under way, for the callback.
static HEAP_BYTES_MAX: AtomicUsize = AtomicUsize::new(HEAP_BYTES_INITIAL);

/// Counts and bounds the memory of ArrayBuffers.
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
};

/// Memory is zeroed even where V8 would not mind: what a script never wrote must not depend on what
/// was there before.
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
    // SAFETY: V8 gives back what `allocate_zeroed` gave it.
    unsafe { crate::address_space::heap::free(memory) };
}

unsafe extern "C" fn drop_allocator(_buffers: *const ArrayBuffers) {}

unsafe extern "C" {
    /// `v8::Isolate::SetStackLimit(uintptr_t)`, which the binding leaves out.
    #[link_name = "_ZN2v87Isolate13SetStackLimitEm"]
    fn set_stack_limit(isolate: *mut c_void, limit: usize);
}

/// How an isolate is made.
pub fn create_params() -> v8::CreateParams {
    // SAFETY: both are statics.
    let allocator = unsafe { v8::new_rust_allocator(&raw const ARRAY_BUFFERS, &VTABLE) };
    v8::CreateParams::default()
        .heap_limits(0, YOUNG_AS_FOR_BYTES)
        .set_max_old_generation_size_in_bytes(HEAP_BYTES_INITIAL)
        .array_buffer_allocator(allocator.make_shared())
        // A worker has one thread: to wait for another would be to wait for ever.
        .allow_atomics_wait(false)
}

/// The bounds of a run that was given none, in a trial.
pub fn defaults() -> Limits {
    Limits {
        heap_bytes: 256 << 20,
        array_buffer_bytes: 64 << 20,
        stack_bytes: 1 << 20,
        result_bytes: 1 << 20,
        timeout_ms: 30_000,
        young_bytes: 8 << 20,
    }
}

/// Whether an earlier run of this process's line has put its heap limit in force.
static HAS_HEAP_LIMIT: AtomicBool = AtomicBool::new(false);
/// The stack that it may use; 0 before the first run.
static STACK_BYTES_MAX: AtomicUsize = AtomicUsize::new(0);

/// Puts a run's bounds in force.
pub fn apply(isolate: &mut v8::Isolate, limits: &Limits) {
    ARRAY_BUFFERS
        .max
        .store(limits.array_buffer_bytes as usize, Ordering::Relaxed);
    ARRAY_BUFFERS.refused.store(false, Ordering::Relaxed);
    // What is in force already stays: to set it anew would write six pages for nothing.
    limit_heap(isolate, (limits.heap_bytes as usize).max(1 << 20));
    let stack_bytes = (limits.stack_bytes as usize).min(STACK_BYTES - STACK_RESERVE_BYTES);
    if STACK_BYTES_MAX.swap(stack_bytes, Ordering::Relaxed) == stack_bytes {
        return;
    }
    // SAFETY: the limit lies inside the stack that this thread runs on.
    unsafe {
        // A raw isolate pointer is what the method's `this` is.
        let this: *mut c_void = core::mem::transmute(isolate.as_raw_isolate_ptr());
        set_stack_limit(this, STACK_START + STACK_BYTES - stack_bytes);
    }
}

fn limit_heap(isolate: &mut v8::Isolate, heap_bytes: usize) {
    let bytes_before = HEAP_BYTES_MAX.swap(heap_bytes, Ordering::Relaxed);
    // V8 has no way to set a limit but this one, and takes a callback only once.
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

/// The memory of all ArrayBuffers, garbage too.
pub fn array_buffer_bytes() -> usize {
    ARRAY_BUFFERS.used.load(Ordering::Relaxed)
}

/// Whether an ArrayBuffer was refused for its size since the run began.
pub fn array_buffer_refused() -> bool {
    ARRAY_BUFFERS.refused.load(Ordering::Relaxed)
}

/// Makes the next ArrayBuffer fail, whatever its size, while `body` runs.
pub fn without_array_buffers<T>(body: impl FnOnce() -> T) -> T {
    let max = ARRAY_BUFFERS.max.swap(0, Ordering::Relaxed);
    let result = body();
    ARRAY_BUFFERS.max.store(max, Ordering::Relaxed);
    ARRAY_BUFFERS.refused.store(false, Ordering::Relaxed);
    result
}

/// V8 is about to pass its limit: a larger one of this run is raised to, else the run is over. The
/// process ends here and now, since V8 would go on only to abort.
unsafe extern "C" fn on_near_heap_limit(
    _data: *mut c_void,
    current: usize,
    _initial: usize,
) -> usize {
    let max = HEAP_BYTES_MAX.load(Ordering::Relaxed);
    if current < max {
        return max;
    }
    // V8 also calls before its last attempt at an ArrayBuffer. If the heap is full too, it ends in `on_oom`.
    if array_buffer_refused() {
        return current;
    }
    end(
        FatalKind::HeapLimit,
        format!("the JavaScript heap reached its limit of {max} bytes"),
    )
}

/// V8 gives up for lack of memory.
pub unsafe extern "C" fn on_oom(location: *const c_char, details: &v8::OomDetails) {
    let text = |pointer: *const c_char| {
        if pointer.is_null() {
            return std::borrow::Cow::Borrowed("");
        }
        // SAFETY: V8's own constants.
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
        message.push_str(": too many separate mappings of memory");
    }
    end(kind, message);
}

/// V8 meets a state that it can't go on from.
pub fn on_fatal(file: &str, line: i32, message: &str) {
    end(FatalKind::Internal, format!("{message} ({file}:{line})"));
}

/// Sends what was printed and the reason, and ends the process.
fn end(kind: FatalKind, message: String) -> ! {
    // V8 calls from anywhere, even while a line is added.
    if let Ok(mut console) = State::current().console.try_borrow_mut() {
        console.flush();
    }
    channel::send(from_worker::Frame::Fatal(Fatal {
        kind: kind as i32,
        message,
    }));
    channel::exit(2)
}
