//! The executable's entry point, which lets the node start a worker without copying its code and constants.
//!
//! In a launcher (`process_image::program::Launcher`), those segments are holes, and a table after the entry point says
//! where they are in the file on standard input. Mapping the code, which comes last, replaces this routine with the
//! same instructions and the table with zeros. The process then equals one that started from the complete executable.

use worker_protocol::layout::{LAUNCHER_ENTRY_BYTES, LAUNCHER_TABLE_BYTES};

core::arch::global_asm!(
    ".pushsection .launcher, \"ax\", @progbits",
    ".globl worker_entry",
    "worker_entry:",
    "lea rbx, [rip + 4f]",
    "cmp qword ptr [rbx], 0",
    "je _start",
    "2:",
    "mov rdi, [rbx]",
    "mov rsi, [rbx + 8]",
    "mov rdx, [rbx + 16]",
    "mov r10d, {flags}",
    "xor r8d, r8d",
    "mov r9, [rbx + 24]",
    "mov eax, {mmap}",
    "syscall",
    "cmp rax, rdi",
    "jne 3f",
    "add rbx, {entry_bytes}",
    "cmp qword ptr [rbx], 0",
    "jne 2b",
    // Close the file by replacing it with standard output, which is `/dev/null`.
    "mov edi, 1",
    "xor esi, esi",
    "mov eax, {dup2}",
    "syscall",
    // A static executable has no finalizer from a dynamic loader.
    "xor edx, edx",
    "test rax, rax",
    "jz _start",
    "3:",
    "mov edi, 127",
    "mov eax, {exit}",
    "syscall",
    ".balign 8",
    "4:",
    ".zero {table_bytes}",
    ".popsection",
    flags = const libc::MAP_PRIVATE | libc::MAP_FIXED,
    mmap = const libc::SYS_mmap,
    dup2 = const libc::SYS_dup2,
    exit = const libc::SYS_exit_group,
    entry_bytes = const LAUNCHER_ENTRY_BYTES,
    table_bytes = const LAUNCHER_TABLE_BYTES,
);
