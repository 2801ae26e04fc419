//! SQLite's file I/O methods, implemented on workspace files.

use std::ffi::{CStr, c_char, c_int, c_void};

use libsqlite3_sys::{self as ffi, SQLITE_BUSY, SQLITE_OK, sqlite3_file};

use super::callbacks::{FileOperation, TRANSFER_BUFFER_BYTES, call_file_operation};
use super::locks::Holder;

/// An open file. SQLite allocates its memory and calls `METHODS` only after `open` has initialized it.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct File {
    base: sqlite3_file,
    descriptor: i64,
    holder: Holder,
}

static METHODS: ffi::sqlite3_io_methods = ffi::sqlite3_io_methods {
    iVersion: 2,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(sync),
    xFileSize: Some(size),
    xLock: Some(lock),
    xUnlock: Some(unlock),
    xCheckReservedLock: Some(is_reserved),
    xFileControl: Some(control),
    xSectorSize: None,
    xDeviceCharacteristics: Some(characteristics),
    xShmMap: Some(map_index),
    xShmLock: Some(lock_index),
    xShmBarrier: Some(barrier),
    xShmUnmap: Some(unmap_index),
    xFetch: None,
    xUnfetch: None,
};

/// Performs a file operation that transfers no bytes.
fn ask(ask: FileOperation, descriptor: i64, number: i64) -> Result<i64, i32> {
    call_file_operation(ask, [descriptor, number], &[], &mut [])
}

fn code_of(answer: Result<i64, i32>, otherwise: c_int) -> c_int {
    match answer {
        Ok(_) => SQLITE_OK,
        Err(libc::ENOSPC | libc::EFBIG) => ffi::SQLITE_FULL,
        Err(libc::EROFS) => ffi::SQLITE_READONLY,
        Err(_) => otherwise,
    }
}

pub unsafe extern "C" fn open(
    _: *mut ffi::sqlite3_vfs,
    path: *const c_char,
    file: *mut sqlite3_file,
    mut flags: c_int,
    flags_used: *mut c_int,
) -> c_int {
    // SAFETY: SQLite allocated `file`. While `pMethods` is null, SQLite does not try to close it.
    unsafe { (*file).pMethods = core::ptr::null() };
    // Only temporary files have no name, and this SQLite build keeps those in memory.
    if path.is_null() {
        return ffi::SQLITE_CANTOPEN;
    }
    // SAFETY: SQLite passes a NUL-terminated path.
    let path = unsafe { CStr::from_ptr(path) }.to_bytes();
    let is_log = flags & ffi::SQLITE_OPEN_WAL != 0;
    let attempt = |flags: c_int| {
        let flag = |given, meant| if flags & given == 0 { 0 } else { meant };
        let flags = flag(ffi::SQLITE_OPEN_READWRITE, libc::O_RDWR)
            | flag(ffi::SQLITE_OPEN_CREATE, libc::O_CREAT)
            | flag(ffi::SQLITE_OPEN_EXCLUSIVE, libc::O_EXCL);
        call_file_operation(
            FileOperation::Open,
            [flags.into(), is_log.into()],
            path,
            &mut [],
        )
    };
    let mut opened = attempt(flags);
    if matches!(opened, Err(libc::EROFS | libc::EACCES)) {
        flags &= !(ffi::SQLITE_OPEN_READWRITE | ffi::SQLITE_OPEN_CREATE);
        flags |= ffi::SQLITE_OPEN_READONLY;
        opened = attempt(flags);
    }
    let Ok(descriptor) = opened else {
        return ffi::SQLITE_CANTOPEN;
    };
    let Ok(identity) = ask(FileOperation::Identity, descriptor, 0) else {
        let _ = ask(FileOperation::Close, descriptor, 0);
        return ffi::SQLITE_CANTOPEN;
    };
    let base = sqlite3_file {
        pMethods: &raw const METHODS,
    };
    let holder = Holder {
        file: identity,
        number: file.addr(),
    };
    // SAFETY: `file` has the size that the VFS requested, and `flags_used` is checked for null.
    unsafe {
        file.cast::<File>().write(File {
            base,
            descriptor,
            holder,
        });
        if let Some(used) = flags_used.as_mut() {
            *used = flags;
        }
    }
    SQLITE_OK
}

unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    file.holder.leave();
    code_of(
        ask(FileOperation::Close, file.descriptor, 0),
        ffi::SQLITE_IOERR_CLOSE,
    )
}

unsafe extern "C" fn read(
    file: *mut sqlite3_file,
    start: *mut c_void,
    length: c_int,
    position: i64,
) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    // SAFETY: SQLite passes a writable buffer of `length` bytes.
    let bytes = unsafe { core::slice::from_raw_parts_mut(start.cast::<u8>(), length as usize) };
    let mut code = SQLITE_OK;
    for (part, position) in bytes
        .chunks_mut(TRANSFER_BUFFER_BYTES)
        .zip((position..).step_by(TRANSFER_BUFFER_BYTES))
    {
        let Ok(got) =
            call_file_operation(FileOperation::Read, [file.descriptor, position], &[], part)
        else {
            return ffi::SQLITE_IOERR_READ;
        };
        if (got as usize) < part.len() {
            part[got as usize..].fill(0);
            code = ffi::SQLITE_IOERR_SHORT_READ;
        }
    }
    code
}

unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    start: *const c_void,
    length: c_int,
    position: i64,
) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    // SAFETY: SQLite passes a readable buffer of `length` bytes.
    let bytes = unsafe { core::slice::from_raw_parts(start.cast::<u8>(), length as usize) };
    for (part, position) in bytes
        .chunks(TRANSFER_BUFFER_BYTES)
        .zip((position..).step_by(TRANSFER_BUFFER_BYTES))
    {
        let written = call_file_operation(
            FileOperation::Write,
            [file.descriptor, position],
            part,
            &mut [],
        );
        if written.is_err() {
            return code_of(written, ffi::SQLITE_IOERR_WRITE);
        }
    }
    SQLITE_OK
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, size: i64) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    code_of(
        ask(FileOperation::Truncate, file.descriptor, size),
        ffi::SQLITE_IOERR_TRUNCATE,
    )
}

/// Does nothing, because all files become durable together when the session commits.
extern "C" fn sync(_: *mut sqlite3_file, _flags: c_int) -> c_int {
    SQLITE_OK
}

unsafe extern "C" fn size(file: *mut sqlite3_file, size: *mut i64) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    let answer = ask(FileOperation::Size, file.descriptor, 0);
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *size = answer.unwrap_or(0) };
    code_of(answer, ffi::SQLITE_IOERR_FSTAT)
}

unsafe extern "C" fn lock(file: *mut sqlite3_file, level: c_int) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    if level == ffi::SQLITE_LOCK_SHARED {
        let is_first = !file.holder.is_locked(level);
        if ask(FileOperation::Lock, file.descriptor, is_first.into()).is_err() {
            return ffi::SQLITE_IOERR_LOCK;
        }
    }
    if file.holder.lock(level) {
        SQLITE_OK
    } else {
        SQLITE_BUSY
    }
}

unsafe extern "C" fn unlock(file: *mut sqlite3_file, level: c_int) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    file.holder.unlock(level);
    SQLITE_OK
}

unsafe extern "C" fn is_reserved(file: *mut sqlite3_file, answer: *mut c_int) -> c_int {
    // SAFETY: `open` initialized `file`, and SQLite passes a valid output pointer.
    unsafe {
        *answer = (*file.cast::<File>())
            .holder
            .is_locked(ffi::SQLITE_LOCK_RESERVED)
            .into()
    };
    SQLITE_OK
}

unsafe extern "C" fn control(file: *mut sqlite3_file, request: c_int, _: *mut c_void) -> c_int {
    // Unlike the method `sync`, this request also comes with `synchronous = off`.
    if request != ffi::SQLITE_FCNTL_SYNC {
        return ffi::SQLITE_NOTFOUND;
    }
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    code_of(
        ask(FileOperation::Sync, file.descriptor, 0),
        ffi::SQLITE_IOERR_FSYNC,
    )
}

extern "C" fn characteristics(_: *mut sqlite3_file) -> c_int {
    ffi::SQLITE_IOCAP_POWERSAFE_OVERWRITE | ffi::SQLITE_IOCAP_SUBPAGE_READ
}

unsafe extern "C" fn map_index(
    file: *mut sqlite3_file,
    number: c_int,
    bytes: c_int,
    may_make: c_int,
    answer: *mut *mut c_void,
) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    let region = file
        .holder
        .region(number as usize, bytes as usize, may_make != 0);
    // SAFETY: SQLite passes a valid output pointer.
    unsafe { *answer = region };
    SQLITE_OK
}

unsafe extern "C" fn lock_index(
    file: *mut sqlite3_file,
    first: c_int,
    count: c_int,
    flags: c_int,
) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    let locks = ((1 << count) - 1) << first;
    if flags & ffi::SQLITE_SHM_UNLOCK != 0 {
        file.holder.unlock_index(locks);
        return SQLITE_OK;
    }
    if file.holder.is_index_unlocked() {
        match ask(FileOperation::Refresh, file.descriptor, 0) {
            Ok(0) => {}
            Ok(_) => file.holder.invalidate_index(),
            Err(_) => return ffi::SQLITE_IOERR_SHMLOCK,
        }
    }
    if !file
        .holder
        .lock_index(locks, flags & ffi::SQLITE_SHM_EXCLUSIVE != 0)
    {
        return SQLITE_BUSY;
    }
    SQLITE_OK
}

/// Does nothing, because a single thread needs no memory barrier.
extern "C" fn barrier(_: *mut sqlite3_file) {}

unsafe extern "C" fn unmap_index(file: *mut sqlite3_file, _delete: c_int) -> c_int {
    // SAFETY: `open` initialized `file`.
    let file = unsafe { *file.cast::<File>() };
    file.holder.leave_index();
    SQLITE_OK
}
