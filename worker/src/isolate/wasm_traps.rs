//! Lets WebAssembly rely on guard regions instead of checking the bounds of every memory access. Each memory then
//! reserves 8 GiB of addresses, which would break programs that create thousands, so only Python heaps do this.
//!
//! The run's own `SIGSEGV` handler forwards faults to V8. A parked process runs no code, so it still needs no handler.

use core::ffi::{c_int, c_void};
use core::sync::atomic::{AtomicBool, Ordering};

static IS_SUPPORTED: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    /// `v8::internal::trap_handler::g_is_trap_handler_enabled`
    #[link_name = "_ZN2v88internal12trap_handler25g_is_trap_handler_enabledE"]
    static mut IS_ENABLED: bool;

    /// `v8::V8::EnableWebAssemblyTrapHandler`
    #[link_name = "_ZN2v82V828EnableWebAssemblyTrapHandlerEb"]
    fn enable_trap_handler(uses_v8_signal_handler: bool) -> bool;

    /// `v8::TryHandleWebAssemblyTrapPosix`. If the fault is an out-of-bounds access by WebAssembly code, changes `context`
    /// so that the code throws when the signal handler returns.
    #[link_name = "_ZN2v829TryHandleWebAssemblyTrapPosixEiP9siginfo_tPv"]
    pub fn try_handle(
        signal: c_int,
        information: *mut libc::siginfo_t,
        context: *mut c_void,
    ) -> bool;
}

/// Must be called before V8 is initialized. A V8 library without this feature keeps its explicit checks.
pub fn prepare() {
    // SAFETY: without V8's own signal handler, the call only sets a flag.
    let is_supported = unsafe { enable_trap_handler(false) };
    IS_SUPPORTED.store(is_supported, Ordering::Relaxed);
}

/// Selects guard regions or explicit checks.
///
/// # Safety
/// The heap must have no WebAssembly module or memory.
pub unsafe fn set_enabled(is_enabled: bool) {
    // SAFETY: only this thread uses V8, and nothing was created under the previous setting.
    unsafe { IS_ENABLED = is_enabled && IS_SUPPORTED.load(Ordering::Relaxed) };
}
