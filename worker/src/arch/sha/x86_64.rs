//! The compression functions of SHA-1 and SHA-256, with the CPU's SHA extensions where that is safe.
//!
//! The extensions are not in the baseline. Only a process that is never captured detects and uses them, so neither the
//! choice nor its effects on the stack can reach an image.

use core::arch::x86_64::*;
use core::cell::Cell;

thread_local! {
    /// Whether to use the extensions, or `None` if they are allowed but not yet detected.
    static USES_EXTENSIONS: Cell<Option<bool>> = const { Cell::new(Some(false)) };
}

/// Allows instructions beyond the baseline. The process must never park afterwards.
pub fn allow_cpu_extensions() {
    USES_EXTENSIONS.set(None);
}

fn uses_extensions() -> bool {
    USES_EXTENSIONS.get().unwrap_or_else(detect_sha_extensions)
}

/// The standard library's cached result would be that of the machine that built the base image.
#[inline(never)]
fn detect_sha_extensions() -> bool {
    let is_supported = __cpuid_count(7, 0).ebx & (1 << 29) != 0;
    USES_EXTENSIONS.set(Some(is_supported));
    is_supported
}

/// Adds blocks to a SHA-1 state.
pub fn compress_sha1(state: &mut [u32; 5], blocks: &[[u8; 64]]) {
    if uses_extensions() {
        // SAFETY: this CPU has the SHA extensions, and SSE 4.1 is in the baseline.
        unsafe { sha1_with_extensions(state, blocks) };
    } else {
        sha1::block_api::compress(state, blocks);
    }
}

/// Adds blocks to a SHA-256 state.
pub fn compress_sha256(state: &mut [u32; 8], blocks: &[[u8; 64]]) {
    if uses_extensions() {
        // SAFETY: this CPU has the SHA extensions, and SSE 4.1 is in the baseline.
        unsafe { sha256_with_extensions(state, blocks) };
    } else {
        sha2::block_api::compress256(state, blocks);
    }
}

/// Packs four words, with the first in the lowest lane.
fn pack(words: [u32; 4]) -> __m128i {
    // SAFETY: both types are 16 bytes without invalid values.
    unsafe { core::mem::transmute(words) }
}

fn unpack(vector: __m128i) -> [u32; 4] {
    // SAFETY: both types are 16 bytes without invalid values.
    unsafe { core::mem::transmute(vector) }
}

/// Loads a block, and rearranges the bytes of each quarter.
#[target_feature(enable = "sse4.1")]
fn load_block(block: &[u8; 64], byte_order: [u32; 4]) -> [__m128i; 4] {
    // SAFETY: both types are 64 bytes without invalid values.
    let mut quarters: [__m128i; 4] = unsafe { core::mem::transmute(*block) };
    for quarter in &mut quarters {
        *quarter = _mm_shuffle_epi8(*quarter, pack(byte_order));
    }
    quarters
}

#[target_feature(enable = "sha,sse4.1")]
fn sha1_with_extensions(state: &mut [u32; 5], blocks: &[[u8; 64]]) {
    let [a, b, c, d, e] = *state;
    let mut abcd = pack([d, c, b, a]);
    let mut e = pack([0, 0, 0, e]);
    for block in blocks {
        let mut schedule = load_block(block, [0x0c0d0e0f, 0x08090a0b, 0x04050607, 0x00010203]);
        let mut current = abcd;
        let mut previous = abcd;
        let mut input = _mm_add_epi32(e, schedule[0]);
        // The round function is an immediate operand, so it cannot be a loop variable.
        macro_rules! twenty_rounds_each {
            ($($function:literal)*) => { $(for _ in 0..5 {
                previous = current;
                current = _mm_sha1rnds4_epu32::<$function>(current, input);
                let [w0, w1, w2, w3] = schedule;
                let partial = _mm_xor_si128(_mm_sha1msg1_epu32(w0, w1), w2);
                schedule = [w1, w2, w3, _mm_sha1msg2_epu32(partial, w3)];
                input = _mm_sha1nexte_epu32(previous, w1);
            })* };
        }
        twenty_rounds_each!(0 1 2 3);
        e = _mm_sha1nexte_epu32(previous, e);
        abcd = _mm_add_epi32(abcd, current);
    }
    let [d, c, b, a] = unpack(abcd);
    *state = [a, b, c, d, unpack(e)[3]];
}

/// The first 32 fractional bits of the cube roots of the first 64 primes.
static SHA256_CONSTANTS: [[u32; 4]; 16] = [
    [0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5],
    [0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5],
    [0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3],
    [0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174],
    [0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc],
    [0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da],
    [0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7],
    [0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967],
    [0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13],
    [0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85],
    [0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3],
    [0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070],
    [0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5],
    [0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3],
    [0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208],
    [0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2],
];

#[target_feature(enable = "sha,sse4.1")]
fn sha256_with_extensions(state: &mut [u32; 8], blocks: &[[u8; 64]]) {
    let [a, b, c, d, e, f, g, h] = *state;
    let mut abef = pack([f, e, b, a]);
    let mut cdgh = pack([h, g, d, c]);
    for block in blocks {
        let mut schedule = load_block(block, [0x00010203, 0x04050607, 0x08090a0b, 0x0c0d0e0f]);
        let before = [abef, cdgh];
        for constants in &SHA256_CONSTANTS {
            let [w0, w1, w2, w3] = schedule;
            let input = _mm_add_epi32(w0, pack(*constants));
            cdgh = _mm_sha256rnds2_epu32(cdgh, abef, input);
            abef = _mm_sha256rnds2_epu32(abef, cdgh, _mm_unpackhi_epi64(input, input));
            let partial = _mm_add_epi32(_mm_sha256msg1_epu32(w0, w1), _mm_alignr_epi8::<4>(w3, w2));
            schedule = [w1, w2, w3, _mm_sha256msg2_epu32(partial, w3)];
        }
        abef = _mm_add_epi32(abef, before[0]);
        cdgh = _mm_add_epi32(cdgh, before[1]);
    }
    let [f, e, b, a] = unpack(abef);
    let [h, g, d, c] = unpack(cdgh);
    *state = [a, b, c, d, e, f, g, h];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extensions_are_used_only_when_allowed_and_match_portable_code() {
        let blocks: [[u8; 64]; 5] = core::array::from_fn(|block| {
            core::array::from_fn(|index| (block * 101 + index * 37) as u8)
        });
        let states = || {
            [0, 1, 5].map(|count| {
                let mut sha1 = [1, 2, 3, 4, u32::MAX];
                let mut sha256 = [1, 2, 3, 4, 5, 6, 7, u32::MAX];
                compress_sha1(&mut sha1, &blocks[..count]);
                compress_sha256(&mut sha256, &blocks[..count]);
                (sha1, sha256)
            })
        };
        let portable = states();
        assert!(!uses_extensions());
        allow_cpu_extensions();
        assert_eq!(uses_extensions(), is_x86_feature_detected!("sha"));
        assert_eq!(states(), portable);
    }
}
