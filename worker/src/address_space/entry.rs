//! Parks a process so that it can be captured as an image, and enters an image.
//!
//! A process that waits in [`rest`] has all of its state in memory: the region, the executable's variables, and the
//! saved registers on its stack. Any process that loads this memory and takes the stack pointer and thread pointer
//! from it continues as the original process ([`enter_image`]).

use core::mem::MaybeUninit;
use core::sync::atomic::{AtomicUsize, Ordering};

use worker_protocol::{STEP_BYTES, StepKind, fd};

use super::layout::{
    ARENA_START, ENTRY_STACK_BYTES, ENTRY_STACK_START, FILE_MAPPING_CHUNK_BYTES, PAGE, REGION_END,
    REGION_START,
};
use super::program_pages;
use crate::arch::{
    flush_instruction_cache, on_stack, park, restore_thread_state, syscall, thread_pointer,
};
use crate::channel::exit;

/// The stack pointer of the parked process, saved for the process that enters its image.
static STACK_AT: AtomicUsize = AtomicUsize::new(0);

/// The thread pointer of the V8 thread.
static THREAD_POINTER: AtomicUsize = AtomicUsize::new(0);

/// The pre-encoded `Resting` frame. A process cannot encode anything while its memory is being replaced.
static RESTING: [u8; 6] = [2, 0, 0, 0, 0x42, 0];

/// Exit code of a process that failed to enter an image.
const EXIT_PLAN: usize = 71;

const FORK_FLAGS: usize = (libc::CLONE_PARENT | libc::SIGCHLD) as usize;

/// Bounds of the executable's variables, used to validate a plan. They are computed in advance because nothing can
/// be looked up while the plan is executed.
static SEGMENT_START: AtomicUsize = AtomicUsize::new(0);
static SEGMENT_END: AtomicUsize = AtomicUsize::new(0);

/// Sends `reply` and waits for orders. Returns in each forked child, and in this process when the node resumes it
/// as a spare. The caller then still owns the reply that was sent and must free it.
pub fn reply_and_park(reply: &[u8]) {
    crate::prelude::wipe_random_buffer();
    THREAD_POINTER.store(thread_pointer(), Ordering::Relaxed);
    // SAFETY: this is the V8 thread, no libc lock is held, the flags share no memory, and `entered` is false
    // because this process has not just entered an image.
    unsafe {
        park(
            fd::ORDERS,
            FORK_FLAGS,
            reply.as_ptr(),
            reply.len(),
            STACK_AT.as_ptr(),
            false,
        );
    }
}

/// Executes the plan that the node sends on the channel, turning this process into the one captured in the image on
/// [`fd::IMAGE`]. An image is untrusted native code, so the sandbox must be complete before this call.
pub fn enter_image() -> ! {
    let segments = program_pages::variables();
    SEGMENT_START.store(segments.start, Ordering::Relaxed);
    SEGMENT_END.store(segments.end, Ordering::Relaxed);
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as usize;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: the range is above the region, where the worker maps nothing else.
    let mapped = unsafe {
        syscall(
            libc::SYS_mmap,
            [
                ENTRY_STACK_START,
                ENTRY_STACK_BYTES,
                protection,
                flags as usize,
                usize::MAX,
                0,
            ],
        )
    };
    if mapped != ENTRY_STACK_START as isize {
        exit(EXIT_PLAN);
    }
    // SAFETY: the stack was just mapped, and nothing else uses it.
    unsafe { on_stack(ENTRY_STACK_START + ENTRY_STACK_BYTES, execute_plan) }
}

/// One decoded step of a plan.
#[derive(Clone, Copy)]
struct RawStep {
    kind: u32,
    start: usize,
    bytes: usize,
    value: usize,
}

/// Maximum number of steps per read.
const STEPS: usize = 256;

