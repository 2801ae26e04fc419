//! Additional host functions for Node's built-in modules.

use super::SCRIPT_PREFIX;
use crate::address_space::written_pages;
use crate::positions::is_submitted_script;
use crate::run_state::{Exit, State, array_buffers};

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "asyncContext" => async_context,
        "setAsyncContext" => set_async_context,
        "exitRun" => exit_run,
        "isCalledFromModule" => is_called_from_module,
        "setPromiseHooks" => set_promise_hooks,
        "memoryUsage" => memory_usage,
        "fetchPages" => fetch_pages,
        "warn" => warn,
        "fileOfFunction" => file_of_function,
        "filesOnStack" => files_on_stack,
    });
}

/// `asyncContext()`: returns the current async context, which V8 propagates to promise reactions.
pub fn async_context(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set(scope.get_continuation_preserved_embedder_data());
}

/// `setAsyncContext(value)`: sets the current async context.
pub fn set_async_context(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    scope.set_continuation_preserved_embedder_data(arguments.get(0));
}

/// `exitRun(error)`: ends the run at V8's next check for interrupts, past all handlers. Without `error`, it succeeds.
pub fn exit_run(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let error = arguments.get(0);
    let exit = if error.is_undefined() {
        Exit::Success
    } else {
        Exit::Failure(v8::Global::new(scope, error))
    };
    State::current().exit.replace(Some(exit));
    let isolate: &v8::Isolate = scope;
    isolate.terminate_execution();
}

/// `isCalledFromModule()`: returns whether the calling function was itself called by code in a file, a package or a
/// built-in module, rather than by code that was sent as text, by `eval` or by the warm-up.
fn is_called_from_module(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let name = v8::StackTrace::current_stack_trace(scope, 2)
        .filter(|trace| trace.get_frame_count() == 2)
        .and_then(|trace| trace.get_frame(scope, 1))
        .and_then(|frame| frame.get_script_name_or_source_url(scope))
        .map_or_else(String::new, |name| name.to_rust_string_lossy(scope));
    let is_warm_up = name.strip_prefix(SCRIPT_PREFIX) == Some("run/warm_up");
    result.set_bool(!name.is_empty() && !is_submitted_script(&name) && !is_warm_up);
}

/// `setPromiseHooks(init, before, after, settled)`: replaces V8's promise hooks. Each may be undefined.
fn set_promise_hooks(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let hook = |index| v8::Local::<v8::Function>::try_from(arguments.get(index)).ok();
    scope.set_promise_hooks(hook(0), hook(1), hook(2), hook(3));
}

/// `memoryUsage()`: returns `[heapTotal, heapUsed, external, heapLimit, arrayBuffers]` in bytes.
pub fn memory_usage(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let heap = scope.get_heap_statistics();
    let told = [
        heap.total_heap_size(),
        heap.used_heap_size(),
        heap.external_memory(),
        heap.heap_size_limit(),
        array_buffers::used_bytes(),
    ];
    let told = told.map(|bytes| v8::Number::new(scope, bytes as f64).into());
    result.set(v8::Array::new_with_elements(scope, &told).into());
}

/// `fetchPages(bytes)`: prefaults a buffer that is about to be filled. Faulting in each page on its first write costs
/// several times as much.
pub fn fetch_pages(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Ok(view) = v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(0)) {
        let start = view.data() as usize;
        written_pages::fetch_inside(start..start + view.byte_length());
    }
}

/// `warn(text)`: adds a warning to the run, unless it has the same one.
fn warn(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    const WARNINGS_MAX: usize = 16;
    let text = arguments.get(0).to_rust_string_lossy(scope);
    let state = State::current();
    let mut warnings = state.warnings.borrow_mut();
    if warnings.len() < WARNINGS_MAX && !warnings.contains(&text) {
        warnings.push(text);
    }
}

/// `fileOfFunction(value)`: returns the path or URL of the script that defines a function.
fn file_of_function(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Ok(function) = v8::Local::<v8::Function>::try_from(arguments.get(0))
        && let Some(name) = function.get_script_origin(scope).resource_name()
    {
        result.set(name);
    }
}

/// `filesOnStack()`: returns the scripts of the innermost frames, one on each line.
fn files_on_stack(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    const FRAMES_MAX: usize = 64;
    let mut files = Vec::new();
    if let Some(trace) = v8::StackTrace::current_stack_trace(scope, FRAMES_MAX) {
        let names = (0..trace.get_frame_count())
            .filter_map(|index| trace.get_frame(scope, index)?.get_script_name(scope));
        files.extend(names.map(|name| name.to_rust_string_lossy(scope)));
    }
    result.set(
        v8::String::new(scope, &files.join("\n"))
            .unwrap_or_else(|| v8::String::empty(scope))
            .into(),
    );
}
