//! Operations on a connection as a whole.

use core::ptr::{null, null_mut};
use std::ffi::{CStr, c_int};

use libsqlite3_sys as ffi;

use super::{Answer, Entered, Failure, Given, Result, handles, values};

/// A connection, which the caller has to close.
pub fn connect(path: &CStr, is_read_only: bool) -> Result<*mut ffi::sqlite3> {
    let access = if is_read_only {
        ffi::SQLITE_OPEN_READONLY
    } else {
        ffi::SQLITE_OPEN_READWRITE | ffi::SQLITE_OPEN_CREATE
    };
    let mut raw = null_mut();
    // SAFETY: also one that failed to open tells why, and has to be closed.
    unsafe {
        if ffi::sqlite3_open_v2(
            path.as_ptr(),
            &raw mut raw,
            access | ffi::SQLITE_OPEN_URI,
            null(),
        ) != ffi::SQLITE_OK
        {
            let failure = Failure::last_of(raw);
            ffi::sqlite3_close(raw);
            return Err(failure);
        }
    }
    Ok(raw)
}

/// # Safety
/// The connection is open, and the option is one that is on or off.
unsafe fn switch(database: *mut ffi::sqlite3, option: c_int, is_on: bool) {
    // SAFETY: the caller's word; such options take these two arguments.
    unsafe { ffi::sqlite3_db_config(database, option, c_int::from(is_on), null_mut::<c_int>()) };
}

/// `(path, readOnly, foreignKeys, doubleQuotedStrings, defensive, timeout)`: a handle.
pub fn open<'s>(scope: &mut v8::PinScope<'s, '_>, given: &Given<'_, 's>) -> Answer<'s> {
    let raw = connect(&given.text(scope, 0), given.is_true(1))?;
    // SAFETY: it has just been opened.
    unsafe {
        switch(raw, ffi::SQLITE_DBCONFIG_ENABLE_FKEY, given.is_true(2));
        switch(raw, ffi::SQLITE_DBCONFIG_DQS_DML, given.is_true(3));
        switch(raw, ffi::SQLITE_DBCONFIG_DQS_DDL, given.is_true(3));
        switch(raw, ffi::SQLITE_DBCONFIG_DEFENSIVE, given.is_true(4));
        ffi::sqlite3_busy_timeout(raw, given.integer(5));
    }
    Ok(Some(handles::own(scope, raw)))
}

/// Of a connection or any of its parts.
pub fn close<'s>(_: &mut v8::PinScope<'s, '_>, entered: &Entered, _: &Given<'_, 's>) -> Answer<'s> {
    entered.close();
    Ok(None)
}

/// `(sql)`.
pub fn exec<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let sql = given.text(scope, 0);
    // SAFETY: the connection is entered.
    entered.check(unsafe {
        ffi::sqlite3_exec(
            entered.database(),
            sql.as_ptr(),
            None,
            null_mut(),
            null_mut(),
        )
    })?;
    Ok(None)
}

pub fn is_transaction<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    _: &Given<'_, 's>,
) -> Answer<'s> {
    // SAFETY: the connection is entered.
    let is_open = unsafe { ffi::sqlite3_get_autocommit(entered.database()) } == 0;
    Ok(Some(v8::Boolean::new(scope, is_open).into()))
}

/// `(schema)`: its file; empty or null without one.
pub fn location<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let schema = given.text(scope, 0);
    // SAFETY: the connection is entered, and the name is copied at once.
    unsafe {
        values::text(
            scope,
            ffi::sqlite3_db_filename(entered.database(), schema.as_ptr()),
        )
    }
    .map(Some)
}

/// `(which, value)`: what it was before. A negative value changes nothing.
pub fn limit<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    // SAFETY: the connection is entered; SQLite checks both numbers.
    let before =
        unsafe { ffi::sqlite3_limit(entered.database(), given.integer(0), given.integer(1)) };
    Ok(Some(v8::Integer::new(scope, before).into()))
}

/// `(isOn)`.
pub fn defend<'s>(
    _: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    // SAFETY: the connection is entered.
    unsafe {
        switch(
            entered.database(),
            ffi::SQLITE_DBCONFIG_DEFENSIVE,
            given.is_true(0),
        )
    };
    Ok(None)
}

/// `(schema)`: the bytes that its file would have.
pub fn serialize<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let schema = given.text(scope, 0);
    let mut length = 0;
    // SAFETY: the connection is entered; without flags the bytes are a copy for the caller.
    unsafe {
        let bytes = ffi::sqlite3_serialize(entered.database(), schema.as_ptr(), &raw mut length, 0);
        if bytes.is_null() && length != 0 {
            let message = format!("database {schema:?} is unknown, locked or can't be read");
            return Err(Failure::Sqlite(ffi::SQLITE_ERROR, message));
        }
        Ok(Some(values::take_bytes(scope, bytes, length)))
    }
}

/// `(schema, bytes)`: it is a database in memory from then on.
pub fn deserialize<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    entered: &Entered,
    given: &Given<'_, 's>,
) -> Answer<'s> {
    let (schema, bytes) = (given.text(scope, 0), given.bytes(1));
    // SAFETY: the connection is entered.
    if unsafe { ffi::sqlite3_get_autocommit(entered.database()) } == 0 {
        return Err(Failure::State("a transaction is open: end it first"));
    }
    entered.close_readers();
    let length = bytes.len() as i64;
    let flags = ffi::SQLITE_DESERIALIZE_FREEONCLOSE | ffi::SQLITE_DESERIALIZE_RESIZEABLE;
    // SAFETY: the connection is entered, and nothing reads it. The copy is SQLite's, also when the call fails.
    entered.check(unsafe {
        let copy = ffi::sqlite3_malloc64(length as u64).cast::<u8>();
        if copy.is_null() {
            return Err(Failure::of_code(ffi::SQLITE_NOMEM));
        }
        copy.copy_from(bytes.as_ptr(), bytes.len());
        ffi::sqlite3_deserialize(
            entered.database(),
            schema.as_ptr(),
            copy,
            length,
            length,
            flags,
        )
    })?;
    Ok(None)
}
