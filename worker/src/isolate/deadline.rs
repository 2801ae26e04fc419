//! Reports where the code is when its run times out.
//!
//! A worker has no thread or timer that could interrupt JavaScript. At the deadline, the node therefore sends a
//! `SIGSEGV`, the only signal that the sandbox lets a worker handle. The handler asks V8 for an interrupt, and the worker
//! sends a [`TimeoutReport`] and exits. The node kills it if that takes too long, and never keeps its state.

use core::ffi::{c_int, c_void};
use core::ptr;
use core::sync::atomic::{AtomicBool, AtomicPtr, Ordering};

use worker_protocol::{Fatal, FatalKind, TimeoutReport, from_worker};

use super::wasm_traps;
use crate::positions::{ErrorPosition, first_position, with_source_positions};
use crate::prelude::{self, Prelude};
use crate::run_state::State;
use crate::{arch, channel};

/// How many frames are examined, including those of built-in modules.
const FRAMES_EXAMINED_MAX: usize = 64;
const FRAMES_REPORTED_MAX: usize = 10;
const FRAME_BYTES_MAX: usize = 400;

/// The C++ isolate, for the signal handler.
static ISOLATE: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
/// Whether the node has requested a report that the worker has not begun yet.
static IS_REQUESTED: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    /// `v8::Isolate::RequestInterrupt`. The Rust binding would need a lock of its own.
    #[link_name = "_ZN2v87Isolate16RequestInterruptEPFvPS0_PvES2_"]
    fn request_interrupt(
        isolate: *mut c_void,
        callback: extern "C" fn(*mut c_void, *mut c_void),
        data: *mut c_void,
    );
}

/// Keeps the signal handler installed. A parked process must have none, because handlers are not part of an image.
pub struct SignalHandler(());

impl SignalHandler {
    /// Installs the handler for the duration of a run.
    pub fn install() -> Self {
        // SAFETY: the handler has the signature that `SA_SIGINFO` requires, and all-zero is a valid `sigaction`.
        unsafe {
            let mut action: libc::sigaction = core::mem::zeroed();
            action.sa_sigaction = on_signal as *const () as usize;
            action.sa_flags = libc::SA_SIGINFO;
            libc::sigaction(libc::SIGSEGV, &action, ptr::null_mut());
        }
        Self(())
    }
}

impl Drop for SignalHandler {
    fn drop(&mut self) {
        // SAFETY: restoring the default action installs no handler.
        unsafe { libc::signal(libc::SIGSEGV, libc::SIG_DFL) };
    }
}

/// Records the isolate, and requests one interrupt that does nothing. V8 allocates its queue of interrupts on first use,
/// and the signal may arrive while the allocator is running.
pub fn prepare(isolate: &mut v8::Isolate) {
    // SAFETY: the raw isolate pointer is the C++ method's `this`, and the isolate lives as long as the process.
    unsafe {
        let this: *mut c_void = core::mem::transmute(isolate.as_raw_isolate_ptr());
        ISOLATE.store(this, Ordering::Relaxed);
        request_interrupt(this, on_interrupt, ptr::null_mut());
    }
}

/// Whether the node is waiting for a report.
pub fn is_requested() -> bool {
    IS_REQUESTED.load(Ordering::Relaxed)
}

/// Reports what the event loop is waiting for, if the node has asked.
pub fn report_waits_if_requested(scope: &mut v8::PinScope<'_, '_>) {
    if is_requested() {
        IS_REQUESTED.store(false, Ordering::Relaxed);
        report(Prelude::describe_waits(scope), String::new());
    }
}

/// Reports that the code is inside a blocking call, if the node has asked.
pub fn report_blocking_call_if_requested() {
    if is_requested() {
        let waiting_for = "the server to load a package or access a file".to_owned();
        report(waiting_for, current_stack());
    }
}

/// Reports where the code is, if the node has asked. V8 cannot interrupt a long host function, so that calls this.
pub fn report_computation_if_requested() {
    if is_requested() {
        report(String::new(), current_stack());
    }
}

extern "C" fn on_signal(signal: c_int, information: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the arguments are the kernel's.
    if unsafe { wasm_traps::try_handle(signal, information, context) } {
        return;
    }
    // SAFETY: the kernel passes a valid `siginfo_t`, whose `si_pid` is set for `SI_USER`.
    let is_from_node = unsafe {
        (*information).si_code == libc::SI_USER && (*information).si_pid() == libc::getppid()
    };
    if !is_from_node {
        // A real fault, or a signal from another process.
        // SAFETY: restoring the default action installs no handler.
        unsafe { libc::signal(libc::SIGSEGV, libc::SIG_DFL) };
        arch::fault();
    }
    IS_REQUESTED.store(true, Ordering::Relaxed);
    // SAFETY: V8 allows this call at any point of a script's execution. It takes a lock, so it can deadlock if the signal
    // arrived inside that lock; the node then kills the process without a report.
    unsafe {
        request_interrupt(
            ISOLATE.load(Ordering::Relaxed),
            on_interrupt,
            ptr::null_mut(),
        )
    };
}

