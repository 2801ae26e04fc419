//! The way from SQLite back into JavaScript. What is thrown there waits until SQLite has returned.

use std::cell::{Cell, OnceCell};

use super::{Failure, Result, Value};

/// What the callbacks of one operation share.
struct Frame<'s> {
    context: v8::Local<'s, v8::Context>,
    listener: Option<v8::Local<'s, v8::Function>>,
    /// The first one; what SQLite says afterwards only follows from it.
    failure: OnceCell<Failure>,
}

thread_local! {
    /// The `Frame` of the innermost operation.
    static FRAME: Cell<*const ()> = const { Cell::new(core::ptr::null()) };
    static FILES: OnceCell<(v8::Global<v8::Function>, v8::Global<v8::Uint8Array>)> = const { OnceCell::new() };
    /// Files are JavaScript, which calls methods that code can replace; SQLite expects no call from there.
    static IS_AT_FILE: Cell<bool> = const { Cell::new(false) };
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

/// Whether an operation is under way.
pub fn is_inside() -> bool {
    !FRAME.get().is_null()
}

/// Runs an operation, during which SQLite can call back.
pub fn during<'s, T>(
    context: v8::Local<'s, v8::Context>,
    listener: Option<v8::Local<'s, v8::Function>>,
    operation: impl FnOnce() -> Result<T>,
) -> Result<T> {
    if IS_AT_FILE.get() {
        return Err(Failure::State(
            "SQLite is reading or writing a file: call it after that",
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

/// Runs `body` in a scope of its own; its failure becomes that of the operation.
fn in_frame<T>(
    body: impl FnOnce(&mut v8::PinScope<'_, '_>, &Frame<'_>) -> Result<Option<T>>,
) -> Option<T> {
    // SAFETY: `during` takes the pointer back before its frame ends, and is further up on the stack.
    let frame = unsafe { FRAME.get().cast::<Frame<'_>>().as_ref() }?;
    // SAFETY: V8 has called the operation in this context, and its scope rests until SQLite returns.
    let scope = std::pin::pin!(unsafe { v8::CallbackScope::new(frame.context) });
    let scope = &mut scope.init();
    v8::scope!(let scope, scope);
    body(scope, frame).unwrap_or_else(|failure| {
        frame.failure.get_or_init(|| failure);
        None
    })
}

/// Calls a function, and catches what it throws.
pub fn call<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    function: v8::Local<'s, v8::Function>,
    arguments: &[Value<'s>],
) -> Result<Value<'s>> {
    let undefined: Value<'s> = v8::undefined(scope).into();
    v8::tc_scope!(let scope, scope);
    function.call(scope, undefined, arguments).ok_or_else(|| {
        let thrown = scope.exception().unwrap_or(undefined);
        Failure::Thrown(v8::Global::new(scope, thrown))
    })
}

/// Gives `body` the operation's listener. Nothing when it fails, or when a callback has failed before.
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

/// What is asked of the workspace, in the order of `internal/sqlite/files.js`.
#[derive(Clone, Copy)]
pub enum Ask {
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
}

/// How many bytes go to or from the workspace at once.
pub const ROOM_BYTES: usize = 64 << 10;

/// Asks the workspace, with bytes for it and room for its own. Gives a number, or the errno; that is 0 where something
/// was thrown.
pub fn ask_files(
    ask: Ask,
    numbers: [i64; 2],
    sent: &[u8],
    received: &mut [u8],
) -> core::result::Result<i64, i32> {
    let answer = in_frame(|scope, _| {
        let files = FILES.with(|files| {
            let (on_file, room) = files.get()?;
            Some((v8::Local::new(scope, on_file), v8::Local::new(scope, room)))
        });
        // Code can get hold of the room, and detach it.
        let Some((on_file, room)) =
            files.filter(|(_, room)| room.byte_length() >= sent.len().max(ROOM_BYTES))
        else {
            return Ok(None);
        };
        // SAFETY: the view is that long, and no code has run since it said so.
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
        IS_AT_FILE.set(true);
        let answer = call(scope, on_file, &arguments);
        IS_AT_FILE.set(false);
        let is_whole = room.copy_contents(received) == received.len();
        Ok(super::values::number(answer?).filter(|_| is_whole))
    });
    match answer {
        Some(number) if number >= 0.0 => Ok(number as i64),
        Some(errno) => Err(-errno as i32),
        None => Err(0),
    }
}
