//! Clears libc's state that is specific to the original process and must not end up in an image.

use core::ffi::{c_char, c_int, c_void};
use core::ptr;

use super::layout::PAGE;
use crate::arch::{RSEQ_SIGNATURE, SIMDUTF_IMPLEMENTATION, syscall, thread_pointer, vdso_pointers};

unsafe extern "C" {
    static mut environ: *const *const c_char;
    static __ehdr_start: libc::Elf64_Ehdr;
    static __rseq_offset: isize;
    static __rseq_size: u32;
    // libc's cached program break. The worker's own `malloc` does not use `brk`.
    static mut __curbrk: usize;
}

/// A fixed environment. It has no variables from the host, and at most the one that configures simdutf.
struct Environment([*const c_char; 2]);

// SAFETY: the pointers are null or refer to constants.
unsafe impl Sync for Environment {}

static ENVIRONMENT: Environment = Environment([SIMDUTF_IMPLEMENTATION.as_ptr(), ptr::null()]);
static EMPTY: Environment = Environment([ptr::null(), ptr::null()]);

/// Removes all environment variables. simdutf has already read its variable during V8's warm-up.
pub fn empty_environment() {
    // SAFETY: no pointers into the old environment exist, and no other thread is active.
    unsafe { environ = EMPTY.0.as_ptr() };
}

/// Replaces the environment and clears the vDSO pointers. The main thread calls this before anything else.
pub fn clear_host_state() {
    // SAFETY: no other thread exists yet, and no pointers into the old environment exist.
    unsafe { environ = ENVIRONMENT.0.as_ptr() };
    // When these are null, libc makes system calls instead.
    for pointer in vdso_pointers() {
        // SAFETY: these libc variables are in pages that the loader made read-only, so they are made writable
        // first. Null is their normal value on a kernel without a vDSO.
        unsafe {
            let page = pointer as usize & !(PAGE - 1);
            let bytes = (pointer as usize + size_of::<usize>()).next_multiple_of(PAGE) - page;
            let writable = (libc::PROT_READ | libc::PROT_WRITE) as usize;
            syscall(libc::SYS_mprotect, [page, bytes, writable, 0, 0, 0]);
            pointer.write_volatile(0);
        }
    }
}

/// Unregisters this thread's restartable sequences. Otherwise the kernel would write the CPU number into the
/// thread's memory whenever the thread migrates.
pub fn unregister_rseq() {
    const UNREGISTER: usize = 1;
    // SAFETY: reads glibc's constants.
    let (offset, size) = unsafe { (__rseq_offset, __rseq_size) };
    if size == 0 {
        return;
    }
    // SAFETY: this is the area that glibc registered, and the worker does not use restartable sequences.
    unsafe {
        syscall(
            libc::SYS_rseq,
            [
                thread_pointer().wrapping_add_signed(offset),
                32,
                UNREGISTER,
                RSEQ_SIGNATURE,
                0,
                0,
            ],
        );
    }
}

/// Clears libc's cached program break, which is not valid in a process that enters the image.
pub fn clear_brk() {
    // SAFETY: null is the initial value of this libc variable, and nothing uses `brk` after startup.
    unsafe { (&raw mut __curbrk).write_volatile(0) };
}

/// Unregisters the thread's restartable sequences, alternate signal stack and robust futex list. The kernel's
/// per-thread state is not part of an image, so a thread must drop it before it enters one.
pub fn unregister_thread_state() {
    unregister_rseq();
    let none = libc::stack_t {
        ss_sp: ptr::null_mut(),
        ss_flags: libc::SS_DISABLE,
        ss_size: 0,
    };
    // SAFETY: the kernel reads one `stack_t`, and no handler is running on the alternate stack.
    unsafe {
        syscall(
            libc::SYS_sigaltstack,
            [(&raw const none) as usize, 0, 0, 0, 0, 0],
        )
    };
    const HEAD_BYTES: usize = 24;
    // SAFETY: sets a null list. The worker does not use robust locks.
    unsafe { syscall(libc::SYS_set_robust_list, [0, HEAD_BYTES, 0, 0, 0, 0]) };
}

/// Replaces libc's `getpid` with a constant. V8 stores the process id in memory in several places, and the real id
/// differs between processes that must have identical state.
#[unsafe(no_mangle)]
pub extern "C" fn getpid() -> c_int {
    1
}

/// Replaces libc's `getrandom`, with which the standard library seeds hash maps. Since glibc 2.41, the original can use
/// the vDSO, with state in memory that libc maps itself.
///
/// # Safety
/// `buffer` must be writable for `length` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: u32) -> isize {
    // SAFETY: the caller provides the buffer. libc's `syscall` sets `errno`, as the original does.
    unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags as usize) as isize }
}

/// Replaces libc's `dl_iterate_phdr` and reports only the main executable. libc's version would walk a list that
/// refers to the vDSO of the original process.
///
/// # Safety
/// The requirements of libc's `dl_iterate_phdr` apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dl_iterate_phdr(
    callback: Option<
        unsafe extern "C" fn(*mut libc::dl_phdr_info, libc::size_t, *mut c_void) -> c_int,
    >,
    data: *mut c_void,
) -> c_int {
    let Some(callback) = callback else { return 0 };
    // SAFETY: the linker defines `__ehdr_start` as the address of this executable's ELF header.
    unsafe {
        let elf = &raw const __ehdr_start;
        let mut info: libc::dl_phdr_info = core::mem::zeroed();
        info.dlpi_name = c"".as_ptr();
        info.dlpi_phdr = elf.cast::<u8>().add((*elf).e_phoff as usize).cast();
        info.dlpi_phnum = (*elf).e_phnum;
        info.dlpi_adds = 1;
        callback(&mut info, size_of::<libc::dl_phdr_info>(), data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule 9 in `DESIGN.md`: an unwinder sees the executable, but no object that the kernel mapped.
    #[test]
    fn dl_iterate_phdr_reports_only_the_executable() {
        unsafe extern "C" fn note(
            object: *mut libc::dl_phdr_info,
            _bytes: libc::size_t,
            found: *mut c_void,
        ) -> c_int {
            // SAFETY: `object` comes from `dl_iterate_phdr`, and `found` points to the vector below.
            unsafe {
                let headers = (*object).dlpi_phdr as usize;
                (*found.cast::<Vec<usize>>()).push(headers);
            }
            0
        }
        let mut found: Vec<usize> = Vec::new();
        // SAFETY: calls the symbol that libc's callers resolve, with a callback of the right type.
        unsafe { libc::dl_iterate_phdr(Some(note), (&raw mut found).cast()) };
        let program = &raw const __ehdr_start as usize;
        assert_eq!(found, [program + size_of::<libc::Elf64_Ehdr>()]);
    }
}
