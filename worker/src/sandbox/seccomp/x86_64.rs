//! The x86_64 part of the allowlist.

use libc::EPERM;

use super::Rule;
use super::Verdict::Refuse;
use super::allowlist::{allow, allow_if, int, when};

/// `AUDIT_ARCH_X86_64`: little endian, 64 bits, machine 62.
pub(super) const AUDIT_ARCH: u32 = 0xc000_003e;

/// The highest accepted call number. Bit 30 selects the x32 table, and numbers with bit 31 are invalid.
pub(super) const NUMBER_MAX: u32 = 0x3fff_ffff;

const ARCH_SET_FS: u64 = 0x1002;
const ARCH_GET_FS: u64 = 0x1003;

/// The rules for calls that only this architecture uses.
pub(super) const RULES: &[Rule] = &[
    allow(libc::SYS_poll, "poll"),
    allow(libc::SYS_getrlimit, "getrlimit"),
    allow(libc::SYS_time, "time"),
    when(
        libc::SYS_arch_prctl,
        "arch_prctl",
        &[
            allow_if(&[int(0, ARCH_SET_FS)]),
            allow_if(&[int(0, ARCH_GET_FS)]),
        ],
        Refuse(EPERM),
    ),
];
