//! Serves the first megabytes that a stateless run allocates from huge pages.
//!
//! Faulting in and freeing one huge page takes a tenth of the time of its 512 small pages. Unmapping part of a huge
//! page would split it, so the pool is a single mapping whose slots are reused. A process whose memory is captured
//! must not enable the pool.

use core::ops::Range;
use std::cell::RefCell;

use super::layout::{REGION_END, pages};
use super::{mappings, written_pages};
use crate::arch::{HUGE_PAGE, syscall};

/// The unit of allocation. It is the size and alignment of V8's heap pages.
pub const SLOT_BYTES: usize = 256 << 10;
const SLOTS_MAX: usize = 128;
/// The size of the pool's mapping.
pub const BYTES: usize = SLOTS_MAX * SLOT_BYTES;
/// The address of the pool's mapping. It is constant, so that the sandbox can refuse `MADV_HUGEPAGE` for all others.
pub const START: usize = REGION_END - BYTES;
/// The largest allocation. Larger ones are often sparse, and the pool would make all of their pages resident.
const ALLOCATION_BYTES_MAX: usize = 2 * HUGE_PAGE;
const READ_WRITE: usize = (libc::PROT_READ | libc::PROT_WRITE) as usize;

const _: () = assert!(START.is_multiple_of(HUGE_PAGE));

struct Pool {
    /// The number of slots that this run may use.
    slots_max: usize,
    /// The number of leading slots that are resident and may hold old data. The pool is unmapped while this is 0.
    slots_touched: usize,
    /// The bytes in use in each slot. V8 releases an allocation in parts.
    live_bytes: [usize; SLOTS_MAX],
}

thread_local! {
    static POOL: RefCell<Pool> = const {
        RefCell::new(Pool { slots_max: 0, slots_touched: 0, live_bytes: [0; SLOTS_MAX] })
    };
}

/// Lets the pool grow to `bytes_max`. Free slots stay resident, so this much may count towards the run's memory.
pub fn enable(bytes_max: usize) {
    let bytes = bytes_max.min(BYTES) / HUGE_PAGE * HUGE_PAGE;
    POOL.with_borrow_mut(|pool| pool.slots_max = bytes / SLOT_BYTES);
}

/// Returns the size of the slots that have been allocated at some time.
pub fn touched_bytes() -> usize {
    POOL.with_borrow(|pool| pool.slots_touched * SLOT_BYTES)
}

/// Returns the address of `bytes` of zeroed, writable memory, or `None` if the caller has to map it elsewhere.
pub(super) fn allocate(bytes: usize) -> Option<usize> {
    let bytes = pages(bytes).filter(|bytes| (SLOT_BYTES..=ALLOCATION_BYTES_MAX).contains(bytes))?;
    POOL.with_borrow_mut(|pool| {
        let count = bytes.div_ceil(SLOT_BYTES);
        let first = pool.live_bytes[..pool.slots_max]
            .windows(count)
            .position(|slots| slots.iter().all(|live| *live == 0))?;
        if pool.slots_touched == 0 && !map_pool() {
            pool.slots_max = 0;
            return None;
        }
        let start = address_of(first);
        let touched_end = address_of(pool.slots_touched);
        // SAFETY: the slots are writable and free.
        unsafe { core::ptr::write_bytes(start as *mut u8, 0, bytes.min(touched_end - start)) };
        if first + count > pool.slots_touched {
            pool.slots_touched = first + count;
            prefault(touched_end..address_of(pool.slots_touched));
        }
        for (slot, part_bytes) in parts(start..start + bytes) {
            pool.live_bytes[slot] = part_bytes;
        }
        Some(start)
    })
}

/// Frees all or part of an allocation. Returns `false` if the caller has to unmap the range.
pub(super) fn release(range: Range<usize>) -> bool {
    range.start >= START
        && POOL.with_borrow_mut(|pool| {
            // A slot whose protection has changed is never reused.
            let is_reusable = range.end <= address_of(pool.slots_touched)
                && mappings::has_protection(&range, READ_WRITE);
            if is_reusable {
                for (slot, part_bytes) in parts(range) {
                    pool.live_bytes[slot] -= part_bytes;
                }
            }
            is_reusable
        })
}

const fn address_of(slot: usize) -> usize {
    START + slot * SLOT_BYTES
}

/// Returns each slot that `range` overlaps, with the size of the overlap.
fn parts(range: Range<usize>) -> impl Iterator<Item = (usize, usize)> {
    let slots = (range.start - START) / SLOT_BYTES..(range.end - START).div_ceil(SLOT_BYTES);
    slots.map(move |slot| {
        let end = range.end.min(address_of(slot + 1));
        (slot, end - range.start.max(address_of(slot)))
    })
}

fn map_pool() -> bool {
    let is_mapped = mappings::map_fixed(START, BYTES, READ_WRITE, false) >= 0;
    if is_mapped {
        let advice = libc::MADV_HUGEPAGE as usize;
        // SAFETY: the advice changes no contents. If the kernel rejects it, the pool gets small pages.
        unsafe { syscall(libc::SYS_madvise, [START, BYTES, advice, 0, 0, 0]) };
    }
    is_mapped
}

/// Makes `range` resident. Huge pages are enabled only meanwhile, because a kernel that is configured to always use them
/// would also inflate the stack and sparse buffers.
fn prefault(range: Range<usize>) {
    let set_disabled = |value| {
        let option = libc::PR_SET_THP_DISABLE as usize;
        // SAFETY: the call takes no pointer and changes no memory.
        unsafe { syscall(libc::SYS_prctl, [option, value, 0, 0, 0, 0]) };
    };
    set_disabled(0);
    written_pages::fetch_inside(range);
    set_disabled(1);
}
