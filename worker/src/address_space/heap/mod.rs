//! The worker's implementation of `malloc` and related functions.
//!
//! A block is a 16-byte header followed by the payload. Small blocks come in size classes (16 bytes apart up to
//! 128, then four per doubling) and are cut from 1 MiB chunks in call order. A freed block goes to the free list
//! of its class, which is last in, first out. Each block over 256 KiB has its own mapping, or its own
//! slots in the huge page pool.

use core::cell::UnsafeCell;
use core::ffi::{c_int, c_void};
use core::ops::Range;
use core::ptr;
use core::sync::atomic::{AtomicBool, Ordering};

use super::huge_pool;
use super::layout::{PAGE, pages};
use super::mappings::{drop_writable, map_anywhere, unmap};
use crate::arch::syscall;

const HEADER: usize = size_of::<Header>();
const SMALL_MAX: usize = 256 << 10;
const CHUNK: usize = 1 << 20;
const CLASSES: usize = 64;

/// The header that precedes every payload.
#[repr(C)]
struct Header {
    /// The start of the block. With a large alignment, this differs from the address of the header.
    start: usize,
    /// The size of the block, measured from `start`.
    bytes: usize,
}

struct Heap {
    free: [*mut FreeBlock; CLASSES],
    chunk: usize,
    chunk_end: usize,
}

/// A free list node. It fits into the smallest block.
#[repr(C)]
struct FreeBlock {
    next: *mut FreeBlock,
    /// Number of bytes to wipe before the block is reused or the process waits: either the whole block or 0. Dirty
    /// blocks are at the front of a list, because the list is last in, first out.
    dirty_bytes: usize,
}

impl Heap {
    /// Returns the ranges of all free blocks and of the unused part of the current chunk.
    fn free_blocks(&self) -> impl Iterator<Item = Range<usize>> + use<> {
        let free = self.free;
        let listed = (0..CLASSES).flat_map(move |class| {
            let bytes = bytes_of(class);
            let first = Some(free[class]).filter(|block| !block.is_null());
            core::iter::successors(first, |block| {
                // SAFETY: a block in a free list is unused and large enough for a `FreeBlock`.
                Some(unsafe { (**block).next }).filter(|block| !block.is_null())
            })
            .map(move |block| block as usize..block as usize + bytes)
        });
        listed.chain(core::iter::once(self.chunk..self.chunk_end))
    }
}

struct Global {
    heap: UnsafeCell<Heap>,
    busy: AtomicBool,
}

// SAFETY: `heap` is accessed only while the `busy` lock is held.
unsafe impl Sync for Global {}

static GLOBAL: Global = Global {
    heap: UnsafeCell::new(Heap {
        free: [ptr::null_mut(); CLASSES],
        chunk: 0,
        chunk_end: 0,
    }),
    busy: AtomicBool::new(false),
};

fn with_heap<T>(body: impl FnOnce(&mut Heap) -> T) -> T {
    while GLOBAL
        .busy
        .compare_exchange_weak(false, true, Ordering::Acquire, Ordering::Relaxed)
        .is_err()
    {
        core::hint::spin_loop();
    }
    // SAFETY: holding `busy` makes this the only reference.
    let result = body(unsafe { &mut *GLOBAL.heap.get() });
    GLOBAL.busy.store(false, Ordering::Release);
    result
}

