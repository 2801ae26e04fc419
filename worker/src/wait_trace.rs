//! Records where a durable program makes its calls and when it sleeps, for the timeline of its task.

use std::cell::{Cell, RefCell};

use worker_protocol::{CallSite, SleepEnd, SleepStart, WaitTrace};

use crate::address_space::clock;
use crate::positions::{ErrorPosition, first_position, frame_position};
use crate::prelude::Prelude;
use crate::run_state::State;

/// Maximum number of calls, and of sleeps, that one slice reports.
const ENTRIES_MAX: usize = 1000;
const FRAMES_EXAMINED_MAX: usize = 32;

thread_local! {
    static TRACE: RefCell<Option<Box<WaitTrace>>> = const { RefCell::new(None) };
    /// The highest id among the user's scripts that were seen on a stack. The scripts of a session's earlier runs have
    /// the same name as the task's, but lower ids.
    static NEWEST_SCRIPT: Cell<usize> = const { Cell::new(0) };
}

/// Takes the entries of the slice that has just ended.
pub fn take() -> Option<Box<WaitTrace>> {
    TRACE.take()
}

fn with_trace<T>(body: impl FnOnce(&mut WaitTrace) -> T) -> T {
    TRACE.with_borrow_mut(|trace| {
        let trace: &mut Box<WaitTrace> = trace.get_or_insert_default();
        body(trace)
    })
}

fn now_ms() -> u64 {
    (clock::realtime_ns() / 1_000_000) as u64
}

/// `traceCall(id)`: records the line that makes a host call.
pub fn trace_call(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if with_trace(|trace| trace.calls.len() >= ENTRIES_MAX) {
        return;
    }
    let id = arguments.get(0).uint32_value(scope).unwrap_or_default();
    let line = current_line(scope);
    with_trace(|trace| trace.calls.push(CallSite { id, line }));
}

/// `traceSleep(id, ms)`: records the start of a sleep. Returns whether it did, in which case `traceWake` must follow.
pub fn trace_sleep(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if with_trace(|trace| trace.sleeps.len() >= ENTRIES_MAX) {
        return;
    }
    let sleep = SleepStart {
        id: arguments.get(0).uint32_value(scope).unwrap_or_default(),
        started_ms: now_ms(),
        duration_ms: arguments.get(1).number_value(scope).unwrap_or_default() as u64,
        line: current_line(scope),
    };
    with_trace(|trace| trace.sleeps.push(sleep));
    result.set_bool(true);
}

/// `traceWake(id, isAborted)`: records the end of a sleep.
pub fn trace_wake(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let end = SleepEnd {
        id: arguments.get(0).uint32_value(scope).unwrap_or_default(),
        ended_ms: now_ms(),
        is_aborted: arguments.get(1).is_true(),
    };
    with_trace(|trace| trace.wakes.push(end));
}

/// The innermost line of the task's source on the stack, or 0 if there is none.
fn current_line(scope: &mut v8::PinScope<'_, '_>) -> u32 {
    if State::current().is_python_run.get() {
        return Prelude::python_location(scope).line;
    }
    calling_position(scope)
        .or_else(|| awaiting_position(scope))
        .map_or(0, |position| position.line)
}

/// Returns `None` if no user code is on the stack, and an unknown position if only that of earlier runs is.
fn calling_position(scope: &mut v8::PinScope<'_, '_>) -> Option<ErrorPosition> {
    let trace = v8::StackTrace::current_stack_trace(scope, FRAMES_EXAMINED_MAX)?;
    let mut found = None;
    for index in (0..trace.get_frame_count()).rev() {
        let frame = trace.get_frame(scope, index)?;
        let Some(in_source) = frame_position(scope, frame) else {
            continue;
        };
        let position = found.get_or_insert(ErrorPosition { line: 0, column: 0 });
        if frame.get_script_id() >= NEWEST_SCRIPT.get() {
            NEWEST_SCRIPT.set(frame.get_script_id());
            *position = in_source;
        }
    }
    found
}

/// Finds the `await` behind a library that makes its call asynchronously. Only an error's stack has such frames.
fn awaiting_position(scope: &mut v8::PinScope<'_, '_>) -> Option<ErrorPosition> {
    v8::scope!(let scope, scope);
    v8::tc_scope!(let scope, scope);
    let key = v8::String::new(scope, "stack")?;
    let error = v8::Exception::error(scope, key).to_object(scope)?;
    let stack = error.get(scope, key.into())?;
    stack
        .is_string()
        .then(|| first_position(&stack.to_rust_string_lossy(scope)))
}
