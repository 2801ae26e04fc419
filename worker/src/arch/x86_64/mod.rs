//! x86-64 support: the CPU baseline, raw system calls, and the assembly that parks and forks a process.

mod launcher;
#[cfg(test)]
mod tests;

use core::arch::{asm, naked_asm};

use worker_protocol::layout::{ENTRY_STACK_BYTES, ENTRY_STACK_START};
use worker_protocol::{ORDER_TO_CONTINUE, fd};

use super::BYTES;

/// The required instruction set level. V8 and simdutf are pinned to it.
pub const BASELINE: &str = "x86-64-v3";

/// V8 flags that restrict generated code to [`BASELINE`], even if this CPU supports more.
pub const V8_BASELINE_FLAGS: &str = "--no-enable-avx-vnni --no-enable-avx-vnni-int8 --mcpu=generic --no-intel-jcc-erratum-mitigation";

/// The environment entry that selects simdutf's implementation for [`BASELINE`].
pub const SIMDUTF_IMPLEMENTATION: &core::ffi::CStr = c"SIMDUTF_FORCE_IMPLEMENTATION=haswell";

/// Discards pages so that they read as zeros. For file-backed pages, `MADV_DONTNEED` restores the file's contents, so
/// they are remapped with `flags` after [touching](touch) the byte at `told`. A range too small to be worth a new
/// mapping is wiped instead.
///
/// How memory is backed is not part of a process's state, so the path taken must leave no trace. The routine uses no
/// stack, and all paths end with the same register values.
///
/// # Safety
/// The range must consist of one or more whole readable and writable pages whose contents are no longer needed.
/// `told` must be the address of a writable byte.
pub unsafe fn zero_pages(start: usize, bytes: usize, flags: usize, told: usize) {
    // SAFETY: the caller guarantees the requirements above. No memory outside the range changes.
    unsafe {
        asm!(
            "mov edx, {dontneed}",
            "mov eax, {madvise}",
            "syscall",
            // One call maps the pages for the scan. On a kernel that lacks this advice, each page faults instead.
            "mov edx, {populate}",
            "mov eax, {madvise}",
            "syscall",
            "mov edx, {dontneed}",
            "xor ecx, ecx",
            "2:",
            "mov rax, [rdi + rcx]",
            "or rax, [rdi + rcx + 8]",
            "or rax, [rdi + rcx + 16]",
            "or rax, [rdi + rcx + 24]",
            "jnz 3f",
            "add rcx, 32",
            "cmp rcx, rsi",
            "jb 2b",
            // All zeros. Drop the pages again, since the scan created page table entries that each fork would copy.
            "mov eax, {madvise}",
            "syscall",
            "jmp 5f",
            "3:",
            "cmp rsi, {mapped_min}",
            "jb 4f",
            "lock or byte ptr [{told}], 0",
            "mov edx, {read_write}",
            "mov eax, {mmap}",
            "syscall",
            "cmp rax, rdi",
            "je 5f",
            "4:",
            "mov rcx, rsi",
            "xor eax, eax",
            "rep stosb",
            "5:",
            "xor eax, eax",
            "xor ecx, ecx",
            "xor edx, edx",
            "xor edi, edi",
            "xor r11d, r11d",
            dontneed = const libc::MADV_DONTNEED,
            populate = const libc::MADV_POPULATE_READ,
            madvise = const libc::SYS_madvise,
            mmap = const libc::SYS_mmap,
            read_write = const libc::PROT_READ | libc::PROT_WRITE,
            mapped_min = const 32 << 10,
            told = in(reg) told,
            inout("rdi") start => _,
            in("rsi") bytes,
            in("r10") flags,
            in("r8") usize::MAX,
            in("r9") 0_usize,
            out("rax") _,
            out("rcx") _,
            out("rdx") _,
            out("r11") _,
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
    unsafe { asm!("lock or byte ptr [{}], 0", in(reg) byte, options(nostack)) };
}

/// Checks that this CPU supports [`BASELINE`].
pub fn check_machine() -> Result<(), String> {
    let mut missing = Vec::new();
    macro_rules! need {
        ($($name:tt),*) => { $(if !std::arch::is_x86_feature_detected!($name) { missing.push($name) })* };
    }
    need!(
        "sse4.2", "popcnt", "avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "lzcnt", "movbe"
    );
    match missing.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "this CPU lacks {} of {BASELINE}",
            missing.join(", ")
        )),
    }
}

