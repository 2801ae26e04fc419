//! Checks that no linked library detects CPU features at run time. The result, or the code selected by it, would be
//! stored in every image, and images resume on other CPUs.

use crate::arch::linker_map::libraries_with;

/// Libraries that may detect CPU features, with the reason. All features that they select are within the baseline.
const CPUID_ALLOWED: [(&str, &str); 3] = [
    (
        "std_detect",
        "used by `check_machine`; other crates select at most AVX2",
    ),
    (
        "core_detect",
        "encoding_rs selects AVX2, which is in the baseline",
    ),
    (
        "libm",
        "V8's calendars select FMA, which is in the baseline",
    ),
];

/// Matches the `cpuid` sequence of `core::arch`, which all Rust code uses: `mov r, rbx`, `cpuid`, `xchg r, rbx`. The
/// bytes of `cpuid` alone would also match inside other instructions.
fn is_cpuid_sequence(code: &[u8]) -> bool {
    matches!(
        code,
        [
            0x48 | 0x49,
            0x89,
            0xd8..=0xdf,
            0x0f,
            0xa2,
            0x48 | 0x4c,
            0x87,
            _
        ]
    )
}

#[test]
fn only_allowed_libraries_use_cpuid() {
    let mut asking = libraries_with(8, 1, is_cpuid_sequence);
    // Confirm that the scan works, using a library that is known to execute `cpuid`.
    assert!(asking.contains_key(CPUID_ALLOWED[0].0), "{asking:?}");
    // The worker's only detection is for processes that are never captured.
    let own = asking.remove(env!("CARGO_PKG_NAME")).unwrap_or_default();
    assert!(
        own.lines()
            .all(|name| name.contains("detect_sha_extensions")),
        "{own}"
    );
    asking.retain(|library, _| CPUID_ALLOWED.iter().all(|(may, _)| may != library));
    assert!(
        asking.is_empty(),
        "these libraries detect CPU features; disable that with a crate feature or in worker/rustflags: {asking:?}"
    );
}
