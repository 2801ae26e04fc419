//! Cryptography for `crypto.subtle` and `node:crypto`: a single host function that dispatches to operations on plain bytes.
//!
//! The prelude stores keys as bytes, so they are part of a session like any other value. The only stateful parts are
//! the incremental hashes and ciphers (`incremental_bindings`) for Node's `crypto` module.

mod cipher;
mod curve25519;
mod curve448;
mod dsa;
mod elliptic;
mod hash;
mod incremental_bindings;
mod integers;
mod ml_dsa;
mod operations;
mod pair;
pub mod random;
mod rsa;
mod sha;
#[cfg(test)]
mod tests;

use incremental_bindings::{
    authenticate_cipher, cipher_tag, copy_hash, finish_hash, hash_once, open_cipher, open_hash,
    step_cipher, update_hash,
};
use operations::{Argument, Arguments};

use super::buffer_text::hex_digits;
use super::bytes::with_view_bytes_mut;
use super::text::latin1_string;
use super::{array_buffer, view_bytes};

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "fillRandom" => fill_random,
        "cryptography" => cryptography,
        "openHash" => open_hash,
        "updateHash" => update_hash,
        "finishHash" => finish_hash,
        "hashOnce" => hash_once,
        "randomUuid" => random_uuid,
        "randomUint48" => random_uint48,
        "copyHash" => copy_hash,
        "openCipher" => open_cipher,
        "stepCipher" => step_cipher,
        "authenticateCipher" => authenticate_cipher,
        "cipherTag" => cipher_tag,
    });
}

/// `fillRandom(uint8array)`: fills the array with random bytes from the kernel.
pub fn fill_random(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    // SAFETY: `fill` does not call V8.
    unsafe { with_view_bytes_mut(arguments.get(0), random::fill) };
}

/// `randomUuid()`: returns a version 4 UUID.
fn random_uuid(
    scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut bytes = [0; 16];
    random::fill(&mut bytes);
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    let mut text = [b'-'; 36];
    let positions = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
    for (byte, position) in bytes.into_iter().zip(positions) {
        text[position..][..2].copy_from_slice(&hex_digits(byte));
    }
    result.set(latin1_string(scope, &text).expect("a short string").into());
}

/// `randomUint48()`: returns a uniform integer below 2^48.
fn random_uint48(
    _scope: &mut v8::PinScope<'_, '_>,
    _arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut bytes = [0; 8];
    random::fill(&mut bytes[..6]);
    result.set_double(u64::from_le_bytes(bytes) as f64);
}

/// `cryptography(operation, …)`: returns an array of ArrayBuffers, or `undefined` if the operation fails. The
/// arguments may be typed arrays, strings, numbers or `undefined`.
pub fn cryptography(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let operation = arguments.get(0).to_rust_string_lossy(scope);
    let given = (1..arguments.length()).map(|at| {
        let value = arguments.get(at);
        if let Some(bytes) = view_bytes(value) {
            Argument::Bytes(bytes)
        } else if value.is_string() {
            Argument::Text(value.to_rust_string_lossy(scope))
        } else {
            value
                .is_number()
                .then(|| value.uint32_value(scope))
                .flatten()
                .map_or(Argument::Absent, Argument::Number)
        }
    });
    let given = Arguments(given.collect());
    if let Some(pieces) = operations::run(&operation, &given) {
        let pieces: Vec<v8::Local<v8::Value>> = pieces
            .iter()
            .map(|piece| array_buffer(scope, piece).into())
            .collect();
        result.set(v8::Array::new_with_elements(scope, &pieces).into());
    }
}