/// Reads and executes the plan. It may only make system calls and use this stack and constants, because all other
/// memory is a mix of the old and the new process until the plan is complete.
unsafe extern "C" fn execute_plan() -> ! {
    let (segment_start, segment_end) = (
        SEGMENT_START.load(Ordering::Relaxed),
        SEGMENT_END.load(Ordering::Relaxed),
    );
    let mut buffer = MaybeUninit::<[u8; STEPS * STEP_BYTES]>::uninit();
    let at = buffer.as_mut_ptr() as usize;
    let mut filled = 0;
    // Notify the node that only this stack changes from now on, so it can inspect the remaining memory.
    let waiting = [
        fd::CHANNEL as usize,
        (&raw const RESTING) as usize,
        RESTING.len(),
        libc::MSG_NOSIGNAL as usize,
        0,
        0,
    ];
    // SAFETY: `RESTING` is readable for the length passed.
    if unsafe { syscall(libc::SYS_sendto, waiting) } != RESTING.len() as isize {
        exit(EXIT_PLAN);
    }
    loop {
        let mut used = 0;
        while filled - used >= STEP_BYTES {
            // SAFETY: the loop condition guarantees that a whole step has been read.
            let step = unsafe { decode((at + used) as *const u8) };
            used += STEP_BYTES;
            if step.kind == StepKind::Resume as u32 {
                // SAFETY: the plan is complete, so the memory is that of a parked process.
                unsafe { resume() }
            }
            let in_region = step.start >= REGION_START && step.start < REGION_END;
            let end = match in_region {
                true => REGION_END,
                false => segment_end,
            };
            let inside = in_region || step.start >= segment_start && step.start < segment_end;
            let fits = inside && step.bytes <= end - step.start;
            if !fits || !(step.start | step.bytes).is_multiple_of(PAGE) {
                exit(EXIT_PLAN);
            }
            if step.kind == StepKind::Receive as u32 {
                let buffered_bytes = step.bytes.min(filled - used);
                // SAFETY: the range is unused, as below, and the buffer has that many bytes left.
                unsafe { receive(step, at + used, buffered_bytes) };
                used += buffered_bytes;
                continue;
            }
            // SAFETY: the range is within the region or the executable's variables, and this code uses neither.
            if !unsafe { execute_step(step) } {
                exit(EXIT_PLAN);
            }
        }
        // Move an incomplete step to the start of the buffer.
        let rest = filled - used;
        for byte in 0..rest {
            // SAFETY: both addresses are within the buffer.
            unsafe {
                let byte_read = ((at + used + byte) as *const u8).read_volatile();
                ((at + byte) as *mut u8).write_volatile(byte_read);
            }
        }
        let room = STEPS * STEP_BYTES - rest;
        // SAFETY: the kernel writes only to the free part of the buffer.
        let read = unsafe {
            syscall(
                libc::SYS_read,
                [fd::CHANNEL as usize, at + rest, room, 0, 0, 0],
            )
        };
        if read <= 0 {
            exit(EXIT_PLAN);
        }
        filled = rest + read as usize;
    }
}

/// # Safety
/// `at` must point to a complete step.
#[inline(always)]
unsafe fn decode(at: *const u8) -> RawStep {
    // SAFETY: the caller guarantees that a complete step is readable.
    unsafe {
        RawStep {
            kind: at.cast::<u32>().read_unaligned(),
            start: at.add(8).cast::<usize>().read_unaligned(),
            bytes: at.add(16).cast::<usize>().read_unaligned(),
            value: at.add(24).cast::<usize>().read_unaligned(),
        }
    }
}

/// # Safety
/// No memory in the step's range may be in use.
#[inline(always)]
unsafe fn execute_step(step: RawStep) -> bool {
    const FRESH: usize =
        (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED) as usize;
    let RawStep {
        kind,
        start,
        bytes,
        value,
    } = step;
    // SAFETY: the caller guarantees that the range is unused, so any step may change it.
    unsafe {
        if kind == StepKind::Unmap as u32 {
            syscall(libc::SYS_munmap, [start, bytes, 0, 0, 0, 0]) == 0
        } else if kind == StepKind::Map as u32 {
            let arguments = [start, bytes, value, FRESH, usize::MAX, 0];
            syscall(libc::SYS_mmap, arguments) == start as isize
        } else if kind == StepKind::Drop as u32 {
            let advice = libc::MADV_DONTNEED as usize;
            syscall(libc::SYS_madvise, [start, bytes, advice, 0, 0, 0]) == 0
        } else if kind == StepKind::Protect as u32 {
            syscall(libc::SYS_mprotect, [start, bytes, value, 0, 0, 0]) == 0
        } else if kind == StepKind::Read as u32 {
            // Populate all pages in one call instead of faulting on each. On a kernel without this advice, the
            // read faults them in one by one.
            let advice = libc::MADV_POPULATE_WRITE as usize;
            syscall(libc::SYS_madvise, [start, bytes, advice, 0, 0, 0]);
            let mut done = 0;
            while done < bytes {
                let image = fd::IMAGE as usize;
                let rest = [image, start + done, bytes - done, value + done, 0, 0];
                let read = syscall(libc::SYS_pread64, rest);
                if read <= 0 {
                    return false;
                }
                done += read as usize;
            }
            // The pages may hold compiled code, and the kernel wrote them as data.
            flush_instruction_cache(start, start + bytes);
            true
        } else if kind == StepKind::MapFile as u32 {
            start >= ARENA_START && map_file(start, bytes, value)
        } else {
            false
        }
    }
}