/// The feature bits that V8 detects on a CPU with exactly [`BASELINE`]
/// (`v8::internal::CpuFeatures::supported_`).
pub const V8_FEATURES: u32 = 0x33e7f;
/// The shadow stack bit, which no V8 flag disables. V8 uses it only if the system has enabled shadow stacks.
pub const V8_FEATURES_IGNORED: u32 = 1 << 16;

/// The signature with which glibc registers restartable sequences.
pub const RSEQ_SIGNATURE: usize = 0x5305_3053;

/// Returns the variables in which static glibc stores the addresses of the vDSO's functions.
pub fn vdso_pointers() -> [*mut usize; 4] {
    unsafe extern "C" {
        static mut _dl_vdso_clock_gettime64: usize;
        static mut _dl_vdso_gettimeofday: usize;
        static mut _dl_vdso_time: usize;
        static mut _dl_vdso_getcpu: usize;
    }
    [
        &raw mut _dl_vdso_clock_gettime64,
        &raw mut _dl_vdso_gettimeofday,
        &raw mut _dl_vdso_time,
        &raw mut _dl_vdso_getcpu,
    ]
}

/// Does nothing, because this architecture keeps its instruction caches coherent.
///
/// # Safety
/// The range must be readable.
#[inline(always)]
pub unsafe fn flush_instruction_cache(_start: usize, _end: usize) {}

/// Makes a raw system call that bypasses libc's `errno`, cancellation points and caches. Returns the result or a
/// negated `errno`.
///
/// # Safety
/// The call's effects on the memory that the arguments refer to must be sound.
#[inline(always)]
pub unsafe fn syscall(number: i64, args: [usize; 6]) -> isize {
    let result: isize;
    // SAFETY: the registers follow the Linux system call convention. The caller is responsible for the
    // effects of the call.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number as isize => result,
            in("rdi") args[0], in("rsi") args[1], in("rdx") args[2],
            in("r10") args[3], in("r8") args[4], in("r9") args[5],
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// Sends `reply` on the channel, then forks with `clone_flags` for each order on the socket `orders`. Returns in
/// each child, which is set to die with the node, and in this process when it is ordered to resume. Exits the
/// process when either socket is closed.
///
/// After the last byte of the reply, the process writes no memory, not even its stack. Orders are received without
/// being copied (`MSG_TRUNC` with an empty buffer). A node that has read the reply can therefore read the process's
/// memory, and every child starts from the same pages. If `clone` fails, the `errno` is sent as one byte from a
/// constant table.
///
/// Everything needed to resume is on the stack, and the stack pointer is saved in `stack_at`. A process that has just
/// entered an image passes `entered`: it loads the stack pointer from there and continues as the captured process.
/// The entry stack is then unmapped, so `reply` must be a constant.
///
/// # Safety
/// The calling thread must be the one that the children continue on, it must hold no libc lock, and `clone_flags`
/// must not share memory. With `entered`, the memory must be that of a process that was parked here, and the caller
/// must be running on the stack at `ENTRY_STACK_START`.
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
        "test r9b, r9b",
        "jnz 2f",
        "push rbx",
        "push rbp",
        "push r12",
        "push r13",
        "push r14",
        "push r15",
        "mov [r8], rsp",
        "2:",
        "mov rsp, [r8]",
        "mov rbp, r8",
        "mov ebx, edi",
        "mov r12, rsi",
        "lea r13, [rip + {bytes}]",
        "mov r14, rdx",
        "mov r15, rcx",
        "test r9b, r9b",
        "jz 3f",
        // munmap(ENTRY_STACK_START, ENTRY_STACK_BYTES)
        "mov eax, 11",
        "movabs rdi, {entry_stack}",
        "mov esi, {entry_stack_bytes}",
        "syscall",
        // sendto(CHANNEL, reply, reply_bytes, MSG_NOSIGNAL, NULL, 0), repeated until everything is sent.
        "3:",
        "test r15, r15",
        "jz 4f",
        "mov eax, 44",
        "mov edi, {channel}",
        "mov rsi, r14",
        "mov rdx, r15",
        "mov r10d, 0x4000",
        "xor r8d, r8d",
        "xor r9d, r9d",
        "syscall",
        "cmp rax, -4", // EINTR
        "je 3b",
        "test rax, rax",
        "jle 5f",
        "add r14, rax",
        "sub r15, rax",
        "jmp 3b",
        // recvfrom(orders, NULL, 0, MSG_TRUNC, NULL, NULL) returns the message length, or 0 if the socket closed.
        "4:",
        "mov eax, 45",
        "mov edi, ebx",
        "xor esi, esi",
        "xor edx, edx",
        "mov r10d, 0x20",
        "xor r8d, r8d",
        "xor r9d, r9d",
        "syscall",
        "cmp rax, -4", // EINTR
        "je 4b",
        "test rax, rax",
        "jle 5f",
        // Resuming as a spare: the node has copied in another process's state, whose stack depth may differ.
        "cmp rax, {go_on}",
        "cmove rsp, [rbp]",
        "je 6f",
        // clone(flags, 0, 0, 0, 0): fork without libc's handlers.
        "mov eax, 56",
        "mov rdi, r12",
        "xor esi, esi",
        "xor edx, edx",
        "xor r10d, r10d",
        "xor r8d, r8d",
        "syscall",
        ".global worker_fork_returns_to",
        "worker_fork_returns_to:",
        "test rax, rax",
        "jz 6f",
        "jns 4b",
        // sendto(orders, &BYTES[errno], 1, MSG_NOSIGNAL, NULL, 0)
        "neg rax",
        "lea rsi, [r13 + rax]",
        "mov eax, 44",
        "mov edi, ebx",
        "mov edx, 1",
        "mov r10d, 0x4000",
        "xor r8d, r8d",
        "xor r9d, r9d",
        "syscall",
        "jmp 4b",
        "5:",
        "mov eax, 231", // exit_group(0)
        "xor edi, edi",
        "syscall",
        "ud2",
        // prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0), because a fork does not inherit this setting.
        "6:",
        "mov eax, 157",
        "mov edi, 1",
        "mov esi, 9",
        "xor edx, edx",
        "xor r10d, r10d",
        "xor r8d, r8d",
        "syscall",
        // Clear the vector registers. They are not part of an image, but V8 may spill them to the stack.
        "vzeroall",
        "pop r15",
        "pop r14",
        "pop r13",
        "pop r12",
        "pop rbp",
        "pop rbx",
        "ret",
        bytes = sym BYTES,
        channel = const fd::CHANNEL,
        go_on = const ORDER_TO_CONTINUE.len(),
        entry_stack = const ENTRY_STACK_START,
        entry_stack_bytes = const ENTRY_STACK_BYTES,
    )
}

