//! Checks that nothing in the process depends on the CPU model. The suite `arm64` runs this on a CPU with every feature.

use core::arch::asm;

use super::baseline::BASELINE_HWCAP;
use crate::arch::linker_map::libraries_with;

#[test]
fn libraries_see_only_the_baseline() {
    // SAFETY: `getauxval` has no requirements.
    let values = [libc::AT_HWCAP, libc::AT_HWCAP2, libc::AT_SYSINFO_EHDR]
        .map(|kind| unsafe { libc::getauxval(kind) });
    assert_eq!(values, [BASELINE_HWCAP, 0, 0]);
    assert!(!std::arch::is_aarch64_feature_detected!("crc"));
}

#[test]
fn pointers_are_not_signed() {
    // A signature has few bits and may be zero, so try several.
    for modifier in 0..16_usize {
        let mut pointer = 0x1000_usize;
        // SAFETY: the instructions change only the listed register, and are no-ops on older CPUs.
        unsafe { asm!("pacia1716", "pacib1716", inout("x17") pointer, in("x16") modifier) };
        assert_eq!(pointer, 0x1000);
    }
}

/// The kernel enforces branch targets if every linked object is marked for it, and the assembly has no landing pads.
#[test]
fn branch_targets_are_not_enforced() {
    let mappings = std::fs::read_to_string("/proc/self/smaps").expect("the mappings");
    let flags = mappings
        .lines()
        .filter_map(|it| it.strip_prefix("VmFlags:"));
    let flags: Vec<&str> = flags.flat_map(str::split_whitespace).collect();
    assert!(flags.contains(&"ex") && !flags.contains(&"bt"), "{flags:?}");
}

/// Matches `mrs` from a register with `op0` 3 and `CRn` 0: the CPU's model, feature and cache registers.
fn reads_identification_register(code: &[u8]) -> bool {
    let instruction = u32::from_le_bytes(code.try_into().expect("one instruction"));
    instruction & 0xfff8_f000 == 0xd538_0000
}

#[test]
fn only_allowed_libraries_read_identification_registers() {
    let mut found = libraries_with(4, 4, reads_identification_register);
    // Our cache flush stores nothing. Finding it shows that the scan works.
    let own = found.remove(env!("CARGO_PKG_NAME"));
    assert!(
        own.is_some_and(|it| it.contains("clear_cache")),
        "{found:?}"
    );
    // libc reads the model only with `HWCAP_CPUID`. For its use of `dc zva`, see `memset` in `baseline.rs`.
    found.retain(|library, _| !library.starts_with("c.a("));
    assert!(found.is_empty(), "these libraries query the CPU: {found:?}");
}
