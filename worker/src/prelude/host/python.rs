//! Host functions for the Python interpreter's life cycle.

use worker_protocol::FatalKind;

use super::crypto::random::fill_from_kernel;
use crate::run_state::{State, exit_fatally};

const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// `markPythonLoaded(glueRevision)`: records that the interpreter is ready.
pub fn mark_loaded(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let revision = arguments.get(0).uint32_value(scope).unwrap_or(0);
    let state = State::current();
    state.has_python.set(true);
    state.python_glue_revision.set(revision);
}

/// `abortPython(message)`: exits the process, so that the interpreter's state is never committed.
pub fn abort(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut message = arguments.get(0).to_rust_string_lossy(scope);
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    exit_fatally(FatalKind::Interpreter, message);
}

/// `fillSeed(view)`: fills a view with random bytes that the run's code may never use, so no read is recorded.
pub fn fill_seed(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(view) = v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(0)) else {
        return;
    };
    let length = view.byte_length();
    if length > 0 {
        // SAFETY: a view that is not empty is attached and in bounds, and no JavaScript runs during the call.
        fill_from_kernel(unsafe { core::slice::from_raw_parts_mut(view.data().cast(), length) });
    }
}
