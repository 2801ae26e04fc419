//! The worker's replacements for `mmap` and related functions, which V8 uses too.
//!
//! The [`table`](super::table) chooses the addresses, and the kernel is told to map exactly those. Hints are
//! ignored, because V8 randomizes them. All mappings are private, anonymous and `MAP_NORESERVE`, so the kernel
//! merges equal neighbors just as the table does. Only the [entry](super::entry) into an image can back a
//! mapping with a file, and the table does not record that.

use core::ffi::{c_int, c_void};
use core::ptr;
use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::huge_pool;
use super::layout::{
    ARENA_START, CAPABILITIES_OFFSET, CONTINUES_IN_PLACE, MAPS_FILES, PAGE, RECEIVES_PAGES,
    REGION_END, REGION_START, TABLE_BYTES, TABLE_ENTRIES_MAX, TABLE_HEADER_BYTES, TABLE_START,
    pages,
};
use super::table::{Entry, Table, TableError};
use crate::arch::{syscall, touch, zero_pages};

/// The header that precedes the table's entries. The node reads it.
#[repr(C)]
pub struct TableHeader {
    length: usize,
    abilities: u64,
}

const _: () = assert!(core::mem::offset_of!(TableHeader, abilities) == CAPABILITIES_OFFSET);

/// Whether the table's memory has been mapped, and the spin lock that guards the table.
struct State {
    started: AtomicBool,
    busy: AtomicBool,
}

static STATE: State = State {
    started: AtomicBool::new(false),
    busy: AtomicBool::new(false),
};

/// Number of changes rejected because the table was full. This is a separate limit from running out of memory.
static ENTRIES_REFUSED: AtomicU64 = AtomicU64::new(0);

/// The counter that `mapped_bytes` returns.
static MAPPED_BYTES: AtomicU64 = AtomicU64::new(0);

/// See [`with_decommit_as_unmap`].
static DECOMMIT_UNMAPS: AtomicBool = AtomicBool::new(false);

const PRIVATE: usize =
    (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED) as usize;

