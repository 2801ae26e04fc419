//! SQLite's sessions: changes are recorded, and applied to another database.

use core::ptr::{null, null_mut};
use std::ffi::{c_char, c_int, c_void};

use libsqlite3_sys as ffi;

use super::failure::check;
use super::functions::{CONFLICT, FILTER, decide};
use super::handles::Part;
use super::{Answer, Entered, Failure, Given, values};

/// `(schema, table)`: the handle of a session; without a table it records all.
pub fn record<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let (schema, table) = (given.text(scope, 0), given.text(scope, 1));
    let mut session = null_mut();
    // SAFETY: the connection is entered.
    check(unsafe {
        ffi::sqlite3session_create(entered.database(), schema.as_ptr(), &raw mut session)
    })?;
    let handle = entered.add(scope, Some(Part::Session(session)));
    let name = if table.is_empty() {
        null()
    } else {
        table.as_ptr()
    };
    // SAFETY: it has just been made, and copies the name.
    check(unsafe { ffi::sqlite3session_attach(session, name) })?;
    Ok(Some(handle))
}

/// `(asPatch)`: what a session has recorded.
pub fn recorded<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let Some(Part::Session(session)) = entered.part() else {
        return Err(Failure::State("session is not open"));
    };
    let write = if given.is_true(0) {
        ffi::sqlite3session_patchset
    } else {
        ffi::sqlite3session_changeset
    };
    let (mut length, mut bytes) = (0, null_mut());
    // SAFETY: the session is alive, and the bytes are the caller's.
    unsafe {
        check(write(session, &raw mut length, &raw mut bytes))?;
        Ok(Some(values::take_bytes(scope, bytes.cast(), length.into())))
    }
}

/// `(changes)`: whether they were applied, and not given up at a conflict.
pub fn apply<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let mut bytes = given.bytes(0);
    let length = c_int::try_from(bytes.len()).map_err(|_| Failure::of_code(ffi::SQLITE_TOOBIG))?;
    // SAFETY: the connection is entered, and no callback reaches this copy of the bytes.
    let code = unsafe {
        ffi::sqlite3changeset_apply(
            entered.database(),
            length,
            bytes.as_mut_ptr().cast(),
            Some(on_table),
            Some(on_conflict),
            null_mut(),
        )
    };
    if code != ffi::SQLITE_ABORT {
        check(code)?;
    }
    Ok(Some(v8::Boolean::new(scope, code == ffi::SQLITE_OK).into()))
}

unsafe extern "C" fn on_table(_: *mut c_void, table: *const c_char) -> c_int {
    // SAFETY: SQLite's text.
    unsafe { decide(FILTER, 0, &[table]) }.unwrap_or(0)
}

unsafe extern "C" fn on_conflict(
    _: *mut c_void,
    kind: c_int,
    _: *mut ffi::sqlite3_changeset_iter,
) -> c_int {
    // SAFETY: there are no texts.
    unsafe { decide(CONFLICT, kind, &[]) }.unwrap_or(ffi::SQLITE_CHANGESET_ABORT)
}
