//! The Rust functions that the prelude's JavaScript calls.

/// Defines Rust functions as properties of an object.
macro_rules! define {
    ($scope:ident, $object:ident, { $($name:literal => $function:path,)* }) => { $(
        let key = v8::String::new($scope, $name).expect("a short name");
        let function = v8::Function::new($scope, $function).expect("memory at start");
        function.set_name(key);
        $object.set($scope, key.into(), function.into());
    )* };
}

mod base64;
mod blocking_calls;
mod buffer_text;
mod bytes;
mod calls;
mod clone;
mod compression;
mod control;
mod crypto;
mod hidden_state;
mod http_parser;
mod idna;
mod inspect;
pub mod module_code;
mod module_files;
mod module_text;
mod modules;
mod native_handle;
mod node;
mod origin;
mod prepared;
mod promise_graph;
mod python;
mod sqlite;
mod stack_trace;
mod text;
mod time_zone;
mod url;
mod vm;

use std::cell::RefCell;

pub use crypto::random::wipe_random_buffer;
pub use module_files::fill_import_meta;
pub use module_text::with_source_positions;
pub use modules::on_import;
pub use prepared::set_eager_compilation;
pub use stack_trace::map_stack_traces;
pub use vm::may_compile_wasm;

/// The prefix of the prelude's script names, which distinguishes their stack frames from the user's.
pub const SCRIPT_PREFIX: &str = "internal:";

/// The value of `navigator.userAgent`.
const USER_AGENT: &str = concat!("mcp-v8/", env!("CARGO_PKG_VERSION"));

thread_local! {
    /// The `internal` object that the prelude shares with Rust.
    static INTERNAL: RefCell<Option<v8::Global<v8::Object>>> = const { RefCell::new(None) };
}

/// Stores `internal` for the host functions that call back into the prelude.
pub fn set_internal<'s>(scope: &v8::PinScope<'s, '_>, internal: v8::Local<'s, v8::Object>) {
    let internal = v8::Global::new(scope, internal);
    INTERNAL.with(|known| known.replace(Some(internal)));
}

/// Looks up the function `internal[name]`. Returns `None` if it is not defined yet.
fn internal_function<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
) -> Option<v8::Local<'s, v8::Function>> {
    let internal = INTERNAL.with(|known| known.borrow().clone())?;
    let internal = v8::Local::new(scope, internal);
    let key = v8::String::new(scope, name)?;
    internal.get(scope, key.into())?.try_into().ok()
}

/// Calls `internal[name]`. Returns `None` if it is not defined yet or throws.
pub fn call_internal<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
    arguments: &[v8::Local<'s, v8::Value>],
) -> Option<v8::Local<'s, v8::Value>> {
    let function = internal_function(scope, name)?;
    let undefined = v8::undefined(scope).into();
    function.call(scope, undefined, arguments)
}

/// Like [`call_internal`], but discards an exception.
pub fn call_internal_caught<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    name: &str,
    arguments: &[v8::Local<'s, v8::Value>],
) -> Option<v8::Local<'s, v8::Value>> {
    v8::tc_scope!(let scope, scope);
    call_internal(scope, name, arguments)
}