/// Fills a step's range from the channel. Its first `buffered_bytes` have already been read to the address `buffered`.
///
/// # Safety
/// No memory in the step's range may be in use, and the buffered bytes must be readable.
#[inline(always)]
unsafe fn receive(step: RawStep, buffered: usize, buffered_bytes: usize) {
    for offset in 0..buffered_bytes {
        // SAFETY: the caller guarantees both addresses. Volatile accesses keep the compiler from calling `memcpy`.
        unsafe {
            let byte = ((buffered + offset) as *const u8).read_volatile();
            ((step.start + offset) as *mut u8).write_volatile(byte);
        }
    }
    let mut done = buffered_bytes;
    while done < step.bytes {
        let rest = [
            fd::CHANNEL as usize,
            step.start + done,
            step.bytes - done,
            0,
            0,
            0,
        ];
        // SAFETY: the kernel writes only to the rest of the range.
        let read = unsafe { syscall(libc::SYS_read, rest) };
        if read <= 0 {
            exit(EXIT_PLAN);
        }
        done += read as usize;
    }
    // SAFETY: the range has just been written, so it is mapped.
    unsafe { flush_instruction_cache(step.start, step.start + step.bytes) };
}

/// # Safety
/// No memory in the range may be in use.
#[inline(always)]
unsafe fn map_file(start: usize, bytes: usize, offset: usize) -> bool {
    const FLAGS: usize = (libc::MAP_PRIVATE | libc::MAP_NORESERVE | libc::MAP_FIXED) as usize;
    const PROTECTION: usize = (libc::PROT_READ | libc::PROT_WRITE) as usize;
    let arguments = [start, bytes, PROTECTION, FLAGS, fd::IMAGE as usize, offset];
    // SAFETY: the caller guarantees that the range is unused.
    if unsafe { syscall(libc::SYS_mmap, arguments) } != start as isize {
        return false;
    }
    // The kernel merges identical adjacent mappings. A harmless flag on every other chunk keeps the chunks apart.
    let mut piece = (start & !(2 * FILE_MAPPING_CHUNK_BYTES - 1)) | FILE_MAPPING_CHUNK_BYTES;
    while piece < start + bytes {
        let (from, to) = (
            piece.max(start),
            (piece + FILE_MAPPING_CHUNK_BYTES).min(start + bytes),
        );
        let advice = libc::MADV_DONTDUMP as usize;
        // SAFETY: the flag affects only core dumps, which a worker never writes.
        unsafe { syscall(libc::SYS_madvise, [from, to - from, advice, 0, 0, 0]) };
        piece += 2 * FILE_MAPPING_CHUNK_BYTES;
    }
    true
}

/// # Safety
/// The memory must be that of a process that was parked in [`rest`].
unsafe fn resume() -> ! {
    // SAFETY: closes the image descriptor, which is no longer needed.
    unsafe { syscall(libc::SYS_close, [fd::IMAGE as usize, 0, 0, 0, 0, 0]) };
    let thread = THREAD_POINTER.load(Ordering::Relaxed);
    // SAFETY: the pointer belongs to the image's thread, and the old thread-local storage is not used again.
    if !unsafe { restore_thread_state(thread) } {
        exit(EXIT_PLAN);
    }
    // SAFETY: the caller guarantees the memory of a parked process, and this code runs on the entry stack.
    unsafe {
        park(
            fd::ORDERS,
            FORK_FLAGS,
            RESTING.as_ptr(),
            RESTING.len(),
            STACK_AT.as_ptr(),
            true,
        );
    }
    // SAFETY: `park` switches to the image's stack, so it never returns here.
    unsafe { core::hint::unreachable_unchecked() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resting_constant_matches_encoded_frame() {
        let frame = worker_protocol::FromWorker {
            frame: Some(worker_protocol::from_worker::Frame::Resting(
                worker_protocol::Resting {},
            )),
        };
        assert_eq!(worker_protocol::encode(&frame), RESTING);
    }
}
