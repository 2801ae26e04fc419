//! Initializes the zygote, the first worker process, either by starting V8 or by entering an image.

use worker_protocol::{Start, ToWorker, ZygoteFailed, ZygoteReady, from_worker, to_worker};

use crate::address_space::{libc_state, program_pages};
use crate::isolate::{self, Isolate};
use crate::{arch, channel, main_loop, sandbox};

/// Reads the `Start` frame, which the node sends first.
pub fn receive_start() -> Start {
    match channel::read_frame() {
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Start(start)),
        }) => start,
        Ok(_) => fail_startup("expected Start as the first frame".to_owned()),
        Err(_) => channel::exit(0),
    }
}

/// Starts V8 and waits for orders. Runs on the V8 thread.
pub fn start_v8(start: &Start) -> ! {
    check_cpu();
    let flags = isolate::flags::with(&start.more_v8_flags);
    Isolate::enter(&flags, |isolate| {
        if let Err(other) = arch::check_cpu_dispatch() {
            fail_startup(other);
        }
        libc_state::empty_environment();
        libc_state::clear_brk();
        enter_sandbox_and_report(start, &flags, isolate.constants_used.clone());
        main_loop::serve_orders(isolate)
    })
}

/// Enters an image. Runs on the main thread, which is the only thread both before and after the image is
/// entered.
pub fn enter(start: &Start) -> ! {
    check_cpu();
    libc_state::unregister_thread_state();
    libc_state::empty_environment();
    if !start.is_short_lived {
        program_pages::share_with_forks(&start.constants_used);
    }
    enter_sandbox_and_report(start, "", Vec::new());
    main_loop::enter()
}

fn check_cpu() {
    if let Err(reason) = arch::check_machine() {
        fail_startup(reason);
    }
}

fn enter_sandbox_and_report(start: &Start, v8_flags: &str, constants_used: Vec<u64>) {
    let report = match sandbox::enter_zygote(start) {
        Ok(report) => report,
        Err(error) => fail_startup(error.to_string()),
    };
    channel::send(from_worker::Frame::ZygoteReady(ZygoteReady {
        protocol_version: worker_protocol::PROTOCOL_VERSION,
        v8_version: v8::V8::get_version().to_owned(),
        layers_active: report.layers_active(),
        layers: report.0,
        constants_used,
        v8_flags: v8_flags.to_owned(),
        cpu_baseline: arch::BASELINE.to_owned(),
    }));
}

fn fail_startup(reason: String) -> ! {
    channel::send(from_worker::Frame::ZygoteFailed(ZygoteFailed { reason }));
    channel::exit(1)
}
