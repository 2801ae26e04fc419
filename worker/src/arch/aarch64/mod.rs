//! aarch64 support: raw system calls, thread state, and the assembly that parks and forks a process.

mod baseline;
mod memory;
#[cfg(test)]
mod tests;

use core::arch::{asm, naked_asm};

use worker_protocol::layout::{ENTRY_STACK_BYTES, ENTRY_STACK_START};
use worker_protocol::{ORDER_TO_CONTINUE, fd};

pub use self::baseline::*;
pub use self::memory::*;
use super::BYTES;

/// The signature with which glibc registers restartable sequences.
pub const RSEQ_SIGNATURE: usize = 0xd428_bc00;

/// Makes a raw system call that bypasses libc. Returns the result or a negated `errno`.
///
/// # Safety
/// The call's effects on the memory that the arguments refer to must be sound.
#[inline(always)]
pub unsafe fn syscall(number: i64, args: [usize; 6]) -> isize {
    let result: isize;
    // SAFETY: the registers follow the Linux system call convention. The caller is responsible for the effects.
    unsafe {
        asm!(
            "svc #0",
            in("x8") number,
            inlateout("x0") args[0] as isize => result,
            in("x1") args[1], in("x2") args[2], in("x3") args[3], in("x4") args[4], in("x5") args[5],
            options(nostack),
        );
    }
    result
}

/// Sends `reply` on the channel, then forks for each order on the socket `orders`, without writing to memory. It has
/// the same steps and guarantees as `park` in `x86_64/mod.rs`, which describes them.
///
/// # Safety
/// The requirements of that function apply.
#[unsafe(naked)]
pub unsafe extern "C" fn park(
    orders: i32,
    clone_flags: usize,
    reply: *const u8,
    reply_bytes: usize,
    stack_at: *mut usize,
    entered: bool,
) {
    naked_asm!(
        "tbnz w5, #0, 2f",
        "stp x29, x30, [sp, #-160]!",
        "stp x19, x20, [sp, #16]",
        "stp x21, x22, [sp, #32]",
        "stp x23, x24, [sp, #48]",
        "stp x25, x26, [sp, #64]",
        "stp x27, x28, [sp, #80]",
        "stp d8, d9, [sp, #96]",
        "stp d10, d11, [sp, #112]",
        "stp d12, d13, [sp, #128]",
        "stp d14, d15, [sp, #144]",
        "mov x9, sp",
        "str x9, [x4]",
        "2:",
        "ldr x9, [x4]",
        "mov sp, x9",
        "mov w19, w0",
        "mov x20, x1",
        "mov x21, x2",
        "mov x22, x3",
        "mov x23, x4",
        "tbz w5, #0, 3f",
        // munmap(ENTRY_STACK_START, ENTRY_STACK_BYTES)
        "mov x8, #{munmap}",
        "ldr x0, ={entry_stack}",
        "mov x1, #{entry_stack_bytes}",
        "svc #0",
        // sendto(CHANNEL, reply, reply_bytes, MSG_NOSIGNAL, NULL, 0), repeated until everything is sent.
        "3:",
        "cmp x22, #0",
        "b.eq 4f",
        "mov x8, #{sendto}",
        "mov x0, #{channel}",
        "mov x1, x21",
        "mov x2, x22",
        "mov x3, #{no_signal}",
        "mov x4, #0",
        "mov x5, #0",
        "svc #0",
        "cmn x0, #{interrupted}",
        "b.eq 3b",
        "cmp x0, #0",
        "b.le 5f",
        "add x21, x21, x0",
        "sub x22, x22, x0",
        "b 3b",
        // recvfrom(orders, NULL, 0, MSG_TRUNC, NULL, NULL) returns the message length, or 0 if the socket closed.
        "4:",
        "mov x8, #{recvfrom}",
        "mov x0, x19",
        "mov x1, #0",
        "mov x2, #0",
        "mov x3, #{truncate}",
        "mov x4, #0",
        "mov x5, #0",
        "svc #0",
        "cmn x0, #{interrupted}",
        "b.eq 4b",
        "cmp x0, #0",
        "b.le 5f",
        "cmp x0, #{resume}",
        "b.eq 6f",
        // clone(flags, 0, 0, 0, 0): fork without libc's handlers.
        "mov x8, #{clone}",
        "mov x0, x20",
        "mov x1, #0",
        "mov x2, #0",
        "mov x3, #0",
        "mov x4, #0",
        "svc #0",
        ".global worker_fork_returns_to",
        "worker_fork_returns_to:",
        "cbz x0, 7f",
        "tbz x0, #63, 4b",
        // sendto(orders, &BYTES[errno], 1, MSG_NOSIGNAL, NULL, 0)
        "adrp x1, {bytes}",
        "add x1, x1, :lo12:{bytes}",
        "sub x1, x1, x0",
        "mov x8, #{sendto}",
        "mov x0, x19",
        "mov x2, #1",
        "mov x3, #{no_signal}",
        "mov x4, #0",
        "mov x5, #0",
        "svc #0",
        "b 4b",
        "5:",
        "mov x8, #{exit_group}",
        "mov x0, #0",
        "svc #0",
        "udf #0",
        // Resuming as a spare: the node has copied in another process's state, whose stack depth may differ.
        "6:",
        "ldr x9, [x23]",
        "mov sp, x9",
        // prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0), because a fork does not inherit this setting.
        "7:",
        "mov x8, #{prctl}",
        "mov x0, #{parent_death_signal}",
        "mov x1, #{kill}",
        "mov x2, #0",
        "mov x3, #0",
        "mov x4, #0",
        "svc #0",
        // Clear the registers that are not part of an image, because V8 may spill them to the stack.
        ".irp n, 5, 6, 7, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18",
        "mov x\\n, #0",
        ".endr",
        ".irp n, 0, 1, 2, 3, 4, 5, 6, 7, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31",
        "movi d\\n, #0",
        ".endr",
        "msr nzcv, xzr",
        "msr fpsr, xzr",
        "ldp d14, d15, [sp, #144]",
        "ldp d12, d13, [sp, #128]",
        "ldp d10, d11, [sp, #112]",
        "ldp d8, d9, [sp, #96]",
        "ldp x27, x28, [sp, #80]",
        "ldp x25, x26, [sp, #64]",
        "ldp x23, x24, [sp, #48]",
        "ldp x21, x22, [sp, #32]",
        "ldp x19, x20, [sp, #16]",
        "ldp x29, x30, [sp], #160",
        "ret",
        ".ltorg",
        bytes = sym BYTES,
        channel = const fd::CHANNEL,
        resume = const ORDER_TO_CONTINUE.len(),
        entry_stack = const ENTRY_STACK_START,
        entry_stack_bytes = const ENTRY_STACK_BYTES,
        clone = const libc::SYS_clone,
        exit_group = const libc::SYS_exit_group,
        munmap = const libc::SYS_munmap,
        prctl = const libc::SYS_prctl,
        recvfrom = const libc::SYS_recvfrom,
        sendto = const libc::SYS_sendto,
        interrupted = const libc::EINTR,
        kill = const libc::SIGKILL,
        no_signal = const libc::MSG_NOSIGNAL,
        parent_death_signal = const libc::PR_SET_PDEATHSIG,
        truncate = const libc::MSG_TRUNC,
    )
}

