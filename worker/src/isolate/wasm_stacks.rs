//! Manages V8's pool of secondary stacks, on which WebAssembly code runs if it may suspend (JSPI).
//!
//! V8 never releases the addresses of a stack that it frees, so a session would eventually reach its address space limit.

use core::cell::Cell;
use core::ffi::c_void;

use super::cpp_vector::CppVector;
use super::flag_patches;
use crate::address_space::layout::PAGE;
use crate::address_space::mappings;

/// The size of each stack in a Python heap. CPython checks only its own stack in linear memory, and uses up to 18 times
/// as much of this one. Stacks are reused across runs, so they cannot follow a run's limit.
const STACK_BYTES: usize = 64 << 20;
/// A stack that was used to this depth is not kept after a run.
const KEPT_DEPTH_BYTES: usize = 256 << 10;

thread_local! {
    static USES_LARGE_STACKS: Cell<bool> = const { Cell::new(false) };
    /// The pool, if a stack was taken since the last call of [`release_deep_stacks`].
    static USED_POOL: Cell<Option<*mut StackPool>> = const { Cell::new(None) };
}

/// The layout of `v8::internal::wasm::StackPool`.
#[repr(C)]
struct StackPool {
    free: CppVector<*const c_void>,
    size_bytes: usize,
}

impl StackPool {
    /// Whether the pool has a stack from before [`use_large_stacks`].
    fn has_small_stack(&self) -> bool {
        self.size_bytes != self.free.as_slice().len() * STACK_BYTES
    }
}

// `build.rs` has the linker provide the originals of wrapped functions under these names.
unsafe extern "C" {
    /// Returns a `std::unique_ptr`, which V8's C++ library passes as a plain pointer.
    #[link_name = "__real__ZN2v88internal4wasm9StackPool13GetOrAllocateEv"]
    fn real_take_stack(pool: *mut StackPool) -> *mut c_void;

    #[link_name = "__real__ZN2v88internal4wasm9StackPool21ReleaseFinishedStacksEv"]
    fn real_release_stacks(pool: *mut StackPool);

    /// `StackMemory::limit`: the lowest address of a stack.
    #[link_name = "_ZNK2v88internal4wasm11StackMemory5limitEv"]
    fn stack_start(stack: *const c_void) -> *const u8;
}

/// Gives all further calls stacks of [`STACK_BYTES`], instead of about 1 MiB.
pub fn use_large_stacks() {
    if !USES_LARGE_STACKS.replace(true) {
        // SAFETY: each existing stack knows its own size.
        unsafe { flag_patches::LARGE_STACKS.apply() };
    }
}

/// Empties the pool after a deep recursion, whose stale frames would otherwise be stored with the session.
///
/// # Safety
/// No JavaScript or WebAssembly code may be running, because V8 adds a stack to the pool before it has left that stack.
pub unsafe fn release_deep_stacks() {
    let Some(pool) = USED_POOL.take() else {
        return;
    };
    // SAFETY: the pool lives as long as the isolate. Unless it has a small stack, each stack has `STACK_BYTES`.
    unsafe {
        let was_deep = |stack: &*const c_void| {
            let page = stack_start(*stack).add(STACK_BYTES - KEPT_DEPTH_BYTES);
            *page.cast::<[u8; PAGE]>() != [0; PAGE]
        };
        if (*pool).has_small_stack() || (*pool).free.as_slice().iter().any(was_deep) {
            mappings::with_decommit_as_unmap(|| real_release_stacks(pool));
        }
    }
}

/// Wraps `StackPool::GetOrAllocate`, which first frees stacks until the pool's size is within its capacity.
#[unsafe(export_name = "__wrap__ZN2v88internal4wasm9StackPool13GetOrAllocateEv")]
#[unsafe(link_section = ".wrap.take_stack")]
unsafe extern "C" fn take_stack(pool: *mut StackPool) -> *mut c_void {
    // SAFETY: the pool is the caller's, and the calls decommit nothing but deleted stacks.
    unsafe {
        if USES_LARGE_STACKS.get() {
            USED_POOL.set(Some(pool));
            if (*pool).has_small_stack() {
                mappings::with_decommit_as_unmap(|| real_release_stacks(pool));
            }
        }
        mappings::with_decommit_as_unmap(|| real_take_stack(pool))
    }
}

/// Wraps `StackPool::ReleaseFinishedStacks`.
#[unsafe(export_name = "__wrap__ZN2v88internal4wasm9StackPool21ReleaseFinishedStacksEv")]
#[unsafe(link_section = ".wrap.release_stacks")]
unsafe extern "C" fn release_stacks(pool: *mut StackPool) {
    // SAFETY: the pool is the caller's, and the call decommits nothing but deleted stacks.
    unsafe { mappings::with_decommit_as_unmap(|| real_release_stacks(pool)) };
}
