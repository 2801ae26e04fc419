//! Callbacks from SQLite into JavaScript. An exception in a callback is deferred until SQLite has returned.

use std::cell::{Cell, OnceCell};

use super::{Failure, Result, Value};

/// The state shared by the callbacks of one operation.
struct Frame<'s> {
    context: v8::Local<'s, v8::Context>,
    listener: Option<v8::Local<'s, v8::Function>>,
    /// The first failure. Any later SQLite error is only a consequence of it.
    failure: OnceCell<Failure>,
}

thread_local! {
    /// The `Frame` of the innermost operation.
    static FRAME: Cell<*const ()> = const { Cell::new(core::ptr::null()) };
    static FILES: OnceCell<(v8::Global<v8::Function>, v8::Global<v8::Uint8Array>)> = const { OnceCell::new() };
    /// Set during a file callback. It may call methods that user code replaced, and must not re-enter SQLite.
    static IN_FILE_CALLBACK: Cell<bool> = const { Cell::new(false) };
}

pub fn set_files(
    scope: &v8::PinScope<'_, '_>,
    on_file: v8::Local<'_, v8::Function>,
    room: v8::Local<'_, v8::Uint8Array>,
) {
    FILES.with(|files| {
        files.get_or_init(|| {
            (
                v8::Global::new(scope, on_file),
                v8::Global::new(scope, room),
            )
        });
    });
}

/// Returns whether an operation is in progress.
pub fn is_operation_active() -> bool {
    !FRAME.get().is_null()
}

/// Runs `operation` with callbacks into JavaScript enabled. A callback's failure overrides the result.
pub fn with_callbacks<'s, T>(
    context: v8::Local<'s, v8::Context>,
    listener: Option<v8::Local<'s, v8::Function>>,
    operation: impl FnOnce() -> Result<T>,
) -> Result<T> {
    if IN_FILE_CALLBACK.get() {
        return Err(Failure::State(
            "SQLite cannot be called while it is reading or writing a file",
        ));
    }
    let frame = Frame {
        context,
        listener,
        failure: OnceCell::new(),
    };
    let outer = FRAME.replace((&raw const frame).cast());
    let result = operation();
    FRAME.set(outer);
    frame.failure.into_inner().map_or(result, Err)
}

/// Runs `body` in a new handle scope. If it fails, the current operation fails with the same error.
fn in_frame<T>(
    body: impl FnOnce(&mut v8::PinScope<'_, '_>, &Frame<'_>) -> Result<Option<T>>,
) -> Option<T> {
    // SAFETY: the frame lives in `with_callbacks`, further up the stack, which resets the pointer before it returns.
    let frame = unsafe { FRAME.get().cast::<Frame<'_>>().as_ref() }?;
    // SAFETY: V8 called the operation in this context, and the operation's scope is unused until SQLite returns.
    let scope = std::pin::pin!(unsafe { v8::CallbackScope::new(frame.context) });
    let scope = &mut scope.init();
    v8::scope!(let scope, scope);
    body(scope, frame).unwrap_or_else(|failure| {
        frame.failure.get_or_init(|| failure);
        None
    })
}

/// Calls a JavaScript function and converts an exception into a `Failure`.
pub fn call<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    function: v8::Local<'s, v8::Function>,
    arguments: &[Value<'s>],
) -> Result<Value<'s>> {
    let undefined: Value<'s> = v8::undefined(scope).into();
    v8::tc_scope!(let scope, scope);
    function.call(scope, undefined, arguments).ok_or_else(|| {
        // The failure becomes an exception, which must not replace the termination by `process.exit()`.
        if scope.has_terminated() {
            let isolate: &v8::Isolate = scope;
            isolate.terminate_execution();
        }
        let thrown = scope.exception().unwrap_or(undefined);
        Failure::Thrown(v8::Global::new(scope, thrown))
    })
}

/// Runs `body` with the operation's listener. Returns `None` if there is none, or this or an earlier callback failed.
pub fn with_listener<T>(
    body: impl for<'s> FnOnce(&mut v8::PinScope<'s, '_>, v8::Local<'s, v8::Function>) -> Result<T>,
) -> Option<T> {
    in_frame(|scope, frame| match (frame.listener, frame.failure.get()) {
        (Some(listener), None) => {
            let listener = v8::Local::new(scope, listener);
            body(scope, listener).map(Some)
        }
        _ => Ok(None),
    })
}

/// A file operation on the workspace. The order must match `internal/sqlite/files.js`.
#[derive(Clone, Copy)]
pub enum FileOperation {
    Open,
    Close,
    Read,
    Write,
    Truncate,
    Size,
    Identity,
    Remove,
    Exists,
    FullPath,
    Refresh,
    Lock,
    Sync,
}

/// The size of the transfer buffer, which limits the bytes per workspace read or write.
pub const TRANSFER_BUFFER_BYTES: usize = 64 << 10;

/// Performs a file operation, passing `sent` to it and copying its output to `received`. Returns its numeric result
/// or an errno. The errno is 0 if the callback threw or could not run.
pub fn call_file_operation(
    ask: FileOperation,
    numbers: [i64; 2],
    sent: &[u8],
    received: &mut [u8],
) -> core::result::Result<i64, i32> {
    let answer = in_frame(|scope, _| {
        let files = FILES.with(|files| {
            let (on_file, room) = files.get()?;
            Some((v8::Local::new(scope, on_file), v8::Local::new(scope, room)))
        });
        // User code can obtain the transfer buffer and detach it.
        let Some((on_file, room)) =
            files.filter(|(_, room)| room.byte_length() >= sent.len().max(TRANSFER_BUFFER_BYTES))
        else {
            return Ok(None);
        };
        // SAFETY: the view's length was just checked, and no JavaScript has run since.
        unsafe {
            room.data()
                .cast::<u8>()
                .copy_from(sent.as_ptr(), sent.len())
        };
        let length = if sent.is_empty() {
            received.len()
        } else {
            sent.len()
        };
        let arguments = [ask as i64, length as i64, numbers[0], numbers[1]];
        let arguments = arguments.map(|number| v8::Number::new(scope, number as f64).into());
        IN_FILE_CALLBACK.set(true);
        let answer = call(scope, on_file, &arguments);
        IN_FILE_CALLBACK.set(false);
        let is_whole = room.copy_contents(received) == received.len();
        Ok(super::values::number(answer?).filter(|_| is_whole))
    });
    match answer {
        Some(number) if number >= 0.0 => Ok(number as i64),
        Some(errno) => Err(-errno as i32),
        None => Err(0),
    }
}
