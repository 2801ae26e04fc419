//! The worker's interface to the CPU architecture. Each architecture implements the items that are re-exported here,
//! and has a list of system calls in `sandbox/seccomp/`.

#[cfg_attr(target_arch = "aarch64", path = "aarch64/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
mod current;
mod dispatch;
#[cfg(test)]
mod linker_map;
#[cfg_attr(target_arch = "aarch64", path = "sha/portable.rs")]
#[cfg_attr(target_arch = "x86_64", path = "sha/x86_64.rs")]
mod sha;

pub use self::current::{
    BASELINE, RSEQ_SIGNATURE, SIMDUTF_IMPLEMENTATION, V8_BASELINE_FLAGS, check_machine, fault,
    flush_instruction_cache, on_stack, park, restore_thread_state, syscall, thread_pointer, touch,
    vdso_pointers, zero_pages,
};
pub use self::dispatch::check_cpu_dispatch;
pub use self::sha::{allow_cpu_extensions, compress_sha1, compress_sha256};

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

/// Returns a number that changes every 16,384 cycles of the time-stamp counter, which is at most 17 µs.
#[cfg(target_arch = "x86_64")]
pub fn coarse_ticks() -> Option<u64> {
    // SAFETY: the instruction only reads a counter.
    Some(unsafe { core::arch::x86_64::_rdtsc() } >> 14)
}

/// Returns `None`, because some kernels trap reads of the counter, which then cost as much as a system call.
#[cfg(target_arch = "aarch64")]
pub fn coarse_ticks() -> Option<u64> {
    None
}
