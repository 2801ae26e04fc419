//! The worker's interface to the CPU architecture. Each architecture implements the items that are re-exported here,
//! and has a list of system calls in `sandbox/seccomp/`.

#[cfg_attr(target_arch = "aarch64", path = "aarch64/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
mod current;
mod dispatch;
#[cfg(test)]
mod linker_map;

pub use self::current::{
    BASELINE, RSEQ_SIGNATURE, SIMDUTF_IMPLEMENTATION, V8_BASELINE_FLAGS, check_machine, fault,
    flush_instruction_cache, on_stack, park, restore_thread_state, syscall, thread_pointer, touch,
    vdso_pointers, zero_pages,
};
pub use self::dispatch::check_cpu_dispatch;

/// The size of a huge page. It is the same on both architectures, given 4 KiB pages.
pub const HUGE_PAGE: usize = 2 << 20;

/// A table of all byte values, so that `park` can send an `errno` without writing to memory.
static BYTES: [u8; 256] = {
    let mut bytes = [0; 256];
    let mut index = 0;
    while index < 256 {
        bytes[index] = index as u8;
        index += 1;
    }
    bytes
};

unsafe extern "C" {
    #[link_name = "worker_fork_returns_to"]
    static FORK_RETURNS_TO: u8;
}

/// Returns the address just after the `clone` call in [`park`], which is the address that a seccomp filter sees.
pub fn fork_returns_to() -> usize {
    // The label exists only if `park` is linked in.
    core::hint::black_box(park as *const ());
    &raw const FORK_RETURNS_TO as usize
}