/// Calls `body` on the stack whose highest address is `stack_end`.
///
/// # Safety
/// The stack must be mapped and otherwise unused.
#[unsafe(naked)]
pub unsafe extern "C" fn on_stack(stack_end: usize, body: unsafe extern "C" fn() -> !) -> ! {
    naked_asm!("mov sp, x0", "mov x29, #0", "blr x1", "udf #0")
}

/// Returns the thread pointer, which locates the thread-local storage.
pub fn thread_pointer() -> usize {
    let pointer: usize;
    // SAFETY: reads a register that belongs to user space.
    unsafe { asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack, nomem)) };
    pointer
}

/// Sets the thread pointer and resets the floating-point control register. Always succeeds on this architecture.
///
/// # Safety
/// `thread_pointer` must belong to the thread captured in the loaded memory. Values read from thread-local storage
/// before the call must not be used after it.
pub unsafe fn restore_thread_state(thread_pointer: usize) -> bool {
    // SAFETY: the caller guarantees a valid thread pointer, and zero is the control register's default.
    unsafe { asm!("msr fpcr, xzr", "msr tpidr_el0, {}", in(reg) thread_pointer, options(nostack)) };
    true
}

/// Causes a protection fault, for which the kernel raises `SIGSEGV`. The sandbox lets a process send no signals.
pub fn fault() -> ! {
    // SAFETY: the store targets this read-only code, so it traps without changing memory.
    unsafe {
        asm!(
            "2: adr x0, 2b",
            "str wzr, [x0]",
            "b 2b",
            options(noreturn, nostack)
        )
    }
}
