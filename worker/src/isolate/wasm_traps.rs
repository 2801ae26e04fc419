//! Lets WebAssembly rely on guard regions instead of checking the bounds of every memory access.
//!
//! The run's own `SIGSEGV` handler forwards faults to V8. A parked process runs no code, so it still needs no handler.

use core::ffi::{c_int, c_void};

unsafe extern "C" {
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
pub fn enable() {
    // SAFETY: without V8's own signal handler, the call only sets a flag.
    unsafe { enable_trap_handler(false) };
}