/// Discards all free blocks and allocates from a new chunk from now on. Free blocks are scattered over the heap, so
/// a fork would copy one of its parent's pages for each block that it reused, whereas blocks in a new chunk are
/// adjacent. Pages that contain only free blocks are returned to the kernel.
pub fn discard_free_blocks() {
    with_heap(|heap| {
        let read_write = (libc::PROT_READ | libc::PROT_WRITE) as usize;
        let blocks = heap.free_blocks().count();
        let list_bytes = pages(blocks * size_of::<Range<usize>>()).unwrap_or(0);
        let list = map_anywhere(list_bytes, read_write);
        if list < 0 {
            return;
        }
        // SAFETY: the mapping is new and large enough, and all-zero ranges are valid.
        let ranges = unsafe { core::slice::from_raw_parts_mut(list as *mut Range<usize>, blocks) };
        for (range, block) in ranges.iter_mut().zip(heap.free_blocks()) {
            *range = block;
        }
        ranges.sort_unstable_by_key(|block| block.start);
        heap.free = [ptr::null_mut(); CLASSES];
        for joined in ranges.chunk_by(|block, next| block.end == next.start) {
            let start = joined[0].start.next_multiple_of(PAGE);
            let end = joined[joined.len() - 1].end & !(PAGE - 1);
            if start < end {
                // SAFETY: the range contains only free blocks, which are no longer in any free list.
                unsafe {
                    let advice = libc::MADV_DONTNEED as usize;
                    syscall(libc::SYS_madvise, [start, end - start, advice, 0, 0, 0]);
                }
            }
        }
        unmap(list as usize, list_bytes);
        let start = map_anywhere(CHUNK, read_write);
        if start >= 0 {
            heap.chunk = start as usize;
            heap.chunk_end = start as usize + CHUNK;
        }
    });
}

/// Leaves only enough of the current chunk for a small run, so that a larger one soon continues in the huge page pool.
pub fn shorten_chunk() {
    const REMAINING_BYTES_MAX: usize = 192 << 10;
    with_heap(|heap| heap.chunk_end = heap.chunk_end.min(heap.chunk + REMAINING_BYTES_MAX));
}

/// Whether a block is wiped when it is freed.
static WIPES: AtomicBool = AtomicBool::new(false);

/// Enables wiping of freed blocks. Free memory is part of an image and could otherwise hold data that a script
/// dropped long ago. Wiping adds a small cost to each `free`, so only processes whose memory is captured enable it.
pub fn enable_wipe_on_free() {
    WIPES.store(true, Ordering::Relaxed);
}

/// Minimum size of a freed block whose wipe is deferred. Most of such a block is usually untouched. Wiping it would
/// fault in all of its pages, which would then have to be copied, read and compared.
const DEFERRED_WIPE_BYTES_MIN: usize = 2 * PAGE;

/// Performs the deferred wipes of blocks that were not reused, by returning their pages to the kernel.
pub fn wipe_deferred_blocks() {
    let wipe = |from: usize, to: usize| {
        // SAFETY: called only for parts of a free block that come after its free list node.
        unsafe { ptr::write_bytes(from as *mut u8, 0, to - from) };
    };
    with_heap(|heap| {
        for class in class_of(DEFERRED_WIPE_BYTES_MIN).0..CLASSES {
            let mut block = heap.free[class];
            // SAFETY: a block in a free list is unused and large enough for a `FreeBlock`.
            while let Some(free) = unsafe { block.as_mut() }
                && free.dirty_bytes > 0
            {
                let end = block as usize + std::mem::take(&mut free.dirty_bytes);
                let start = block as usize + size_of::<FreeBlock>();
                let pages = start.next_multiple_of(PAGE)..end & !(PAGE - 1);
                wipe(start, pages.start);
                wipe(pages.end, end);
                // SAFETY: the pages lie entirely within this free block.
                unsafe { drop_writable(pages) };
                block = free.next;
            }
        }
    });
}

/// Runs `body` while holding the allocator's locks. A fork copies one thread but all locks, so a multi-threaded
/// process such as a test binary must fork inside this function.
#[cfg(test)]
pub fn with_allocator_locked<T>(body: impl FnOnce() -> T) -> T {
    with_heap(|_| super::mappings::with_table_locked(body))
}

/// Returns the size class for a block of `bytes`, and the block size of that class.
const fn class_of(bytes: usize) -> (usize, usize) {
    if bytes <= 128 {
        let class = bytes.div_ceil(16);
        return (class, class * 16);
    }
    // `doubling` is the exponent of the largest power of two below `bytes`. The class is one of four steps above it.
    let doubling = usize::BITS as usize - 1 - (bytes - 1).leading_zeros() as usize;
    let step = 1 << (doubling - 2);
    let steps = (bytes - (1 << doubling)).div_ceil(step);
    (
        9 + (doubling - 7) * 4 + (steps - 1),
        (1 << doubling) + steps * step,
    )
}

