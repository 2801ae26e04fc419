//! Stops a script at a deadline, without the thread or timer signal that the sandbox forbids.
//!
//! Code that is not fully optimized calls V8's tiering manager at short intervals, which then asks
//! `Isolate::use_optimizer` whether it may optimize. The linker redirects that call to [`use_optimizer`]. While a
//! deadline is set, it checks the clock and answers no, so that the calls keep coming.
//!
//! Regular expressions, WebAssembly and functions that were optimized earlier make no such calls. They cannot be
//! interrupted, and the timeout is reported when they return.

use core::ffi::c_void;
use std::cell::Cell;

use crate::address_space::clock;

thread_local! {
    /// The earliest deadline of the running scripts, in nanoseconds of monotonic time.
    static DEADLINE_NS: Cell<Option<i64>> = const { Cell::new(None) };
}

unsafe extern "C" {
    /// The original `Isolate::use_optimizer`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal7Isolate13use_optimizerEv"]
    fn real_use_optimizer(isolate: *mut c_void) -> bool;

    /// `v8::Isolate::TerminateExecution`, which only sets a flag that the next stack check reads.
    #[link_name = "_ZN2v87Isolate18TerminateExecutionEv"]
    fn terminate_execution(isolate: *mut c_void);
}

/// Wraps `Isolate::use_optimizer`, whose only caller outside V8's tests is `TieringManager::OnInterruptTick`.
#[unsafe(export_name = "__wrap__ZN2v88internal7Isolate13use_optimizerEv")]
#[unsafe(link_section = ".wrap.use_optimizer")]
unsafe extern "C" fn use_optimizer(isolate: *mut c_void) -> bool {
    let Some(deadline_ns) = DEADLINE_NS.get() else {
        // SAFETY: the caller's argument is passed on unchanged.
        return unsafe { real_use_optimizer(isolate) };
    };
    if clock::monotonic_ns() >= deadline_ns {
        // SAFETY: V8's internal and public isolate pointers are the same address.
        unsafe { terminate_execution(isolate) };
    }
    false
}

/// The time limit of one running script. Limits nest, and must be finished in the reverse order of their start.
#[must_use]
pub struct TimeLimit {
    deadline_ns: i64,
    outer_deadline_ns: Option<i64>,
}

impl TimeLimit {
    /// Terminates JavaScript execution after `timeout_ms`.
    pub fn start(timeout_ms: u32) -> Self {
        let deadline_ns = clock::monotonic_ns() + i64::from(timeout_ms) * 1_000_000;
        let outer_deadline_ns = DEADLINE_NS.get();
        let earliest_ns = outer_deadline_ns.map_or(deadline_ns, |outer| outer.min(deadline_ns));
        DEADLINE_NS.set(Some(earliest_ns));
        Self {
            deadline_ns,
            outer_deadline_ns,
        }
    }

    /// Removes the limit. Returns whether it was exceeded, in which case JavaScript may run again. If an outer limit
    /// was exceeded too, the termination continues and that limit reports it.
    pub fn finish(self, isolate: &v8::Isolate) -> bool {
        DEADLINE_NS.set(self.outer_deadline_ns);
        let now_ns = clock::monotonic_ns();
        if self.outer_deadline_ns.is_some_and(|outer| now_ns >= outer) {
            isolate.terminate_execution();
            return false;
        }
        let is_exceeded = now_ns >= self.deadline_ns;
        if is_exceeded {
            isolate.cancel_terminate_execution();
        }
        is_exceeded
    }
}
