//! Verifies which code V8 and simdutf selected for this CPU.

use super::current::{SIMDUTF_IMPLEMENTATION, V8_FEATURES, V8_FEATURES_IGNORED};

unsafe extern "C" {
    #[link_name = "_ZN2v88internal11CpuFeatures10supported_E"]
    static V8_SUPPORTED: u32;
    #[link_name = "_ZN7simdutf25get_active_implementationEv"]
    fn simdutf_active() -> *const *const SimdutfImplementation;
}

/// The leading fields of simdutf's `implementation` class.
#[repr(C)]
struct SimdutfImplementation {
    methods: usize,
    name: *const core::ffi::c_char,
}

/// Checks that V8 and simdutf selected code for exactly the baseline. The error names what they selected instead.
/// Both cache their choice permanently, so every image would inherit it.
pub fn check_cpu_dispatch() -> Result<(), String> {
    // SAFETY: V8 writes the variable only once, at startup.
    let features = unsafe { (&raw const V8_SUPPORTED).read_volatile() };
    if (features ^ V8_FEATURES) & !V8_FEATURES_IGNORED != 0 {
        return Err(format!(
            "V8 selected CPU features {features:#x}, expected {V8_FEATURES:#x}"
        ));
    }
    // SAFETY: the function returns a static pointer to one of simdutf's constant objects, which start with a
    // vtable pointer and a name.
    let name = unsafe { core::ffi::CStr::from_ptr((**simdutf_active()).name) };
    let wanted = SIMDUTF_IMPLEMENTATION
        .to_bytes()
        .rsplit(|it| *it == b'=')
        .next();
    if Some(name.to_bytes()) != wanted {
        return Err(format!(
            "simdutf selected {name:?}, expected {SIMDUTF_IMPLEMENTATION:?}"
        ));
    }
    Ok(())
}
