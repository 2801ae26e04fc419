//! The machine code of the tests on aarch64. `x86_64.rs` describes each item.

use std::arch::naked_asm;

/// `mov x8, #207` and `mov x0, x19` and `mov x1, #0`
pub const WAIT: &[u8] = &[
    0xe8, 0x19, 0x80, 0xd2, 0xe0, 0x03, 0x13, 0xaa, 0x01, 0x00, 0x80, 0xd2,
];
/// `cmp x22, #0`
pub const ANSWER: &[u8] = &0xf100_02df_u32.to_le_bytes();
/// `mov x8, #220`
pub const FORK: &[u8] = &0xd280_1b88_u32.to_le_bytes();
/// `b .`
pub const JUMP: &[u8] = &BRANCH.to_le_bytes();

const BRANCH: i32 = 0x1400_0000;

pub fn jump_ending(distance: i32) -> [u8; 4] {
    // The offset is in instructions, from the start of the branch.
    (BRANCH | ((distance / 4 + 1) & 0x03ff_ffff)).to_le_bytes()
}

#[unsafe(naked)]
pub unsafe extern "C" fn keeps_writing() {
    naked_asm!("2:", "add x0, x0, #1", "stur x0, [sp, #-64]", "b 2b")
}

#[unsafe(naked)]
pub unsafe extern "C" fn waits_elsewhere() {
    naked_asm!(
        "2:",
        "mov x8, #207",
        "mov x0, #3",
        "sub x1, sp, #64",
        "mov x2, #1",
        "mov x3, #0",
        "mov x4, #0",
        "mov x5, #0",
        "svc #0",
        "b 2b"
    )
}

#[unsafe(naked)]
pub unsafe extern "C" fn maps_8_tb() {
    naked_asm!(
        "mov x8, #222",
        "mov x0, #1 << 45",
        "mov x1, #1 << 43",
        "mov x2, #3",
        "mov x3, #0x4022",
        "mov x4, #-1",
        "mov x5, #0",
        "svc #0",
        "2:",
        "str x0, [x0]",
        "add x0, x0, #0x200000",
        "b 2b"
    )
}

#[unsafe(naked)]
pub unsafe extern "C" fn forks_for_ever() {
    naked_asm!(
        "2:",
        "mov x8, #220",
        "mov x0, #0x8011",
        "mov x1, #0",
        "svc #0",
        "b 2b"
    )
}

#[unsafe(naked)]
pub unsafe extern "C" fn forks_where_it_may() {
    naked_asm!(
        "2:",
        "adr x0, 2b",
        "stp x29, x0, [sp, #-160]!",
        "mov x20, #0x8011",
        "3:",
        "b 3b"
    )
}