/// Runs `body` with exclusive access to the table. The lock is needed because the main thread may still be in
/// `pthread_create` when the V8 thread makes its first mapping. It is never contended for long.
pub(super) fn with_table<T>(body: impl FnOnce(&mut Table<'_>) -> T) -> T {
    while STATE
        .busy
        .compare_exchange_weak(false, true, Ordering::Acquire, Ordering::Relaxed)
        .is_err()
    {
        core::hint::spin_loop();
    }
    if !STATE.started.load(Ordering::Relaxed) {
        // SAFETY: maps a fixed range that is reserved for the table.
        let mapped = unsafe {
            kernel_map(
                TABLE_START,
                TABLE_BYTES,
                (libc::PROT_READ | libc::PROT_WRITE) as usize,
            )
        };
        if mapped < 0 {
            // SAFETY: exits the process, which cannot continue without the table.
            unsafe { syscall(libc::SYS_exit_group, [70, 0, 0, 0, 0, 0]) };
        }
        // SAFETY: the header was just mapped, and the lock is held.
        unsafe {
            (*(TABLE_START as *mut TableHeader)).abilities =
                MAPS_FILES | CONTINUES_IN_PLACE | RECEIVES_PAGES;
        };
        STATE.started.store(true, Ordering::Relaxed);
    }
    // Dirtying this page signals to the node that the kernel's mappings may have changed, even if the table has not.
    // SAFETY: the table was mapped above.
    unsafe { touch(TABLE_START) };
    let first = TABLE_START + TABLE_HEADER_BYTES;
    // SAFETY: the memory was mapped above, an all-zero header and all-zero entries are valid, and the lock makes
    // these the only references.
    let (header, entries) = unsafe {
        (
            &mut *(TABLE_START as *mut TableHeader),
            core::slice::from_raw_parts_mut(first as *mut Entry, TABLE_ENTRIES_MAX),
        )
    };
    let result = body(&mut Table::new(entries, &mut header.length));
    STATE.busy.store(false, Ordering::Release);
    result
}

/// Runs `body` while holding the table's lock.
#[cfg(test)]
pub fn with_table_locked<T>(body: impl FnOnce() -> T) -> T {
    with_table(|_| body())
}

/// Calls `body` for each writable mapping. `body` must not allocate, because the table is locked.
pub fn for_each_writable(mut body: impl FnMut(core::ops::Range<usize>)) {
    with_table(|table| {
        for entry in table.entries() {
            if entry.protection & libc::PROT_WRITE as usize != 0 {
                body(entry.start..entry.end);
            }
        }
    });
}

/// Returns whether all of `range` is mapped with exactly this protection.
pub(super) fn has_protection(range: &core::ops::Range<usize>, protection: usize) -> bool {
    with_table(|table| {
        let entries = table.entries();
        let entry = entries.get(entries.partition_point(|entry| entry.end < range.end));
        entry.is_some_and(|entry| entry.start <= range.start && entry.protection == protection)
    })
}

/// Returns whether a mapping change was ever rejected because the table was full.
pub fn ran_out_of_entries() -> bool {
    ENTRIES_REFUSED.load(Ordering::Relaxed) > 0
}

/// Returns the cumulative bytes mapped by `map_anywhere`. If the value is unchanged, no new memory was mapped.
pub fn mapped_bytes() -> u64 {
    MAPPED_BYTES.load(Ordering::Relaxed)
}

/// # Safety
/// As with `mmap` and `MAP_FIXED`, the previous contents of the range are lost.
unsafe fn kernel_map(start: usize, bytes: usize, protection: usize) -> isize {
    // SAFETY: the caller owns the range.
    unsafe {
        syscall(
            libc::SYS_mmap,
            [start, bytes, protection, PRIVATE, usize::MAX, 0],
        )
    }
}

/// Returns whether the table has capacity for any one change, and counts a rejection if not.
fn has_capacity(table: &Table<'_>) -> bool {
    let room = table.entries().len() + 2 <= TABLE_ENTRIES_MAX;
    if !room {
        ENTRIES_REFUSED.fetch_add(1, Ordering::Relaxed);
    }
    room
}

/// Maps `bytes` (rounded up to pages) at the lowest free address. Returns the address or a negated `errno`.
pub fn map_anywhere(bytes: usize, protection: usize) -> isize {
    let Some(bytes) = pages(bytes).filter(|bytes| *bytes > 0) else {
        return -(libc::EINVAL as isize);
    };
    with_table(|table| {
        if !has_capacity(table) {
            return -(libc::ENOMEM as isize);
        }
        let Ok(start) = table.find(bytes) else {
            return -(libc::ENOMEM as isize);
        };
        // SAFETY: the range is free according to the table.
        let mapped = unsafe { kernel_map(start, bytes, protection) };
        if mapped >= 0 {
            MAPPED_BYTES.fetch_add(bytes as u64, Ordering::Relaxed);
            table
                .map(start, start + bytes, protection)
                .expect("the range is free and the table has capacity");
        }
        mapped
    })
}

pub(super) fn map_fixed(start: usize, bytes: usize, protection: usize, replace: bool) -> isize {
    let Some(bytes) = pages(bytes).filter(|bytes| *bytes > 0) else {
        return -(libc::EINVAL as isize);
    };
    let in_arena = (ARENA_START..=REGION_END).contains(&start) && REGION_END - start >= bytes;
    if !in_arena || !start.is_multiple_of(PAGE) {
        return -(libc::ENOMEM as isize);
    }
    with_table(|table| {
        if !has_capacity(table) {
            return -(libc::ENOMEM as isize);
        }
        if !replace && !table.is_free(start, start + bytes) {
            return -(libc::EEXIST as isize);
        }
        // SAFETY: the range is inside the arena, and a `MAP_FIXED` caller is responsible for what it replaces.
        let mapped = unsafe { kernel_map(start, bytes, protection) };
        if mapped >= 0 {
            table
                .map(start, start + bytes, protection)
                .expect("the range and the table's capacity were checked");
        }
        mapped
    })
}

/// Unmaps a range of the arena. Returns 0 or a negated `errno`.
pub fn unmap(start: usize, bytes: usize) -> isize {
    let Some(bytes) = pages(bytes).filter(|bytes| *bytes > 0) else {
        return -(libc::EINVAL as isize);
    };
    if huge_pool::release(start..start.saturating_add(bytes)) {
        return 0;
    }
    with_table(|table| {
        let end = start.wrapping_add(bytes);
        match table.unmap(start, end) {
            // SAFETY: the range is inside the arena, and its owner is releasing it.
            Ok(()) => unsafe { syscall(libc::SYS_munmap, [start, bytes, 0, 0, 0, 0]) },
            Err(TableError::Entries) => {
                ENTRIES_REFUSED.fetch_add(1, Ordering::Relaxed);
                -(libc::ENOMEM as isize)
            }
            Err(_) => -(libc::EINVAL as isize),
        }
    })
}

/// Runs `body`, and unmaps each range that it decommits, that is, replaces with an inaccessible mapping.
///
/// # Safety
/// The addresses of these ranges must never be used again by their former owner.
pub unsafe fn with_decommit_as_unmap<T>(body: impl FnOnce() -> T) -> T {
    DECOMMIT_UNMAPS.store(true, Ordering::Relaxed);
    let result = body();
    DECOMMIT_UNMAPS.store(false, Ordering::Relaxed);
    result
}

pub(super) fn protect(start: usize, bytes: usize, protection: usize) -> isize {
    let Some(bytes) = pages(bytes) else {
        return -(libc::EINVAL as isize);
    };
    if bytes == 0 {
        return 0;
    }
    if !(REGION_START..REGION_END).contains(&start) {
        // The executable's variables must stay writable: they are not in the table, so an image would lose the change.
        return -(libc::EACCES as isize);
    }
    with_table(|table| {
        if !has_capacity(table) {
            return -(libc::ENOMEM as isize);
        }
        // SAFETY: only changes the protection.
        let changed = unsafe { syscall(libc::SYS_mprotect, [start, bytes, protection, 0, 0, 0]) };
        if changed == 0 {
            // The call succeeded, so the whole range is mapped and must be in the table too.
            table
                .protect(start, start + bytes, protection)
                .expect("the table mirrors the kernel");
        }
        changed
    })
}

/// Maximum size of a range that is zeroed in place instead of being remapped. In a fork, the kernel never merges a
/// new mapping with its neighbors, and it limits the number of mappings.
const IN_PLACE_BYTES_MAX: usize = 256 << 10;

/// Discards pages of the arena so that they read as zeros, even if a file backs them.
///
/// # Safety
/// The range must consist of whole readable and writable pages whose contents are no longer needed.
pub unsafe fn drop_writable(pages: core::ops::Range<usize>) {
    if !pages.is_empty() {
        // SAFETY: the caller guarantees the requirements on the pages, and the table's first byte is writable.
        unsafe { zero_pages(pages.start, pages.len(), PRIVATE, TABLE_START) };
    }
}

/// Like `drop_writable`, but for any number of pages with any protection. Returns 0 or a negated `errno`.
///
/// # Safety
/// The contents of the pages must no longer be needed.
unsafe fn drop_pages(start: usize, bytes: usize) -> isize {
    let end = pages(bytes).and_then(|bytes| start.checked_add(bytes));
    let Some(end) = end.filter(|_| start.is_multiple_of(PAGE)) else {
        return -(libc::EINVAL as isize);
    };
    with_table(|table| {
        let first = table.entries().partition_point(|entry| entry.end <= start);
        let mut entries = table.entries()[first..].iter();
        let mut at = start;
        while at < end {
            let Some(entry) = entries.next().filter(|entry| entry.start <= at) else {
                return -(libc::ENOMEM as isize);
            };
            let part = at..entry.end.min(end);
            at = part.end;
            let is_writable = entry.protection == (libc::PROT_READ | libc::PROT_WRITE) as usize;
            if is_writable && part.len() <= IN_PLACE_BYTES_MAX {
                // SAFETY: the caller no longer needs the pages, and they are writable according to the table.
                unsafe { drop_writable(part) };
                continue;
            }
            // SAFETY: the caller no longer needs the pages, and the protection is unchanged.
            let mapped = unsafe { kernel_map(part.start, part.len(), entry.protection) };
            if mapped < 0 {
                return mapped;
            }
        }
        0
    })
}

/// Converts a raw system call result, setting `errno` on failure as C callers expect.
fn with_errno(result: isize) -> Result<usize, ()> {
    if result < 0 {
        // SAFETY: `errno` is thread-local and always valid.
        unsafe { *libc::__errno_location() = (-result) as c_int };
        Err(())
    } else {
        Ok(result as usize)
    }
}

/// Replaces libc's `mmap`. Supports only private anonymous memory, and ignores address hints.
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mmap(
    address: *mut c_void,
    bytes: usize,
    protection: c_int,
    flags: c_int,
    _descriptor: c_int,
    _offset: i64,
) -> *mut c_void {
    let result = if flags & libc::MAP_ANONYMOUS == 0 || flags & libc::MAP_PRIVATE == 0 {
        -(libc::ENODEV as isize)
    } else if flags & libc::MAP_FIXED_NOREPLACE != 0 {
        map_fixed(address as usize, bytes, protection as usize, false)
    } else if flags & libc::MAP_FIXED != 0 {
        let is_release = protection == libc::PROT_NONE && DECOMMIT_UNMAPS.load(Ordering::Relaxed);
        if is_release && unmap(address as usize, bytes) == 0 {
            return address;
        }
        map_fixed(address as usize, bytes, protection as usize, true)
    } else if protection == libc::PROT_READ | libc::PROT_WRITE
        && let Some(start) = huge_pool::allocate(bytes)
    {
        start as isize
    } else {
        let start = map_anywhere(bytes, protection as usize);
        if start >= 0 && protection == libc::PROT_READ | libc::PROT_WRITE {
            super::fresh_pages::on_new_mapping(start as usize, bytes);
        }
        start
    };
    with_errno(result).map_or(libc::MAP_FAILED, |start| start as *mut c_void)
}

/// An alias of [`mmap`].
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mmap64(
    address: *mut c_void,
    bytes: usize,
    protection: c_int,
    flags: c_int,
    descriptor: c_int,
    offset: i64,
) -> *mut c_void {
    // SAFETY: `mmap` has the same requirements as this function.
    unsafe { mmap(address, bytes, protection, flags, descriptor, offset) }
}

/// Replaces libc's `munmap`. The range must be inside the arena.
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn munmap(address: *mut c_void, bytes: usize) -> c_int {
    with_errno(unmap(address as usize, bytes)).map_or(-1, |_| 0)
}

/// Replaces libc's `mprotect`.
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mprotect(address: *mut c_void, bytes: usize, protection: c_int) -> c_int {
    with_errno(protect(address as usize, bytes, protection as usize)).map_or(-1, |_| 0)
}

/// Replaces libc's `mremap` and always fails with `ENOSYS`. V8 and libc have fallbacks for that case.
///
/// # Safety
/// There are no requirements, because the arguments are ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn mremap(
    _address: *mut c_void,
    _old_bytes: usize,
    _new_bytes: usize,
    _flags: c_int,
) -> *mut c_void {
    with_errno(-(libc::ENOSYS as isize)).map_or(libc::MAP_FAILED, |_| ptr::null_mut())
}

