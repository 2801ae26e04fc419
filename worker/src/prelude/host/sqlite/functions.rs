//! Functions of the code in SQL, and its authorizer. The listener knows each by a number, which is its first argument.

use std::ffi::{c_char, c_int, c_void};
use std::rc::Rc;

use libsqlite3_sys as ffi;

use super::callbacks::{call, with_listener};
use super::handles::Connection;
use super::values::{self, Sql};
use super::{Answer, Entered, Failure, Given, Result, Value};

/// The numbers of `internal/sqlite/connection.js` that are no function's.
const AUTHORIZER: c_int = -1;
pub const FILTER: c_int = -2;
pub const CONFLICT: c_int = -3;

/// What is asked of a function, as `internal/sqlite/functions.js` has it.
const SCALAR: u8 = 0;
const STEP: u8 = 1;
const INVERSE: u8 = 2;
const VALUE: u8 = 3;
const FINAL: u8 = 4;

/// What SQLite keeps with a function.
struct Function {
    number: c_int,
    takes_bigints: bool,
}

/// `(name, number, arity, takesBigInts, deterministic, directOnly, isAggregate, hasInverse)`.
pub fn define<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let (name, arity) = (given.text(scope, 0), given.integer(2));
    let function = Function {
        number: given.integer(1),
        takes_bigints: given.is_true(3),
    };
    let function = Box::into_raw(Box::new(function)).cast();
    let flag = |at, flag| if given.is_true(at) { flag } else { 0 };
    let flags =
        ffi::SQLITE_UTF8 | flag(4, ffi::SQLITE_DETERMINISTIC) | flag(5, ffi::SQLITE_DIRECTONLY);
    let (database, has_inverse) = (entered.database(), given.is_true(7));
    // SAFETY: the connection is entered. SQLite calls `forget` once, also when it refuses the function.
    entered.check(unsafe {
        if given.is_true(6) {
            ffi::sqlite3_create_window_function(
                database,
                name.as_ptr(),
                arity,
                flags,
                function,
                Some(on_call::<STEP>),
                Some(on_result::<FINAL>),
                has_inverse.then_some(on_result::<VALUE>),
                has_inverse.then_some(on_call::<INVERSE>),
                Some(forget),
            )
        } else {
            ffi::sqlite3_create_function_v2(
                database,
                name.as_ptr(),
                arity,
                flags,
                function,
                Some(on_call::<SCALAR>),
                None,
                None,
                Some(forget),
            )
        }
    })?;
    Ok(None)
}

unsafe extern "C" fn forget(function: *mut c_void) {
    // SAFETY: the box of `define`.
    drop(unsafe { Box::from_raw(function.cast::<Function>()) });
}

unsafe extern "C" fn on_result<const ASKED: u8>(context: *mut ffi::sqlite3_context) {
    // SAFETY: SQLite's context, and no arguments.
    unsafe { on_call::<ASKED>(context, 0, core::ptr::null_mut()) }
}

/// Calls `listener(number, asked, group, isFirst, …arguments)`; `group` tells apart what an aggregate sums up at once.
unsafe extern "C" fn on_call<const ASKED: u8>(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    given: *mut *mut ffi::sqlite3_value,
) {
    let result = with_listener(|scope, listener| {
        // SAFETY: the box of `define`; no function is replaced while SQLite is at work.
        let function = unsafe { &*ffi::sqlite3_user_data(context).cast::<Function>() };
        let (mut group, mut is_first) = (0, false);
        if ASKED != SCALAR {
            // SAFETY: an aggregate's context has this byte for each group, zero at first.
            let seen = unsafe {
                ffi::sqlite3_aggregate_context(context, 1)
                    .cast::<bool>()
                    .as_mut()
            };
            let seen = seen.ok_or_else(|| Failure::of_code(ffi::SQLITE_NOMEM))?;
            is_first = !core::mem::replace(seen, true);
            group = core::ptr::from_mut(seen).addr();
        }
        let mut arguments: Vec<Value<'_>> = vec![
            v8::Integer::new(scope, function.number).into(),
            v8::Integer::new(scope, ASKED.into()).into(),
            v8::Number::new(scope, group as f64).into(),
            v8::Boolean::new(scope, is_first).into(),
        ];
        for at in 0..count as usize {
            // SAFETY: SQLite gives so many values.
            arguments.push(unsafe { values::read(scope, *given.add(at), function.takes_bigints) }?);
        }
        let result = call(scope, listener, &arguments)?;
        result_of(scope, result)
    });
    // SAFETY: SQLite's context.
    unsafe {
        match result {
            None => ffi::sqlite3_result_error_code(context, ffi::SQLITE_ERROR),
            Some(_) if matches!(ASKED, STEP | INVERSE) => {}
            Some(result) => result.give(context),
        }
    }
}

fn result_of(scope: &v8::PinScope<'_, '_>, value: Value<'_>) -> Result<Sql> {
    let message = match Sql::of(scope, value) {
        Some(result) => return Ok(result),
        None if value.is_undefined() => return Ok(Sql::Null),
        None if value.is_big_int() => {
            return Err(Failure::Range(
                "BigInt value is too large for SQLite".to_owned(),
            ));
        }
        None if value.is_promise() => "Asynchronous user-defined functions are not supported",
        None => "Returned JavaScript value cannot be converted to a SQLite value",
    };
    Err(Failure::Sqlite(ffi::SQLITE_ERROR, message.to_owned()))
}

/// Calls `listener(number, code, …texts)`, which answers with a number.
///
/// # Safety
/// Each text is null, or has a zero at its end.
pub unsafe fn decide(number: c_int, code: c_int, texts: &[*const c_char]) -> Option<c_int> {
    with_listener(|scope, listener| {
        let mut arguments =
            Vec::from([number, code].map(|whole| values::integer(scope, whole.into(), false)));
        for text in texts {
            // SAFETY: the caller's word.
            arguments.push(unsafe { values::text(scope, *text) }?);
        }
        let answer = call(scope, listener, &arguments)?;
        Ok(values::number(answer).map_or(-1, |answer| answer as c_int))
    })
}

/// `(isOn)`.
pub fn authorize<'s>(
    _: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let connection = Rc::as_ptr(&entered.connection).cast_mut().cast();
    // SAFETY: the connection is entered, and is closed before its record goes.
    entered.check(unsafe {
        ffi::sqlite3_set_authorizer(
            entered.database(),
            given.is_true(0).then_some(on_action),
            connection,
        )
    })?;
    Ok(None)
}

/// SQLite is in the midst of compiling, and its connection must stay as it is.
unsafe extern "C" fn on_action(
    connection: *mut c_void,
    action: c_int,
    first: *const c_char,
    second: *const c_char,
    schema: *const c_char,
    trigger: *const c_char,
) -> c_int {
    // SAFETY: the record that `authorize` gave, and SQLite's texts.
    let verdict = unsafe {
        (*connection.cast::<Connection>())
            .sealed(|| decide(AUTHORIZER, action, &[first, second, schema, trigger]))
    };
    verdict.unwrap_or(ffi::SQLITE_DENY)
}
