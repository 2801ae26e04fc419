//! The worker's V8 instance: one isolate with one context.

mod cleanup;
mod connections;
mod cpp_vector;
mod deadline;
mod drain;
mod ending;
mod errors;
mod flag_patches;
pub mod flags;
mod garbage;
mod globals;
mod imports;
mod limits;
mod names;
mod old_generation;
mod platform;
mod program;
mod python;
mod rejections;
mod repl;
mod run;
mod shadowing;
mod source;
mod stateless;
mod time_zones;
mod warm_up;
mod wasm_stacks;
mod wasm_tiering;
mod wasm_traps;
mod young_generation;

pub use deadline::{report_blocking_call_if_requested, report_computation_if_requested};

use std::rc::Rc;

use crate::address_space::written_pages::TypicalPages;
use crate::prelude::{self, Prelude};
use crate::run_state::State;

/// A live isolate with its handles, on V8's thread.
pub struct Isolate<'a, 's, 'i> {
    scope: &'a mut v8::PinScope<'s, 'i>,
    state: Rc<State>,
    prelude: Prelude,
    /// The pages that a forked child pre-faults while it waits for its run.
    pub written_pages: TypicalPages,
    /// The huge pages of read-only data that the warm-up used.
    pub constants_used: Vec<u64>,
    growth: garbage::HeapGrowth,
    asked: garbage::StatsThrottle,
}

impl Isolate<'_, '_, '_> {
    /// Starts V8, loads and warms up the prelude, and passes the isolate to `body`, which must exit the process.
    pub fn enter(
        flags: &str,
        body: impl FnOnce(&mut Isolate<'_, '_, '_>) -> std::convert::Infallible,
    ) -> ! {
        time_zones::install();
        flags::set(flags);
        flag_patches::locate();
        v8::V8::set_entropy_source(|buffer: &mut [u8]| {
            buffer.fill(0x5a);
            true
        });
        v8::V8::set_fatal_error_handler(limits::on_fatal);
        wasm_traps::prepare();
        let platform = platform::initialize();
        let mut isolate = v8::Isolate::new(limits::create_params());
        // SAFETY: the isolate is new.
        unsafe { wasm_traps::set_enabled(false) };
        limits::limit_stack(&mut isolate, limits::STACK_BYTES_INITIAL);
        let state = State::current();
        isolate.set_microtasks_policy(v8::MicrotasksPolicy::Explicit);
        isolate.set_promise_reject_callback(rejections::on_promise_reject);
        isolate.set_capture_stack_trace_for_uncaught_exceptions(true, 32);
        isolate.set_host_import_module_dynamically_callback(prelude::on_import);
        isolate.set_host_initialize_import_meta_object_callback(prelude::fill_import_meta);
        isolate.set_allow_wasm_code_generation_callback(prelude::may_compile_wasm);
        isolate.set_oom_error_handler(limits::on_oom);
        state.platform.replace(Some(platform));

        v8::scope!(let handles, &mut isolate);
        let context = v8::Context::new(handles, v8::ContextOptions::default());
        let scope = &mut v8::ContextScope::new(handles, context);
        state.context.replace(Some(v8::Global::new(scope, context)));
        deadline::prepare(scope);
        let prelude = Prelude::load(scope);
        shadowing::record_builtins(scope);
        let mut isolate = Isolate {
            scope,
            state,
            prelude,
            written_pages: TypicalPages::default(),
            constants_used: Vec::new(),
            growth: garbage::HeapGrowth::default(),
            asked: garbage::StatsThrottle::default(),
        };
        isolate.warm_up();
        match body(&mut isolate) {}
    }
}