/// Returns the block size of a size class.
const fn bytes_of(class: usize) -> usize {
    if class < 9 {
        return class * 16;
    }
    let (doubling, steps) = (7 + (class - 9) / 4, (class - 9) % 4 + 1);
    (1 << doubling) + steps * (1 << (doubling - 2))
}

const _: () = {
    assert!(class_of(SMALL_MAX).0 < CLASSES);
    assert!(SMALL_MAX <= huge_pool::SLOT_BYTES);
    let mut bytes = 16;
    while bytes <= SMALL_MAX {
        let (class, rounded) = class_of(bytes);
        assert!(bytes_of(class) == rounded);
        bytes += 16;
    }
};

/// Returns the start and size of zeroed memory: `pool_bytes` from the huge page pool, or else a mapping of `mapping_bytes`.
fn obtain_memory(pool_bytes: usize, mapping_bytes: usize) -> Option<(usize, usize)> {
    if let Some(start) = huge_pool::allocate(pool_bytes) {
        return Some((start, pool_bytes));
    }
    let start = map_anywhere(mapping_bytes, (libc::PROT_READ | libc::PROT_WRITE) as usize);
    Some((usize::try_from(start).ok()?, mapping_bytes))
}

/// Allocates a block of at least `bytes` and returns its start and size.
fn allocate_block(bytes: usize) -> Option<(usize, usize)> {
    if bytes > SMALL_MAX {
        let bytes = pages(bytes)?;
        return obtain_memory(bytes, bytes);
    }
    let (class, bytes) = class_of(bytes);
    with_heap(|heap| {
        let first = heap.free[class];
        if !first.is_null() {
            // SAFETY: a block in a free list is unused and large enough for a `FreeBlock`.
            let free = unsafe { first.read() };
            heap.free[class] = free.next;
            // SAFETY: the whole block is free.
            unsafe { ptr::write_bytes(first.cast::<u8>(), 0, free.dirty_bytes) };
            return Some((first as usize, bytes));
        }
        if heap.chunk + bytes > heap.chunk_end {
            let (start, chunk_bytes) = obtain_memory(huge_pool::SLOT_BYTES, CHUNK)?;
            // Adjacent chunks are used as one. Otherwise the remainder of the old chunk stays unused.
            if heap.chunk_end != start {
                heap.chunk = start;
            }
            heap.chunk_end = start + chunk_bytes;
        }
        let start = heap.chunk;
        heap.chunk += bytes;
        Some((start, bytes))
    })
}

fn allocate(bytes: usize, alignment: usize) -> *mut c_void {
    let padding = if alignment > 16 { alignment } else { 0 };
    let block = bytes.checked_add(HEADER + padding).and_then(allocate_block);
    let Some((start, capacity)) = block else {
        // SAFETY: `errno` is thread-local and always valid.
        unsafe { *libc::__errno_location() = libc::ENOMEM };
        return ptr::null_mut();
    };
    let mut payload = start + HEADER;
    if padding > 0 {
        payload = payload.next_multiple_of(alignment);
    }
    // SAFETY: the block was just allocated and has space for the header before the payload.
    unsafe {
        ((payload - HEADER) as *mut Header).write(Header {
            start,
            bytes: capacity,
        })
    };
    payload as *mut c_void
}

/// # Safety
/// `payload` must come from [`allocate`] and must not have been freed.
unsafe fn header(payload: *mut c_void) -> Header {
    // SAFETY: the header directly precedes every payload.
    unsafe { ((payload as usize - HEADER) as *const Header).read() }
}

/// Replaces libc's `malloc`.
#[unsafe(no_mangle)]
pub extern "C" fn malloc(bytes: usize) -> *mut c_void {
    allocate(bytes, 16)
}

