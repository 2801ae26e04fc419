//! Pins the whole process to Armv8.0, so that an image runs on every aarch64 CPU.
//!
//! User code cannot query this architecture's CPU without the kernel's help. libc, libgcc, V8 and Rust all take its
//! features from the auxiliary vector, so the worker edits that vector before libc starts.

use core::arch::naked_asm;
use core::sync::atomic::{AtomicBool, Ordering};

use super::syscall;

/// The required instruction set level.
pub const BASELINE: &str = "armv8-a";

/// V8 needs no flags, because it sees only the features of [`BASELINE`].
pub const V8_BASELINE_FLAGS: &str = "";

/// The environment entry that selects simdutf's implementation for [`BASELINE`].
pub const SIMDUTF_IMPLEMENTATION: &core::ffi::CStr = c"SIMDUTF_FORCE_IMPLEMENTATION=arm64";

/// The feature bits that V8 detects on a CPU with exactly [`BASELINE`].
pub const V8_FEATURES: u32 = 0;
/// The feature bits that may differ from [`V8_FEATURES`].
pub const V8_FEATURES_IGNORED: u32 = 0;

/// Floating point and NEON. Without `HWCAP_CPUID`, libc does not select routines by the CPU's model either.
pub(super) const BASELINE_HWCAP: u64 = libc::HWCAP_FP | libc::HWCAP_ASIMD;

const AT_HWCAP3: u64 = 29;
const AT_HWCAP4: u64 = 30;

/// The seed of libc's stack and pointer guards. They are read-only data here, and thus not part of an image, but the
/// stack frames in an image must match them in every process.
static GUARD_SEED: [u64; 2] = [0x8f3a_61d4_0a0d_ff00, 0x5bc7_29e6_d418_73ad];

/// Set if the CPU signs return addresses and the kernel could not turn that off.
static SIGNS_POINTERS: AtomicBool = AtomicBool::new(false);

/// The executable's entry point (see `build.rs`).
#[unsafe(naked)]
#[unsafe(no_mangle)]
unsafe extern "C" fn worker_entry() -> ! {
    naked_asm!(
        "mov x0, sp",
        "bl {pin}",
        // A static executable has no finalizer from a dynamic loader.
        "mov x0, #0",
        "b _start",
        pin = sym pin_to_baseline,
    )
}

/// Edits the auxiliary vector. libc is not initialized yet, so this must not call it, not even for `memcpy`.
///
/// # Safety
/// `stack` must be the initial stack pointer of the process.
unsafe extern "C" fn pin_to_baseline(stack: *mut u64) {
    // SAFETY: the stack holds the argument count, the arguments and the environment (each ending with null), and then
    // pairs of a type and a value, up to `AT_NULL`.
    unsafe {
        let mut variable = stack.add(*stack as usize + 2);
        while variable.read_volatile() != 0 {
            variable = variable.add(1);
        }
        let mut entry = variable.add(1).cast::<[u64; 2]>();
        loop {
            let [kind, value] = &mut *entry;
            match *kind {
                libc::AT_NULL => return,
                libc::AT_HWCAP => {
                    if *value & libc::HWCAP_PACA != 0 {
                        SIGNS_POINTERS.store(!disable_pointer_signing(), Ordering::Relaxed);
                    }
                    *value &= BASELINE_HWCAP;
                }
                libc::AT_HWCAP2 | AT_HWCAP3 | AT_HWCAP4 => *value = 0,
                libc::AT_RANDOM => *value = GUARD_SEED.as_ptr() as u64,
                libc::AT_SYSINFO_EHDR => *kind = libc::AT_IGNORE,
                _ => {}
            }
            entry = entry.add(1);
        }
    }
}

/// Turns the pointer authentication instructions into no-ops, for this process and its forks. The keys change at each
/// `exec`, so a return address that one process signed would be invalid in any other.
fn disable_pointer_signing() -> bool {
    let option = libc::PR_PAC_SET_ENABLED_KEYS as usize;
    let keys =
        libc::PR_PAC_APIAKEY | libc::PR_PAC_APIBKEY | libc::PR_PAC_APDAKEY | libc::PR_PAC_APDBKEY;
    // SAFETY: no signed pointer exists yet, because the worker's own code is compiled without signing.
    unsafe { syscall(libc::SYS_prctl, [option, keys as usize, 0, 0, 0, 0]) == 0 }
}

/// Checks that this process can run the images of other processes.
pub fn check_machine() -> Result<(), String> {
    match SIGNS_POINTERS.load(Ordering::Relaxed) {
        false => Ok(()),
        true => Err("this kernel cannot disable pointer authentication for a process; use Linux 5.13 or later".to_owned()),
    }
}

/// Returns no variables, because libc never sees the vDSO.
pub fn vdso_pointers() -> [*mut usize; 0] {
    []
}

/// Wraps `memset`. Newer versions of glibc select one that assumes this CPU's block size for `dc zva`, which is not in
/// the auxiliary vector. The generic one checks that size in each call.
#[unsafe(naked)]
#[unsafe(export_name = "__wrap_memset")]
#[unsafe(link_section = ".wrap.memset")]
unsafe extern "C" fn memset() {
    naked_asm!("b __memset_generic")
}
