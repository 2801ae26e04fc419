//! Host functions for the console, clocks, microtasks and uncaught errors.

use worker_protocol::ConsoleLine;

use crate::address_space::clock;
use crate::nondeterminism;
use crate::positions::{SCRIPT_NAME, error_position};
use crate::run_state::State;
use crate::run_state::array_buffers::without_array_buffers;

/// The resolution of reported times, in nanoseconds. A finer one would mainly be useful for timing attacks.
const STEP_NS: i64 = 100_000;

/// `print(level, text, isChunk)`: writes to the run's console, unless it is muted.
pub fn print(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let state = State::current();
    if state.muted.get() {
        return;
    }
    let level = arguments.get(0).int32_value(scope).unwrap_or(0);
    let text = arguments.get(1).to_rust_string_lossy(scope);
    let is_chunk = arguments.get(2).is_true();
    state.console.borrow_mut().push(ConsoleLine {
        level,
        text,
        is_chunk,
    });
}

/// `nowMs()`: monotonic time in milliseconds.
pub fn now_ms(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    result: v8::ReturnValue<'_, v8::Value>,
) {
    nondeterminism::record();
    untracked_now_ms(scope, arguments, result);
}

/// `activeMs()`: like `nowMs`, without the time between runs.
pub fn active_ms(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    nondeterminism::record();
    let state = State::current();
    let since = clock::coarse_monotonic_ns() - state.started_ns.get() - state.idle_time.total_ns();
    result.set_double((since / STEP_NS * STEP_NS) as f64 / 1e6);
}

/// `recordClockRead()`: reports that the run's code receives a time from one of the untracked clocks.
pub fn record_clock_read(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    nondeterminism::record();
}

/// `untrackedDateMs()`: like `Date.now`, for a time that the run's code does not receive.
pub fn untracked_date_ms(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_double((clock::coarse_realtime_ns() / 1_000_000) as f64);
}

/// `untrackedNowMs()`: like `nowMs`, for a time that the run's code does not receive.
pub fn untracked_now_ms(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let since = clock::coarse_monotonic_ns() - State::current().started_ns.get();
    result.set_double((since / STEP_NS * STEP_NS) as f64 / 1e6);
}

/// `timeOriginMs()`: the wall-clock time at which `nowMs` was 0, in milliseconds since 1970.
pub fn time_origin_ms(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    nondeterminism::record();
    let since = clock::monotonic_ns() - State::current().started_ns.get();
    result.set_double(((clock::realtime_ns() - since) / STEP_NS * STEP_NS) as f64 / 1e6);
}

/// `enqueueMicrotask(function)`: adds a function to V8's microtask queue.
pub fn enqueue_microtask(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Ok(function) = v8::Local::<v8::Function>::try_from(arguments.get(0)) {
        scope.enqueue_microtask(function);
    }
}

/// `reportError(error)`: records an uncaught error. The run fails with the first one reported.
pub fn report_error(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let state = State::current();
    let mut uncaught = state.uncaught.borrow_mut();
    if uncaught.is_none() {
        *uncaught = Some(v8::Global::new(scope, arguments.get(0)));
    }
}

/// `uncaughtMessage(error)`: returns `[message, script, line, column]`, as a console would report an uncaught error.
/// The position refers to the user's code, if it is known.
pub fn uncaught_message(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let thrown = arguments.get(0);
    let message = v8::Exception::create_message(scope, thrown).get(scope);
    let place = error_position(scope, thrown).unwrap_or_default();
    let script = if place.line > 0 { SCRIPT_NAME } else { "" };
    let script = v8::String::new(scope, script).expect("a short name");
    let [line, column] =
        [place.line, place.column].map(|number| v8::Integer::new_from_unsigned(scope, number));
    let told = [message.into(), script.into(), line.into(), column.into()];
    result.set(v8::Array::new_with_elements(scope, &told).into());
}

/// `checkpoint()`: runs the pending microtasks, as happens between two timers.
pub fn checkpoint(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    scope.perform_microtask_checkpoint();
    // The caller must stop too if a microtask has called `process.exit()`.
    if State::current().has_exited() {
        let isolate: &v8::Isolate = scope;
        isolate.terminate_execution();
    }
}

/// `stopping()`: returns whether the run is ending because of an uncaught error, an unhandled rejection or an exit.
pub fn stopping(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let state = State::current();
    let stopping = state.uncaught.borrow().is_some() || !state.rejections.borrow().is_empty();
    result.set_bool(stopping || state.has_exited());
}

/// `provokeArrayBufferLimit()`: forces an ArrayBuffer allocation to fail and returns V8's error message for it.
pub fn provoke_array_buffer_limit(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    v8::tc_scope!(let scope, scope);
    let source = v8::String::new(scope, "new ArrayBuffer(8192)").expect("a short string");
    let script = v8::Script::compile(scope, source, None).expect("valid code");
    without_array_buffers(|| script.run(scope));
    let error = scope.exception().and_then(|error| error.to_object(scope));
    let key = v8::String::new(scope, "message").expect("a short string");
    if let Some(message) = error.and_then(|error| error.get(scope, key.into())) {
        result.set(message);
    }
}