/// Replaces libc's `free`.
///
/// # Safety
/// `payload` must be null or a live allocation.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn free(payload: *mut c_void) {
    if payload.is_null() {
        return;
    }
    // SAFETY: the caller guarantees a live allocation.
    let Header { start, bytes } = unsafe { header(payload) };
    if bytes > SMALL_MAX {
        let unmapped = unmap(start, bytes);
        debug_assert!(unmapped == 0);
        return;
    }
    let (class, _) = class_of(bytes);
    let mut dirty_bytes = 0;
    if WIPES.load(Ordering::Relaxed) {
        if bytes >= DEFERRED_WIPE_BYTES_MIN {
            dirty_bytes = bytes;
        } else {
            // SAFETY: the whole block is free now.
            unsafe { ptr::write_bytes(start as *mut u8, 0, bytes) };
        }
    }
    with_heap(|heap| {
        let block = start as *mut FreeBlock;
        // SAFETY: the block is free now and large enough.
        unsafe {
            block.write(FreeBlock {
                next: heap.free[class],
                dirty_bytes,
            })
        };
        heap.free[class] = block;
    });
}

/// Replaces libc's `calloc`.
#[unsafe(no_mangle)]
pub extern "C" fn calloc(count: usize, size: usize) -> *mut c_void {
    let Some(bytes) = count.checked_mul(size) else {
        // SAFETY: `errno` is thread-local and always valid.
        unsafe { *libc::__errno_location() = libc::ENOMEM };
        return ptr::null_mut();
    };
    let payload = allocate(bytes, 16);
    // A large block is already zeroed.
    if !payload.is_null() && bytes + HEADER <= SMALL_MAX {
        // SAFETY: the block has at least `bytes`.
        unsafe { ptr::write_bytes(payload.cast::<u8>(), 0, bytes) };
    }
    payload
}

/// Replaces libc's `realloc`.
///
/// # Safety
/// `payload` must be null or a live allocation.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn realloc(payload: *mut c_void, bytes: usize) -> *mut c_void {
    if payload.is_null() {
        return malloc(bytes);
    }
    // SAFETY: the caller guarantees a live allocation.
    let usable = unsafe { malloc_usable_size(payload) };
    if bytes <= usable && bytes >= usable / 2 {
        return payload;
    }
    let moved = malloc(bytes);
    if !moved.is_null() {
        // SAFETY: the two blocks are distinct, and both are at least as long as the copy.
        unsafe {
            ptr::copy_nonoverlapping(payload.cast::<u8>(), moved.cast::<u8>(), usable.min(bytes));
            free(payload);
        }
    }
    moved
}

/// Returns the number of usable bytes in an allocation.
///
/// # Safety
/// `payload` must be null or a live allocation.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn malloc_usable_size(payload: *mut c_void) -> usize {
    if payload.is_null() {
        return 0;
    }
    // SAFETY: the caller guarantees a live allocation.
    let Header { start, bytes } = unsafe { header(payload) };
    start + bytes - payload as usize
}

/// Replaces libc's `aligned_alloc`.
#[unsafe(no_mangle)]
pub extern "C" fn aligned_alloc(alignment: usize, bytes: usize) -> *mut c_void {
    allocate(bytes, alignment)
}

/// Replaces libc's `memalign`.
#[unsafe(no_mangle)]
pub extern "C" fn memalign(alignment: usize, bytes: usize) -> *mut c_void {
    allocate(bytes, alignment)
}

/// Replaces libc's `valloc`.
#[unsafe(no_mangle)]
pub extern "C" fn valloc(bytes: usize) -> *mut c_void {
    allocate(bytes, super::layout::PAGE)
}

/// Replaces libc's `pvalloc`.
#[unsafe(no_mangle)]
pub extern "C" fn pvalloc(bytes: usize) -> *mut c_void {
    pages(bytes).map_or(ptr::null_mut(), |bytes| valloc(bytes))
}

/// Replaces libc's `posix_memalign`.
///
/// # Safety
/// `result` must be valid for writes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn posix_memalign(
    result: *mut *mut c_void,
    alignment: usize,
    bytes: usize,
) -> c_int {
    let payload = allocate(bytes, alignment);
    if payload.is_null() {
        return libc::ENOMEM;
    }
    // SAFETY: the caller guarantees that `result` is writable.
    unsafe { *result = payload };
    0
}

#[cfg(test)]
mod tests;
