//! SQLite's OS interface (VFS), backed by the workspace's files, the worker's clock and the kernel's random bytes.

use std::ffi::{CStr, c_char, c_int};

use libsqlite3_sys::{self as ffi, SQLITE_OK, sqlite3_vfs};

use super::super::crypto::random;
use super::callbacks::{FileOperation, call_file_operation};
use super::file;
use crate::address_space::clock;
use crate::prelude::host::time_zone;

/// The Unix epoch as a Julian day number, in milliseconds.
const UNIX_EPOCH_MS: i64 = 210_866_760_000_000;

/// Registers the VFS. SQLite calls this when it initializes.
#[unsafe(no_mangle)]
extern "C" fn sqlite3_os_init() -> c_int {
    let system = sqlite3_vfs {
        iVersion: 2,
        szOsFile: size_of::<file::File>() as c_int,
        mxPathname: libc::PATH_MAX,
        zName: c"workspace".as_ptr(),
        xOpen: Some(file::open),
        xDelete: Some(remove),
        xAccess: Some(exists),
        xFullPathname: Some(full_path),
        xRandomness: Some(randomness),
        xSleep: Some(sleep),
        xCurrentTimeInt64: Some(now),
        // SAFETY: the remaining fields are pointers that may be null.
        ..unsafe { core::mem::zeroed() }
    };
    // SAFETY: the VFS is leaked, so it stays valid for the life of the process.
    unsafe { ffi::sqlite3_vfs_register(Box::into_raw(Box::new(system)), 1) }
}

#[unsafe(no_mangle)]
extern "C" fn sqlite3_os_end() -> c_int {
    SQLITE_OK
}

unsafe extern "C" fn remove(_: *mut sqlite3_vfs, path: *const c_char, _sync: c_int) -> c_int {
    // SAFETY: SQLite passes a NUL-terminated path.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    match call_file_operation(FileOperation::Remove, [0; 2], path, &mut []) {
        Ok(_) => SQLITE_OK,
        Err(libc::ENOENT) => ffi::SQLITE_IOERR_DELETE_NOENT,
        Err(_) => ffi::SQLITE_IOERR_DELETE,
    }
}

unsafe extern "C" fn exists(
    _: *mut sqlite3_vfs,
    path: *const c_char,
    _access: c_int,
    answer: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes a NUL-terminated path.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    let found = call_file_operation(FileOperation::Exists, [0; 2], path, &mut []);
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *answer = (found == Ok(1)).into() };
    match found {
        Ok(_) | Err(libc::ENOENT | libc::ENOTDIR | libc::ENAMETOOLONG) => SQLITE_OK,
        Err(_) => ffi::SQLITE_IOERR_ACCESS,
    }
}

unsafe extern "C" fn full_path(
    _: *mut sqlite3_vfs,
    path: *const c_char,
    room: c_int,
    answer: *mut c_char,
) -> c_int {
    // SAFETY: SQLite passes a NUL-terminated path and an output buffer of `room` bytes.
    let (path, answer) = unsafe {
        (
            CStr::from_ptr(path).to_bytes(),
            core::slice::from_raw_parts_mut(answer.cast(), room as usize),
        )
    };
    let length = call_file_operation(FileOperation::FullPath, [0; 2], path, answer);
    // Always terminate the output, because SQLite measures its length before checking the result code.
    let (end, code) = match length {
        Ok(length) if (1..room.into()).contains(&length) => (length as usize, SQLITE_OK),
        _ => (0, ffi::SQLITE_CANTOPEN),
    };
    answer[end] = 0;
    code
}

unsafe extern "C" fn randomness(_: *mut sqlite3_vfs, length: c_int, start: *mut c_char) -> c_int {
    // SAFETY: SQLite passes a writable buffer of `length` bytes.
    random::fill(unsafe { core::slice::from_raw_parts_mut(start.cast(), length as usize) });
    length
}

/// Returns immediately. SQLite sleeps to wait for a lock, but the holder is on this thread, so waiting cannot help.
extern "C" fn sleep(_: *mut sqlite3_vfs, microseconds: c_int) -> c_int {
    microseconds
}

unsafe extern "C" fn now(_: *mut sqlite3_vfs, answer: *mut i64) -> c_int {
    crate::nondeterminism::record();
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *answer = UNIX_EPOCH_MS + clock::realtime_ns() / 1_000_000 };
    SQLITE_OK
}

/// Replaces `localtime_r` for SQLite, using the zone of `Date`. libc's version would open a file, and the sandbox would
/// kill the run.
#[unsafe(no_mangle)]
unsafe extern "C" fn sqlite_local_time(
    time: *const libc::time_t,
    answer: *mut libc::tm,
) -> *mut libc::tm {
    // SAFETY: SQLite passes a valid time and a zeroed output struct.
    let (time, parts) = unsafe { (*time, &mut *answer) };
    let Some([year, month, day, hour, minute, second]) = time_zone::local_time(time) else {
        return std::ptr::null_mut();
    };
    (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month, day);
    (parts.tm_hour, parts.tm_min, parts.tm_sec) = (hour, minute, second);
    answer
}
