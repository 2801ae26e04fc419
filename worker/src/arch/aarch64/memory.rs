//! Operations on pages and caches that need assembly.

use core::arch::{asm, naked_asm};

/// Discards pages so that they read as zeros. For file-backed pages, `MADV_DONTNEED` restores the file's contents, so
/// they are remapped with `flags` after [touching](touch) the byte at `marker`. A small range is wiped instead.
///
/// The path taken must leave no trace, so the routine uses no stack and always ends with the same register values.
///
/// # Safety
/// The range must consist of one or more whole readable and writable pages whose contents are no longer needed.
/// `marker` must be the address of a writable byte.
pub unsafe fn zero_pages(start: usize, bytes: usize, flags: usize, marker: usize) {
    // SAFETY: the caller guarantees the requirements above. No memory outside the range changes.
    unsafe {
        asm!(
            "mov x0, {start}",
            "mov x2, #{dontneed}",
            "mov x8, #{madvise}",
            "svc #0",
            "mov x0, {start}",
            "2:",
            "ldp x9, x10, [x0], #16",
            "orr x9, x9, x10",
            "cbnz x9, 3f",
            "cmp x0, {end}",
            "b.lo 2b",
            // All zeros. Drop the pages again, since the scan created page table entries that each fork would copy.
            "mov x0, {start}",
            "svc #0",
            "b 7f",
            "3:",
            "cmp x1, #{mapped_min}",
            "b.lo 5f",
            "4:",
            "ldxrb w9, [{marker}]",
            "stxrb w10, w9, [{marker}]",
            "cbnz w10, 4b",
            "mov x0, {start}",
            "mov x2, #{read_write}",
            "mov x8, #{mmap}",
            "svc #0",
            "cmp x0, {start}",
            "b.eq 7f",
            "5:",
            "mov x0, {start}",
            "6:",
            "stp xzr, xzr, [x0], #16",
            "cmp x0, {end}",
            "b.lo 6b",
            "7:",
            ".irp n, 0, 2, 8, 9, 10",
            "mov x\\n, #0",
            ".endr",
            "msr nzcv, xzr",
            dontneed = const libc::MADV_DONTNEED,
            madvise = const libc::SYS_madvise,
            mmap = const libc::SYS_mmap,
            read_write = const libc::PROT_READ | libc::PROT_WRITE,
            mapped_min = const 32 << 10,
            start = in(reg) start,
            end = in(reg) start + bytes,
            marker = in(reg) marker,
            in("x1") bytes,
            in("x3") flags,
            in("x4") usize::MAX,
            in("x5") 0_usize,
            out("x0") _,
            out("x2") _,
            out("x8") _,
            out("x9") _,
            out("x10") _,
            options(nostack),
        );
    }
}

/// Forces a private copy of the page that contains `byte`, without changing its contents.
///
/// # Safety
/// The address `byte` must be writable.
#[inline(always)]
pub unsafe fn touch(byte: usize) {
    // SAFETY: the caller guarantees a writable byte. Assembly keeps the compiler from removing the no-op write.
    unsafe {
        asm!(
            "2:",
            "ldxrb {value:w}, [{byte}]",
            "stxrb {failed:w}, {value:w}, [{byte}]",
            "cbnz {failed:w}, 2b",
            byte = in(reg) byte,
            value = out(reg) _,
            failed = out(reg) _,
            options(nostack),
        );
    }
}

/// Makes the bytes that were written to `start..end` visible to instruction fetches on all cores.
///
/// This also replaces libgcc's routine, which V8 calls. That one stores the CPU's cache geometry in a variable, and an
/// image would carry it to other CPUs.
///
/// # Safety
/// The range must be readable.
#[unsafe(naked)]
#[unsafe(export_name = "__clear_cache")]
pub unsafe extern "C" fn flush_instruction_cache(start: usize, end: usize) {
    naked_asm!(
        "cmp x0, x1",
        "b.hs 6f",
        "mrs x2, ctr_el0",
        // With the IDC bit, the data cache needs no cleaning. Bits 16 to 19 are the log2 of its line size in words.
        "tbnz x2, #28, 3f",
        "ubfx x3, x2, #16, #4",
        "mov x4, #-4",
        "lsl x4, x4, x3",
        "and x3, x0, x4",
        "2:",
        "dc cvau, x3",
        "sub x3, x3, x4",
        "cmp x3, x1",
        "b.lo 2b",
        "3:",
        "dsb ish",
        // With the DIC bit, the instruction cache needs no invalidation. Bits 0 to 3 give its line size.
        "tbnz x2, #29, 5f",
        "and x3, x2, #15",
        "mov x4, #-4",
        "lsl x4, x4, x3",
        "and x3, x0, x4",
        "4:",
        "ic ivau, x3",
        "sub x3, x3, x4",
        "cmp x3, x1",
        "b.lo 4b",
        "dsb ish",
        "5:",
        "isb",
        // Leave nothing in the registers that depends on the CPU.
        "6:",
        "mov x2, #0",
        "mov x3, #0",
        "subs x4, xzr, xzr",
        "ret",
    )
}
