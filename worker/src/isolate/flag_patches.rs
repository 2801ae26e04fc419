//! The V8 flags that change in a heap that loads Python or shadows a built-in. Other heaps keep V8's defaults.
//!
//! Changing a flag through V8's API would also change the hash that validates cached JavaScript code. This module
//! therefore writes the flags' bytes directly.

use std::sync::OnceLock;

/// To decide what to inline, V8 counts calls in its heap, which doubles the pages that a small Python run changes. After
/// a deoptimization, a run would wait for the interpreter's main loop to be compiled again.
pub static NO_FEEDBACK: FlagPatch =
    FlagPatch::new("--no-wasm-inlining --no-wasm-inlining-call-indirect --no-wasm-deopt");
/// Stacks of `wasm_stacks::STACK_BYTES`, and a pool for eight of them. A full garbage collection empties the pool.
pub static LARGE_STACKS: FlagPatch =
    FlagPatch::new("--wasm-stack-switching-stack-size=65536 --wasm-stack-pool-capacity-mb=512");
/// Equal sources of `eval` and `Function` would share their inline caches, whichever script has compiled them.
pub static NO_COMPILATION_CACHE: FlagPatch = FlagPatch::new("--no-compilation-cache");

/// V8 pads its flags to a whole number of pages.
const FLAG_VALUES_BYTES: usize = 4096;

unsafe extern "C" {
    /// `v8::internal::v8_flags`
    #[link_name = "_ZN2v88internal8v8_flagsE"]
    static mut FLAG_VALUES: [u8; FLAG_VALUES_BYTES];
}

/// Flags, with the offsets and values of the bytes that they change.
pub struct FlagPatch {
    flags: &'static str,
    bytes: OnceLock<Vec<(usize, u8)>>,
}

/// Finds the bytes of all patches. Must be called after V8's flags are set, and before V8 is initialized.
///
/// # Panics
/// If a patch changes nothing.
pub fn locate() {
    for patch in [&NO_FEEDBACK, &LARGE_STACKS, &NO_COMPILATION_CACHE] {
        // SAFETY: only this thread uses V8.
        let before = unsafe { FLAG_VALUES };
        v8::V8::set_flags_from_string(patch.flags);
        // SAFETY: only this thread uses V8, and the flags get their earlier values back.
        let after = unsafe { (&raw mut FLAG_VALUES).replace(before) };
        assert!(before != after, "{} has no effect", patch.flags);
        let bytes = after.into_iter().enumerate();
        let changed = bytes.filter(|(offset, value)| before[*offset] != *value);
        patch.bytes.get_or_init(|| changed.collect());
    }
}

impl FlagPatch {
    const fn new(flags: &'static str) -> Self {
        Self {
            flags,
            bytes: OnceLock::new(),
        }
    }

    /// Sets the flags.
    ///
    /// # Safety
    /// Nothing in the heap may rely on their previous values.
    pub unsafe fn apply(&self) {
        for (offset, value) in self.bytes.get().into_iter().flatten() {
            // SAFETY: the flags are writable, and V8 itself stored this value at this offset.
            unsafe { FLAG_VALUES[*offset] = *value };
        }
    }
}