/// Replaces libc's `madvise`. Pages are dropped immediately, because with `MADV_FREE` their contents would be up to
/// the kernel. All other advice is ignored, so a fork always inherits every page.
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn madvise(address: *mut c_void, bytes: usize, advice: c_int) -> c_int {
    let advice = match advice {
        libc::MADV_FREE | libc::MADV_DONTNEED => libc::MADV_DONTNEED,
        _ => return 0,
    };
    // SAFETY: with this advice, the caller discards the contents of the pages.
    let result = unsafe {
        match address as usize {
            start @ ARENA_START..REGION_END => drop_pages(start, bytes),
            start => syscall(libc::SYS_madvise, [start, bytes, advice as usize, 0, 0, 0]),
        }
    };
    with_errno(result).map_or(-1, |_| 0)
}

/// Replaces libc's `posix_madvise` and ignores the advice.
///
/// # Safety
/// The requirements of the system call apply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn posix_madvise(
    _address: *mut c_void,
    _bytes: usize,
    _advice: c_int,
) -> c_int {
    0
}

/// Replaces libc's `pkey_alloc` and always fails, because protection keys differ between machines.
#[unsafe(no_mangle)]
pub extern "C" fn pkey_alloc(_flags: u32, _rights: u32) -> c_int {
    with_errno(-(libc::ENOSPC as isize)).map_or(-1, |_| 0)
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;

    use super::*;

    /// Covers each path: wiping in place, remapping after a scan, remapping without a scan, and unreadable pages.
    #[test]
    fn dropped_file_pages_read_as_zeros() {
        const BYTES: usize = 128 * PAGE;
        let read_write = (libc::PROT_READ | libc::PROT_WRITE) as usize;
        let file = std::fs::File::open("/proc/self/exe").expect("open the test binary");
        for (count, protection) in [(2, read_write), (20, read_write), (99, read_write), (2, 0)] {
            let start = map_anywhere(BYTES, read_write) as usize;
            let flags = PRIVATE & !(libc::MAP_ANONYMOUS as usize);
            let arguments = [
                start,
                BYTES,
                read_write,
                flags,
                file.as_raw_fd() as usize,
                0,
            ];
            // SAFETY: all operations affect only the test's own mapping.
            unsafe {
                assert_eq!(syscall(libc::SYS_mmap, arguments), start as isize);
                let bytes = || core::slice::from_raw_parts(start as *const u8, BYTES).to_vec();
                let mut expected = bytes();
                expected[..count * PAGE].fill(0);
                assert!(bytes() != expected);
                assert_eq!(protect(start, BYTES, protection), 0);
                assert_eq!(
                    madvise(start as *mut _, count * PAGE, libc::MADV_DONTNEED),
                    0
                );
                assert_eq!(protect(start, BYTES, read_write), 0);
                assert!(bytes() == expected, "{count} pages");
            }
            unmap(start, BYTES);
        }
    }
}
