//! The aarch64 part of the allowlist.

use super::Rule;

/// `AUDIT_ARCH_AARCH64`: little endian, 64 bits, machine 183.
pub(super) const AUDIT_ARCH: u32 = 0xc000_00b7;

/// The highest accepted call number. There is only one table, and negative numbers are invalid.
pub(super) const NUMBER_MAX: u32 = 0x7fff_ffff;

/// This architecture has no legacy calls, and sets its thread pointer without the kernel.
pub(super) const RULES: &[Rule] = &[];
