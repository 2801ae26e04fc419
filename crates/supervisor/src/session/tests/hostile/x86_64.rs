//! The machine code of the tests on x86_64.

use std::arch::naked_asm;

/// The code in `arch::park` that follows the reply: `recvfrom` on the order socket.
pub const WAIT: &[u8] = &[
    0xb8, 45, 0, 0, 0, // mov eax, 45
    0x89, 0xdf, // mov edi, ebx
    0x31, 0xf6, // xor esi, esi
    0x31, 0xd2, // xor edx, edx
    0x41, 0xba, 0x20, 0, 0, 0, // mov r10d, 0x20
];

/// `test r15, r15`
pub const ANSWER: &[u8] = &[0x4d, 0x85, 0xff];
/// `mov eax, 56`
pub const FORK: &[u8] = &[0xb8, 56, 0, 0, 0];

/// A jump whose target is patched in later.
pub const JUMP: &[u8] = &[0xe9, 0, 0, 0, 0];

/// Never parks, and writes to memory continuously.
#[unsafe(naked)]
pub unsafe extern "C" fn keeps_writing() {
    naked_asm!("2:", "inc qword ptr [rsp - 64]", "jmp 2b")
}

/// Sleeps in `recvfrom` like a parked worker, but on the wrong socket.
#[unsafe(naked)]
pub unsafe extern "C" fn waits_elsewhere() {
    // recvfrom(the channel, …)
    naked_asm!(
        "2:",
        "mov eax, 45",
        "mov edi, 3",
        "lea rsi, [rsp - 64]",
        "mov edx, 1",
        "xor r10d, r10d",
        "xor r8d, r8d",
        "xor r9d, r9d",
        "syscall",
        "jmp 2b"
    )
}

/// Maps 8 TB and writes to every 2 MB of it. Each write costs a page and a page table.
#[unsafe(naked)]
pub unsafe extern "C" fn maps_8_tb() {
    // mmap(2^45, 8 TB, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
    naked_asm!(
        "mov eax, 9",
        "mov rdi, 1",
        "shl rdi, 45",
        "mov rsi, 1",
        "shl rsi, 43",
        "mov edx, 3",
        "mov r10d, 0x4022",
        "mov r8, -1",
        "xor r9d, r9d",
        "syscall",
        "2:",
        "mov qword ptr [rax], rax",
        "add rax, 0x200000",
        "jmp 2b"
    )
}

/// Forks in a loop, as does each child.
#[unsafe(naked)]
pub unsafe extern "C" fn forks_for_ever() {
    // clone(CLONE_PARENT | SIGCHLD, 0, 0, 0, 0)
    naked_asm!(
        "2:",
        "mov eax, 56",
        "mov edi, 0x8011",
        "xor esi, esi",
        "xor edx, edx",
        "xor r10d, r10d",
        "xor r8d, r8d",
        "syscall",
        "jmp 2b"
    )
}

/// Jumps to the only instruction that may fork, with a stack that returns here. The test patches in the jump
/// target.
#[unsafe(naked)]
pub unsafe extern "C" fn forks_where_it_may() {
    naked_asm!(
        "2:",
        "lea rax, [rip + 2b]",
        "sub rsp, 64",
        // The return address lies above six saved registers.
        "mov [rsp + 48], rax",
        "mov r12d, 0x8011",
        ".byte 0xe9, 0, 0, 0, 0",
        "ud2"
    )
}

/// The last four bytes of a [`JUMP`] whose target is `distance` bytes after its end.
pub fn jump_ending(distance: i32) -> [u8; 4] {
    distance.to_le_bytes()
}