extern "C" fn on_interrupt(_isolate: *mut c_void, _data: *mut c_void) {
    if !is_requested() {
        return;
    }
    let stack = current_stack();
    // Without a frame of the user's code, the event loop can say more.
    if !stack.is_empty() {
        report(String::new(), stack);
    }
}

/// Formats the frames of the user's code that are on the stack, with positions in the original sources.
fn current_stack() -> String {
    with_scope(format_stack)
}

/// Calls `body` in the context of user code, from a callback to which V8 passes no scope.
fn with_scope<T: Default>(body: impl FnOnce(&mut v8::PinScope<'_, '_>) -> T) -> T {
    // SAFETY: `prepare` stored the isolate's raw pointer, and V8 or one of its callbacks is running on this thread.
    let mut isolate = unsafe {
        let raw: v8::UnsafeRawIsolatePtr = core::mem::transmute(ISOLATE.load(Ordering::Relaxed));
        v8::Isolate::from_raw_isolate_ptr(raw)
    };
    v8::scope!(let scope, &mut isolate);
    let Some(context) = State::current().context.borrow().clone() else {
        return T::default();
    };
    let context = v8::Local::new(scope, context);
    let scope = &mut v8::ContextScope::new(scope, context);
    body(scope)
}

fn format_stack(scope: &mut v8::PinScope<'_, '_>) -> String {
    let Some(trace) = v8::StackTrace::current_stack_trace(scope, FRAMES_EXAMINED_MAX) else {
        return String::new();
    };
    let lines: Vec<String> = (0..trace.get_frame_count())
        .filter_map(|index| format_frame(scope, trace.get_frame(scope, index)?))
        .take(FRAMES_REPORTED_MAX)
        .collect();
    prelude::with_source_positions(lines.join("\n"))
}

/// Formats a frame as in an error's stack. Returns `None` for a frame of the prelude or a built-in module.
fn format_frame(
    scope: &v8::PinScope<'_, '_>,
    frame: v8::Local<'_, v8::StackFrame>,
) -> Option<String> {
    let text = |name: Option<v8::Local<'_, v8::String>>| {
        Some(name?.to_rust_string_lossy(scope)).filter(|text| !text.is_empty())
    };
    let clip = |text: String| text[..text.floor_char_boundary(FRAME_BYTES_MAX)].to_owned();
    let script = text(frame.get_script_name_or_source_url(scope))
        .unwrap_or_else(|| "<anonymous>".to_owned());
    if prelude::is_internal_script(&script) {
        return None;
    }
    let place = format!(
        "{script}:{}:{}",
        frame.get_line_number(),
        frame.get_column()
    );
    let place = clip(with_source_positions(&place));
    Some(match text(frame.get_function_name(scope)).map(clip) {
        Some(function) => format!("    at {function} ({place})"),
        None => format!("    at {place}"),
    })
}

/// Sends the remaining console output and the report, and exits.
fn report(mut waiting_for: String, mut stack: String) -> ! {
    // The interpreter runs code to find its location, which must not start a second report.
    IS_REQUESTED.store(false, Ordering::Relaxed);
    let state = State::current();
    let flush_console = || {
        if let Ok(mut console) = state.console.try_borrow_mut() {
            console.flush();
        }
    };
    flush_console();
    let mut position = first_position(&stack);
    if state.is_python_run.get() {
        // V8 forbids re-entering interrupted code. That is acceptable here only because the code never continues.
        let location = with_scope(|scope| {
            v8::allow_javascript_execution_scope!(let scope, scope);
            Prelude::python_location(scope)
        });
        flush_console();
        stack = location.stack;
        position = ErrorPosition {
            line: location.line,
            column: 0,
        };
        if !state.has_python.get() {
            waiting_for = "the Python interpreter to load".to_owned();
        }
    }
    channel::send(from_worker::Frame::Fatal(Fatal {
        kind: FatalKind::Internal as i32,
        message: "the run was interrupted by a signal".to_owned(),
        timeout: Some(Box::new(TimeoutReport {
            waiting_for,
            stack,
            line: position.line,
            column: position.column,
        })),
    }));
    channel::exit(2)
}