/// Builds the `host` object.
pub fn object<'s>(scope: &mut v8::PinScope<'s, '_>) -> v8::Local<'s, v8::Object> {
    let host = v8::Object::new(scope);
    define!(scope, host, {
        "print" => control::print,
        "nowMs" => control::now_ms,
        "activeMs" => control::active_ms,
        "setTimeZone" => time_zone::set_time_zone,
        "untrackedNowMs" => control::untracked_now_ms,
        "untrackedDateMs" => control::untracked_date_ms,
        "recordClockRead" => control::record_clock_read,
        "timeOriginMs" => control::time_origin_ms,
        "enqueueMicrotask" => control::enqueue_microtask,
        "reportError" => control::report_error,
        "uncaughtMessage" => control::uncaught_message,
        "checkpoint" => control::checkpoint,
        "stopping" => control::stopping,
        "provokeArrayBufferLimit" => control::provoke_array_buffer_limit,
        "abortPython" => python::abort,
        "fillSeed" => python::fill_seed,
        "markPythonLoaded" => python::mark_loaded,
        "multiplyMatrices" => python::multiply_matrices,
        "sqlite" => sqlite::sqlite,
        "prepareSqlite" => sqlite::prepare_sqlite,
        "callNode" => calls::call_node,
        "findCleanup" => origin::find_cleanup,
        "traceCall" => crate::wait_trace::trace_call,
        "traceSleep" => crate::wait_trace::trace_sleep,
        "traceWake" => crate::wait_trace::trace_wake,
        "sendPiece" => calls::send_piece,
        "wantPiece" => calls::want_piece,
        "closeCall" => calls::close_call,
        "abandonCall" => calls::abandon_call,
        "askNode" => blocking_calls::ask_node,
        "dropBytes" => blocking_calls::drop_bytes,
        "structuredClone" => clone::structured_clone,
        "isPromiseWanted" => promise_graph::is_promise_wanted,
        "isPromiseAwaited" => promise_graph::is_promise_awaited,
        "interestIn" => promise_graph::interest_in,
        "compileModule" => module_files::compile_module,
        "makeModule" => module_files::make_module,
        "linkModule" => module_files::link_module,
        "instantiateModule" => module_files::instantiate_module,
        "evaluateModule" => module_files::evaluate_module,
        "isModuleAsync" => module_files::is_module_async,
        "namespaceOfModule" => module_files::namespace_of_module,
        "forgetModule" => module_files::forget_module,
        "fetchPrepared" => prepared::fetch_prepared,
        "preparedText" => prepared::prepared_text,
        "dropPrepared" => prepared::drop_prepared,
        "beginPreparing" => prepared::begin_preparing,
        "endPreparing" => prepared::end_preparing,
    });
    crypto::install(scope, host);
    compression::install(scope, host);
    node::install(scope, host);
    modules::install(scope, host);
    module_text::install(scope, host);
    inspect::install(scope, host);
    hidden_state::install(scope, host);
    text::install(scope, host);
    base64::install(scope, host);
    buffer_text::install(scope, host);
    url::install(scope, host);
    bytes::install(scope, host);
    idna::install(scope, host);
    http_parser::install(scope, host);
    vm::install(scope, host);
    for pair in [
        ["userAgent", USER_AGENT],
        ["sqliteVersion", &sqlite::VERSION.to_string_lossy()],
        ["machine", std::env::consts::ARCH],
        ["v8Version", v8::V8::get_version()],
        ["preparedStamp", &prepared::stamp()],
    ] {
        let [key, text] = pair.map(|text| v8::String::new(scope, text));
        let (key, text) = (key.expect("a short name"), text.expect("a short text"));
        host.set(scope, key.into(), text.into());
    }
    host
}

/// Copies bytes into a new `Uint8Array`.
pub fn uint8_array<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    bytes: &[u8],
) -> v8::Local<'s, v8::Uint8Array> {
    let buffer = array_buffer(scope, bytes);
    v8::Uint8Array::new(scope, buffer, 0, bytes.len()).expect("a view of a whole buffer")
}

fn array_buffer<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    bytes: &[u8],
) -> v8::Local<'s, v8::ArrayBuffer> {
    let buffer = v8::ArrayBuffer::new(scope, bytes.len());
    if let Some(data) = buffer.data() {
        // SAFETY: the buffer is new and has exactly this length.
        unsafe {
            data.cast::<u8>()
                .as_ptr()
                .copy_from_nonoverlapping(bytes.as_ptr(), bytes.len())
        };
    }
    buffer
}

/// Copies the bytes of an ArrayBuffer view. Returns `None` for any other value.
pub fn view_bytes(value: v8::Local<'_, v8::Value>) -> Option<Vec<u8>> {
    bytes::with_view_bytes(value, <[u8]>::to_vec)
}

/// Removes the prelude's own frames from a stack trace.
pub fn without_prelude_frames(stack: &str) -> String {
    let marks = [format!("({SCRIPT_PREFIX}"), format!("at {SCRIPT_PREFIX}")];
    let lines = stack.lines().filter(|line| {
        !(line.trim_start().starts_with("at ") && marks.iter().any(|mark| line.contains(mark)))
    });
    lines.collect::<Vec<_>>().join("\n")
}