/// The floating-point control words that a new process starts with.
static MXCSR_DEFAULT: u32 = 0x1f80;
static CONTROL_WORD_DEFAULT: u16 = 0x037f;

/// Calls `body` on the stack whose highest address is `stack_end`.
///
/// # Safety
/// The stack must be mapped and otherwise unused.
#[unsafe(naked)]
pub unsafe extern "C" fn on_stack(stack_end: usize, body: unsafe extern "C" fn() -> !) -> ! {
    naked_asm!("mov rsp, rdi", "xor ebp, ebp", "call rsi", "ud2")
}

/// Returns the thread pointer, which locates the thread-local storage.
pub fn thread_pointer() -> usize {
    let pointer: usize;
    // SAFETY: the first word at the thread pointer holds its own address.
    unsafe { asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly)) };
    pointer
}

/// Restores the per-thread state that is not in an image's memory: sets the thread pointer and resets the
/// floating-point control words to their defaults. Returns whether it succeeded.
///
/// # Safety
/// `thread_pointer` must belong to the thread captured in the loaded memory. Values read from thread-local storage
/// before the call must not be used after it.
pub unsafe fn restore_thread_state(thread_pointer: usize) -> bool {
    const ARCH_SET_FS: usize = 0x1002;
    // SAFETY: the caller guarantees a valid thread pointer, and the control words are the architecture's defaults.
    unsafe {
        asm!(
            "ldmxcsr [{}]",
            "fldcw [{}]",
            in(reg) &raw const MXCSR_DEFAULT,
            in(reg) &raw const CONTROL_WORD_DEFAULT,
            options(nostack, readonly)
        );
        syscall(
            libc::SYS_arch_prctl,
            [ARCH_SET_FS, thread_pointer, 0, 0, 0, 0],
        ) == 0
    }
}

/// Causes a protection fault, for which the kernel raises `SIGSEGV`. The sandbox lets a process send no signals.
pub fn fault() -> ! {
    // SAFETY: `hlt` is privileged, so it traps without touching memory.
    unsafe { asm!("2: hlt", "jmp 2b", options(noreturn, nomem, nostack)) }
}
