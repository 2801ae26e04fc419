//! What workers require of the CPU and the kernel. A worker on an unsuitable machine would crash before it could report
//! the cause, so the process that starts it checks first.

use std::env::consts::ARCH;
use std::{fs, io};

use worker_protocol::layout::{ENTRY_STACK_START, PAGE};

/// Whether a process sees code that another process wrote into it, without flushing its instruction cache.
pub const HAS_COHERENT_INSTRUCTION_CACHE: bool = cfg!(target_arch = "x86_64");

/// Why this machine cannot run workers.
#[derive(Debug, thiserror::Error)]
pub enum UnsupportedMachine {
    /// A user-mode emulator translates this process. It has no seccomp, and `/proc` describes the emulator.
    #[error(
        "this {ARCH} build is running under an emulator such as QEMU or Rosetta, which supports neither the sandbox \
         nor process images; use the build for this machine's own architecture (with Docker, omit --platform)"
    )]
    Emulated,
    /// The CPU is below the baseline.
    #[error(
        "this CPU lacks {}; x86-64-v3 is required. In a virtual machine, select a newer CPU model; on an ARM \
         machine, use the arm64 build",
        missing.join(", ")
    )]
    Cpu {
        /// The missing features.
        missing: Vec<&'static str>,
    },
    /// The kernel's pages differ from those of images.
    #[error(
        "this kernel uses {} KiB pages, but process images need 4 KiB pages; boot a kernel with 4 KiB pages, such \
         as the default one of Debian, Ubuntu, Amazon Linux or RHEL 9",
        bytes >> 10
    )]
    PageSize {
        /// The kernel's page size.
        bytes: usize,
    },
    /// The worker's region lies beyond the end of the address space.
    #[error(
        "this kernel's virtual address space is too small for process images; boot a kernel with 48-bit addresses \
         (CONFIG_ARM64_VA_BITS_48), such as the default one of Debian or Ubuntu"
    )]
    AddressSpace,
}

/// Checks that this machine can run workers.
///
/// # Errors
/// Returns the first requirement that is not met.
pub fn check() -> Result<(), UnsupportedMachine> {
    if is_emulated() {
        return Err(UnsupportedMachine::Emulated);
    }
    let missing = missing_cpu_features();
    if !missing.is_empty() {
        return Err(UnsupportedMachine::Cpu { missing });
    }
    // SAFETY: `sysconf` has no requirements.
    let bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    if bytes != PAGE {
        return Err(UnsupportedMachine::PageSize { bytes });
    }
    match is_addressable(ENTRY_STACK_START) {
        true => Ok(()),
        false => Err(UnsupportedMachine::AddressSpace),
    }
}

/// Returns the features of the baseline that this CPU lacks.
#[cfg(target_arch = "x86_64")]
pub fn missing_cpu_features() -> Vec<&'static str> {
    macro_rules! detect {
        ($($name:tt),*) => { [$(($name, std::arch::is_x86_feature_detected!($name))),*] };
    }
    let features = detect!(
        "sse4.2", "popcnt", "avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "lzcnt", "movbe"
    );
    let missing = features.into_iter().filter(|(_, is_present)| !is_present);
    missing.map(|(name, _)| name).collect()
}

/// Returns nothing, because every aarch64 CPU has the baseline.
#[cfg(not(target_arch = "x86_64"))]
pub fn missing_cpu_features() -> Vec<&'static str> {
    Vec::new()
}

fn is_emulated() -> bool {
    // Emulators fake `uname`, but pass this file through. It exists since Linux 6.1.
    if fs::read_to_string("/proc/sys/kernel/arch").is_ok_and(|it| it.trim() != ARCH) {
        return true;
    }
    // SAFETY: this only reads the seccomp mode.
    let is_unknown_call = unsafe { libc::prctl(libc::PR_GET_SECCOMP, 0, 0, 0, 0) } < 0
        && io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL);
    // A kernel that reports the mode also knows the call, so something in between rejected it.
    is_unknown_call
        && fs::read_to_string("/proc/self/status").is_ok_and(|it| it.contains("\nSeccomp:"))
}

fn is_addressable(address: usize) -> bool {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: the flags never replace a mapping, and only the new mapping is removed.
    unsafe {
        let mapped = libc::mmap(address as *mut _, PAGE, libc::PROT_NONE, flags, -1, 0);
        if mapped == libc::MAP_FAILED {
            return io::Error::last_os_error().raw_os_error() != Some(libc::ENOMEM);
        }
        libc::munmap(mapped, PAGE);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_end_of_the_address_space() {
        let occupied = is_addressable as *const () as usize & !(PAGE - 1);
        assert!(is_addressable(occupied) && is_addressable(ENTRY_STACK_START));
        assert!(!is_addressable(1 << 62));
    }
}
