//! Delays the optimization of WebAssembly functions in Python runs.
//!
//! V8 optimizes a function after about a millisecond in it, and assumes that a background thread does the work. Here the
//! run waits, often for ten times as long. A template also has many functions that are just below the threshold, which
//! every fork would optimize again.

use core::ffi::{c_int, c_void};
use core::sync::atomic::{AtomicU8, Ordering};

use crate::run_state::State;

/// How often a function must use up V8's budget before it is optimized.
const REQUESTS_MIN: u8 = 12;

/// The ignored requests, by function index. Functions that share a counter are optimized a little earlier or later.
static REQUESTS: [AtomicU8; 4096] = [const { AtomicU8::new(0) }; 4096];

unsafe extern "C" {
    #[link_name = "__real__ZN2v88internal4wasm19TierUpNowForTestingEPNS0_7IsolateENS0_6TaggedINS0_23WasmTrustedInstanceDataEEEi"]
    fn real_tier_up(isolate: *mut c_void, instance: usize, function_index: c_int);
}

/// Wraps `wasm::TierUpNowForTesting`, which a single-threaded V8 uses for all optimization. Its caller renews the budget.
#[unsafe(export_name = "__wrap__ZN2v88internal4wasm19TierUpNowForTestingEPNS0_7IsolateENS0_6TaggedINS0_23WasmTrustedInstanceDataEEEi")]
#[unsafe(link_section = ".wrap.tier_up")]
unsafe extern "C" fn tier_up(isolate: *mut c_void, instance: usize, function_index: c_int) {
    let state = State::current();
    if state.is_python_run.get() && !state.is_template_setup.get() {
        let requests = &REQUESTS[function_index as usize % REQUESTS.len()];
        if requests.fetch_add(1, Ordering::Relaxed) + 1 < REQUESTS_MIN {
            return;
        }
        requests.store(0, Ordering::Relaxed);
    }
    // SAFETY: the arguments are the caller's.
    unsafe { real_tier_up(isolate, instance, function_index) };
}
